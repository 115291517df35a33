import type { ActorSystem, Cancellable } from '@troupe/core'
import type { PayloadSlice } from '../format/region-protocol.ts'

/** A payload is dropped if neither a slice nor its request has arrived for this long. Its router then sends it again. */
const KEPT_MS = 60_000
/** Above this total, the payload whose last slice is oldest is dropped. Requests that time out leave their slices behind. */
export const MAX_STAGED_BYTES: number = 64 * 1024 * 1024

interface Staged {
  readonly slices: Uint8Array[]
  length: number
  expiry: Cancellable | null
}

/** The large payloads that have arrived ahead of their requests. */
export class StagedPayloads {
  readonly #system: ActorSystem
  /** By client and number of the request, in the order of their last slices. */
  readonly #payloads = new Map<string, Staged>()
  #bytes = 0

  constructor(system: ActorSystem) {
    this.#system = system
  }

  /** @returns false if an earlier slice is missing */
  add({ client, number, offset, bytes }: PayloadSlice): boolean {
    const id = `${client} ${number}`
    const known = this.#payloads.get(id)
    const staged = offset === 0 ? { slices: [], length: 0, expiry: null } : known
    if (staged?.length !== offset) return false
    this.#drop(id)
    staged.slices.push(bytes)
    staged.length += bytes.length
    staged.expiry = this.#system.after(KEPT_MS, () => this.#drop(id))
    this.#payloads.set(id, staged)
    this.#bytes += staged.length
    while (this.#bytes > MAX_STAGED_BYTES) this.#drop(this.#payloads.keys().next().value!)
    return true
  }

  #drop(id: string): void {
    const staged = this.#payloads.get(id)
    if (staged === undefined) return
    this.#payloads.delete(id)
    this.#bytes -= staged.length
    staged.expiry?.cancel()
  }

  has(client: string, number: number, length: number): boolean {
    return this.#payloads.get(`${client} ${number}`)?.length === length
  }

  /** Removes a complete payload. @returns its encoded form */
  take(client: string, number: number): Uint8Array {
    const id = `${client} ${number}`
    const { slices, length } = this.#payloads.get(id)!
    this.#drop(id)
    const whole = new Uint8Array(length)
    let offset = 0
    for (const slice of slices) {
      whole.set(slice, offset)
      offset += slice.length
    }
    return whole
  }
}
