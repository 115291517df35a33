import { hash } from 'node:crypto'

export type Word = string | Buffer

/** ioredis and iovalkey, which may put a prefix before each key. */
interface IoClient {
  callBuffer(command: string, ...args: Word[]): Promise<unknown>
  readonly options?: { readonly keyPrefix?: string | undefined }
}

interface IoCluster extends IoClient {
  nodes(role: 'master'): readonly IoClient[]
  readonly options?: IoClient['options'] & { readonly scaleReads?: unknown }
}

interface AutoPipelining extends IoClient {
  readonly options?: IoClient['options'] & { readonly enableAutoPipelining?: boolean }
  pipeline?(): {
    callBuffer(command: string, ...args: Word[]): { exec(): Promise<[[error: Error | null, reply: unknown]]> }
  }
}

/** `redis`, the client of node-redis. */
interface NodeClient {
  sendCommand(args: Word[], options?: object): Promise<unknown>
}

/** The methods of a Redis client that sends any command and returns bytes. */
export type RedisClient = IoClient | NodeClient

/** The result of node-redis's `createCluster`. */
export interface NodeCluster {
  sendCommand(firstKey: Word | undefined, isReadonly: boolean, args: Word[], options?: object): Promise<unknown>
  readonly masters: readonly unknown[]
  nodeClient(node: unknown): NodeClient | Promise<NodeClient>
}

/** Asks node-redis for bytes. 36 is `$`, the type of the reply. */
const AS_BYTES = { typeMapping: { 36: Buffer } }

/** The number of arguments that are keys, if that is not one. */
const KEY_COUNTS: Readonly<Record<string, number>> = { SCAN: 0, MGET: Infinity, DEL: Infinity, UNLINK: Infinity }

/** Sends commands through any supported client, of one server or of a cluster. */
export class Connection {
  readonly isCluster: boolean
  /** Whether the client sends `MGET` to replicas, which may lag. It sends scripts to masters. */
  readonly readsReplicas: boolean
  /** The client's prefix, which each key gets. Patterns do not get it, and the results of a scan have it. */
  readonly keyPrefix: Word
  readonly #client: RedisClient | NodeCluster
  /** The SHA-1 of each script that has run. */
  readonly #hashes = new Map<string, string>()

  constructor(client: RedisClient | NodeCluster) {
    this.#client = client
    this.isCluster = isIoCluster(client) || 'nodeClient' in client
    this.readsReplicas = isIoCluster(client) && (client.options?.scaleReads ?? 'master') !== 'master'
    this.keyPrefix = keyPrefixOf(client)
  }

  prefixed(key: Word): Word {
    const { keyPrefix } = this
    if (typeof keyPrefix === 'string' && typeof key === 'string') return keyPrefix + key
    return Buffer.concat([Buffer.from(keyPrefix), Buffer.from(key)])
  }

  /** The first argument must be a key, except for `SCAN`. */
  send(command: string, ...args: Word[]): Promise<unknown> {
    const keyCount = KEY_COUNTS[command] ?? 1
    return this.#sendTo(command, [], args.slice(0, keyCount), args.slice(keyCount))
  }

  /** Sends the whole script, so that it keeps its place among the commands. */
  run(script: string, keys: readonly Word[], args: readonly Word[]): Promise<unknown> {
    return this.#sendTo('EVAL', [script, `${keys.length}`], keys, args)
  }

  /** Sends only the hash of a script. Later commands overtake it if the server does not know that hash. */
  async runByHash(script: string, keys: readonly Word[], args: readonly Word[]): Promise<unknown> {
    const sha1 = this.#hashes.get(script)
    try {
      if (sha1 !== undefined) return await this.#sendTo('EVALSHA', [sha1, `${keys.length}`], keys, args)
    } catch (error) {
      if (!String(error).includes('NOSCRIPT')) throw error
    }
    const reply = await this.run(script, keys, args)
    this.#hashes.set(script, hash('sha1', script))
    return reply
  }

  /** Returns a connection to each master. @param key any key that the client may read */
  async masters(key: Word): Promise<Connection[]> {
    const client = this.#client
    if ('nodeClient' in client)
      return Promise.all(client.masters.map(async (node) => new Connection(await client.nodeClient(node))))
    if (!isIoCluster(client)) return [this]
    // Until it is ready, the client lists only the nodes of its options.
    await this.send('PTTL', key)
    return client.nodes('master').map((node) => new Connection(node))
  }

  /**
   * Before version 6, node-redis reads the slots of a cluster again only after a redirection. So it sends the keys of a crashed master
   * there permanently. A command without a routing key goes to any node, which redirects it unless it has that key.
   */
  rediscover(key: Word): void {
    const client = this.#client
    if (!('nodeClient' in client)) return
    // The reply does not matter, and the store's own commands report the outage.
    void Promise.allSettled([client.sendCommand(undefined, false, ['PTTL', this.prefixed(key)])])
  }

  async #sendTo(
    command: string,
    head: readonly Word[],
    keys: readonly Word[],
    tail: readonly Word[],
  ): Promise<unknown> {
    // The `sendCommand` of node-redis sends its words as they are.
    const needsPrefix = this.keyPrefix.length > 0 && !('callBuffer' in this.#client)
    const sent = needsPrefix ? keys.map((key) => this.prefixed(key)) : keys
    const reply = await this.#call(sent[0], command, [...head, ...sent, ...tail])
    if (reply === false) throw new Error(`the Redis client refused ${command}`)
    return reply
  }

  #call(key: Word | undefined, command: string, args: readonly Word[]): Promise<unknown> {
    const client = this.#client
    // iovalkey finds the keys of a command, for their prefix and their master, only if the command is in lower case.
    const needsKeys = this.isCluster || this.keyPrefix.length > 0
    if ('callBuffer' in client) return callBuffer(client, needsKeys ? command.toLowerCase() : command, args)
    if ('nodeClient' in client) return client.sendCommand(key, false, [command, ...args], AS_BYTES)
    return client.sendCommand([command, ...args], AS_BYTES)
  }
}

/** With `enableAutoPipelining`, the `callBuffer` of ioredis loses the name of its command. That of a pipeline does not. */
async function callBuffer(client: AutoPipelining, command: string, args: readonly Word[]): Promise<unknown> {
  if (!client.options?.enableAutoPipelining || client.pipeline === undefined) return client.callBuffer(command, ...args)
  const [[error, reply]] = await client
    .pipeline()
    .callBuffer(command, ...args)
    .exec()
  if (error !== null) throw error
  return reply
}

/** The clusters and pools of node-redis 6 have no `options`, and declare their prefix only as `_keyPrefix`. */
function keyPrefixOf(client: object): Word {
  const { options, _keyPrefix } = client as { options?: { keyPrefix?: Word }; _keyPrefix?: Word }
  return options?.keyPrefix ?? _keyPrefix ?? ''
}

function isIoCluster(client: object): client is IoCluster {
  return 'callBuffer' in client && typeof (client as Partial<IoCluster>).nodes === 'function'
}
