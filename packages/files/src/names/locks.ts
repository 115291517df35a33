import { randomBytes } from 'node:crypto'
import type { ActorSystem } from '@troupe/core'
import { type Keyspace, RevisionConflictError } from '@troupe/data'
import { FileSystemError } from '../model/file-system-error.ts'
import { told } from '../model/storage-failure.ts'
import { writeEvenIfFull } from './deletions.ts'
import { whileMajority } from './majority.ts'
import { LOCKS, type Lock, type NameRow } from './rows.ts'

/** The paths that a change touches. */
export interface Touched {
  readonly name: string
  /** All that is in the folder changes too. */
  readonly isTree?: boolean
  /** An entry comes to the folder around it, or leaves it. */
  readonly isMember?: boolean
}

/** Maximum size of all locks, in bytes: a row has at most 1 MiB. One lock takes about 200. */
const MAX_BYTES = 900_000
/** The longest time without a refresh. */
export const MAX_LOCK_MS = 3_600_000

/** How long a majority may take, in ms. */
const TIMEOUT_MS = 8_000

/**
 * The locks of all clients, in one row of the names: each gateway sees them, and of two that exclude each other only one is
 * given.
 */
export class Locks {
  readonly #system: ActorSystem
  readonly #rows: Keyspace<NameRow>

  constructor(system: ActorSystem, rows: Keyspace<NameRow>) {
    this.#system = system
    this.#rows = rows
  }

  async all(): Promise<readonly Lock[]> {
    const row = await told(() =>
      whileMajority(this.#system, this.#rows, this.#rows.get(LOCKS, { timeoutMs: TIMEOUT_MS })),
    )
    return active(row?.value, this.#system.clock.wall())
  }

  /** @throws {FileSystemError} LOCKED */
  async add(wanted: Omit<Lock, 'token' | 'expiresAtMs'>): Promise<Lock> {
    // Short, because some clients have little room for a header with a token and two ETags.
    const token = `lock:${randomBytes(16).toString('base64url')}`
    const lock = { ...wanted, token, expiresAtMs: this.#system.clock.wall() + wanted.timeoutMs }
    await this.#change((locks) => {
      const conflicting = locks.find((other) => (other.isExclusive || lock.isExclusive) && overlaps(other, lock))
      if (conflicting !== undefined) throw locked(conflicting, 'no-conflicting-lock')
      const next = [...locks, lock]
      if (Buffer.byteLength(JSON.stringify(next)) <= MAX_BYTES) return next
      throw new FileSystemError('UNAVAILABLE', 'the limit of locks is reached', 'Try again when some have expired.')
    })
    return lock
  }

  /** Keeps a lock for another while. @returns undefined if none of the tokens has one on this name */
  async refresh(name: string, tokens: readonly string[], timeoutMs: number): Promise<Lock | undefined> {
    const sent = new Set(tokens)
    let found: Lock | undefined
    await this.#change((locks) => {
      found = locks.find((lock) => sent.has(lock.token) && covers(lock, name))
      if (found === undefined) return locks
      const next = { ...found, timeoutMs, expiresAtMs: this.#system.clock.wall() + timeoutMs }
      const others = locks.filter((lock) => lock !== found)
      found = next
      return [...others, next]
    })
    return found
  }

  /** @returns whether there was such a lock on this name */
  async remove(name: string, token: string): Promise<boolean> {
    let isFound = false
    await this.#change((locks) => {
      const left = locks.filter((lock) => lock.token !== token || !covers(lock, name))
      isFound = left.length < locks.length
      return left
    })
    return isFound
  }

  /** Removes the locks of a path that is gone, and of all below it. */
  removeBelow(name: string): Promise<void> {
    return this.#removeAll((lock) => isWithin(lock.name, name))
  }

  /** Removes the locks within a folder that was replaced. Its own lock covers the replacement: RFC 4918, section 7.6. */
  removeInside(name: string): Promise<void> {
    return this.#removeAll((lock) => lock.name.startsWith(`${plain(name)}/`))
  }

  async #removeAll(isGone: (lock: Lock) => boolean): Promise<void> {
    if ((await this.all()).some(isGone)) await this.#change((locks) => locks.filter((lock) => !isGone(lock)))
  }

  /** It works on a full store, because clients lock files in order to delete them. @param change may be called several times */
  async #change(change: (locks: readonly Lock[]) => readonly Lock[]): Promise<void> {
    const update = async (): Promise<unknown> => {
      for (const endMs = this.#system.clock.now() + TIMEOUT_MS; ;) {
        const row = await this.#rows.get(LOCKS, { timeoutMs: TIMEOUT_MS })
        const locks = change(active(row?.value, this.#system.clock.wall()))
        const current = { key: LOCKS, revision: row?.revision ?? 0 }
        try {
          return await writeEvenIfFull(this.#rows, [locks.length === 0 ? current : { ...current, value: { locks } }])
        } catch (error) {
          if (!(error instanceof RevisionConflictError) || this.#system.clock.now() > endMs) throw error
        }
      }
    }
    await told(() => whileMajority(this.#system, this.#rows, update()))
  }
}

/**
 * Whether a change may be made with these tokens. Of several shared locks on one name any one is enough.
 *
 * @throws {FileSystemError} LOCKED
 * @see RFC 4918, section 7
 */
export function checkLocks(locks: readonly Lock[], tokens: readonly string[], touched: readonly Touched[]): void {
  const inTheWay = locks.filter((lock) => touched.some((change) => protects(lock, change)))
  const sent = new Set(tokens)
  const unlocked = new Set(inTheWay.filter(({ token }) => sent.has(token)).map(({ name }) => name))
  const other = inTheWay.find(({ name }) => !unlocked.has(name))
  if (other !== undefined) throw locked(other, 'lock-token-submitted')
}

/** Whether a lock is on this name, itself or by a folder around it. */
export function covers(lock: Lock, name: string): boolean {
  return lock.name === plain(name) || (lock.isDeep && isWithin(name, lock.name))
}

/** Finds the locks on the entries of one folder, without a search of all locks for each entry. */
export function locksIn(folder: string, locks: readonly Lock[]): (name: string) => readonly Lock[] {
  const inherited = locks.filter((lock) => lock.isDeep && covers(lock, folder))
  const own = new Map<string, Lock[]>(locks.map(({ name }) => [name, []]))
  for (const lock of locks) own.get(lock.name)!.push(lock)
  return (name) => [...inherited, ...(own.get(plain(name)) ?? [])]
}

function protects(lock: Lock, { name, isTree = false, isMember = false }: Touched): boolean {
  if (covers(lock, name) || (isTree && isWithin(lock.name, name))) return true
  return isMember && lock.name === plain(name).replace(/(^|\/)[^/]*$/, '')
}

function overlaps(a: Lock, b: Lock): boolean {
  return covers(a, b.name) || covers(b, a.name)
}

function isWithin(name: string, folder: string): boolean {
  return plain(folder) === '' || `${plain(name)}/`.startsWith(`${plain(folder)}/`)
}

/** Without the slash at the end of folders. */
export function plain(name: string): string {
  return name.replace(/\/$/, '')
}

function active(row: NameRow | undefined, now: number): readonly Lock[] {
  return row !== undefined && 'locks' in row ? row.locks.filter(({ expiresAtMs }) => expiresAtMs > now) : []
}

function locked({ name }: Lock, element: string): FileSystemError {
  const advice = 'Wait until the lock expires, or send its token in the If header.'
  return new FileSystemError('LOCKED', `${JSON.stringify(name)} is locked`, advice, { precondition: { element, name } })
}
