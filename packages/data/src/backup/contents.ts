import type { ActorSystem } from '@troupe/core'
import { neverRefused } from '@troupe/core/internal/kernel'
import { runningGroups } from '@troupe/strategies/internal'
import { untilKept } from '../dropped/node.ts'
import { groupList } from '../groups/group-list.ts'
import { type JoinedKeyspace, localData } from '../local/local-data.ts'
import type { Holdings } from '../rows/operations.ts'
import { groupName } from '../shards/shard-map.ts'
import { contentsOfEngine, type StoreContents } from './engine-backup.ts'
import { stateOf } from './group-backup.ts'

const ANSWER_MS = 3_000

/** The contents of the store and of the replica groups. `hasRows` counts only the store. */
export interface ClusterContents extends StoreContents {
  /** Also false until there is a type or a group. */
  readonly isComplete: boolean
  readonly hasGroupWrites: boolean
}

export async function contentsOf(system: ActorSystem): Promise<ClusterContents> {
  const ofStore = await contentsOfStore(system)
  const names = await runningGroups(system)
  const states = await Promise.all(names.map((name) => stateOf(system, name)))
  const { engine, keyspaces } = system.extension(localData)
  const hasTypes = ofStore.ids.length + (engine?.spaces ?? keyspaces).size > 0
  const haveStarted = states.length > 0 && states.every((state) => state !== null && state.ids.length > 0)
  return {
    ...ofStore,
    ids: [...ofStore.ids, ...states.flatMap((state) => state?.ids ?? []), ...system.extension(groupList).ids],
    hasGroupWrites: states.some((state) => state?.hasWrites === true),
    // A group that cannot start must not hold up the types.
    isComplete: ofStore.isComplete && (hasTypes || haveStarted),
  }
}

/** Asks the shards of all keyspaces that this node has joined. @param only the names of those that count on disks */
export async function contentsOfStore(system: ActorSystem, only?: readonly string[]): Promise<StoreContents> {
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
    isComplete: (shards.length > 0 || joined.length === 0) && !shards.includes(null),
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
