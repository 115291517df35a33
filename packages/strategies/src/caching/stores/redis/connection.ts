import { createHash } from 'node:crypto'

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

/** Asks node-redis for bytes, with the options of version 4 and of version 5, where 36 is `$`, the type of the reply. */
const AS_BYTES = { returnBuffers: true, typeMapping: { 36: Buffer } }

/** Sends commands through any supported client, of one server or of a cluster. */
export class Connection {
  readonly isCluster: boolean
  /** Whether the client sends `MGET` to replicas, which may lag. It sends scripts to masters. */
  readonly readsReplicas: boolean
  /** The prefix that the client puts before keys, but not before patterns. It does not remove it from scan results. */
  readonly keyPrefix: string
  readonly #client: RedisClient | NodeCluster
  /** The SHA-1 of each script that has run. */
  readonly #hashes = new Map<string, string>()

  constructor(client: RedisClient | NodeCluster) {
    this.#client = client
    this.isCluster = isIoCluster(client) || 'nodeClient' in client
    this.readsReplicas = isIoCluster(client) && (client.options?.scaleReads ?? 'master') !== 'master'
    this.keyPrefix = ('callBuffer' in client ? client.options?.keyPrefix : null) ?? ''
  }

  /** In a cluster, the first argument must be a key. */
  send(command: string, ...args: Word[]): Promise<unknown> {
    return this.#sendTo(args[0]!, command, args)
  }

  /** Sends the whole script, so that it keeps its place among the commands. */
  run(script: string, keys: readonly Word[], args: readonly Word[]): Promise<unknown> {
    return this.#sendTo(keys[0]!, 'EVAL', [script, `${keys.length}`, ...keys, ...args])
  }

  /** Sends only the hash of a script. Later commands overtake it if the server does not know that hash. */
  async runByHash(script: string, keys: readonly Word[], args: readonly Word[]): Promise<unknown> {
    const words = [`${keys.length}`, ...keys, ...args]
    const hash = this.#hashes.get(script)
    try {
      if (hash !== undefined) return await this.#sendTo(keys[0]!, 'EVALSHA', [hash, ...words])
    } catch (error) {
      if (!String(error).includes('NOSCRIPT')) throw error
    }
    const reply = await this.run(script, keys, args)
    this.#hashes.set(script, createHash('sha1').update(script).digest('hex'))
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

  async #sendTo(key: Word, command: string, args: readonly Word[]): Promise<unknown> {
    const reply = await this.#call(key, command, args)
    if (reply === false) throw new Error(`the Redis client refused ${command}`)
    return reply
  }

  #call(key: Word, command: string, args: readonly Word[]): Promise<unknown> {
    const client = this.#client
    // iovalkey finds the keys of a command, and so its master, only if the command is in lower case.
    if ('callBuffer' in client) return callBuffer(client, this.isCluster ? command.toLowerCase() : command, args)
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

function isIoCluster(client: object): client is IoCluster {
  return 'callBuffer' in client && typeof (client as Partial<IoCluster>).nodes === 'function'
}
