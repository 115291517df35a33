import { is, requireOptions } from '@troupe/core'
import { exactKey, keyOf } from './exact-key.ts'
import { ServerStore, type ServerStoreOptions, serverStoreChecks } from './server-store.ts'
import { ENTRY, type ValueServer, VERSION, type Walk } from './shared/server-client.ts'

/** The methods of a Redis client that sends any command and returns bytes. */
export type RedisClient =
  /** ioredis and iovalkey, which may put a prefix before each key. */
  | {
      callBuffer(command: string, ...args: (string | Buffer)[]): Promise<unknown>
      readonly options?: { readonly keyPrefix?: string | undefined }
    }
  /** `redis`, the client of node-redis. */
  | { sendCommand(args: (string | Buffer)[], options?: object): Promise<unknown> }

export interface RedisStoreOptions extends ServerStoreOptions {
  /** A client of ioredis, iovalkey or `redis`. You connect and close it. */
  readonly client: RedisClient
  /**
   * The prefix of all keys. Caches with different values need different ones, which may begin alike. Default `cache:`.
   */
  readonly namespace?: string
}

/** The number of keys in one step of a scan. */
const SCAN_COUNT = 1_000
/** The first byte of each value whose key has the format of {@link RedisServer}. */
const FORMAT = 2
/** The first byte of values of preview 1: a CBOR array of two, which begins with null or a number. */
const OLD_FORMAT = 0x82
const LAST_INTEGER = 0x1b
const NULL = 0xf6
/** Asks node-redis for bytes, with the options of version 4 and of version 5, where 36 is `$`, the type of the reply. */
const AS_BYTES = { returnBuffers: true, typeMapping: { 36: Buffer } }

/**
 * A cache in Redis or a compatible server, such as Valkey. It does not support Redis Cluster. Values are CBOR. `clear` and `size`
 * scan all keys of the database, a thousand at a time. `timeoutMs` applies to each step of a scan.
 */
export class RedisStore<V = unknown> extends ServerStore<V> {
  /** @throws {InvalidOptionError | UnknownOptionError} */
  constructor(options: RedisStoreOptions) {
    const isClient = (value: unknown): string | null =>
      is.objectWith('', 'callBuffer')(value) === null || is.objectWith('', 'sendCommand')(value) === null
        ? null
        : 'an ioredis, iovalkey or redis client'
    requireOptions('RedisStore', options, { client: isClient }, { ...serverStoreChecks, namespace: is.string })
    super('redis', new RedisServer(options.client, options.namespace ?? 'cache:'), options)
  }
}

/**
 * Names a key `NAMESPACE 0 KEY`, so that no namespace is a prefix of another. Preview 1 had no zero. Its entries
 * are still read, replaced and deleted. Other keys with such names are not changed. A version is named `NAMESPACE 1 3 NAME`.
 */
class RedisServer implements ValueServer {
  readonly isOrdered = true
  readonly #client: RedisClient
  readonly #namespace: string
  readonly #prefix: string
  readonly #versionPrefix: string
  /** The prefix that the client puts before keys, but not before patterns. It does not remove it from scan results. */
  readonly #keyPrefix: string
  /** PEXPIRE has the option GT since Redis 7. */
  #knowsGt = true
  #longestMs = 0

  constructor(client: RedisClient, namespace: string) {
    this.#client = client
    this.#namespace = namespace
    // Escape zeros, because the first one ends the namespace.
    // biome-ignore lint/suspicious/noControlCharactersInRegex: the separator of keys, and its escape
    this.#prefix = `${namespace.replace(/[\0\x01]/g, (sign) => (sign === '\0' ? '\x01\x02' : '\x01\x01'))}\0`
    this.#versionPrefix = `${this.#prefix.slice(0, -1)}\x01\x03`
    this.#keyPrefix = ('callBuffer' in client ? client.options?.keyPrefix : null) ?? ''
  }

