import type { Clock } from '@troupe/core'
import type { Violation } from '@troupe/testkit'

/** The laws of the scenario, which name its violations. */
export type Law =
  | 'an acknowledged write is lost'
  | 'a dropped type is lost'
  | 'a type that comes and goes loses a write'
  | 'a value that nobody wrote'
  | 'a refused write is stored'
  | 'a restored entity differs from its backup'
  | 'a wrong node serves'
  | 'a wrong node feeds a watcher'
  | 'a wrong node is ready'
  | 'something expires early'
  | 'a file that is not understood is deleted'

/** A put of a key, or a transfer from an account. Each has an id of its own, and is sent once. */
export interface Write {
  /** The key of a put. It has the number of the cluster in its value. */
  readonly id: string
  /** The account of a transfer; null for a put. */
  readonly account: string | null
  /** By the true time. Infinity for a write without a time to live. */
  readonly expiresMs: number
  /** Infinity as long as it need not have taken effect. */
  acknowledgedMs: number
}

/** Nodes tolerate this difference between their wall clocks, in ms. */
export const CLOCK_TOLERANCE_MS = 1_000

/** Records the writes of a run, and judges what the nodes read. It lives outside of all nodes, and has the true time. */
export class Ledger {
  readonly writes: Map<string, Write> = new Map()
  /** Violations that the simulator does not know yet. */
  readonly violations: Violation[] = []
  /** The ids of the transfers that a recovery may have lost or doubled. */
  readonly doubtful: Set<string> = new Set()
  /** The ids of the rows that a full store has refused. */
  readonly refused: Set<string> = new Set()
  readonly clock: Clock

  constructor(clock: Clock) {
    this.clock = clock
  }

  violate(law: Law, node: string, message: string): void {
    this.violations.push({ kind: 'safety', name: law, node, message: `${node}: ${message}`, atMs: this.clock.now() })
  }

  begin(account: string | null, ttlMs: number = Number.POSITIVE_INFINITY): Write {
    const id = `${account ?? 'row'}/${this.writes.size}`
    const write = { id, account, expiresMs: this.clock.now() + ttlMs, acknowledgedMs: Number.POSITIVE_INFINITY }
    this.writes.set(id, write)
    return write
  }

  /** The writes to the rows, or to an account, that a read has to find if it begins now. */
  acknowledged(account: string | null): Write[] {
    const nowMs = this.clock.now()
    return [...this.writes.values()].filter((write) => write.account === account && write.acknowledgedMs <= nowMs)
  }

  isEarly(dueMs: number): boolean {
    return this.clock.now() < dueMs - CLOCK_TOLERANCE_MS
  }

  /** Judges a read that has ended. @param expected the result of `acknowledged` at its start */
  checkFound(node: string, expected: readonly Write[], found: readonly string[]): void {
    const missing = expected.filter(({ id, expiresMs }) => !found.includes(id) && this.isEarly(expiresMs))
    // A restore may have taken the write back meanwhile.
    const lost = missing.filter(({ acknowledgedMs }) => Number.isFinite(acknowledgedMs))
    if (lost.length === 0) return
    const isExpiry = lost.every(({ expiresMs }) => Number.isFinite(expiresMs))
    const detail = `a read finds ${found.length} of ${expected.length}, and not ${lost.map(({ id }) => id).join(', ')}`
    this.violate(isExpiry ? 'something expires early' : 'an acknowledged write is lost', node, detail)
  }

  /** A recovery has reported that it may lack writes. That excuses the earlier ones, and no later one. */
  giveUp(kind: 'rows' | 'transfers'): void {
    for (const write of this.writes.values()) {
      if ((write.account === null) !== (kind === 'rows')) continue
      write.acknowledgedMs = Number.POSITIVE_INFINITY
      if (kind === 'transfers') this.doubtful.add(write.id)
    }
  }

  /** A restore takes back the writes that were acknowledged after its backup began. */
  rollBack(toMs: number): void {
    for (const write of this.writes.values())
      if (write.acknowledgedMs > toMs) write.acknowledgedMs = Number.POSITIVE_INFINITY
  }
}
