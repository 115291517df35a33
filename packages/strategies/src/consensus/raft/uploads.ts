/*
 * A large operation goes through the log in parts, so that heartbeats and other operations pass between them. Each member collects
 * the parts, and applies the whole operation at the entry of the last one. So the operation is atomic, and outlasts elections.
 */
import type { Deferred } from '@troupe/core'
import { FrameTooLargeError } from '@troupe/core/internal/kernel'
import { DataCodec } from '@troupe/core/internal/network'
import { RaftRefusedError } from './errors.ts'
import { joined } from './state-pieces.ts'

/** A slice of an encoded operation. A session sends each part like an operation, so the part takes effect once. */
export interface Part {
  /** Numbers the uploads of a client. A later one replaces an unfinished one. */
  readonly upload: number
  readonly index: number
  readonly bytes: Uint8Array
  /** The last part is sent when all others are applied. */
  readonly isLast: boolean
}

/** The result of the operation after its last part; null after another part, or if the members have dropped the upload. */
export type PartResult = { readonly result: unknown } | null

/** An unfinished upload in a snapshot. */
export type SavedUpload = readonly [session: number, upload: number, parts: readonly (readonly [number, Uint8Array])[]]

interface Upload {
  readonly upload: number
  /** By index. */
  readonly parts: Map<number, Uint8Array>
}

const PART_BYTES = 256 * 1024
/** Other operations wait for the parts in flight. There are fewer of those if a part takes more than twice `PART_MS`. */
const MAX_PARTS_IN_FLIGHT = 4
const PART_MS = 500
/** Each member holds the parts in memory. */
const MAX_UPLOAD_BYTES = 64 * 1024 * 1024

/** The unfinished uploads of a group, at most one for each session. They are part of the replicated state. */
export class Uploads {
  /** By session. */
  readonly #uploads: Map<number, Upload>
  /** The progress of each session's upload at the last call of `takeIdle`. It is not replicated. */
  #seen = new Map<number, string>()

  constructor(saved: readonly SavedUpload[] = []) {
    this.#uploads = new Map(saved.map(([session, upload, parts]) => [session, { upload, parts: new Map(parts) }]))
  }

  get isEmpty(): boolean {
    return this.#uploads.size === 0
  }

  get sizeBytes(): number {
    let bytes = 0
    for (const { parts } of this.#uploads.values()) bytes += parts.size * PART_BYTES
    return bytes
  }

  get saved(): readonly SavedUpload[] {
    return [...this.#uploads].map(([session, { upload, parts }]) => [session, upload, [...parts]])
  }

  /** @returns the encoded operation, if this part completes it */
  add(session: number, { upload, index, bytes, isLast }: Part): Uint8Array | null {
    const known = this.#uploads.get(session)
    if (known !== undefined && known.upload > upload) return null
    const parts = known?.upload === upload ? known.parts : new Map<number, Uint8Array>()
    parts.set(index, bytes)
    if (!isLast) {
      this.#uploads.set(session, { upload, parts })
      return null
    }
    this.#uploads.delete(session)
    return parts.size === index + 1 ? joined(Array.from({ length: parts.size }, (_, i) => parts.get(i)!)) : null
  }

  drop(session: number): void {
    this.#uploads.delete(session)
  }

  /** The sessions whose upload has made no progress since the last call. */
  takeIdle(): readonly number[] {
    const before = this.#seen
    this.#seen = new Map([...this.#uploads].map(([session, { upload, parts }]) => [session, `${upload} ${parts.size}`]))
    return [...this.#seen.keys()].filter((session) => before.get(session) === this.#seen.get(session))
  }
}

/** The parts of a client that an `Uploader` uses. */
interface PartSender {
  /** Rejects at `untilMs`, or if the group rejects the part permanently. */
  sendPart(part: Part, untilMs: number): Promise<PartResult>
  /** Whether a deadline has passed, in ms of the system's clock. */
  isOver(untilMs: number): boolean
  readonly nowMs: number
  /** Lengthens a wait by the lag of the links to the members. */
  withLags(waitMs: number): number
}

/** Sends the large operations of a client, one at a time and in order. */
export class Uploader {
  readonly #client: PartSender
  readonly #group: string
  readonly #codec = new DataCodec()
  #lastUpload = 0
  /** Resolves when the latest operation has ended. */
  #done: Promise<void> = Promise.resolve()

  constructor(client: PartSender, group: string) {
    this.#client = client
    this.#group = group
  }

  /** After the deadline `reply` stays open, so that the caller's ask times out with an unknown outcome. */
  add(operation: unknown, untilMs: number, reply: Deferred<unknown>): void {
    this.#done = this.#done.then(async () => {
      try {
        if (!this.#client.isOver(untilMs)) reply.resolve(await this.#write(operation, untilMs))
      } catch (error) {
        if (!this.#client.isOver(untilMs)) reply.reject(error)
      }
    })
  }

  async #write(operation: unknown, untilMs: number): Promise<unknown> {
    const bytes = this.#encode(operation)
    let outcome: PartResult = null
    while (outcome === null) outcome = await this.#upload(bytes, untilMs)
    return outcome.result
  }

  #encode(operation: unknown): Uint8Array {
    try {
      return this.#codec.encode(operation, MAX_UPLOAD_BYTES)
    } catch (error) {
      throw error instanceof FrameTooLargeError ? new RaftRefusedError(this.#group, 'too-large') : error
    }
  }

  async #upload(bytes: Uint8Array, untilMs: number): Promise<PartResult> {
    const upload = ++this.#lastUpload
    const last = Math.ceil(bytes.length / PART_BYTES) - 1
    const send = (index: number): Promise<PartResult> => {
      const slice = bytes.subarray(index * PART_BYTES, (index + 1) * PART_BYTES)
      return this.#client.sendPart({ upload, index, bytes: slice, isLast: index === last }, untilMs)
    }
    const inFlight: Promise<number>[] = []
    let window = 1
    for (let next = 0; next < last || inFlight.length > 0;) {
      while (next < last && inFlight.length < window) inFlight.push(this.#timed(send(next++)))
      const tookMs = await inFlight.shift()!
      const allowedMs = this.#client.withLags(PART_MS)
      if (tookMs > 2 * allowedMs) window = Math.max(1, window - 1)
      else if (tookMs < allowedMs) window = Math.min(MAX_PARTS_IN_FLIGHT, window + 1)
    }
    return send(last)
  }

  /** @returns how long the part took, in ms */
  #timed(sent: Promise<PartResult>): Promise<number> {
    const sinceMs = this.#client.nowMs
    const took = sent.then(() => this.#client.nowMs - sinceMs)
    // The upload ends with the first failure, and awaits no later part.
    took.catch(() => {})
    return took
  }
}