  async get(names: readonly string[]): Promise<readonly (Uint8Array | null)[]> {
    const asked = [...names.map((name) => this.#nameOf(name)), ...this.#oldNames(names)]
    const found = (await this.#send('MGET', ...asked)) as (Uint8Array | null)[]
    let nextOld = names.length
    return names.map((name, i) => {
      const value = found[i] ?? null
      if (name.startsWith(VERSION)) return value
      const old = found[nextOld++] ?? null
      if (value !== null && value[0] === FORMAT) return value.subarray(1)
      return isOld(old) ? old : null
    })
  }

  async set(name: string, bytes: Uint8Array, ttlMs: number | null): Promise<void> {
    const value = Buffer.concat(name.startsWith(ENTRY) ? [Buffer.of(FORMAT), bytes] : [bytes])
    await Promise.all([this.#send('SET', this.#nameOf(name), value, ...expiryOf(ttlMs)), this.#deleteOld([name])])
  }

  add(name: string, bytes: Uint8Array, ttlMs: number | null): Promise<unknown> {
    return this.#send('SET', this.#nameOf(name), Buffer.from(bytes), ...expiryOf(ttlMs), 'NX')
  }

  async increment(name: string): Promise<number> {
    return Number(await this.#send('INCR', this.#nameOf(name)))
  }

  async prolong(name: string, ttlMs: number | null): Promise<void> {
    if (!canExpire(ttlMs)) return void (await this.#send('PERSIST', this.#nameOf(name)))
    try {
      if (this.#knowsGt) return void (await this.#send('PEXPIRE', this.#nameOf(name), `${ttlMs}`, 'GT'))
    } catch (error) {
      if (!/wrong number of arguments/i.test(String(error))) throw error
      this.#knowsGt = false
    }
    // Two commands are not atomic, so concurrent calls all use the longest life. PTTL is negative without a key or an expiry.
    this.#longestMs = Math.max(this.#longestMs, ttlMs)
    const leftMs = Number(await this.#send('PTTL', this.#nameOf(name)))
    if (leftMs >= 0 && leftMs < ttlMs) await this.#send('PEXPIRE', this.#nameOf(name), `${this.#longestMs}`)
  }

  async delete(names: readonly string[]): Promise<number> {
    const deleting = this.#send('DEL', ...names.map((name) => this.#nameOf(name)))
    const [deleted, old] = await Promise.all([deleting, this.#deleteOld(names)])
    return Number(deleted) + old
  }

  async *clear(isKept: (name: string) => boolean): Walk<void> {
    const unkept = (kind: string, names: Names): Buffer[] =>
      [...names].filter(([key]) => !isKept(kind + key)).map(([, name]) => name)
    for await (const { present, versions, old } of this.#all()) {
      const names = [...unkept(ENTRY, present), ...unkept(VERSION, versions), ...old.values()]
      if (names.length > 0) await this.#send('UNLINK', ...names)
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

  /** Yields all entries of the namespace by key, with the names to use in commands. An entry may come twice. */
  async *#all(): AsyncGenerator<{ readonly present: Names; readonly versions: Names; readonly old: Names }> {
    // biome-ignore lint/suspicious/noControlCharactersInRegex: the separator of keys, and its escape
    const common = `${this.#keyPrefix}${this.#namespace.replace(/[\0\x01].*/s, '')}`
    const pattern = `${common.replace(/[\\*?[\]]/g, '\\$&')}*`
    const keyPrefix = Buffer.byteLength(this.#keyPrefix)
    const prefix = Buffer.from(this.#prefix)
    const versionPrefix = Buffer.from(this.#versionPrefix)
    const oldPrefix = Buffer.from(this.#namespace)
    let cursor = '0'
    do {
      const step = await this.#send('SCAN', cursor, 'MATCH', pattern, 'COUNT', `${SCAN_COUNT}`)
      const [next, found] = step as [Buffer, Buffer[]]
      cursor = next.toString()
      const names = found.map((name) => name.subarray(keyPrefix))
      const others = names.filter(
        (name) => startsWith(name, oldPrefix) && !startsWith(name, prefix) && !startsWith(name, versionPrefix),
      )
      const areOld = await Promise.all(others.map((name) => this.#isOld(name)))
      yield {
        present: byKey(names, prefix),
        versions: byKey(names, versionPrefix),
        old: byKey(
          others.filter((_, i) => areOld[i]),
          oldPrefix,
        ),
      }
    } while (cursor !== '0')
  }

  /** Reads only the first bytes: other values may be large, or no strings at all. */
  async #isOld(name: Buffer): Promise<boolean> {
    const begin = await this.#send('GETRANGE', name, '0', '1').catch(() => null)
    return isOld(begin as Buffer | null)
  }

  #nameOf(name: string): string | Buffer {
    return nameOf(name.startsWith(ENTRY) ? this.#prefix : this.#versionPrefix, name.slice(1))
  }

  #oldNames(names: readonly string[]): (string | Buffer)[] {
    return names.filter((name) => name.startsWith(ENTRY)).map((name) => nameOf(this.#namespace, name.slice(1)))
  }

  async #deleteOld(changed: readonly string[]): Promise<number> {
    const names = this.#oldNames(changed)
    if (names.length === 0) return 0
    const found = (await this.#send('MGET', ...names)) as (Uint8Array | null)[]
    const old = names.filter((_, i) => isOld(found[i] ?? null))
    return old.length === 0 ? 0 : Number(await this.#send('DEL', ...old))
  }

  async #send(command: string, ...args: (string | Buffer)[]): Promise<unknown> {
    const client = this.#client
    const reply = await ('callBuffer' in client
      ? client.callBuffer(command, ...args)
      : client.sendCommand([command, ...args], AS_BYTES))
    if (reply === false) throw new Error(`the Redis client refused ${command}`)
    return reply
  }
}

/** Redis rejects larger numbers, so such a key gets no expiry. */
function canExpire(ttlMs: number | null): ttlMs is number {
  return ttlMs !== null && ttlMs <= Number.MAX_SAFE_INTEGER
}

function expiryOf(ttlMs: number | null): string[] {
  return canExpire(ttlMs) ? ['PX', `${ttlMs}`] : []
}

/** Clients send strings as UTF-8, which is the same for some different keys. */
function nameOf(prefix: string, key: string): string | Buffer {
  const exact = exactKey(key)
  return exact === null ? prefix + key : Buffer.concat([Buffer.from(prefix), exact])
}

/** The names in the database, by key. */
type Names = ReadonlyMap<string, Buffer>

function byKey(names: readonly Buffer[], prefix: Buffer): Names {
  const own = names.filter((name) => startsWith(name, prefix))
  return new Map(own.map((name) => [keyOf(name.subarray(prefix.length)), name]))
}

function startsWith(name: Buffer, prefix: Buffer): boolean {
  return prefix.equals(name.subarray(0, prefix.length))
}

function isOld(value: Uint8Array | null): value is Uint8Array {
  return value !== null && value[0] === OLD_FORMAT && (value[1]! <= LAST_INTEGER || value[1]! >= NULL)
}
