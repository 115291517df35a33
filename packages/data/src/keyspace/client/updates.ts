import { type ActorSystem, AskError, type AskOptions } from '@troupe/core'
import { onAbort } from '@troupe/core/internal/kernel'
import { DataCodec } from '@troupe/core/internal/network'
import { internalsOf } from '@troupe/core/internal/operations'
import { RevisionConflictError } from '../../rows/errors.ts'
import type { Versioned } from '../../rows/keyspace-messages.ts'
import { encodedValue } from '../../rows/limits.ts'

type GetOptions = AskOptions & { readonly columns?: readonly string[] }
type WriteOptions = AskOptions & { readonly revision: number }

/** The part of a keyspace that updates use. */
interface Rows<V> {
  readonly ref: { readonly path: string }
  get(key: string, options: GetOptions): Promise<Versioned<V> | undefined>
  put(key: string, value: V, options: WriteOptions): Promise<unknown>
  delete(key: string, options: WriteOptions): Promise<unknown>
}

/** A pending call of `update`. */
interface Update<V> {
  readonly change: (value: V | undefined) => V | undefined
  readonly options: GetOptions
  readonly resolve: (value: V | undefined) => void
  readonly reject: (error: unknown) => void
  /** Ends its wait for a round, or for the abort of a shared write. */
  stopWaiting: () => void
}

/** The result of one update function. It takes effect only when the write of its round has succeeded. */
type Step<V> = { readonly update: Update<V> } & ({ readonly value: V | undefined } | { readonly error: unknown })

/** The functions of a round run without yielding, so a round is limited to this many updates, and this size of their values. */
const MAX_STEPS = 1_024
const MAX_ROUND_BYTES = 4 * 1024 * 1024

const noop = (): void => {}

/**
 * Runs the updates of a key on this node in rounds, one round at a time. A round reads the key, calls the functions of the queued
 * updates in order, and writes the last value if the revision is unchanged. Without rounds, n updates would make n² requests.
 */
export class Updates<V> {
  readonly #system: ActorSystem
  readonly #rows: Rows<V>
  readonly #canShare: boolean
  readonly #codec = new DataCodec()
  /** The waiting updates of each key that has a round. */
  readonly #queues = new Map<string, Set<Update<V>>>()

  /** @param canShare whether reads return exactly what was put, and values are not validated. Otherwise each round has one update */
  constructor(system: ActorSystem, rows: Rows<V>, canShare: boolean) {
    this.#system = system
    this.#rows = rows
    this.#canShare = canShare
  }

  run(key: string, change: Update<V>['change'], options: GetOptions): Promise<V | undefined> {
    return new Promise((resolve, reject) => this.#add(key, { change, options, resolve, reject, stopWaiting: noop }))
  }

  #add(key: string, update: Update<V>): void {
    const queue = this.#queues.get(key)
    if (queue === undefined) return void this.#drain(key, update)
    // The current round may wait for an unresponsive shard. Revisions isolate concurrent rounds.
    const leave = (): void => {
      if (!queue.delete(update)) return
      update.stopWaiting()
      void this.#round(key, update, new Set()).then((again) => again.forEach((one) => void this.#add(key, one)))
    }
    const { timeoutMs = internalsOf(this.#system).askTimeoutMs, signal } = update.options
    try {
      const timer = this.#system.after(timeoutMs, leave)
      queue.add(update)
      update.stopWaiting = () => timer.cancel()
      const ignore = signal && onAbort(signal, leave)
      update.stopWaiting = () => {
        timer.cancel()
        ignore?.()
      }
    } catch (error) {
      queue.delete(update)
      update.stopWaiting()
      update.reject(error)
    }
  }

  async #drain(key: string, first: Update<V>): Promise<void> {
    const queue = new Set<Update<V>>()
    this.#queues.set(key, queue)
    for (let next: Update<V> | undefined = first; next !== undefined; [next] = queue) {
      queue.delete(next)
      next.stopWaiting()
      const again = await this.#round(key, next, queue)
      if (again.length === 0) continue
      const later = [...queue]
      queue.clear()
      for (const update of again) this.#add(key, update)
      for (const update of later) queue.add(update)
    }
    this.#queues.delete(key)
  }

  /** @param queue updates that may join when the key is read @returns the updates that need another round */
  async #round(key: string, first: Update<V>, queue: Set<Update<V>>): Promise<readonly Update<V>[]> {
    let row: Versioned<V> | undefined
    try {
      row = await this.#rows.get(key, first.options)
    } catch (error) {
      first.reject(error)
      return []
    }
    const { steps, last } = this.#stepsOf(key, row?.value, first, queue)
    const isShared = steps.length > 1
    try {
      const { columns: _, ...own } = first.options
      const options = { ...(isShared ? withoutSignal(own) : own), revision: row?.revision ?? 0 }
      if (isShared) for (const { update } of steps) this.#listen(update, last === undefined ? 'delete' : 'put')
      if (last !== undefined) await this.#rows.put(key, last, options)
      // The other updates joined after the read, so its revision must be confirmed even if nothing changes.
      else if (isShared || (row !== undefined && 'value' in steps[0]!)) await this.#rows.delete(key, options)
    } catch (error) {
      const isConflict = error instanceof RevisionConflictError
      for (const step of steps) if (!isConflict && 'value' in step) step.update.reject(error)
      // A function that threw saw a value that may never have been stored.
      return steps.filter((step) => isConflict || 'error' in step).map(({ update }) => update)
    } finally {
      for (const { update } of steps) update.stopWaiting()
    }
    for (const step of steps)
      if ('value' in step) step.update.resolve(step.value)
      else step.update.reject(step.error)
    return []
  }

