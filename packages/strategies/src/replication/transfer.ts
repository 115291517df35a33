import { toError } from '@troupe/core/internal'
import type { Append, Install, Part } from './replica-protocol.ts'
import type { Position } from './replication-log.ts'
import { split, type ValuePart } from './value-parts.ts'

/** A snapshot or a large batch of entries, as parts. Several backups can share one. */
export class Transfer {
  readonly id: number
  readonly isSnapshot: boolean
  /** The position of a backup that has all parts. */
  readonly end: Position
  /** The size of the parts so far. */
  bytes = 0
  /** Why the request cannot be encoded. */
  error: Error | null = null
  readonly #epoch: number
  readonly #parts: ValuePart[] = []
  /** Null when the encoding is over. */
  #encoder: Iterator<ValuePart, void> | null

  /** @param id unique in the epoch */
  constructor(id: number, request: Append | Install, end: Position) {
    this.id = id
    this.end = end
    this.#epoch = request.epoch
    this.isSnapshot = 'snapshot' in request
    this.#encoder = split(request, this.isSnapshot ? '$install' : '$append')
  }

  get isEncoding(): boolean {
    return this.#encoder !== null
  }

  /** Encodes at most `count` more parts. */
  encode(count: number): void {
    try {
      for (let i = 0; i < count && this.#encoder !== null; i++) {
        const next = this.#encoder.next()
        if (next.done) {
          this.#encoder = null
        } else {
          this.#parts.push(next.value)
          this.bytes += next.value.bytes.length
        }
      }
    } catch (thrown) {
      this.error = toError(thrown)
      this.#encoder = null
    }
  }

  /** @returns null during the encoding, and after the last part @throws the error of the encoding */
  part(index: number): Part | null {
    if (this.error !== null) throw this.error
    const content = this.#parts[index]
    if (this.isEncoding || content === undefined) return null
    return { epoch: this.#epoch, transfer: this.id, index, count: this.#parts.length, content }
  }
}
