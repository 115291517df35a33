import { type ActorSystem, type AskError, type Protocol, protocol, type Ref } from '@troupe/core'
import { nodeOf } from '@troupe/core/internal/kernel'
import { withLag } from '@troupe/core/internal/network'
import { warnLimited } from '@troupe/core/internal/operations'
import type { Clearance, ShardListener } from '../../shards/shards.ts'

/** A node registers this when it or another node has the first job or slow handler of an entity type. */
export interface Draining {
  /** See `ShardListener.drain`. The number of a shard announces a move that is not optional. */
  $drain: (request: number | OptionalMove) => boolean | Clearance
}

interface OptionalMove {
  readonly shard: number
}

const ANSWER_MS = 1_000

export function drainingProtocol(name: string): Protocol<Draining> {
  return protocol<Draining>(`entities/${name}/drain`)
}

/** Whether the entities of a keyspace have run a job or a slow handler. */
export function runsJobs(system: ActorSystem, name: string): boolean {
  return system.findAll(drainingProtocol(name)).length > 0
}

export function answerDrain(listener: ShardListener | null, request: number | OptionalMove): boolean | Clearance {
  if (typeof request !== 'number') return listener?.drain?.(request.shard, true) ?? 'granted'
  return (listener?.drain?.(request, false) ?? 'granted') === 'granted'
}

/** Announces a planned move of some shards to all nodes. See `ShardListener.drain`. */
export async function drainShards(
  system: ActorSystem,
  name: string,
  shards: readonly number[],
  isOptional: boolean,
): Promise<Clearance> {
  const unreachable = new Set(system.members.filter(({ reachable }) => !reachable).map(({ uid }) => uid))
  const nodes = system.findAll(drainingProtocol(name)).filter((node) => !unreachable.has(nodeOf(node)))
  const silent = new Set<string | null>()
  const ask = (node: Ref<Draining>, shard: number): Promise<Clearance> =>
    askNode(node, shard, isOptional).catch(({ reason }: AskError) => {
      // A node that has stopped runs no jobs.
      if (reason !== 'stopped' && reason !== 'not-found') silent.add(nodeOf(node))
      return 'granted'
    })
  const answers = await Promise.all(nodes.flatMap((node) => shards.map((shard) => ask(node, shard))))
  if (answers.includes('refused')) return 'refused'
  if (answers.includes('draining') || (isOptional && silent.size > 0)) return 'draining'
  // A node that does not answer must not keep shards that have to move.
  for (const member of system.members.filter(({ uid }) => silent.has(uid))) {
    const what = `shard ${shards.join(' and ')} of "${name}" moves without waiting for node "${member.name}", which has not answered`
    warnLimited(system, `${what}; any jobs that it runs there will run again`, undefined, `${name} silent move`)
  }
  return 'granted'
}

async function askNode(node: Ref<Draining>, shard: number, isOptional: boolean): Promise<Clearance> {
  const options = { timeoutMs: withLag(node, ANSWER_MS) }
  const answer = await node.ask('$drain', isOptional ? { shard } : shard, options)
  if (typeof answer === 'string') return answer
  return answer ? 'granted' : 'draining'
}