  /** Calls the functions of a round. Each gets a copy of the previous value, as from a read. @returns also the value to write */
  #stepsOf(
    key: string,
    stored: V | undefined,
    first: Update<V>,
    queue: Set<Update<V>>,
  ): { readonly steps: readonly Step<V>[]; readonly last: V | undefined } {
    const head = stepOf(first, () => first.change(stored))
    if ('error' in head) return { steps: [head], last: undefined }
    const [next] = queue
    if (next === undefined || !this.#mayJoin(first, next)) return { steps: [head], last: head.value }
    let bytes: Uint8Array | null = null
    const keep = (value: V | undefined): V | undefined => {
      bytes = value === undefined ? null : encodedValue(this.#codec, { key, value }).slice()
      return value
    }
    const current = (): V | undefined => (bytes === null ? undefined : (this.#codec.decode(bytes.slice()) as V))
    const steps = [stepOf(first, () => keep(head.value))]
    if ('error' in steps[0]!) return { steps, last: undefined }
    let roundBytes = 0
    for (const update of queue) {
      roundBytes += (bytes as Uint8Array | null)?.length ?? 0
      if (steps.length === MAX_STEPS || roundBytes > MAX_ROUND_BYTES || !this.#mayJoin(first, update)) break
      queue.delete(update)
      update.stopWaiting()
      steps.push(stepOf(update, () => keep(update.change(current()))))
    }
    return { steps, last: current() }
  }

  /** Whether one write can serve both updates, within the timeout of each. */
  #mayJoin({ options: first }: Update<V>, { options }: Update<V>): boolean {
    const isPlain = (one: GetOptions): boolean =>
      one.signal?.aborted !== true && Object.keys(one).every((name) => name === 'timeoutMs' || name === 'signal')
    return this.#canShare && first.timeoutMs === options.timeoutMs && isPlain(first) && isPlain(options)
  }

  /** An abort ends one update of a shared write, as it would end an unshared write. */
  #listen(update: Update<V>, request: string): void {
    const { signal } = update.options
    if (signal === undefined) return
    const abort = (): void =>
      update.reject(
        new AskError(this.#rows.ref.path, request, 'unknown', 'aborted', 'aborted by the caller', {
          cause: signal.reason,
        }),
      )
    update.stopWaiting = onAbort(signal, abort) ?? noop
  }
}

function stepOf<V>(update: Update<V>, run: () => V | undefined): Step<V> {
  try {
    return { update, value: run() }
  } catch (error) {
    return { update, error }
  }
}

function withoutSignal({ timeoutMs }: AskOptions): AskOptions {
  return timeoutMs === undefined ? {} : { timeoutMs }
}
