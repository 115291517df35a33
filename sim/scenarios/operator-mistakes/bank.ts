import { type Protocol, protocol } from '@troupe/core'
import { type Entity, entity } from '@troupe/data'
import type { Ledger } from './ledger.ts'

export interface Transfer {
  readonly id: string
  readonly to: string
  readonly cents: number
  /** An alarm pays it after this time. With 0 its turn does. */
  readonly delayMs: number
}

export interface Statement {
  cents: number
  /** The ids of the transfers from this account, and to it. */
  readonly sent: string[]
  readonly received: string[]
}

export interface Account {
  transfer: (transfer: Transfer) => Statement
  deposit: (transfer: Transfer) => void
  pay: () => void
  statement: () => Statement
  /** Adds a number to the state and to the rows of a diary, which is an account without transfers. */
  note: (number: number) => void
  notes: () => Notes
  /** Stores a row of that size, which makes a copy of the shard slow. */
  carry: (bytes: number) => void
}

export interface Notes {
  readonly inState: readonly number[]
  readonly inRows: readonly number[]
}

const Account: Protocol<Account> = protocol<Account>('account')
export const ACCOUNTS = ['ada', 'bob', 'cy'] as const

/**
 * An account that may be overdrawn. All balances add up to 0 once no transfer is under way.
 *
 * @param hasClockTie whether the node cannot know which of two clocks is right. An alarm is then late by their difference, so the
 *   next statement sets it again
 */
export function account(ledger: Ledger, node: string, hasClockTie: () => boolean): Entity<Account> {
  return entity(Account, (ctx) => {
    const state = ctx.state({
      cents: 0,
      sent: [] as string[],
      received: [] as string[],
      waiting: [] as Transfer[],
      dueMs: 0,
      isAlarmLate: false,
      notes: [] as number[],
    })
    const notes = ctx.rows<number, number>('notes')
    const cargo = ctx.rows<Uint8Array, number>('cargo')
    const send = (transfer: Transfer): void => ctx.tell(ctx.entity(Account, transfer.to), 'deposit', transfer)
    const setAlarm = (afterMs: number): void => {
      state.isAlarmLate = hasClockTie()
      ctx.alarm('pay', { afterMs })
    }
    return {
      transfer: (transfer) => {
        state.cents -= transfer.cents
        state.sent.push(transfer.id)
        if (transfer.delayMs === 0) send(transfer)
        else if (state.waiting.push(transfer) === 1) {
          state.dueMs = ledger.clock.now() + transfer.delayMs
          setAlarm(transfer.delayMs)
        }
        return state
      },
      carry: (bytes) => void cargo.put(0, new Uint8Array(bytes)),
      pay: () => {
        if (ledger.isEarly(state.dueMs))
          ledger.violate('something expires early', node, `the alarm of ${ctx.key} is due at ${state.dueMs} ms`)
        state.isAlarmLate = false
        for (const transfer of state.waiting.splice(0)) send(transfer)
      },
      deposit: ({ id, cents }) => {
        state.cents += cents
        state.received.push(id)
      },
      statement: () => {
        if (state.isAlarmLate) setAlarm(Math.max(0, Math.ceil(state.dueMs - ledger.clock.now())))
        return state
      },
      note: (number) => {
        state.notes.push(number)
        notes.append(number)
      },
      notes: async () => ({ inState: state.notes, inRows: (await notes.list()).map(({ value }) => value) }),
    }
  })
}

/**
 * @param doubtful the ids of transfers that do not count
 * @returns the difference between the statements of all accounts; null if each transfer has arrived once
 */
export function imbalanceOf(statements: readonly Statement[], doubtful: ReadonlySet<string>): string | null {
  const ids = (side: 'sent' | 'received'): string =>
    statements
      .flatMap((statement) => statement[side])
      .filter((id) => !doubtful.has(id))
      .sort()
      .join(' ')
  const cents = statements.reduce((sum, statement) => sum + statement.cents, 0)
  const isOnce = new Set(ids('sent').split(' ')).size === ids('sent').split(' ').length
  if ((cents === 0 || doubtful.size > 0) && isOnce && ids('sent') === ids('received')) return null
  return `the balances add up to ${cents}; sent ${ids('sent')}; received ${ids('received')}`
}
