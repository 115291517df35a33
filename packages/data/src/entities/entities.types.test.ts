// Calls that must compile, and mistakes that must not. The type checker tests this file.
import { type ActorSystem, protocol } from '@troupe/core'
import type { ClientSystem } from '@troupe/core/client'
import { entities, entity } from '../index.ts'
import { entities as clientEntities } from './clients/client.ts'

interface Account {
  deposit: (cents: number) => number
  transfer: (order: { readonly to: string; readonly cents: number }) => number
}
const Account = protocol<Account>('account')

// No annotation: an entity reaches its own type without circular types.
const account = entity(Account, (ctx) => ({
  deposit: (cents) => cents,
  transfer: async ({ to, cents }) => {
    const other = ctx.entity(Account, to)
    ctx.tell(other, 'deposit', cents)
    // @ts-expect-error the payload is a number
    ctx.tell(other, 'deposit', `${cents}`)
    // @ts-expect-error no such message
    ctx.tell(other, 'withdraw', cents)
    const balance: number = await ctx.ask(other, 'deposit', cents, { id: to })
    return balance
  },
}))

export async function use(system: ActorSystem, page: ClientSystem): Promise<readonly number[]> {
  const [own, far] = [entities(system, account).get('ada'), clientEntities(page, Account).get('ada')]
  // @ts-expect-error an id is a string
  await own.ask('deposit', 1, { id: 7 })
  return [await own.ask('deposit', 1, { id: 'one' }), await far.ask('deposit', 1, { id: 'one', timeoutMs: 1_000 })]
}
