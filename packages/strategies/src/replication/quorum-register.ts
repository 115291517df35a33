import { type Actor, actor, alwaysResume, InvalidOptionError, type Protocol, protocol, type Ref } from '@troupe/core'
import { builtIn, checkOptions, defined, is, type OptionCheck, requireOptions } from '@troupe/core/internal/kernel'
import { needingStorage } from '../durability.ts'
import { answerLater } from '../relay.ts'
import type { Guarantee } from './guarantee.ts'
import { type EntryStorage, KeptEntries, unlessEntriesAreWrong } from './kept-entries.ts'
import { compareStamps, type RegisterEntry, type Stamp, UNWRITTEN } from './register-entry.ts'
import { isReplicas, ReplicaSet, type Replicas } from './replica-set.ts'

export interface QuorumRegisterOptions {
  /** The replicas, or a function that is called at each operation, if they change. */
  readonly replicas: Replicas<RegisterReplica>
  /**
   * The number of replicas, reachable or not: a majority is more than half of it. Every client must use the same
   * number. Required with a function. Default: the number of the given refs.
   */
  readonly size?: number
  /**
   * The name of this client in stamps. It must be different at each start of the program, like the `uid` of a system.
   */
  readonly writer: string
  /**
   * The longest time for each of the two rounds of an operation, in ms. Default 2,000.
   *
   * A write takes both rounds, and one save on each replica.
   */
  readonly timeoutMs?: number
  /**
   * With `linearizable`, a read writes the value that it found to a majority before it returns. `regular` skips that,
   * which saves a round during writes, but two reads may then see two writes in the wrong order. Default
   * `linearizable`.
   */
  readonly reads?: 'linearizable' | 'regular'
}

/** Two round trips within a site take a few ms. No healthy replica pauses for 2 s. */
const DEFAULTS = { timeoutMs: 2_000, reads: 'linearizable' } as const

/**
 * A set of registers, one for each key, replicated by majority voting without a leader, an election or a log. Any
 * client may read and write any key. Each operation is linearizable if a majority of the replicas answers and keeps
 * its entries. A write takes two rounds. A read takes one, or two during a write.
 *
 * Operations on different keys are independent: there are no transactions and no compare-and-set.
 *
 * @see Attiya, Bar-Noy & Dolev 1995, "Sharing Memory Robustly in Message-Passing Systems"; Lynch & Shvartsman 1997
 *   for several writers
 */
export class QuorumRegister<V = unknown> {
  readonly guarantee: Guarantee
  readonly #replicas: ReplicaSet<RegisterReplica>
  readonly #writer: string
  readonly #timeoutMs: number
  readonly #writeBack: boolean
  /** The highest counter that this client has used. Concurrent writes must not share one. */
  #counter = 0
  /** The first incarnation that this client has seen of each replica without a storage. */
  readonly #incarnations = new Map<string, string>()

  /** @throws {InvalidOptionError | UnknownOptionError} */
  constructor(options: QuorumRegisterOptions) {
    requireOptions('QuorumRegister', options, { replicas: isReplicas, writer: is.string }, quorumOptionChecks)
    const { replicas, writer, timeoutMs, reads } = { ...DEFAULTS, ...defined(options) }
    this.#replicas = new ReplicaSet('QuorumRegister', replicas, options.size)
    this.#writer = writer
    this.#timeoutMs = timeoutMs
    this.#writeBack = reads === 'linearizable'
    this.guarantee = this.#writeBack ? LINEARIZABLE : REGULAR
  }

  /** Returns the last written value, or undefined if there is none. @throws {NoMajorityError} */
  async read(key: string): Promise<V | undefined> {
    const what = `read "${key}"`
    const readings = await this.#ask(what, 'not-sent', (replica, options) => replica.ask('read', key, options))
    const latest = readings.map(({ entry }) => entry).reduce(newer)
    // A majority has this entry already, so every later read will find it.
    const settled = readings.every(({ entry }) => compareStamps(entry, latest) === 0)
    if (!settled && this.#writeBack) await this.#store(what, 'not-sent', key, latest)
    // The clients of this register have written the entry, with values of type `V`.
    return latest.deleted ? undefined : (latest.value as V)
  }

  /** @throws {NoMajorityError} whose `outcome` says whether the write may take effect later */
  write(key: string, value: V): Promise<void> {
    return this.#replace(`write "${key}"`, key, false, value)
  }

  /** Deletes a key. Its tombstone stays at the replicas. @throws {NoMajorityError} like `write` */
  delete(key: string): Promise<void> {
    return this.#replace(`delete "${key}"`, key, true, null)
  }

  /**
   * Returns the keys with a value that begin with `prefix`, sorted. It includes all writes and deletes that were
   * acknowledged before the call. Concurrent ones, and those with an unknown outcome, may be missing. Each replica
   * sends all of its stamps.
   *
   * @throws {NoMajorityError}
   */
  async keys(prefix = ''): Promise<string[]> {
    const listings = await this.#ask(`keys "${prefix}"`, 'not-sent', (replica, options) =>
      replica.ask('list', prefix, options),
    )
    const latest = new Map<string, Stamp & { readonly deleted: boolean }>()
    for (const { keys } of listings) {
      for (const found of keys) {
        const known = latest.get(found.key)
        if (known === undefined || compareStamps(known, found) < 0) latest.set(found.key, found)
      }
    }
    return [...latest].flatMap(([key, { deleted }]) => (deleted ? [] : [key])).sort()
  }

