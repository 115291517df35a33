/** The operator of a program. It gives up the durable messages that keep failing, as `troupe waiting --dead-letter` does. */
import { statusParts } from '@troupe/core/internal/operations'
import type { SimulatedNode } from '@troupe/testkit'
import { type Journal, type Message, recoveryOf } from './journal.ts'

/** The operator leaves a message alone until it has failed this often, which takes longer than the status needs to report it. */
const PATIENCE = 8

/** The longest delay of a retry. */
const RETRY_MS = 10_000

function isStuck({ part, turns }: Message, nowMs: number): boolean {
  const isFailing = turns.length >= PATIENCE && turns.slice(-PATIENCE).every(({ end }) => end === 'failure')
  return part.op === 'ctx.tell' && isFailing && nowMs - turns.at(-1)!.atMs <= RETRY_MS
}

export class Operator {
  readonly #journal: Journal
  /** The uid of the node that performs the latest order, until that order ends. */
  #busyUid: string | null = null

  constructor(journal: Journal) {
    this.#journal = journal
  }

  /** Gives an order if a message is stuck, and no other order is running. */
  check(nodes: readonly SimulatedNode[]): void {
    const journal = this.#journal
    // An order gives up all failing work of a type, so it waits for the outages, and for the retry after each.
    // A message that waits behind the stuck one has no retry ahead of it.
    const isInOutage = (message: Message): boolean => {
      const retryMs = message.turns.length > 0 ? 2 * RETRY_MS : 0
      return recoveryOf(message) !== null && journal.clock.now() < recoveryOf(message)! + retryMs
    }
    if (journal.messages.some(isInOutage)) return
    const stuck = journal.messages.find((message) => isStuck(message, journal.clock.now()))
    if (stuck === undefined || nodes.some(({ system }) => system.uid === this.#busyUid)) return
    const type = stuck.to.split('/')[0]!
    for (const { system } of nodes) {
      const part = [...system.extension(statusParts)].find(({ kind, name }) => kind === 'entities' && name === type)
      if (part === undefined) continue
      this.#busyUid = system.uid
      journal.discardedTypes.add(type)
      const ended = (): void => {
        this.#busyUid = null
      }
      const options = { signal: new AbortController().signal, onProgress: () => {} }
      return void part.act!({ action: 'discard' }, options).then(ended, ended)
    }
  }
}
