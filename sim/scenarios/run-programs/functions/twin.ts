import type { RunStatus } from '@troupe/workflows'
import { type Rich, richValue, type Signal, type Statement, used } from './script.ts'

/** The same run in plain memory. It is never replayed, evicted or restarted, and it knows which waits have lost. */
export class Twin {
  status: RunStatus = 'running'
  readonly seen: (Rich | null)[] = [richValue(0, false)]
  readonly bookings: number[] = []
  readonly shipped: string[] = []
  readonly #statements: readonly Statement[]
  #next = 0
  /** The charges that an undo would refund. */
  #charges: number[] = []
  readonly #untaken: { readonly signal: Signal; readonly seed: number }[] = []
  /** By the name and the id of a signal. */
  readonly #seeds = new Map<string, number>()

  constructor(statements: readonly Statement[]) {
    this.#statements = statements
    this.#advance()
  }

  signal(signal: Signal, seed: number, id: string): 'saved' | 'reused' | 'ended' {
    const first = this.#seeds.get(`${signal} ${id}`)
    if (first !== undefined) return first === seed ? 'saved' : 'reused'
    if (this.status !== 'running') return 'ended'
    this.#seeds.set(`${signal} ${id}`, seed)
    this.#untaken.push({ signal, seed })
    this.#advance()
    return 'saved'
  }

  cancel(): boolean {
    if (this.status !== 'running') return false
    this.#undo('cancelled')
    return true
  }

  #advance(): void {
    while (this.status === 'running') {
      const statement = this.#statements[this.#next]
      if (statement === undefined) this.status = 'completed'
      else if (this.#perform(statement)) this.#next++
      else return
    }
  }

  /** @returns false if the function waits */
  #perform(statement: Statement): boolean {
    switch (statement.op) {
      case 'read':
        this.seen.push(used(richValue(statement.seed, false)))
        break
      case 'charge':
        this.bookings.push(-statement.cents)
        this.#charges.push(statement.cents)
        break
      case 'wait':
        return this.#take([statement.signal])
      case 'race':
        if (this.#take(statement.signals)) break
        if (!statement.hasLimit) return false
        this.seen.push(null)
        break
      case 'leave':
        for (let i = 0; i < statement.branches; i++) this.shipped.push(`${this.#next}.${i}`)
        break
      case 'anew':
        this.#charges = []
        break
      case 'fail':
        this.#undo('failed')
    }
    return true
  }

  #take(signals: readonly Signal[]): boolean {
    const at = this.#untaken.findIndex(({ signal }) => signals.includes(signal))
    if (at === -1) return false
    const [taken] = this.#untaken.splice(at, 1)
    this.seen.push(used(richValue(taken!.seed, false)))
    return true
  }

  #undo(status: RunStatus): void {
    this.bookings.push(...this.#charges.toReversed())
    this.status = status
  }
}