  async #replace(what: string, key: string, deleted: boolean, value: unknown): Promise<void> {
    const readings = await this.#ask(what, 'not-sent', (replica, options) => replica.ask('read', key, options))
    const seen = Math.max(...readings.map(({ entry }) => entry.counter))
    this.#counter = Math.max(this.#counter, seen) + 1
    const entry: RegisterEntry = { counter: this.#counter, writer: this.#writer, deleted, value }
    await this.#store(what, 'unknown', key, entry)
  }

  async #store(what: string, outcome: 'not-sent' | 'unknown', key: string, entry: RegisterEntry): Promise<void> {
    await this.#ask(what, outcome, (replica, options) => replica.ask('write', { key, entry }, options))
  }

  #ask<T extends ReplicaAnswer>(
    what: string,
    outcome: 'not-sent' | 'unknown',
    ask: (replica: Ref<RegisterReplica>, options: { timeoutMs: number }) => Promise<T>,
  ): Promise<T[]> {
    const options = { timeoutMs: this.#timeoutMs }
    return this.#replicas.ask(
      what,
      outcome,
      (replica) => ask(replica, options),
      (answer) => this.#mayHaveForgotten(answer),
    )
  }

  /** Whether a replica has restarted empty, and has not received the key since. */
  #mayHaveForgotten({ replica, incarnation, entry = UNWRITTEN }: ReplicaAnswer): boolean {
    if (incarnation === undefined) return false
    return this.#incarnations.getOrInsert(replica, incarnation) !== incarnation && compareStamps(entry, UNWRITTEN) === 0
  }
}

type ReplicaAnswer = Pick<RegisterReading, 'replica'> & Partial<RegisterReading>

const LINEARIZABLE: Guarantee = {
  acknowledged: 'A majority of the replicas has saved the write.',
  reads: 'Linearizable for each key: a read returns the last write acknowledged before it, or a concurrent write.',
  losesWhen:
    'A majority of the replicas loses its saved state, or a replica that has lost the write answers in a majority that lacks it.',
}

const REGULAR: Guarantee = {
  ...LINEARIZABLE,
  reads:
    'Regular, not linearizable: a read returns the last write acknowledged before it, or a concurrent write. ' +
    'A later read may return an older write than an earlier read did.',
}

/** The checks of these options. `size` is required when `replicas` is a function. */
const quorumOptionChecks: Readonly<Record<'replicas' | 'writer' | 'size' | 'timeoutMs' | 'reads', OptionCheck>> = {
  replicas: isReplicas,
  writer: is.string,
  size: is.integer(1),
  timeoutMs: is.number(1),
  reads: is.oneOf('linearizable', 'regular'),
}

function newer(a: RegisterEntry, b: RegisterEntry): RegisterEntry {
  return compareStamps(a, b) < 0 ? b : a
}

/**
 * The messages of a replica, which has one copy of all registers. Each answer includes its id, so that it counts only
 * once for a majority.
 */
export interface RegisterReplica {
  read: (key: string) => RegisterReading
  /** Returns when the entry is saved, or at once if a newer one is there. */
  write: (request: RegisterWrite) => { readonly replica: string }
  /** Returns the stamps of all keys that begin with the prefix, including tombstones. */
  list: (prefix: string) => RegisterListing
}

export interface RegisterReading {
  readonly replica: string
  /** Only from a replica without a storage. It differs after each restart. */
  readonly incarnation?: string
  readonly entry: RegisterEntry
}

export interface RegisterWrite {
  readonly key: string
  readonly entry: RegisterEntry
}

export interface RegisterListing {
  readonly replica: string
  readonly incarnation?: string
  readonly keys: readonly (Stamp & { readonly key: string; readonly deleted: boolean })[]
}

export const RegisterReplica: Protocol<RegisterReplica> = protocol<RegisterReplica>('register-replica')

/** The storage of a replica. */
export type RegisterStorage = EntryStorage<RegisterEntry>

