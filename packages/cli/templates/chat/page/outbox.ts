import { AskError } from 'troupe'
import type { ClientSystem } from 'troupe/client'
import type { ClientEntities } from 'troupe/data/client'
import type { Room } from '../shared/protocol.ts'

/** A line that its room has not confirmed. */
export interface Pending {
  readonly id: string
  readonly room: string
  readonly text: string
  readonly atMs: number
  /** The reason why the line is no longer retried. */
  readonly problem?: string
}

/** A room remembers a request id for 24 hours. After that time a retry could add the line again. */
const MAX_AGE_MS = 23 * 3_600_000

/**
 * Sends a user's lines in order. Each line stays in the storage until it is saved, so it survives a reload. Its request id makes
 * retries safe, also from two tabs.
 */
export class Outbox {
  readonly #system: ClientSystem
  readonly #rooms: ClientEntities<Room>
  readonly #prefix: string
  readonly #storage: Storage
  readonly #listeners = new Set<() => void>()
  #lines: readonly Pending[]
  #count = 0
  #sending = Promise.resolve()

  constructor(system: ClientSystem, rooms: ClientEntities<Room>, name: string, storage: Storage) {
    this.#system = system
    this.#rooms = rooms
    this.#prefix = `outbox/${name}/`
    this.#storage = storage
    this.#lines = Object.keys(storage)
      .filter((key) => key.startsWith(this.#prefix))
      .map((key): Pending => JSON.parse(storage.getItem(key)!))
      .sort((a, b) => a.atMs - b.atMs)
    for (const line of this.#lines) this.#enqueue(line)
  }

  /** For `useSyncExternalStore`. */
  readonly lines = (): readonly Pending[] => this.#lines
  readonly subscribe = (listener: () => void): (() => void) => {
    this.#listeners.add(listener)
    return () => this.#listeners.delete(listener)
  }

  /** @throws if the storage is full */
  add(room: string, text: string): void {
    // The times order the lines after a reload, so they must increase even if the clock does not.
    const previousMs = this.#lines.at(-1)?.atMs ?? 0
    const atMs = Math.max(this.#system.clock.wall(), previousMs + 1)
    this.#count++
    const line: Pending = { id: `${this.#system.uid}-${this.#count}`, room, text, atMs }
    this.#storage.setItem(this.#prefix + line.id, JSON.stringify(line))
    this.#show([...this.#lines, line])
    this.#enqueue(line)
  }

  discard({ id }: Pending): void {
    this.#storage.removeItem(this.#prefix + id)
    this.#show(this.#lines.filter((line) => line.id !== id))
  }

  #enqueue(line: Pending): void {
    this.#sending = this.#sending.then(() => this.#send(line))
  }

  async #send(line: Pending): Promise<void> {
    const { id, room, text, atMs } = line
    try {
      await retried(this.#system, () => {
        if (this.#system.clock.wall() - atMs > MAX_AGE_MS) throw new Error('it is a day old, and may have arrived')
        return this.#rooms.get(room).ask('say', { id, text }, { id })
      })
      this.discard(line)
    } catch (error) {
      this.#show(this.#lines.map((one) => (one === line ? { ...line, problem: reasonOf(error) } : one)))
    }
  }

  #show(lines: readonly Pending[]): void {
    this.#lines = lines
    for (const listener of this.#listeners) listener()
  }
}

/** Repeats an idempotent ask until it is answered or rejected. */
export async function retried<T>(system: ClientSystem, ask: () => Promise<T>): Promise<T> {
  for (;;) {
    try {
      return await ask()
    } catch (error) {
      if (!(error instanceof AskError) || (error.outcome === 'failed' && !error.retryable)) throw error
      await new Promise<void>((resolve) => system.after(500, resolve))
    }
  }
}

/** Words an error for the user. */
export function reasonOf(error: unknown): string {
  if (!(error instanceof AskError)) return error instanceof Error ? error.message : String(error)
  if (error.outcome !== 'failed' || error.retryable) return 'the server did not answer'
  const { causeCode } = (error.cause ?? {}) as { readonly causeCode?: string }
  return causeCode === 'ACCESS_DENIED' ? 'you are not a member of this room' : 'the server rejected it'
}
