import { hash, randomUUID } from 'node:crypto'
import type { Socket } from 'node:net'
import { is, requireOptions } from '@troupe/core/internal/kernel'
import { exactKey } from './exact-key.ts'
import { ServerStore, type ServerStoreOptions, serverStoreChecks } from './server-store.ts'
import { type ValueServer, VERSION, type Walk } from './shared/server-client.ts'

/** The methods of a Memcached client, as in memjs. */
export interface MemcachedClient {
  get(key: string): Promise<{ readonly value: Uint8Array | null }>
  /** @param options.expires in s; 0 for never @returns false if the server has refused it */
  set(key: string, value: Buffer, options: { expires: number }): Promise<boolean>
  delete(key: string): Promise<boolean>
}

export interface MemcachedStoreOptions extends ServerStoreOptions {
  /** A client of memjs, or an object with the same three methods. */
  readonly client: MemcachedClient
  /** The prefix of all keys, at most 100 letters, digits and `._:-`. Caches of different data need different ones. */
  readonly namespace: string
}

/** The server takes a longer time for a date. */
const MAX_TTL_S = 30 * 24 * 60 * 60
/** With the longest namespace a key stays below the 250 bytes of the server. Longer keys are hashed. */
const MAX_KEY_LENGTH = 100

/**
 * A cache in Memcached. Values are CBOR. Larger ones than the server accepts, 1 MiB by default, are not stored.
 * Memcached has no namespaces, so each entry begins with the id of its generation, and `clear` starts a new one. The
 * number of entries is unknown.
 *
 * `size` therefore returns NaN. A server restart also starts a new generation. If a memjs connection breaks during a reply, the
 * store replaces the connection.
 */
export class MemcachedStore<V = unknown> extends ServerStore<V> {
  /** @throws {InvalidOptionError | UnknownOptionError} */
  constructor(options: MemcachedStoreOptions) {
    const isNamespace = (value: unknown): string | null =>
      typeof value === 'string' && /^[\w.:-]{1,100}$/.test(value)
        ? null
        : 'a name for the data of this cache, of 1 to 100 letters, digits and ._:-'
    const client = is.objectWith('a memjs client', 'get', 'set', 'delete')
    requireOptions('MemcachedStore', options, { client, namespace: isNamespace }, serverStoreChecks)
    super('memcached', new MemcachedServer(options.client, options.namespace), options)
  }
}

/**
 * Names a key `NAMESPACE/kKEY`, or `NAMESPACE/hHASH`. Preview 1 had no slash. Its entries are still read,
 * replaced and deleted. The id of the generation, `life`, still has the same name. A version is named `NAMESPACE/vkNAME`,
 * and has no expiry, because Memcached evicts unused items by itself.
 */
class MemcachedServer implements ValueServer {
  readonly increment: ValueServer['increment']
  readonly #client: MemcachedClient & AtomicCommands
  readonly #namespace: string
  readonly #lifeName: string
  /** By name, the write in progress. A client may repeat a failed write, which must not happen after a later one. */
  readonly #writes = new Map<string, Promise<unknown>>()
  /** The results of those writes that are an `add`. */
  readonly #adds = new WeakMap<Promise<unknown>, Promise<void>>()

  constructor(client: MemcachedClient, namespace: string) {
    this.#client = client
    this.#namespace = namespace
    this.#lifeName = `${namespace}life`
    this.increment = this.#client.increment === undefined ? null : (name) => this.#increment(name)
    if (isMemjs(client)) for (const server of client.servers) renewAfterEachConnection(client, server)
  }

