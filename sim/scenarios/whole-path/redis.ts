/** A model of a Redis server, and of connections that keep their commands in order. */
import { hash } from 'node:crypto'
import type { Clock, Random } from '@troupe/core'
import type { RedisClient } from '@troupe/strategies/caching/redis'
import type { SimulatedNode } from '@troupe/testkit'
import type { Violate } from './laws.ts'

/** With `gone`, commands wait and run late, as in the offline queue of ioredis. */
export type RedisTrouble = 'slow' | 'refusing' | 'gone'

interface Entry {
  readonly value: string
  expiresAtMs: number
}

const RECONNECT_MS = 100

/** Keys and values are Latin-1 strings, with one character for each byte. */
export class Redis {
  /** By the name of the node whose connection has the trouble. */
  readonly troubles: Map<string, RedisTrouble> = new Map()
  readonly #entries = new Map<string, Entry>()
  /** By SHA-1. */
  readonly #scripts = new Map<string, string>()
  readonly #clock: Clock
  readonly #violate: Violate

  constructor(clock: Clock, violate: Violate) {
    this.#clock = clock
    this.#violate = violate
  }

  connect(node: SimulatedNode): RedisClient {
    const trouble = (): RedisTrouble | undefined => this.troubles.get(node.name)
    const toServer = orderedWire(node, trouble)
    const toClient = orderedWire(node, trouble)
    // Caches with and without the permission share the server.
    const mayRunScripts = node.random.below(5) > 0
    return {
      callBuffer: (command, ...args) =>
        new Promise((resolve, reject) => {
          const words = args.map((arg) => Buffer.from(arg).toString('latin1'))
          toServer(() => {
            try {
              if (trouble() === 'refusing') throw new Error('NOAUTH Authentication required.')
              if (!mayRunScripts && command.startsWith('EVAL')) throw new Error('NOPERM')
              const reply = this.#run(command.toUpperCase(), words)
              toClient(() => resolve(reply))
            } catch (error) {
              toClient(() => reject(error))
            }
          })
        }),
    }
  }

