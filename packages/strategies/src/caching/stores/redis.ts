import { hash32, type Runtime, realRuntime } from '@troupe/core'
import { is, requireOptions } from '@troupe/core/internal/kernel'
import { exactKey, keyOf } from './exact-key.ts'
import { Connection, type NodeCluster, type RedisClient, type Word } from './redis/connection.ts'
import { COMMIT, PROBE, PROLONG, READ, type ScriptLease } from './redis/scripts.ts'
import { ServerStore, type ServerStoreOptions, serverStoreChecks } from './server-store.ts'
import { ENTRY, type ValueServer, type Values, VERSION, type Walk } from './shared/server-client.ts'
import { GENERATION, LEASE_MS, type Lease, nameOfKey, nameOfLock, type Seen, subjectOf } from './shared/versions.ts'

export type { RedisClient }

export interface RedisStoreOptions extends ServerStoreOptions {
  /** A client of ioredis, iovalkey or `redis`, for one server or a Redis Cluster. You connect and close it. */
  readonly client: RedisClient | NodeCluster
  /** The prefix of all keys. Caches of different data need different ones, which may begin alike. */
  readonly namespace: string
}

const NAMESPACE = 'a name for the data of this cache, such as "products"'
/** The number of keys in one step of a scan. */
const SCAN_COUNT = 1_000
/** The first byte of each value whose key has the format of {@link RedisServer}. */
const FORMAT = 2
/** The first byte of values of preview 1: a CBOR array of two, which begins with null or a number. */
const OLD_FORMAT = 0x82
const LAST_INTEGER = 0x1b
const NULL = 0xf6
/** Lua's `unpack` fails at about 8,000 values. */
const MAX_SCRIPT_KEYS = 4_000
/** The number of reads without a script after the server has refused one. */
const PLAIN_READS = 1_000
/** A proxy with two equal shards puts all these keys on one of them with a chance of 2^-99. */
const PROBE_KEYS = 100
/** The length of a hash tag that the store adds: five hexadecimal digits in braces. */
const TAG_LENGTH = 7

/**
 * A cache in Redis, a Redis Cluster, or a compatible server such as Valkey. Values are CBOR. `clear` and `size`
 * scan all keys of the database, a thousand at a time. `timeoutMs` applies to each step of a scan.
 */
export class RedisStore<V = unknown> extends ServerStore<V> {
  /** @throws {InvalidOptionError | UnknownOptionError} */
  constructor(options: RedisStoreOptions) {
    const isClient = (value: unknown): string | null =>
      is.objectWith('', 'callBuffer')(value) === null || is.objectWith('', 'sendCommand')(value) === null
        ? null
        : 'an ioredis, iovalkey or redis client'
    const isNamespace = (value: unknown): string | null => (typeof value === 'string' ? null : NAMESPACE)
    requireOptions('RedisStore', options, { client: isClient, namespace: isNamespace }, serverStoreChecks)
    super('redis', new RedisServer(options), options)
  }
}

/**
 * Names a key `NAMESPACE 0 KEY`, so that no namespace is a prefix of another. Preview 1 had no zero. Its entries
 * are still read, replaced and deleted. Other keys with such names are not changed. A version is named `NAMESPACE 1 3 NAME`.
 *
 * In a cluster, a hash tag precedes `KEY` and `NAME`, so that an entry shares its slot with its version and its locks. A namespace
 * that has a hash tag itself is in one slot, and has the names of a single server.
 */
class RedisServer implements ValueServer {
  readonly isOrdered = true
  canCommit = false
  readonly #connection: Connection
  readonly #ids: Runtime['ids']
  readonly #addsHashTags: boolean
  readonly #namespace: string
  readonly #prefix: string
  readonly #versionPrefix: string
  /** The number of reads until a script is tried again. */
  #plainReads = 0
  /** Whether a script sees all its keys. A proxy that shards keys sends it to the server of the first one, without an error. */
  #routing: 'unproved' | 'probing' | 'proved'
  /** Whether a read has found an entry of preview 1. */
  #hasOld = false
  /** PEXPIRE has the option GT since Redis 7. The script comes first, because Twemproxy closes the connection at that option. */
  #prolongsBy: 'script' | 'gt' | 'pttl' = 'script'
  #longestMs = 0

