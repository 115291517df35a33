/** Larger values get their own buffer. */
const MAX_BYTES = 256
/** Small values share buffers of this size. A buffer per value costs 150 more bytes, and 5 % of the CPU time of a replicated write. */
const SHARED_BYTES = 1024

/** Copies values out of a larger buffer, such as an operation or a page, which they would otherwise retain. */
export class ValueCopies {
  #shared = new ArrayBuffer(0)
  #used = 0

  of(value: Uint8Array): Uint8Array {
    const { length } = value
    if (length > MAX_BYTES) return value.slice()
    if (this.#used + length > this.#shared.byteLength) {
      this.#shared = new ArrayBuffer(SHARED_BYTES)
      this.#used = 0
    }
    const copy = new Uint8Array(this.#shared, this.#used, length)
    copy.set(value)
    this.#used += length
    return copy
  }
}