  /** Evicts a third of the keys, as `allkeys-random` may. */
  evict(random: Random): void {
    for (const key of this.#entries.keys()) if (random.below(3) === 0) this.#entries.delete(key)
  }

  /** The server has no persistence. */
  restart(): void {
    this.#entries.clear()
    this.#scripts.clear()
  }

  #run(command: string, args: readonly string[]): unknown {
    const [key = '', ...rest] = args
    const entry = this.#find(key)
    switch (command) {
      case 'GET':
        return bulk(entry?.value)
      case 'MGET':
        return args.map((each) => bulk(this.#find(each)?.value))
      case 'GETRANGE':
        return bulk(entry?.value.slice(Number(rest[0]), Number(rest[1]) + 1 || undefined) ?? '')
      case 'SET':
        return this.#set(key, rest)
      case 'DEL':
      case 'UNLINK':
        return args.filter((each) => this.#find(each) !== undefined && this.#entries.delete(each)).length
      case 'PEXPIRE':
        if (rest.length !== 2 || rest[1] !== 'GT') return this.#unknown(`PEXPIRE ${rest.join(' ')}`)
        if (entry === undefined || entry.expiresAtMs >= this.#clock.now() + Number(rest[0])) return 0
        entry.expiresAtMs = this.#clock.now() + Number(rest[0])
        return 1
      case 'PERSIST':
        if (entry === undefined || !Number.isFinite(entry.expiresAtMs)) return 0
        entry.expiresAtMs = Number.POSITIVE_INFINITY
        return 1
      case 'INCR': {
        const count = Number(entry?.value ?? 0) + 1
        this.#entries.set(key, { value: `${count}`, expiresAtMs: entry?.expiresAtMs ?? Number.POSITIVE_INFINITY })
        return count
      }
      case 'PTTL':
        if (entry === undefined) return -2
        return Number.isFinite(entry.expiresAtMs) ? Math.floor(entry.expiresAtMs - this.#clock.now()) : -1
      case 'SCAN':
        return this.#scan(rest)
      case 'EVAL':
        this.#scripts.set(hash('sha1', key), key)
        return this.#evaluate(key, rest)
      case 'EVALSHA':
        if (!this.#scripts.has(key)) throw new Error('NOSCRIPT No matching script. Please use EVAL.')
        return this.#evaluate(this.#scripts.get(key)!, rest)
      default:
        return this.#unknown(command)
    }
  }

  /** Models the scripts of `RedisStore`, which name themselves in their first line. */
  #evaluate(script: string, [count, ...words]: readonly string[]): unknown {
    const keys = words.splice(0, Number(count))
    if (script.startsWith('-- read\n')) return this.#read(keys, words)
    if (script.startsWith('-- commit\n')) return this.#commit(keys, words)
    if (script.startsWith('-- probe\n')) for (const key of keys) this.#set(key, ['', 'PX', words[0]!])
    else if (script.startsWith('-- prolong\n')) this.#run('PEXPIRE', [keys[0]!, words[0]!, 'GT'])
    else this.#unknown(`EVAL ${script}`)
    return 1
  }

  #read(keys: readonly string[], [leaseMs, leases]: readonly string[]): unknown {
    for (const [entryAt, versionAt, version, keepMs] of JSON.parse(leases!) as [number, number, string, number][]) {
      const entry = this.#find(keys[entryAt - 1]!)
      if (entry === undefined || entry.expiresAtMs - this.#clock.now() <= keepMs)
        this.#set(keys[versionAt - 1]!, [version, 'PX', leaseMs!, 'NX'])
    }
    return this.#run('MGET', keys)
  }

  #commit([entry, lock, ...versions]: readonly string[], args: readonly string[]): number {
    if (versions.some((name, i) => this.#find(name)?.value !== args[i])) return 0
    this.#run('DEL', [entry!, lock!, versions[0]!])
    if (args.length > 2) this.#set(entry!, args.slice(2))
    return 1
  }

  #set(key: string, [value, ...options]: readonly string[]): Buffer | null {
    let expiresAtMs = Number.POSITIVE_INFINITY
    let mustBeNew = false
    while (options.length > 0) {
      const option = options.shift()
      if (option === 'NX') mustBeNew = true
      else if (option !== 'PX') this.#unknown(`SET with ${option}`)
      else if (/^[1-9]\d*$/.test(options[0] ?? '')) expiresAtMs = this.#clock.now() + Number(options.shift())
      else this.#unknown(`SET with PX ${options[0]}`)
    }
    if (mustBeNew && this.#find(key) !== undefined) return null
    this.#entries.set(key, { value: value!, expiresAtMs })
    return bulk('OK')
  }

  /** Returns all keys in one step. The pattern must be a prefix and a star. */
  #scan([option, pattern = '']: readonly string[]): unknown {
    if (option !== 'MATCH' || !/^[^*?[\\]*\*$/.test(pattern)) return this.#unknown(`SCAN with ${option} ${pattern}`)
    const keys = [...this.#entries.keys()].filter((key) => key.startsWith(pattern.slice(0, -1)) && this.#find(key))
    return [bulk('0'), keys.map(bulk)]
  }

  #find(key: string): Entry | undefined {
    const entry = this.#entries.get(key)
    return entry !== undefined && entry.expiresAtMs > this.#clock.now() ? entry : undefined
  }

  /** Also a violation, because a store would take the error for an outage. */
  #unknown(what: string): never {
    this.#violate('unknown-redis-command', `the model of Redis does not accept ${what}`)
    throw new Error(`ERR unknown command '${what}'`)
  }
}

function bulk(text: string | undefined): Buffer | null {
  return text === undefined ? null : Buffer.from(text, 'latin1')
}

/** One direction of a connection. Each timer delivers the oldest message, so delays never reorder them. */
function orderedWire(node: SimulatedNode, trouble: () => RedisTrouble | undefined): (deliver: () => void) => void {
  const { scheduler } = node.runtime
  const inFlight: (() => void)[] = []
  const arrive = (): void => {
    if (trouble() === 'gone') scheduler.after(RECONNECT_MS, arrive)
    else inFlight.shift()!()
  }
  return (deliver) => {
    inFlight.push(deliver)
    scheduler.after(node.random.below(trouble() === 'slow' ? 300 : 5), arrive)
  }
}
