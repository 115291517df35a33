import { type ActorSystem, type Protocol, protocol, type Ref } from '@troupe/core'
import { nodeOf, withLag } from '@troupe/core/internal'

/** A node registers this when it or another node starts the first job of an entity type. */
export interface Draining {
  /** See `ShardListener.drain`. */
  $drain: (shard: number) => boolean
}

const ANSWER_MS = 1_000

export function drainingProtocol(name: string): Protocol<Draining> {
  return protocol<Draining>(`entities/${name}/drain`)
}

/** Announces a planned move of some shards. Repeat it until the move. @returns whether that move would interrupt no job */
export async function drainShards(system: ActorSystem, name: string, shards: readonly number[]): Promise<boolean> {
  const unreachable = new Set(system.members.filter(({ reachable }) => !reachable).map(({ uid }) => uid))
  const nodes = system.findAll(drainingProtocol(name)).filter((node) => !unreachable.has(nodeOf(node)))
  // A node that does not answer must not keep its shards.
  const ask = (node: Ref<Draining>, shard: number): Promise<boolean> =>
    node.ask('$drain', shard, { timeoutMs: withLag(node, ANSWER_MS) }).catch(() => true)
  const answers = await Promise.all(nodes.flatMap((node) => shards.map((shard) => ask(node, shard))))
  return !answers.includes(false)
}
