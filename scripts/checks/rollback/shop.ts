/** Three releases of one program. The second renames a step, and handles a new message and a new job. The third sends them. */
import { type ActorSystem, protocol } from 'troupe'
import { entities, entity, job, query } from 'troupe/data'
import { workflow, workflows } from 'troupe/workflows'

/** Jobs and runs wait this long, so that each restart meets some. */
export const DELAY_MS = 8_000
const CUSTOMERS = 10

interface Customer {
  order: (id: number) => void
  reminders: () => readonly number[]
  $remind: (id: number) => void
}
interface Books {
  book: (id: number) => void
  points: () => void
  booked: () => readonly number[]
}
const Customer = protocol<Customer>('customer')
const Books = protocol<Books>('books')
const Payment = protocol<{ run: () => void }>('payment')

export interface Shop {
  order(id: number): Promise<void>
  /** The orders that are not booked exactly once, or whose run or reminder has not ended. */
  unfinished(ids: readonly number[]): Promise<readonly number[]>
}

/** @param charge stands for a payment provider, and gets the order and the idempotency key */
export function shop(system: ActorSystem, release: number, charge: (order: string, key: string) => void): Shop {
  const customer = entity(Customer, (ctx) => {
    const state = ctx.state({ reminders: [] as number[] })
    const order = (id: number): void => {
      if (release >= 3) {
        ctx.tell(ctx.entity(Books, 'main'), 'points')
        ctx.alarm('$remind', { afterMs: DELAY_MS, id: String(id) }, id)
        state.reminders.push(id)
      }
      ctx.tell(ctx.entity(Books, 'main'), 'book', id)
    }
    const $remind = job<[id: number]>(async (id) => () => {
      state.reminders = state.reminders.filter((one) => one !== id)
    })
    return { order, reminders: query(() => state.reminders), ...since(2, { $remind }) }
  })
  const ledger = entity(Books, (ctx) => {
    const state = ctx.state({ booked: [] as number[] })
    return {
      book: (id) => void state.booked.push(id),
      booked: query(() => state.booked),
      ...since(2, { points: () => {} }),
    }
  })
  const payment = workflow(Payment, async (ctx) => {
    const pay = ({ id }: { readonly id: string }): void => charge(ctx.key, id)
    await (release >= 2 ? ctx.step('take payment', pay, { formerly: 'charge' }) : ctx.step('charge', pay))
    await ctx.sleep('transport', DELAY_MS)
  })

  /** All releases share one protocol, so the type has the handlers that an earlier one lacks. */
  function since<T extends object>(first: number, handlers: T): T {
    return release >= first ? handlers : ({} as T)
  }

  const [books, customers] = [entities(system, ledger), entities(system, customer)]
  const payments = workflows(system, payment)
  return {
    async order(id) {
      await customers.get(String(id % CUSTOMERS)).ask('order', id)
      await payments.start(String(id))
    },
    async unfinished(ids) {
      const booked = await books.get('main').ask('booked')
      const reminders = new Set<number>()
      for (let i = 0; i < CUSTOMERS; i++)
        for (const id of await customers.get(String(i)).ask('reminders')) reminders.add(id)
      const paid = new Set<number>()
      for await (const { id } of payments.list({ status: 'completed' })) paid.add(Number(id))
      return ids.filter((id) => booked.filter((one) => one === id).length !== 1 || reminders.has(id) || !paid.has(id))
    },
  }
}
