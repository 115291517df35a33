import { type ActorSystem, protocol } from 'troupe'
import { entities, entity, query } from 'troupe/data'
import { FinalError, queue, workflow, workflows } from 'troupe/workflows'
import { type Cards, isTransient, type Mail } from './cards.ts'

export interface Order {
  readonly tea: string
  readonly card: string
  readonly cents: number
}

/** Larger orders need an approval. */
export const APPROVAL_CENTS = 5_000
const DAY = 86_400_000

interface Stock {
  /** @returns whether the reservation holds a tea */
  reserve: (id: string) => boolean
  release: (id: string) => void
  left: () => number
}

interface Checkout {
  /** @returns the id of the charge */
  run: (order: Order) => string
  decide: (isApproved: boolean) => void
}

export type Checkouts = ReturnType<typeof openCheckouts>

/** @param release 2 adds a step, while runs of release 1 are in progress */
export function openCheckouts(system: ActorSystem, cards: Cards, teasOfEach: number, release: number) {
  const tea = entity(protocol<Stock>('stock'), (ctx) => {
    const state = ctx.state({ left: teasOfEach })
    // A released id stays, so that a late duplicate of its reservation takes no tea.
    const isHeld = ctx.rows<boolean, string>('reservations')
    return {
      reserve: async (id) => {
        const known = await isHeld.get(id)
        if (known !== undefined || state.left === 0) return known ?? false
        isHeld.put(id, true)
        state.left--
        return true
      },
      release: async (id) => {
        if (await isHeld.get(id)) state.left++
        isHeld.put(id, false)
      },
      left: query(() => state.left),
    }
  })
  // Each shard is a replicated group, and three servers need few of them.
  const stock = entities(system, tea, { shards: 1 })

  const mails = queue<Mail>(system, 'mails', { shards: 2, attempts: 20, backoff: { minMs: 50, maxMs: 1_000 } })
  mails.work((mail, { id, signal }) => cards.mail(id, mail, signal), { concurrency: 8, leaseMs: 3_000 })

  const retries = { attempts: 8, backoff: { minMs: 50, maxMs: 1_000 } }
  const checkout = workflow(protocol<Checkout>('checkout'), async (ctx, { tea, card, cents }) => {
    const shelf = stock.get(tea)
    const undo = ({ id }: { id: string }) => shelf.ask('release', id)
    if (!(await ctx.step('reserve', ({ id }) => shelf.ask('reserve', id), { ...retries, undo })))
      throw new FinalError('sold out')
    if (release >= 2)
      await ctx.step('verify', ({ signal }) => cards.verify(card, signal), { ...retries, attempts: 20, added: true })
    const charge = await ctx.step(
      'charge',
      ({ id, signal }) => cards.charge(id, { card, cents }, signal).then(() => id),
      {
        ...retries,
        timeoutMs: 1_000,
        retryIf: isTransient,
        undo: ({ id, signal }) => cards.refund(id, signal),
      },
    )
    if (cents >= APPROVAL_CENTS && !(await ctx.waitFor('decide', { timeoutMs: DAY })))
      throw new FinalError('not approved')
    // The id prevents a second mail, and the group keeps the mails of an order in sequence.
    const mail = (subject: Mail['subject'], id: string) =>
      mails.add({ order: ctx.key, subject }, { id: `${id}/${subject}`, group: ctx.key })
    await ctx.step('mail', ({ id }) => mail('receipt', id), { ...retries, undo: ({ id }) => mail('refund', id) })
    return charge
  })
  return { stock, mails, runs: workflows(system, checkout, { shards: 3 }) }
}
