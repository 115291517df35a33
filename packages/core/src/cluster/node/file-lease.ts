import { link, readdir, readFile, rename, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { checkFormat } from '../../host/disk.ts'
import { realRuntime } from '../../host/host.ts'
import { makeFolder } from '../../host/node-disk.ts'
import { is, requireOptions } from '../../host/options.ts'
import type { Clock } from '../../host/runtime.ts'
import type { ClusterLease } from '../split-brain/lease.ts'

export interface FileLeaseOptions {
  /** A folder that all nodes of the cluster share. It is created if it does not exist. */
  readonly folder: string
  /** Distinguishes several leases in one folder. Default `lease`. */
  readonly name?: string
  /** Default: the clock of the host. */
  readonly clock?: Clock
}

const FORMAT = 1

/** The content of a file, as JSON with its `format`. Files of preview 1 have none. */
interface Record {
  /** Uid of a node; empty after a release. */
  readonly owner: string
  readonly ttlMs: number
  /** Changes with each renewal. */
  readonly count: number
}

/** The file with the highest number. Only that one counts. */
interface Current {
  /** Its number; 0 without a file. */
  readonly epoch: number
  readonly text: string
  /** Null without a file, or if it cannot be read. */
  readonly record: Record | null
}

/** The numbers that this class writes. Files with other names are ignored. */
const NUMBER = /^[1-9]\d{0,14}$/
const UNREADABLE = '?'

/**
 * A lease in a folder that all nodes share: on one machine, or on a network disk with hard links. Each owner writes a file with
 * the next number, and the highest number counts. Clocks are not compared: a lease has expired when another node has seen its
 * file unchanged for `ttlMs`. Each call takes some ms.
 *
 * @throws {UnknownOptionError | InvalidOptionError}
 */
export function fileLease(options: FileLeaseOptions): ClusterLease {
  requireOptions('fileLease', options, { folder: is.string }, { name: isName, clock: is.objectWith('a clock', 'now') })
  const { folder, name = 'lease', clock = realRuntime().clock } = options
  return new FileLease(folder, name, clock)
}

function isName(value: unknown): string | null {
  return typeof value === 'string' && /^[\w-]+$/.test(value) ? null : 'letters, digits, - and _'
}

class FileLease implements ClusterLease {
  readonly #folder: string
  readonly #name: string
  readonly #clock: Clock
  /** The content of the current file at the last read, and since when it is unchanged. */
  #seen = { epoch: 0, text: '', sinceMs: 0 }
  #count = 0

  constructor(folder: string, name: string, clock: Clock) {
    this.#folder = folder
    this.#name = name
    this.#clock = clock
  }

  async acquire(owner: string, ttlMs: number): Promise<boolean> {
    const current = await this.#read()
    const { record, epoch } = current
    if (record?.owner === owner) return this.#rewrite(epoch, { owner, ttlMs, count: ++this.#count })
    // An unreadable file belongs to an owner that crashed as it wrote. It expires after the time of this claim.
    const held = record ?? { owner: UNREADABLE, ttlMs }
    if (epoch !== 0 && held.owner !== '' && !this.#isOver(current, held)) return false
    return this.#take(current, { owner, ttlMs, count: ++this.#count })
  }

  async renew(owner: string, ttlMs: number): Promise<boolean> {
    const { record, epoch } = await this.#read()
    return record?.owner === owner && this.#rewrite(epoch, { owner, ttlMs, count: ++this.#count })
  }

  async release(owner: string): Promise<void> {
    const { record, epoch } = await this.#read()
    if (record?.owner === owner) await this.#rewrite(epoch, { owner: '', ttlMs: 0, count: ++this.#count })
  }

  /** Whether its owner has been silent for `ttlMs`. */
  #isOver({ epoch, text }: Current, { ttlMs }: Pick<Record, 'ttlMs'>): boolean {
    const nowMs = this.#clock.now()
    if (this.#seen.epoch !== epoch || this.#seen.text !== text) this.#seen = { epoch, text, sinceMs: nowMs }
    return nowMs - this.#seen.sinceMs >= ttlMs
  }

  /** @returns false when another node was faster */
  async #take(before: Current, record: Record): Promise<boolean> {
    await makeFolder(this.#folder)
    const epoch = before.epoch + 1
    const draft = await this.#draft(epoch, record)
    try {
      // The file appears with its whole content, and replaces no other one.
      await link(draft, this.#file(epoch))
    } catch (error) {
      if (codeOf(error) === 'EEXIST') return false
      throw error
    } finally {
      await rm(draft, { force: true })
    }
    // The silent owner may have renewed meanwhile. It looks for higher numbers after its write, and this node looks at its
    // file after creating a higher one. So at least one of the two notices the other.
    const old = before.epoch === 0 ? '' : await this.#textOf(before.epoch)
    const isBeaten = (await this.#epochs()).some((other) => other > epoch)
    if (isBeaten || old !== before.text) {
      await rm(this.#file(epoch), { force: true })
      return false
    }
    for (const other of await this.#epochs()) if (other < epoch) await rm(this.#file(other), { force: true })
    return true
  }

  /** @returns false when there is a higher number */
  async #rewrite(epoch: number, record: Record): Promise<boolean> {
    await rename(await this.#draft(epoch, record), this.#file(epoch))
    return (await this.#epochs()).every((other) => other <= epoch)
  }

  async #draft(epoch: number, record: Record): Promise<string> {
    const path = `${this.#file(epoch)}.${encodeURIComponent(record.owner) || 'nobody'}.${record.count}`
    await writeFile(path, JSON.stringify({ ...record, format: FORMAT }))
    return path
  }

  async #read(): Promise<Current> {
    for (;;) {
      const epoch = Math.max(0, ...(await this.#epochs()))
      if (epoch === 0) return { epoch, text: '', record: null }
      const text = await this.#textOf(epoch)
      // Removed meanwhile, so there is a higher number.
      if (text !== null) return { epoch, text, record: recordOf(text, this.#file(epoch)) }
    }
  }

  async #textOf(epoch: number): Promise<string | null> {
    try {
      return await readFile(this.#file(epoch), 'utf8')
    } catch (error) {
      if (codeOf(error) === 'ENOENT') return null
      throw error
    }
  }

  async #epochs(): Promise<number[]> {
    const start = `${this.#name}.`
    const files = await readdir(this.#folder).catch((error) => {
      if (codeOf(error) === 'ENOENT') return []
      throw error
    })
    const numbers = files.filter((file) => file.startsWith(start)).map((file) => file.slice(start.length))
    return numbers.filter((number) => NUMBER.test(number)).map(Number)
  }

  #file(epoch: number): string {
    return join(this.#folder, `${this.#name}.${epoch}`)
  }
}

/**
 * Null for an invalid file, as a full disk or a power failure may leave.
 *
 * @throws {NewerFormatError} for one of a newer version: its owner may be alive
 */
function recordOf(text: string, file: string): Record | null {
  let value: Partial<Record> & { readonly format?: number }
  try {
    value = Object(JSON.parse(text))
  } catch {
    return null
  }
  const { owner, ttlMs, count, format } = value
  checkFormat(file, format, FORMAT)
  const isOne = typeof owner === 'string' && Number.isFinite(ttlMs) && Number.isFinite(count)
  return isOne ? ({ owner, ttlMs, count } as Record) : null
}

function codeOf(error: unknown): unknown {
  return (error as { readonly code?: unknown } | null)?.code
}
