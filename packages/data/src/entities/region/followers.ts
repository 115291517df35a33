import type { DataCodec, Deferred, TerminationReason } from '@troupe/core'
import type { HeldRequest } from './activation.ts'

/** The last answer that a follower has seen: the version of the state, and a digest of the answer. */
export type Seen = readonly [version: string, digest: string | null]

/** An answer that has changed. */
export type Shown = readonly [seen: Seen, answer: unknown]

/** Waits for another answer to a message than the one that it has seen. */
export interface Follower {
  /** Null to wait until the entity has no state. The answer is a {@link TerminationReason}. */
  readonly name: string | null
  readonly payload: unknown
  /** Null for the first time. */
  readonly seen: Seen | null
  /** In ms of the system's clock. Then the answer is null, and the follower comes again. */
  readonly untilMs: number
  readonly reply: Deferred<Shown | null>
}

/** The entity that is followed. */
interface Followed {
  readonly isLoaded: boolean
  readonly hasState: boolean
  receive(request: HeldRequest, isRepeated: boolean): void
  release(output: () => void): void
}

/** The followers of an entity on the node that runs it. After each change of the state they ask again. */
export class Followers {
  readonly #entity: Followed
  readonly #codec: DataCodec
  /** Different for each activation of an entity. */
  readonly #prefix: string
  #changes = 0
  #waiting: Follower[] = []

  constructor(entity: Followed, codec: DataCodec, prefix: string) {
    this.#entity = entity
    this.#codec = codec
    this.#prefix = prefix
  }

  get isEmpty(): boolean {
    return this.#waiting.length === 0
  }

  add(follower: Follower): void {
    if (!this.#entity.isLoaded || follower.seen?.[0] === this.#version) this.#waiting.push(follower)
    else if (follower.name === null) this.#awaitEnd(follower, 'not-found')
    else this.#ask(follower, follower.name)
  }

  loaded(): void {
    for (const follower of this.#take()) this.add(follower)
  }

  /** The entity has changed its state. */
  changed(): void {
    this.#changes++
    for (const follower of this.#take())
      if (follower.name === null) this.#awaitEnd(follower, 'stopped')
      else this.add(follower)
  }

  #take(): readonly Follower[] {
    const waiting = this.#waiting
    this.#waiting = []
    return waiting
  }

  /** Answers long polls that have expired: their followers may have gone. */
  look(nowMs: number): void {
    if (!this.#waiting.some(({ untilMs }) => untilMs <= nowMs)) return
    for (const follower of this.#take())
      if (follower.untilMs > nowMs) this.#waiting.push(follower)
      else follower.reply.resolve(null)
  }

  end(reason: Error): void {
    for (const { reply } of this.#take()) reply.reject(reason)
  }

  get #version(): string {
    return `${this.#prefix}.${this.#changes}`
  }

  #awaitEnd(follower: Follower, reason: TerminationReason): void {
    if (this.#entity.hasState) this.#waiting.push(follower)
    else this.#entity.release(() => follower.reply.resolve([[this.#version, null], reason]))
  }

  #ask(follower: Follower, name: string): void {
    const { payload, untilMs, reply } = follower
    // The handler sees this state, or a later one: then the follower asks once more.
    const version = this.#version
    const answered = (answer: unknown): void => {
      const digest = digestOf(answer, this.#codec)
      const seen = [version, digest] as const
      if (digest === null || digest !== follower.seen?.[1]) reply.resolve([seen, answer])
      else this.add({ ...follower, seen })
    }
    this.#entity.receive(
      {
        ...{ client: '', number: 0, answered: 0, name, payload, untilMs, isHandled: false, follower },
        reply: { resolve: answered, reject: (error) => reply.reject(error) },
      },
      false,
    )
  }
}

/** @returns null for a value without an encoding, such as a ref to an actor */
function digestOf(answer: unknown, codec: DataCodec): string | null {
  let bytes: Uint8Array
  try {
    bytes = codec.encode(answer)
  } catch {
    return null
  }
  // FNV-1a twice: with 32 bits alone, one change in 4 billion would be missed.
  let [a, b] = [0x811c9dc5, 0x2f0b4c47]
  for (const byte of bytes) {
    a = Math.imul(a ^ byte, 0x01000193)
    b = Math.imul(b ^ byte, 0x5bd1e995)
    b ^= b >>> 15
  }
  return `${bytes.length}.${a >>> 0}.${b >>> 0}`
}
