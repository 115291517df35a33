import { type ActorSystem, protocol } from '@troupe/core'
import { type Entities, type Entity, entities, entity, job, query } from '@troupe/data'
import type { DrillOptions, SimulatedNode, WorkMeter } from '@troupe/testkit'
import { type Workflow, type Workflows, workflow, workflows } from '@troupe/workflows'
import { range, sleep } from '../program.ts'
import { type Change, type Changes, type Name, nameOn, type Part } from './changes.ts'

export const SHOP_PARTS: readonly Part[] = ['message', 'field', 'index', 'job', 'step', 'rule']

/** A third release. It is the second one with the handlers of both. */
export const REPAIRED_VERSION = '3'

const CUSTOMERS = 12
/** Jobs and runs wait this long, so that each change of a node meets some. */
const DELAY_MS = 30_000
const STEP_MS = 200
const PRICES = { old: 110, new: 120, none: 100 } as const

type Saved = { prices: Map<number, number>; reminders: number[] }
type Customer = { order: (id: number) => number; read: () => Saved } & {
  [Ask in `show-${'old' | 'new'}`]: () => void
} & { [Job in `$remind-${'old' | 'new'}`]: (id: number) => void }
type Books = { book: (id: number) => void; read: () => number[] } & { [Tell in `note-${'old' | 'new'}`]: () => void }
type Delivery = { run: () => void }
const Books = protocol<Books>('books')

interface App {
  readonly node: SimulatedNode
  readonly customers: Entities<Customer>
  readonly books: Entities<Books>
  readonly deliveries: Workflows<Delivery>
}

/**
 * Entities and a workflow, whose next release has `changes`. Each request orders something, and every third starts a delivery.
 *
 * @param isHasty whether a release handles only the jobs and durable messages that it sends itself. The manual deploys a handler one
 *   release before its sender, and removes it one release after
 */
export function shop(
  join: (node: SimulatedNode) => Promise<ActorSystem>,
  changes: Changes,
  isHasty = false,
): DrillOptions<App> {
  const prices = new Map<number, number>()
  const delivered = new Set<string>()
  const running = new Set<SimulatedNode>()
  const customerOf = (id: number): string => `customer-${id % CUSTOMERS}`
  const hasDelivery = (id: number): boolean => id % 3 === 0

  async function countUnfinished({ customers, books }: App, answered: readonly number[]): Promise<number> {
    const saved = await Promise.all(range(CUSTOMERS).map((i) => customers.get(customerOf(i)).ask('read')))
    const booked = await books.get('main').ask('read')
    const isComplete = (id: number): boolean =>
      saved[id % CUSTOMERS]!.prices.get(id) === prices.get(id) &&
      !saved[id % CUSTOMERS]!.reminders.includes(id) &&
      booked.filter((one) => one === id).length === 1 &&
      (!hasDelivery(id) || delivered.has(`delivery-${id}`))
    return answered.filter((id) => !isComplete(id)).length
  }

  async function countUnindexed({ node, customers }: App): Promise<number> {
    const index = nameOn(node, changes.index)
    // The nodes of the other release remove entities from the index.
    if (index === null || [...running].some(({ version }) => version !== node.version)) return 0
    await customers.indexed()
    return CUSTOMERS - (await customers.count({ where: { [index]: true } }))
  }

  return {
    async start(node, meter) {
      const system = await join(node)
      const lacksHandlers = isHasty && node.version !== REPAIRED_VERSION
      running.add(node)
      system.onStop('before-stop', 'drill', () => void running.delete(node))
      return {
        node,
        books: entities(system, booksOn(node, changes, lacksHandlers)),
        customers: entities(system, customerOn(node, changes, lacksHandlers)),
        deliveries: workflows(system, deliveryOn(node, changes.step, meter, delivered)),
      }
    },
    async request({ node, customers, deliveries }, id) {
      const customer = customers.get(customerOf(id))
      prices.set(id, await customer.ask('order', id))
      const message = nameOn(node, changes.message)
      if (message !== null) await customer.ask(`show-${message}`)
      if (hasDelivery(id)) await deliveries.start(`delivery-${id}`)
    },
    async countLost(app, answered) {
      await sleep(app.node, DELAY_MS + 5_000)
      if ((await countUnfinished(app, answered)) > 0) await sleep(app.node, 4 * DELAY_MS)
      return (await countUnfinished(app, answered)) + (await countUnindexed(app))
    },
    perSecond: 1,
  }
}

