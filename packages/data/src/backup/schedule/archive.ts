import type { Disk } from '@troupe/core'

/** Keeps backups under names. */
export interface Archive {
  /** The failure of a request that has been retried for some seconds, and still is. */
  readonly trouble: string | null
  /** The names that start with a prefix, in any order. @param retries false for a caller that reports a failure, and retries itself */
  list(prefix: string, retries?: boolean): Promise<readonly string[]>
  /** The name is listed only once all chunks are durable. */
  write(name: string, chunks: AsyncIterable<Uint8Array>): Promise<void>
  read(name: string): AsyncIterable<Uint8Array>
  remove(name: string): Promise<void>
}

export function isDisk(place: unknown): place is Disk {
  return typeof (place as Partial<Disk> | null)?.rename === 'function'
}

/** The suffix of a file that is being written, or that a crash has left. */
export const PARTIAL = '.partial'
const READ_BYTES = 1024 * 1024

export class DiskArchive implements Archive {
  readonly trouble = null
  readonly #disk: Disk

  constructor(disk: Disk) {
    this.#disk = disk
  }

  async list(prefix: string): Promise<readonly string[]> {
    return (await this.#disk.list()).filter((name) => name.startsWith(prefix))
  }

  async write(name: string, chunks: AsyncIterable<Uint8Array>): Promise<void> {
    const disk = this.#disk
    const file = await disk.open(name + PARTIAL)
    try {
      for await (const chunk of chunks) await file.append(chunk)
      await file.sync()
    } catch (error) {
      // A failure here would hide the cause. The retention deletes a file that remains.
      await Promise.allSettled([file.close().then(() => disk.remove(name + PARTIAL))])
      throw error
    }
    await file.close()
    await disk.rename(name + PARTIAL, name)
    await disk.sync()
  }

  async *read(name: string): AsyncGenerator<Uint8Array, void, undefined> {
    const file = await this.#disk.open(name, { create: false })
    try {
      for (let offset = 0; offset < file.sizeBytes; offset += READ_BYTES) yield await file.read(offset, READ_BYTES)
    } finally {
      await file.close()
    }
  }

  remove(name: string): Promise<void> {
    return this.#disk.remove(name)
  }
}
