import { type Disk, FileNotFoundError } from '@troupe/core'
import { NewerFormatError, Serial } from '@troupe/core/internal/kernel'
import { checksum, DataCodec } from '@troupe/core/internal/network'
import { CorruptFolderError } from '../../rows/errors.ts'
import { isUnreadable, lacksResources } from './watched-disk.ts'

/** The checksum (4 bytes), two zeros, and the format (2 bytes). The checksum covers everything after the zeros. */
const HEAD_BYTES = 8

const codec = /* @__PURE__ */ new DataCodec()

/** Stores one value in a small file, which is replaced as a whole. */
export class RecordFile<T> {
  readonly name: string
  readonly #disk: Disk
  readonly #format: number
  readonly #formatOf: (value: T) => number
  /** A file can be open only once, and cannot be replaced meanwhile. */
  readonly #serial = new Serial()

  /** @param format the newest one that it reads @param formatOf the one in which it writes a value */
  constructor(disk: Disk, name: string, format: number, formatOf: (value: T) => number = () => format) {
    this.#disk = disk
    this.name = name
    this.#format = format
    this.#formatOf = formatOf
  }

  /** @returns null if the file does not exist @throws {NewerFormatError | CorruptFolderError} */
  async read(): Promise<T | null> {
    const bytes = await this.#serial.run(() => this.#bytes())
    if (bytes === null) return null
    const head = new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
    if (bytes.length < HEAD_BYTES || head.getUint16(4) !== 0 || head.getUint32(0) !== checksum(bytes))
      throw new CorruptFolderError(`the file ${this.name} is corrupt`)
    const format = head.getUint16(6)
    if (format > this.#format) throw new NewerFormatError(this.name, format, this.#format)
    return codec.decode(bytes.subarray(HEAD_BYTES)) as T
  }

  /** @returns null if the file is corrupt or does not exist */
  readIntact(): Promise<T | null> {
    return this.read().catch((error: unknown) => {
      if (error instanceof CorruptFolderError) return null
      throw error
    })
  }

  /** Writes a value unless the file has it. @returns false if the file had it */
  restore(value: T): Promise<boolean> {
    return this.#serial.run(async () => {
      const found = await this.#bytes().catch((error: unknown) => {
        if (isUnreadable(error) && !lacksResources(error)) return null
        throw error
      })
      const expected = this.#encoded(value)
      if (found?.length === expected.length && found.every((byte, i) => byte === expected[i])) return false
      await this.#write(value)
      return true
    })
  }

  /** Whether the file, which may be corrupt, contains a string. */
  async mentions(text: string): Promise<boolean> {
    const bytes = await this.#serial
      .run(() => this.#bytes())
      .catch((error: unknown) => {
        if (error instanceof CorruptFolderError) return null
        throw error
      })
    return bytes !== null && new TextDecoder().decode(bytes).includes(text)
  }

  async #bytes(): Promise<Uint8Array | null> {
    const file = await this.#disk.open(this.name, { create: false }).catch((error: unknown) => {
      if (error instanceof FileNotFoundError) return null
      throw error
    })
    try {
      return (await file?.read(0, file.sizeBytes)) ?? null
    } finally {
      await file?.close()
    }
  }

  write(value: T): Promise<void> {
    return this.#serial.run(() => this.#write(value))
  }

  /** Deletes the file, if it exists. */
  remove(): Promise<void> {
    return this.#serial.run(async () => {
      if (!(await this.#disk.list()).includes(this.name)) return
      await this.#disk.remove(this.name)
      await this.#disk.sync()
    })
  }

  #encoded(value: T): Uint8Array {
    const encoded = codec.encode(value)
    const bytes = new Uint8Array(HEAD_BYTES + encoded.length)
    bytes.set(encoded, HEAD_BYTES)
    const head = new DataView(bytes.buffer)
    head.setUint16(6, this.#formatOf(value))
    head.setUint32(0, checksum(bytes))
    return bytes
  }

  async #write(value: T): Promise<void> {
    const bytes = this.#encoded(value)
    const next = `${this.name}.next`
    const file = await this.#disk.open(next)
    try {
      await file.truncate(0)
      await file.append(bytes)
      await file.sync()
    } finally {
      await file.close()
    }
    await this.#disk.rename(next, this.name)
    await this.#disk.sync()
  }
}