  get(names: readonly string[]): Promise<readonly (Uint8Array | null)[]> {
    let readingLife: Promise<Buffer | null> | undefined
    const getOne = async (name: string): Promise<Uint8Array | null> => {
      if (name.startsWith(VERSION)) return this.#get(this.#nameOf(name))
      readingLife ??= this.#get(this.#lifeName)
      const [present, value] = await Promise.all([readingLife, this.#get(this.#nameOf(name))])
      // The write of this value may have started the first generation.
      const life = present ?? (value && (await this.#get(this.#lifeName)))
      if (life === null) return null
      return contentOf(value, life) ?? contentOf(await this.#get(this.#oldName(name)), life)
    }
    return Promise.all(names.map(getOne))
  }

  set(name: string, bytes: Uint8Array, ttlMs: number | null): Promise<void> {
    const item = this.#nameOf(name)
    return this.#write(item, async () => {
      if (name.startsWith(VERSION)) return this.#set(item, Buffer.from(bytes), null)
      // Read it again: another process may have cleared the cache, or the server may have restarted.
      const [present, old] = await Promise.all([this.#get(this.#lifeName), this.#get(this.#oldName(name))])
      const life = present ?? (await this.#begin())
      await this.#set(item, Buffer.concat([life, bytes]), ttlMs)
      if (contentOf(old, life) !== null) await this.#client.delete(this.#oldName(name))
    })
  }

  add(name: string, bytes: Uint8Array): Promise<void> {
    return this.#add(this.#nameOf(name), Buffer.from(bytes))
  }

  async delete(names: readonly string[]): Promise<number> {
    const deleteOne = async (name: string): Promise<boolean> => {
      const item = this.#nameOf(name)
      return this.#write(item, async () => {
        if (name.startsWith(VERSION)) return this.#client.delete(item)
        const oldName = this.#oldName(name)
        const asked = [this.#client.delete(item), this.#get(this.#lifeName), this.#get(oldName)] as const
        const [isDeleted, life, old] = await Promise.all(asked)
        const isOldOurs = life !== null && contentOf(old, life) !== null
        return (isOldOurs && (await this.#client.delete(oldName))) || isDeleted
      })
    }
    return (await Promise.all(names.map(deleteOne))).filter(Boolean).length
  }

  async *clear(): Walk<void> {
    await this.#write(this.#lifeName, () => this.#set(this.#lifeName, newLife(), null))
  }

  concernsValue(error: unknown): boolean {
    return Error.isError(error) && /too large/i.test(error.message)
  }

  /** Starts the first generation. @returns the one that is valid, which may be that of another process */
  async #begin(): Promise<Buffer> {
    const life = newLife()
    await this.#add(this.#lifeName, life)
    return (await this.#get(this.#lifeName)) ?? life
  }

  async #set(item: string, value: Buffer, ttlMs: number | null): Promise<void> {
    // The server's clock counts whole seconds, so an item expires up to a second early. The entry has its exact expiry.
    const ttlS = ttlMs === null ? 0 : Math.ceil(ttlMs / 1_000) + 1
    const isStored = await this.#client.set(item, value, { expires: ttlS > MAX_TTL_S ? 0 : ttlS })
    if (isStored === false) throw new Error('the Memcached server refused to store a value')
  }

  #add(item: string, value: Buffer): Promise<void> {
    // Many loads may need the same item at once. They share one command, instead of waiting in line for one each.
    const before = this.#writes.get(item)
    const known = before && this.#adds.get(before)
    if (known !== undefined) return known
    const adding = this.#write(item, async () => {
      if (this.#client.add !== undefined) await this.#client.add(item, value, { expires: 0 })
      else if ((await this.#client.get(item)).value === null) await this.#set(item, value, null)
    })
    this.#adds.set(this.#writes.get(item)!, adding)
    return adding
  }

  async #increment(name: string): Promise<number> {
    const item = this.#nameOf(name)
    await this.#writes.get(item)
    return Number((await this.#client.increment!(item, 1, { initial: 0, expires: 0 })).value)
  }

  #nameOf(name: string): string {
    return `${this.#namespace}/${name.startsWith(VERSION) ? 'v' : ''}${shortened(name.slice(1))}`
  }

  #oldName(name: string): string {
    return `${this.#namespace}${shortened(name.slice(1))}`
  }

  async #get(name: string): Promise<Buffer | null> {
    await this.#writes.get(name)
    const { value } = await this.#client.get(name)
    return value === null ? null : Buffer.from(value.buffer, value.byteOffset, value.length)
  }

  /** Sends the writes of a name one after another. */
  #write<T>(name: string, write: () => Promise<T>): Promise<T> {
    const before = this.#writes.get(name)
    const writing = before === undefined ? write() : before.then(write)
    const settled = writing.then(ignore, ignore).then(() => {
      if (this.#writes.get(name) === settled) this.#writes.delete(name)
    })
    this.#writes.set(name, settled)
    return writing
  }
}

/** Further methods of memjs. Without them, concurrent loads and invalidations cause more misses. */
interface AtomicCommands {
  readonly add?: MemcachedClient['set']
  increment?(
    key: string,
    amount: number,
    options: { initial: number; expires: number },
  ): Promise<{ readonly value?: unknown }>
}

/** A client of memjs, with the parts of it that {@link renewAfterEachConnection} needs. */
interface Memjs extends MemcachedClient {
  readonly servers: MemjsServer[]
}

interface MemjsServer {
  readonly host: string
  readonly port: number
  readonly username: string | undefined
  readonly password: string | undefined
  readonly options: object
  readonly connected: boolean
  /** Calls `use` with the socket when it is connected. */
  sock(sasl: boolean, use: (socket: Socket) => void): void
  error(error: Error): void
  /** Emitted for each connection, before the first request. */
  on(event: 'authenticated', listener: () => void): unknown
}

type MemjsServerClass = new (
  host: string,
  port: number,
  username: string | undefined,
  password: string | undefined,
  options: object,
) => MemjsServer

function isMemjs(client: MemcachedClient): client is Memjs {
  const { servers } = client as Partial<Memjs>
  return Array.isArray(servers) && servers.every((server) => typeof server?.sock === 'function')
}

/** Shared by all stores, because they may share a client. */
const watched = new WeakSet<MemjsServer>()

/**
 * Replaces the server object of memjs after each connection. memjs keeps the bytes of an unfinished reply when a
 * connection ends, and takes the next reply for the rest of it: it returns a mixture of both, or nothing.
 *
 * Its public API cannot prevent that. `close` keeps these bytes too, and a new client would have to replace the one
 * that the user has.
 */
function renewAfterEachConnection(client: Memjs, server: MemjsServer): void {
  if (watched.has(server)) return
  watched.add(server)
  const watch = (): void => server.sock(false, (socket) => void socket.once('close', renew))
  const renew = (): void => {
    const { host, port, username, password, options } = server
    const at = client.servers.indexOf(server)
    if (at !== -1) {
      const fresh = new (server.constructor as MemjsServerClass)(host, port, username, password, options)
      client.servers[at] = fresh
      renewAfterEachConnection(client, fresh)
    }
    // Fails the requests in progress, so that memjs repeats them. Otherwise it never answers them.
    server.error(new Error(`the connection to ${host}:${port} was closed`))
  }
  if (server.connected) watch()
  server.on('authenticated', watch)
}

/** The value behind the generation id, or null if it has another one. */
function contentOf(value: Uint8Array | null, life: Buffer): Uint8Array | null {
  return value !== null && life.equals(value.subarray(0, life.length)) ? value.subarray(life.length) : null
}

function newLife(): Buffer {
  return Buffer.from(randomUUID().replaceAll('-', ''), 'hex')
}

function shortened(key: string): string {
  const isPlain = key.length <= MAX_KEY_LENGTH && /^[\x21-\x7e]*$/.test(key)
  if (isPlain) return `k${key}`
  return `h${hash('sha256', exactKey(key) ?? key)}`
}

function ignore(): void {}
