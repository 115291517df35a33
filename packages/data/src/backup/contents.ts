import type { ActorSystem } from '@troupe/core'
import { neverRefused } from '@troupe/core/internal'
import { untilKept } from '../dropped/node.ts'
import { type JoinedKeyspace, localData } from '../local/local-data.ts'
import type { Holdings } from '../rows/operations.ts'
import { groupName } from '../shards/shard-map.ts'
import { contentsOfEngine, type StoreContents } from './engine-backup.ts'

const ANSWER_MS = 3_000

/** Asks the shards of all keyspaces that this node has joined. @param only the names of those that count on disks */
export async function contentsOf(system: ActorSystem, only?: readonly string[]): Promise<StoreContents> {
  const { engine, keyspaces } = system.extension(localData)
  if (engine !== null) return contentsOfEngine(engine, ANSWER_MS)
  await untilKept(system)
  const joined = [...keyspaces.values()].filter(({ options }) => only?.includes(options.name) ?? true)
  const answers = await Promise.all(joined.map((keyspace) => holdingsOf(system, keyspace)))
  // A dropped type may have lost its quorum permanently.
  const shards = answers.flatMap((all, i) => (joined[i]!.isKept ? all.filter((holdings) => holdings !== null) : all))
  return {
    ids: joined.flatMap(({ map }) => map()?.id ?? []),
    hasRows: shards.some((holdings) => holdings !== null && holdings.rows > 0),
    isRestoring: shards.some((holdings) => holdings?.isRestoring === true),
    isComplete: shards.length > 0 && !shards.includes(null),
  }
}

/** @returns null for a shard that does not answer, or does not exist yet */
async function holdingsOf(system: ActorSystem, { options, map }: JoinedKeyspace): Promise<(Holdings | null)[]> {
  const known = map()
  if (known === null || known.shards.length === 0) return [null]
  const ask = async ({ number }: { readonly number: number }): Promise<Holdings | null> => {
    const client = system.spawn(neverRefused(options.replicate.client(groupName(options.name, known, number))))
    // The caller asks again.
    const holdings = await client.ask('read', { kind: 'holdings' }, { timeoutMs: ANSWER_MS }).catch(() => null)
    void system.stop(client)
    return holdings as Holdings | null
  }
  return Promise.all(known.shards.map(ask))
}