  constructor({ client, namespace, runtime = realRuntime() }: RedisStoreOptions) {
    this.#connection = new Connection(client)
    this.#ids = runtime.ids
    this.#routing = this.#connection.isCluster ? 'proved' : 'unproved'
    this.#namespace = namespace
    // Escape zeros, because the first one ends the namespace.
    // biome-ignore lint/suspicious/noControlCharactersInRegex: the separator of keys, and its escape
    this.#prefix = `${namespace.replace(/[\0\x01]/g, (sign) => (sign === '\0' ? '\x01\x02' : '\x01\x01'))}\0`
    this.#versionPrefix = `${this.#prefix.slice(0, -1)}\x01\x03`
    // After a brace, an added hash tag would not count.
    this.#addsHashTags = this.#connection.isCluster && !`${this.#connection.keyPrefix}${namespace}`.includes('{')
  }

  get isSharded(): boolean {
    return this.#addsHashTags || this.#routing !== 'proved'
  }

  async get(names: readonly string[], leases: readonly Lease[]): Promise<Values> {
    if (!this.#addsHashTags) return this.#getInSlot(names, leases)
    const leasesByTag = Map.groupBy(leases, ({ key }) => hashTagOf(ENTRY + key))
    const found = new Map<string, Uint8Array | null>()
    const reads = Array.from(Map.groupBy(names, hashTagOf), async ([tag, group]) => {
      const values = await this.#getInSlot(group, leasesByTag.get(tag) ?? [])
      for (const [i, name] of group.entries()) found.set(name, values[i]!)
    })
    await Promise.all(reads)
    return names.map((name) => found.get(name)!)
  }

  async commit(key: string, versions: Seen, bytes: Uint8Array | null, ttlMs: number | null): Promise<boolean> {
    const [version, generation] = versions
    const names = [ENTRY + key, VERSION + nameOfLock(key, version!), VERSION + nameOfKey(key)]
    // In a cluster the generation is in another slot. Readers compare it too.
    if (!this.#addsHashTags) names.push(VERSION + GENERATION)
    const keys = names.map((name) => this.#nameOf(name))
    const value = bytes === null ? [] : [Buffer.concat([Buffer.of(FORMAT), bytes]), ...expiryOf(ttlMs)]
    const [reply] = await Promise.all([
      this.#connection.run(COMMIT, keys, [version!, generation!, ...value]),
      this.#hasOld ? this.#deleteOld(names) : null,
    ])
    return Number(reply) === 1
  }

  async set(name: string, bytes: Uint8Array, ttlMs: number | null): Promise<void> {
    const value = Buffer.concat(name.startsWith(ENTRY) ? [Buffer.of(FORMAT), bytes] : [bytes])
    await Promise.all([
      this.#connection.send('SET', this.#nameOf(name), value, ...expiryOf(ttlMs)),
      this.#deleteOld([name]),
    ])
  }

  add(name: string, bytes: Uint8Array, ttlMs: number | null): Promise<unknown> {
    return this.#connection.send('SET', this.#nameOf(name), Buffer.from(bytes), ...expiryOf(ttlMs), 'NX')
  }

  async increment(name: string): Promise<number> {
    return Number(await this.#connection.send('INCR', this.#nameOf(name)))
  }

  async prolong(name: string, ttlMs: number | null): Promise<void> {
    if (!canExpire(ttlMs)) return void (await this.#connection.send('PERSIST', this.#nameOf(name)))
    if (this.#prolongsBy === 'script') {
      if (await this.#prolongByScript(name, ttlMs)) return
      this.#prolongsBy = 'gt'
    }
    try {
      if (this.#prolongsBy === 'gt')
        return void (await this.#connection.send('PEXPIRE', this.#nameOf(name), `${ttlMs}`, 'GT'))
    } catch (error) {
      if (!/wrong number of arguments/i.test(String(error))) throw error
      this.#prolongsBy = 'pttl'
    }
    // Two commands are not atomic, so concurrent calls all use the longest life. PTTL is negative without a key or an expiry.
    this.#longestMs = Math.max(this.#longestMs, ttlMs)
    const leftMs = Number(await this.#connection.send('PTTL', this.#nameOf(name)))
    if (leftMs >= 0 && leftMs < ttlMs) await this.#connection.send('PEXPIRE', this.#nameOf(name), `${this.#longestMs}`)
  }

  async delete(names: readonly string[]): Promise<number> {
    const deleting = this.#remove(
      'DEL',
      names.map((name) => this.#nameOf(name)),
    )
    const [deleted, old] = await Promise.all([deleting, this.#deleteOld(names)])
    return deleted + old
  }

  async *clear(isKept: (name: string) => boolean): Walk<void> {
    const unkept = (kind: string, names: Names): Buffer[] =>
      [...names].filter(([key]) => !isKept(kind + key)).map(([, name]) => name)
    for await (const { present, versions, old } of this.#all()) {
      const names = [...unkept(ENTRY, present), ...unkept(VERSION, versions), ...old.values()]
      if (names.length > 0) await this.#remove('UNLINK', names)
      yield
    }
  }

  async *size(): Walk<number> {
    const distinct = new Set<string>()
    for await (const { present, old } of this.#all()) {
      for (const keys of [present, old]) for (const key of keys.keys()) distinct.add(key)
      yield
    }
    return distinct.size
  }

  /** A cluster refuses a command for several keys while their slot is moving. */
  concernsValue(error: unknown): boolean {
    return String(error).includes('TRYAGAIN')
  }

  rediscover(): void {
    this.#connection.rediscover(this.#nameOf(VERSION + GENERATION))
  }

  /** @returns false if scripts are refused: one has failed both before and after a plain command that has worked */
  async #prolongByScript(name: string, ttlMs: number): Promise<boolean> {
    const key = this.#nameOf(name)
    const run = async (): Promise<boolean> =>
      Number(await this.#connection.run(PROLONG, [key], [`${ttlMs}`]).catch(() => 0)) === 1
    if (await run()) return true
    await this.#connection.send('MGET', key)
    return run()
  }

  async #getInSlot(names: readonly string[], leases: readonly Lease[]): Promise<Values> {
    const keys = [...names.map((name) => this.#nameOf(name)), ...this.#oldNames(names)]
    const found = await this.#read(keys, scriptLeasesOf(leases, names), names.indexOf(VERSION + GENERATION))
    let nextOld = names.length
    return names.map((name, i) => {
      const value = found[i] ?? null
      if (name.startsWith(VERSION)) return value
      const old = found[nextOld++] ?? null
      this.#hasOld ||= isOld(old)
      if (value !== null && value[0] === FORMAT) return value.subarray(1)
      return isOld(old) ? old : null
    })
  }

  /** @param generationAt the index of the namespace's version among the keys, which a read with leases includes */
  async #read(keys: readonly Word[], leases: readonly ScriptLease[], generationAt: number): Promise<Values> {
    if (this.#plainReads > 0) {
      this.#plainReads--
      return this.#readPlainly(keys)
    }
    const needsScript = leases.length > 0 || this.#connection.readsReplicas
    if (needsScript && this.#routing === 'proved' && keys.length <= MAX_SCRIPT_KEYS) {
      const found = await this.#readByScript(keys, leases)
      if (this.#connection.isCluster || found[generationAt]) return found
      // Either the namespace was cleared, or a proxy has gained a shard.
      if (this.#routing === 'proved') this.#routing = 'unproved'
      this.canCommit = false
    }
    const found = await this.#readPlainly(keys)
    if (this.#routing === 'unproved' && this.#plainReads === 0 && found[generationAt]) void this.#probe()
    return found
  }

  /** Servers, ACLs and clients refuse scripts with different errors, so a refusal is any failure that `MGET` does not share. */
  async #readByScript(keys: readonly Word[], leases: readonly ScriptLease[]): Promise<Values> {
    const reply = await this.#connection
      .runByHash(READ, keys, [`${LEASE_MS}`, JSON.stringify(leases)])
      .catch((error: unknown) => error)
    if (Array.isArray(reply)) {
      this.canCommit = this.#routing === 'proved'
      return reply
    }
    const found = await this.#readPlainly(keys)
    if (this.concernsValue(reply)) return found
    this.canCommit = false
    this.#plainReads = PLAIN_READS
    return found
  }

  /** Tests whether `DEL` finds all keys that a script has set. `INFO` cannot tell, because Twemproxy closes the connection at it. */
  async #probe(): Promise<void> {
    this.#routing = 'probing'
    const id = this.#ids.next()
    // The hash functions of proxies put similar names on one shard.
    const keys = Array.from({ length: PROBE_KEYS }, (_, i) =>
      this.#nameOf(`${VERSION}${hash32(`${i} ${id}`)}probe${i}`),
    )
    const [, deleted] = await Promise.all([
      this.#connection.run(PROBE, keys, [`${LEASE_MS}`]),
      this.#remove('DEL', keys),
    ]).catch(() => [])
    this.canCommit = deleted === PROBE_KEYS
    this.#routing = this.canCommit ? 'proved' : 'unproved'
    if (!this.canCommit) this.#plainReads = PLAIN_READS
  }

  async #readPlainly(keys: readonly Word[]): Promise<Values> {
    const read = (...some: Word[]): Promise<Values> => this.#connection.send('MGET', ...some) as Promise<Values>
    try {
      return await read(...keys)
    } catch (error) {
      if (!this.concernsValue(error)) throw error
      return (await Promise.all(keys.map((key) => read(key)))).flat()
    }
  }

  /** @returns the number of keys that existed */
  async #remove(command: 'DEL' | 'UNLINK', keys: readonly Word[]): Promise<number> {
    const groups = this.#addsHashTags ? keys.map((key) => [key]) : [keys]
    const counts = await Promise.all(groups.map((group) => this.#connection.send(command, ...group)))
    return counts.reduce<number>((sum, count) => sum + Number(count), 0)
  }

  /** Yields all entries of the namespace by key, with the names to use in commands. An entry may come twice. */
  async *#all(): AsyncGenerator<{ readonly present: Names; readonly versions: Names; readonly old: Names }> {
    // biome-ignore lint/suspicious/noControlCharactersInRegex: the separator of keys, and its escape
    const pattern = patternOf(this.#connection.prefixed(this.#namespace.replace(/[\0\x01].*/s, '')))
    const keyPrefix = Buffer.byteLength(this.#connection.keyPrefix)
    const prefix = Buffer.from(this.#prefix)
    const versionPrefix = Buffer.from(this.#versionPrefix)
    const oldPrefix = Buffer.from(this.#namespace)
    const tagLength = this.#addsHashTags ? TAG_LENGTH : 0
    for await (const found of this.#scan(pattern)) {
      const names = found.map((name) => name.subarray(keyPrefix))
      const others = names.filter(
        (name) => startsWith(name, oldPrefix) && !startsWith(name, prefix) && !startsWith(name, versionPrefix),
      )
      const areOld = await Promise.all(others.map((name) => this.#isOld(name)))
      yield {
        present: byKey(names, prefix, tagLength),
        versions: byKey(names, versionPrefix, tagLength),
        old: byKey(
          others.filter((_, i) => areOld[i]),
          oldPrefix,
        ),
      }
    }
  }

  async *#scan(pattern: Buffer): AsyncGenerator<Buffer[]> {
    for (const master of await this.#connection.masters(this.#nameOf(VERSION + GENERATION))) {
      let cursor = '0'
      do {
        const step = await master.send('SCAN', cursor, 'MATCH', pattern, 'COUNT', `${SCAN_COUNT}`)
        const [next, found] = step as [Buffer, Buffer[]]
        cursor = next.toString()
        yield found
      } while (cursor !== '0')
    }
  }

  /** Reads only the first bytes: other values may be large, or no strings at all. */
  async #isOld(name: Buffer): Promise<boolean> {
    const begin = await this.#connection.send('GETRANGE', name, '0', '1').catch(() => null)
    return isOld(begin as Buffer | null)
  }

  #nameOf(name: string): Word {
    const prefix = name.startsWith(ENTRY) ? this.#prefix : this.#versionPrefix
    return nameOf(this.#addsHashTags ? prefix + hashTagOf(name) : prefix, name.slice(1))
  }

  #oldNames(names: readonly string[]): Word[] {
    if (this.#addsHashTags) return []
    return names.filter((name) => name.startsWith(ENTRY)).map((name) => nameOf(this.#namespace, name.slice(1)))
  }

  async #deleteOld(changed: readonly string[]): Promise<number> {
    const names = this.#oldNames(changed)
    if (names.length === 0) return 0
    const found = (await this.#connection.send('MGET', ...names)) as (Uint8Array | null)[]
    const old = names.filter((_, i) => isOld(found[i] ?? null))
    return old.length === 0 ? 0 : Number(await this.#connection.send('DEL', ...old))
  }
}

function scriptLeasesOf(leases: readonly Lease[], names: readonly string[]): ScriptLease[] {
  if (leases.length === 0) return []
  const indexes = new Map(names.map((name, i) => [name, i + 1]))
  return leases.map(({ key, version, keepMs }) => [
    indexes.get(ENTRY + key)!,
    indexes.get(VERSION + nameOfKey(key))!,
    version,
    Math.min(keepMs, Number.MAX_SAFE_INTEGER),
  ])
}

/** A cluster hashes only the text between the first braces. A key cannot stand there, because it may be empty or have braces. */
function hashTagOf(name: string): string {
  const subject = name.startsWith(ENTRY) ? name.slice(1) : subjectOf(name.slice(1))
  return `{${(hash32(subject) >>> 12).toString(16).padStart(TAG_LENGTH - 2, '0')}}`
}

/** Redis rejects larger numbers, so such a key gets no expiry. */
function canExpire(ttlMs: number | null): ttlMs is number {
  return ttlMs !== null && ttlMs <= Number.MAX_SAFE_INTEGER
}

function expiryOf(ttlMs: number | null): string[] {
  return canExpire(ttlMs) ? ['PX', `${ttlMs}`] : []
}

/** Clients send strings as UTF-8, which is the same for some different keys. */
function nameOf(prefix: string, key: string): Word {
  const exact = exactKey(key)
  return exact === null ? prefix + key : Buffer.concat([Buffer.from(prefix), exact])
}

/** The pattern of `SCAN` for all names with this beginning. Latin-1 keeps each byte. */
function patternOf(beginning: Word): Buffer {
  const escaped = Buffer.from(beginning)
    .toString('latin1')
    .replace(/[\\*?[\]]/g, '\\$&')
  return Buffer.from(`${escaped}*`, 'latin1')
}

/** The names in the database, by key. */
type Names = ReadonlyMap<string, Buffer>

function byKey(names: readonly Buffer[], prefix: Buffer, tagLength = 0): Names {
  const own = names.filter((name) => startsWith(name, prefix))
  return new Map(own.map((name) => [keyOf(name.subarray(prefix.length + tagLength)), name]))
}

function startsWith(name: Buffer, prefix: Buffer): boolean {
  return prefix.equals(name.subarray(0, prefix.length))
}

function isOld(value: Uint8Array | null): value is Uint8Array {
  return value !== null && value[0] === OLD_FORMAT && (value[1]! <= LAST_INTEGER || value[1]! >= NULL)
}
