import { type ActorSystem, type Protocol, protocol } from '@troupe/core'
import { type Engine, type Entities, entities, entity, type Store, store } from '@troupe/data'
import { FinalError, type Queue, type QueueOptions, queue, type Workflows, workflow, workflows } from '../index.ts'

export interface Cart {
  add: (item: unknown) => void
  items: () => readonly unknown[]
  /** Throws at its first attempts, and then adds the item. */
  stumble: (request: { readonly item: string; readonly failures: number }) => void
  /** Adds the item, and replies with an error. */
  refuse: (item: string) => void
  /** It is stashed until `unlock`. */
  locked: (item: string) => void
  unlock: () => void
  /** Adds the item, and never answers. */
  ponder: (item: string) => void
  crash: () => void
}

export interface Checkout {
  run: (input: unknown) => unknown
  pay: () => void
}

export const Cart: Protocol<Cart> = protocol<Cart>('cart')
export const Checkout: Protocol<Checkout> = protocol<Checkout>('checkout')

export interface ShopNode {
  readonly system: ActorSystem
  readonly data: Store
  readonly carts: Entities<Cart>
  readonly checkouts: Workflows<Checkout>
  readonly mails: Queue<unknown>
}

export interface ShopOptions {
  readonly engine: Engine
  readonly queue?: QueueOptions | undefined
  readonly rehearsal?: boolean
  /** Ends the process. */
  readonly crash?: () => void
}

/** An application with an entity type, a workflow and a queue, for the tests of the outbox and the views. It starts no worker. */
export function openShop(system: ActorSystem, { engine, rehearsal = false, ...options }: ShopOptions): ShopNode {
  const attempts = new Map<string, number>()
  const cart = entity(Cart, (ctx) => {
    const state = ctx.state({ items: [] as unknown[] })
    const add = (item: unknown): void => void state.items.push(item)
    return {
      add,
      items: () => state.items,
      stumble({ item, failures }) {
        attempts.set(item, (attempts.get(item) ?? 0) + 1)
        if (attempts.get(item)! <= failures) throw new Error(`no ${item}\0 today`)
        add(item)
      },
      refuse(item) {
        add(item)
        return ctx.replyError(new Error(`${item} is sold out`))
      },
      locked: (item) => (state.items.includes('unlocked') ? add(item) : ctx.stash()),
      unlock() {
        add('unlocked')
        ctx.unstash()
      },
      ponder(item) {
        add(item)
        return ctx.reply()
      },
      crash() {
        options.crash?.()
        return new Promise(() => {})
      },
    }
  })
  const checkout = workflow(Checkout, async (ctx, input) => {
    if (input === 'fail') await ctx.step('charge', () => Promise.reject(new FinalError('declined')))
    if (input === 'wait') await ctx.waitFor('pay')
    return { paid: input }
  })
  const data = store(system, { engine, rehearsal })
  const carts = entities(system, cart, { shards: 2 })
  const checkouts = workflows(system, checkout, { shards: 2 })
  return { system, data, carts, checkouts, mails: queue(system, 'mails', { shards: 2, ...options.queue }) }
}
