import {
  type Disk,
  DiskFailedError,
  type DiskFile,
  type DiskLock,
  FileNotFoundError,
  type OpenOptions,
} from '@troupe/core'

/** The first bytes of a file, which are on the real disk, and the bytes appended in memory. */
interface Content {
  readonly source: string | null
  sourceBytes: number
  appended: Uint8Array
}

/** Reads the files of another disk, and keeps all changes in memory. A Raft log repairs and compacts its files when it is opened. */
export class ScratchDisk implements Disk {
  readonly #disk: Disk
  readonly #files: Map<string, Content>

  /** @param names the names of the files on `disk` */
  constructor(disk: Disk, names: readonly string[]) {
    this.#disk = disk
    this.#files = new Map(names.map((name) => [name, { source: name, sourceBytes: Infinity, appended: NOTHING }]))
  }

  async open(name: string, { create = true }: OpenOptions = {}): Promise<DiskFile> {
    if (create && !this.#files.has(name)) this.#files.set(name, { source: null, sourceBytes: 0, appended: NOTHING })
    const content = this.#contentOf(name, 'open')
    const source = content.source === null ? null : await this.#disk.open(content.source, { create: false })
    content.sourceBytes = Math.min(content.sourceBytes, source?.sizeBytes ?? 0)
    return {
      get sizeBytes() {
        return content.sourceBytes + content.appended.length
      },
      async append(bytes) {
        content.appended = joined(content.appended, bytes)
      },
      async read(offset, length) {
        const { sourceBytes, appended } = content
        const fromSource = Math.min(length, sourceBytes - offset)
        const rest = appended.subarray(Math.max(0, offset - sourceBytes), Math.max(0, offset + length - sourceBytes))
        return joined(fromSource > 0 ? await source!.read(offset, fromSource) : NOTHING, rest)
      },
      async truncate(sizeBytes) {
        content.appended = content.appended.subarray(0, Math.max(0, sizeBytes - content.sourceBytes))
        content.sourceBytes = Math.min(content.sourceBytes, sizeBytes)
      },
      async sync() {},
      close: async () => source?.close(),
    }
  }

  async list(): Promise<string[]> {
    return [...this.#files.keys()].sort()
  }

  async rename(from: string, to: string): Promise<void> {
    const content = this.#contentOf(from, 'rename')
    this.#files.delete(from)
    this.#files.set(to, content)
  }

  async remove(name: string): Promise<void> {
    this.#contentOf(name, 'remove')
    this.#files.delete(name)
  }

  async sync(): Promise<void> {}

  /** Takes the real lock, which a running node would hold. */
  async lock(name: string): Promise<DiskLock> {
    try {
      return (await this.#disk.lock?.(name)) ?? NO_LOCK
    } catch (error) {
      // A folder that is mounted read-only has no locks, and no running node.
      if (error instanceof DiskFailedError) return NO_LOCK
      throw error
    }
  }

  #contentOf(name: string, action: string): Content {
    const content = this.#files.get(name)
    if (content === undefined) throw new FileNotFoundError(name, action)
    return content
  }
}

const NOTHING: Uint8Array = /* @__PURE__ */ new Uint8Array(0)
const NO_LOCK: DiskLock = { release: async () => {} }

function joined(first: Uint8Array, second: Uint8Array): Uint8Array {
  const bytes = new Uint8Array(first.length + second.length)
  bytes.set(first)
  bytes.set(second, first.length)
  return bytes
}
