import { type ActorSystem, AskError } from '@troupe/core'
import { retry } from '@troupe/core/internal/operations'
import type { Entities } from '@troupe/data'
import { PARTITION_KEYS, type QueueMessages, type Settings, type StoredOptions } from './messages.ts'

/**
 * This process's view of the options that the partitions of a queue store.
 *
 * The first partition numbers each change. The process that made it sends it to the others, and so does each worker that sees it. A
 * partition keeps the highest number, so all partitions agree even if that process stops early.
 */
export class SharedOptions {
  /** The newest options that this process knows of; null for none. */
  stored: StoredOptions | null = null
  /** Called when `stored` or `isUnsaved` may have changed. */
  onChange: () => void = () => {}
  readonly #system: ActorSystem
  readonly #own: Settings
  readonly #entities: Entities<QueueMessages>
  /**
   * - `following`: the process has passed no options.
   * - `pending`: its options wait for the first job, because a backup is restored only into an empty queue.
   * - `declaring`, `retrying`: it is saving them. Workers wait for the first try.
   */
  #phase: 'following' | 'pending' | 'declaring' | 'retrying' | 'declared' = 'following'
  /** The options that keep their stored values. */
  #omitted: readonly string[] = []
  /** The options that the first partition has stored at the request of this process. */
  #declared: Settings | null = null

  constructor(system: ActorSystem, own: Settings, entities: Entities<QueueMessages>) {
    this.#system = system
    this.#own = own
    this.#entities = entities
  }

  get settings(): Settings {
    const isSettled = this.#phase === 'following' || this.#phase === 'declared'
    return isSettled ? (this.stored?.settings ?? this.#own) : this.#own
  }

  /** Whether a partition might apply other options to a job that a worker takes now. */
  get isUnsaved(): boolean {
    return this.#phase === 'pending' || this.#phase === 'declaring'
  }

  /** Called if the process has passed options. They replace the stored ones immediately. @param omitted the names of the others */
  open(omitted: readonly string[]): void {
    this.#omitted = omitted
    this.#phase = 'pending'
    void this.#declare(false)
  }

  /** Called when the process starts a worker. It is then no script, and a deployment must be able to drop an option. */
  resetOmitted(): void {
    // The default of `keepMs` would erase all results.
    this.#omitted = this.#omitted.filter((name) => name === 'keepMs')
    if (this.#phase !== 'declared' || this.#isComplete(this.#declared!)) return
    this.#phase = 'pending'
    this.use()
  }

  #isComplete(declared: Settings): boolean {
    return differencesOf(merged(this.#own, declared, this.#omitted), declared).length === 0
  }

  /** Called when the queue has a job, or is about to get one. */
  use(): void {
    if (this.#phase !== 'pending') return
    this.#phase = 'declaring'
    // A timer, so that the request does not count as an ask of the running actor.
    this.#system.after(0, () => void this.#declare(true))
  }

  async #declare(mayCreate: boolean): Promise<void> {
    const [first, ...others] = PARTITION_KEYS.map((key) => this.#entities.get(key))
    const declared = await this.#retried(() => first!.ask('declare', [this.#own, mayCreate, this.#omitted]))
    if (declared === null) return
    const [stored, replaced] = declared
    if (replaced !== null)
      this.#report(replaced, 'this process has replaced the stored options with its own', stored.settings)
    // A worker has started meanwhile.
    if (!this.#isComplete(stored.settings)) return this.#declare(true)
    if (this.#declared === null)
      this.#report(stored.settings, 'this process has omitted them, so the stored ones apply')
    this.#declared = stored.settings
    this.#phase = 'declared'
    this.learn(stored)
    this.onChange()
    await Promise.all(others.map((partition) => this.#retried(() => partition.ask('adopt', stored))))
  }

  /** Called with the options of a partition. */
  learn(stored: StoredOptions): void {
    if (stored.version <= (this.stored?.version ?? 0)) return
    this.stored = stored
    if (this.#phase === 'declared')
      this.#report(stored.settings, 'another process has replaced the options of this one', this.#declared!)
    if (this.#phase === 'following')
      this.#report(stored.settings, 'this process has opened it without options, so the stored ones apply')
    this.onChange()
  }

  #report(other: Settings, effect: string, own: Settings = this.#own): void {
    const differences = differencesOf(own, other)
    if (differences.length === 0) return
    const what = `queue "${other.name}" has different options (${differences.join('; ')})`
    this.#system.log.warn(`${what}: ${effect}; pass the same options in all processes`)
  }

  /** @returns null if the system has stopped */
  #retried<T>(ask: () => Promise<T>): Promise<T | null> {
    const system = this.#system
    const attempt = (): Promise<T | null> =>
      ask().catch((error) => {
        if (system.stopped || (error instanceof AskError && error.reason === 'stopped')) return null
        if (this.#phase === 'declaring') this.#phase = 'retrying'
        this.onChange()
        throw error
      })
    return retry(system, attempt, {
      what: `cannot save the options of queue "${this.#own.name}"`,
      delayMs: 1_000,
      isExpected: (error) => error instanceof AskError && error.reason === 'timeout',
    })
  }
}

/** The settings of a process, with the stored values of the options that it has omitted. */
export function merged(own: Settings, stored: Settings, omitted: readonly string[]): Settings {
  return { ...own, ...Object.fromEntries(Object.entries(stored).filter(([name]) => omitted.includes(name))) }
}

/** Describes each option in which two settings differ. */
export function differencesOf(own: Settings, stored: Settings): readonly string[] {
  return (Object.keys({ ...own, ...stored }) as (keyof Settings)[]).flatMap((name) => {
    const here = textOf(own[name])
    const there = textOf(stored[name])
    return here === there ? [] : `"${name}" is ${here} here, and ${there} in the store`
  })
}

function textOf(value: Settings[keyof Settings]): string {
  if (value === undefined) return 'the default'
  if (typeof value !== 'object') return String(value)
  return value === null ? 'none' : JSON.stringify(value, Object.keys(value).sort())
}
