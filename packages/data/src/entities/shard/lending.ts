/** Finds a node whose program has what an entity needs, during a rolling update or after a rollback. */
import type { Ref } from '@troupe/core'
import { handlerOf } from '../api/handlers.ts'
import { type Need, packProgramQuery, pathOf, type Region } from '../format/region-protocol.ts'
import type { ClaimedShard } from './claimed-shard.ts'
import { declaredBy } from './dry-run.ts'
import type { HostedType } from './hosted-type.ts'

/** The time for another node to claim a shard that is lent to it. */
export const LENT_MS = 1_000
const ASK = { timeoutMs: 1_000 } as const
/** A node that has not answered about its program for this time counts as unable to run a message. */
const CAN_RUN_MS = 60_000

/** Lends a shard to a node whose program has what this one lacks. @returns false if there is no such node */
export async function lend(shard: ClaimedShard, key: string, need: Need): Promise<boolean> {
  const { type } = shard
  // The handlers may depend on the state. Two nodes with the same program would pass the shard back and forth.
  if (!type.hasPeers || canRun(type, key, need)) return false
  // After an await, asks are no longer attributed to the entity.
  await undefined
  const region = await firstAble(type.router.regions, shard, key, need)
  if (region === null) return false
  await new Promise<void>((resolve) => shard.drain.afterHandlers(resolve, pathOf(type.name, key)))
  shard.lendTo(region)
  return true
}

/** The first of some nodes to answer that its program has what an entity needs; null if none does. */
export function firstAble(
  regions: readonly Ref<Region>[],
  shard: ClaimedShard,
  key: string,
  need: Need,
): Promise<Ref<Region> | null> {
  return new Promise((resolve) => {
    const offers = regions.map(async (other) => {
      if (await canRunOn(other, shard, key, need)) resolve(other)
    })
    void Promise.all(offers).then(() => resolve(null))
  })
}

/** Asks another node about its program, and retries while that node is listed, because a lost answer does not mean no. */
async function canRunOn(other: Ref<Region>, shard: ClaimedShard, key: string, need: Need): Promise<boolean> {
  const { type } = shard
  const { clock, router } = type
  const untilMs = clock.now() + CAN_RUN_MS
  const isOver = (): boolean =>
    shard.isOver || clock.now() >= untilMs || router.regions.every(({ id }) => id !== other.id)
  const ask = async (): Promise<boolean | null> => {
    const answer = await other.ask('$canRun', packProgramQuery({ key, need }), ASK)
    if (answer === null && 'handler' in need) shard.waiting.setupFailed(key)
    return answer
  }
  const what = `ask ${other.address} which handlers and state version it supports`
  return !isOver() && (await type.retry(what, ask, { delayMs: 100, isOver })) === true
}

/** Whether the program of this node has what an entity needs. Null if the setup has failed. */
export function canRun(type: HostedType, key: string, need: Need): boolean | null {
  if ('type' in need) return type.types.joined.has(need.type)
  const declared = declaredBy(type, key)
  if (declared === null) return null
  return 'handler' in need
    ? handlerOf(declared.handlers, need.handler) !== undefined
    : declared.stateVersion >= need.stateVersion
}