function customerOn(node: SimulatedNode, changes: Changes, isHasty: boolean): Entity<Customer> {
  const [message, field, index, reminder, rule] = (['message', 'field', 'index', 'job', 'rule'] as const).map((part) =>
    nameOn(node, changes[part]),
  ) as [Name, Name, Name, Name, Name]
  return entity(
    protocol<Customer>('customer'),
    (ctx) => {
      const initial: Saved = { prices: new Map(), reminders: [] }
      const state = ctx.state<Saved & { old?: number; new?: number }>({ ...initial, ...(field && { [field]: 0 }) })
      const remind = job<[id: number]>(async (id) => {
        await sleep(node, STEP_MS)
        return () => {
          state.reminders = state.reminders.filter((one) => one !== id)
        }
      })
      const order = (id: number): number => {
        const price = PRICES[rule ?? 'none']
        state.prices.set(id, price)
        if (field !== null) state[field]! += price
        if (message !== null) ctx.tell(ctx.entity(Books, 'main'), `note-${message}`)
        ctx.tell(ctx.entity(Books, 'main'), 'book', id)
        if (reminder !== null) {
          state.reminders.push(id)
          ctx.alarm(`$remind-${reminder}`, { afterMs: DELAY_MS, id: String(id) }, id)
        }
        return price
      }
      return {
        order,
        read: query(() => ({ prices: state.prices, reminders: state.reminders })),
        ...handlers('show', [message], () => {}),
        ...handlers('$remind', isHasty ? [reminder] : ['old', 'new'], remind),
      }
    },
    { index: index === null ? {} : { [index]: (state: Saved) => state.prices.size > 0 } },
  )
}

function booksOn(node: SimulatedNode, changes: Changes, isHasty: boolean): Entity<Books> {
  return entity(Books, (ctx) => {
    const state = ctx.state({ booked: [] as number[] })
    return {
      book: (id) => void state.booked.push(id),
      read: query(() => state.booked),
      ...handlers('note', isHasty ? [nameOn(node, changes.message)] : ['old', 'new'], () => {}),
    }
  })
}

/** The handlers of a release. Their type has both names, because both releases share one protocol. */
function handlers<Prefix extends string, Handler>(
  prefix: Prefix,
  names: readonly Name[],
  handler: Handler,
): Record<`${Prefix}-${'old' | 'new'}`, Handler> {
  const present = names.flatMap((name) => (name === null ? [] : [[`${prefix}-${name}`, handler]]))
  return Object.fromEntries(present)
}

/** Changes its step as docs/guides/workflow-changes.md teaches. */
function deliveryOn(
  node: SimulatedNode,
  change: Change | undefined,
  meter: WorkMeter,
  delivered: Set<string>,
): Workflow<Delivery> {
  const name = nameOn(node, change)
  // A removal takes two releases. These are the one that prepares it, and the one that completes it.
  const versions = change === 'removed' ? { version: 2, startVersion: name === null ? 2 : 1 } : {}
  return workflow(
    protocol<Delivery>('delivery'),
    async (ctx) => {
      const effect =
        (what: string) =>
        ({ signal }: { readonly signal: AbortSignal }): Promise<void> =>
          meter.step(`${what} ${ctx.key}`, STEP_MS, { signal })
      await ctx.step('charge', effect('charge'))
      if (change === 'removed' ? ctx.version < 2 : name === 'old') await ctx.step('old', effect('pack'))
      if (name === 'new')
        await ctx.step('new', effect('pack'), change === 'added' ? { added: true } : { formerly: 'old' })
      await ctx.sleep('transport', DELAY_MS)
      await ctx.step('confirm', () => void delivered.add(ctx.key))
    },
    versions,
  )
}
