import { type ActorSystem, type AskError, type Protocol, protocol, type Ref } from '@troupe/core'
import { nodeOf, warnLimited, withLag } from '@troupe/core/internal'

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
  const silent = new Set<string | null>()
  // A node that does not answer must not keep its shards. One that has stopped runs no jobs.
  const ask = (node: Ref<Draining>, shard: number): Promise<boolean> =>
    node.ask('$drain', shard, { timeoutMs: withLag(node, ANSWER_MS) }).catch(({ reason }: AskError) => {
      if (reason !== 'stopped' && reason !== 'not-found') silent.add(nodeOf(node))
      return true
    })
  const answers = await Promise.all(nodes.flatMap((node) => shards.map((shard) => ask(node, shard))))
  if (answers.includes(false)) return false
  for (const member of system.members.filter(({ uid }) => silent.has(uid))) {
    const what = `shard ${shards.join(' and ')} of "${name}" moves without waiting for node "${member.name}", which has not answered`
    warnLimited(system, `${what}; any jobs that it runs there will run again`, undefined, `${name} silent move`)
  }
  return true
}
