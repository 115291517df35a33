import { type Protocol, protocol } from 'troupe'
import { type Entity, entity } from 'troupe/data'

export interface Statement {
  readonly cents: number
  /** Number of transfers from this account. */
  readonly sent: number
  /** Number of transfers to this account. */
  readonly received: number
}

export interface Account {
  /** @returns false if the account has too little */
  transfer: (order: { readonly to: string; readonly cents: number }) => boolean
  deposit: (cents: number) => void
  statement: () => Statement
}
export const Account: Protocol<Account> = protocol<Account>('account')

export const OPENING_CENTS = 1_000

export const account: Entity<Account> = entity(Account, (ctx) => {
  const state = ctx.state({ cents: OPENING_CENTS, sent: 0, received: 0 })
  return {
    transfer: ({ to, cents }) => {
      if (cents > state.cents) return false
      state.cents -= cents
      state.sent++
      // The message is saved together with the withdrawal, and arrives once.
      ctx.tell(ctx.entity(Account, to), 'deposit', cents)
      return true
    },
    deposit: (cents) => {
      state.cents += cents
      state.received++
    },
    statement: () => state,
  }
})
