import { type Actor, type AnyRef, actor, alwaysResume, InvalidOptionError, type Protocol, type Ref } from '@troupe/core'
import { ActorRef, asRouter, is, onlyReads, relay, requireOptions, withReads } from '@troupe/core/internal/kernel'
import { orRefuse } from '../relay.ts'
import type { ShardingStrategy } from './strategy.ts'

/** Options of `sharded`. `K` names the messages that it routes. */
export interface ShardedOptions<P, K extends keyof P = keyof P> {
  /** Assigns keys to shards. It must be equal on all nodes. */
  readonly strategy: ShardingStrategy
  /** One ref for each shard of the strategy, by name. */
  readonly shards: Readonly<Record<string, Ref<P>>>
  /** One function for each routed message, which returns the key of its payload. */
  readonly keys: {
    readonly [M in K]: P[M] extends (...payload: infer A) => unknown ? (...payload: A) => string : never
  }
}

type KeyOf = (payload: unknown) => unknown

/**
 * A router that forwards each message to the shard of its key, which answers the caller directly. A sender's messages reach a shard in
 * their order. A key never goes to another shard, even while its own is down.
 *
 * ```ts
 * const sales = system.spawn(
 *   sharded(Office, {
 *     strategy: new RangeSharding({ points: ['m'], shards: ['stalls', 'balcony'] }),
 *     shards: { stalls, balcony },
 *     keys: { sell: ({ seat }) => seat, guestOf: (seat) => seat },
 *   }),
 * )
 * ```
 * @returns an actor with the messages of `keys`
 * @throws {InvalidOptionError | UnknownOptionError}
 */
export function sharded<P, K extends keyof P>(
  protocol: Protocol<P>,
  options: ShardedOptions<NoInfer<P>, K>,
): Actor<Pick<P, K>>
export function sharded(protocol: Protocol<object>, options: ShardedOptions<object>): Actor<object> {
  if (typeof protocol?.id !== 'string')
    throw new InvalidOptionError('sharded', 'protocol', 'created by protocol(...)', protocol)
  const where = `sharded "${protocol.id}"`
  requireOptions(where, options, {
    strategy: is.objectWith('a sharding strategy, such as new RendezvousSharding({ shards: names })', 'owner'),
    shards: isRecordOf('an object with a ref for each shard', (ref) => ref instanceof ActorRef),
    keys: isRecordOf('an object with a function for each message', (keyOf) => typeof keyOf === 'function'),
  })
  const { strategy, shards } = options
  const refs = refsOf(where, strategy.shards, shards)
  const keys = new Map(Object.entries<KeyOf>(options.keys))
  const shardOf = (name: string, payload: unknown): AnyRef => {
    const keyOf = keys.get(name)
    if (keyOf === undefined)
      throw new InvalidOptionError(where, 'message', 'listed in `keys`; send a message without a key to a shard', name)
    const key = keyOf(payload)
    // A number is not converted, because ranges would put 10 before 9.
    if (typeof key !== 'string') throw new InvalidOptionError(where, `key of ${name}`, STRING_KEY, key)
    return ownerIn(where, refs, strategy.owner(key))
  }
  const router = actor(
    protocol,
    (ctx) => ({ unhandled: (name, payload) => orRefuse(ctx, name, () => relay(ctx, shardOf(name, payload))) }),
    { supervise: alwaysResume },
  )
  const reads = [...keys.keys()].filter((name) => [...refs.values()].every((ref) => onlyReads(ref, name)))
  return withReads(asRouter(router), reads)
}

const STRING_KEY = 'a string; convert a number with String(id), and pad it with zeros for ranges'

/**
 * Returns the ref of each id.
 *
 * @param ids the ids of the strategy; undefined if it is not one
 * @throws {InvalidOptionError} unless ids and refs match one to one
 */
export function refsOf<R>(
  where: string,
  ids: readonly string[] | undefined,
  refs: Readonly<Record<string, R>>,
): Map<string, R> {
  if (ids === undefined) throw new InvalidOptionError(where, 'strategy', 'passed before the refs', ids)
  const found = new Map(Object.entries(refs ?? {}))
  const missing = ids.filter((id) => !found.has(id))
  const stray = [...found.keys()].filter((id) => !ids.includes(id))
  if (missing.length > 0 || stray.length > 0) {
    const why = [...missing.map((id) => `"${id}" is missing`), ...stray.map((id) => `"${id}" is unknown`)].join(', ')
    throw new InvalidOptionError(where, 'refs', `one ref for each of ${ids.join(', ')}: ${why}`, refs)
  }
  return found
}

/** Returns the ref of the shard that a strategy has chosen. @throws {InvalidOptionError} if it is none of its shards */
export function ownerIn<R>(where: string, refs: ReadonlyMap<string, R>, shard: string): R {
  const ref = refs.get(shard)
  if (ref === undefined) throw new InvalidOptionError(where, 'owner', `one of ${[...refs.keys()]}`, shard)
  return ref
}

function isRecordOf(expected: string, isValid: (value: unknown) => boolean): (record: unknown) => string | null {
  return (record) => {
    const values = typeof record === 'object' && record !== null ? Object.values(record) : []
    return values.length > 0 && !Array.isArray(record) && values.every(isValid) ? null : expected
  }
}