export interface RegisterReplicaOptions {
  /** The permanent id of this copy, across restarts and moves. Default: the address and path of the actor. */
  readonly id?: string
  /** `diskEntries(nodeDisk(folder), id)`. Without it or `inMemory`, `spawn` throws, except on virtual time. */
  readonly storage?: RegisterStorage
  /** Keeps the entries in memory on purpose. A restart then counts as the loss of a replica. Default false. */
  readonly inMemory?: boolean
}

/** Creates a replica with one copy of all registers. It keeps an entry for each key ever written, even deleted ones. */
export function registerReplica(options: RegisterReplicaOptions = {}): Actor<RegisterReplica> {
  checkOptions('registerReplica', options, { id: is.string, storage: is.object, inMemory: is.boolean })
  const definition = actor(
    RegisterReplica,
    (ctx) => {
      const replica = options.id ?? `${ctx.self.address}${ctx.self.path}`
      const sender = options.storage === undefined ? { replica, incarnation: ctx.self.id } : { replica }
      const kept = new KeptEntries(ctx, options.storage ?? null)
      const keep = async ({ key, entry }: RegisterWrite): Promise<{ readonly replica: string }> => {
        checkStamp(entry)
        await kept.change(key, (known) => (isNewer(entry, known) ? entry : null))
        return { replica }
      }
      return {
        read: (key) => kept.look((entries) => ({ ...sender, entry: entries.get(key) ?? UNWRITTEN })),
        // A full disk rejects this write only; there may be room later.
        write: (request) => answerLater(ctx, keep(request)),
        list: (prefix) => kept.look((entries) => ({ ...sender, keys: stampsOf(entries, prefix) })),
      }
    },
    { supervise: options.storage === undefined ? alwaysResume : unlessEntriesAreWrong },
  )
  return needingStorage(builtIn(definition), 'registerReplica', options, 'diskEntries(nodeDisk(folder), id)')
}

/** Rejects malformed stamps. An entry with a stamp like NaN could never be replaced. */
function checkStamp(entry: Stamp): void {
  if (!Number.isSafeInteger(entry?.counter) || typeof entry.writer !== 'string')
    throw new InvalidOptionError('replica', 'entry', 'stamped with a sequence number and a writer', entry)
}

function isNewer(entry: RegisterEntry, known: RegisterEntry | undefined): boolean {
  return known === undefined || compareStamps(known, entry) < 0
}

function stampsOf(entries: ReadonlyMap<string, RegisterEntry>, prefix: string): RegisterListing['keys'] {
  const keys: (Stamp & { key: string; deleted: boolean })[] = []
  for (const [key, { counter, writer, deleted }] of entries) {
    if (key.startsWith(prefix)) keys.push({ key, counter, writer, deleted })
  }
  return keys
}

/** The messages of a register. There is one register for each key. */
export interface Register<V> {
  /** Returns the last written value, or undefined if there is none. */
  read: (key: string) => V | undefined
  write: (request: { readonly key: string; readonly value: V }) => void
  delete: (key: string) => void
  /** Returns the keys with a value that begin with the prefix, sorted. */
  keys: (prefix?: string) => readonly string[]
}

export const Register: Protocol<Register<unknown>> = protocol<Register<unknown>>('register')

/**
 * An actor in front of a {@link QuorumRegister}, for callers without refs to the replicas. Operations run
 * concurrently. A failed one is rejected with {@link NoMajorityError}.
 *
 * @param options `writer` is optional: each start of the actor has its own name
 */
export function quorumRegister<V = unknown>(options: QuorumRegisterActorOptions): Actor<Register<V>>
export function quorumRegister(options: QuorumRegisterActorOptions): Actor<Register<unknown>> {
  requireOptions(
    'quorumRegister',
    options,
    { replicas: quorumOptionChecks.replicas },
    {
      ...quorumOptionChecks,
      writer: is.string,
    },
  )
  let starts = 0
  const definition = actor(
    Register,
    (ctx) => {
      // After a restart the used counters are unknown, so the name must be new.
      const writer = `${options.writer ?? ctx.self.id}#${++starts}`
      const register = new QuorumRegister({ ...options, writer })
      return {
        read: (key) => answerLater(ctx, register.read(key)),
        write: ({ key, value }) => answerLater(ctx, register.write(key, value)),
        delete: (key) => answerLater(ctx, register.delete(key)),
        keys: (prefix) => answerLater(ctx, register.keys(prefix)),
      }
    },
    { supervise: alwaysResume },
  )
  return builtIn(definition)
}

export type QuorumRegisterActorOptions = Omit<QuorumRegisterOptions, 'writer'> & { readonly writer?: string }
