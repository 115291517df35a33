import type { ActorSystem, Cancellable } from '@troupe/core'
import type { PayloadSlice } from '../format/region-protocol.ts'

/** A payload is dropped if neither a slice nor its request has arrived for this long. Its router then sends it again. */
const KEPT_MS = 60_000

interface Staged {
  readonly slices: Uint8Array[]
  length: number
  expiry: Cancellable | null
}

/** The large payloads that have arrived ahead of their requests. */
export class StagedPayloads {
  readonly #system: ActorSystem
  /** By client and number of the request. */
  readonly #payloads = new Map<string, Staged>()

  constructor(system: ActorSystem) {
    this.#system = system
  }

  /** @returns false if an earlier slice is missing */
  add({ client, number, offset, bytes }: PayloadSlice): boolean {
    const id = `${client} ${number}`
    const known = this.#payloads.get(id)
    const staged = offset === 0 ? { slices: [], length: 0, expiry: null } : known
    if (staged?.length !== offset) return false
    known?.expiry?.cancel()
    staged.slices.push(bytes)
    staged.length += bytes.length
    staged.expiry = this.#system.after(KEPT_MS, () => void this.#payloads.delete(id))
    this.#payloads.set(id, staged)
    return true
  }

  has(client: string, number: number, length: number): boolean {
    return this.#payloads.get(`${client} ${number}`)?.length === length
  }

  /** Removes a complete payload. @returns its encoded form */
  take(client: string, number: number): Uint8Array {
    const id = `${client} ${number}`
    const { slices, length, expiry } = this.#payloads.get(id)!
    this.#payloads.delete(id)
    expiry?.cancel()
    const whole = new Uint8Array(length)
    let offset = 0
    for (const slice of slices) {
      whole.set(slice, offset)
      offset += slice.length
    }
    return whole
  }
}
