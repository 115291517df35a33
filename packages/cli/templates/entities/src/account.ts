import { type Protocol, protocol } from 'troupe'
import { type Entity, entity } from 'troupe/data'

export interface Transfer {
  readonly to: string
  readonly cents: number
}

/** The messages of an account: other programs can import them without the entity. */
export interface Account {
  /** Answers false, and pays nothing, if the balance is too low or the amount is invalid. */
  transfer: (transfer: Transfer) => boolean
  /** Sent by the account that pays. */
  credit: (cents: number) => void
  balance: () => number
}
export const Account: Protocol<Account> = protocol<Account>('account')

interface AccountState {
  cents: number
}

/** The balance of a new account. */
export const OPENING_CENTS = 10_000

/** One account. The cluster has one for each key, and its state outlives any node. */
export const account: Entity<Account> = entity(Account, (ctx) => {
  // Troupe saves the changes of the state before it sends a handler's reply.
  const state = ctx.state<AccountState>({ cents: OPENING_CENTS })
  return {
    transfer: ({ to, cents }) => {
      if (!Number.isInteger(cents) || cents <= 0 || cents > state.cents) return false
      state.cents -= cents
      // The message is saved together with the debit, and arrives once.
      ctx.tell(ctx.entity(Account, to), 'credit', cents)
      return true
    },
    credit: (cents) => {
      state.cents += cents
    },
    balance: () => state.cents,
  }
})
