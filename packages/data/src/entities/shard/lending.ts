/** Finds a node whose program has what an entity needs, during a rolling update or after a rollback. */
import { AskError, type Clock, type Ref } from '@troupe/core'
import { sleep } from '../../time/sleep.ts'
import type { EntityContext, StateOptions } from '../api/entity.ts'
import { handlerOf } from '../api/handlers.ts'
import { type Need, packProgramQuery, type Region } from '../format/region-protocol.ts'
import { copyOf } from '../format/values.ts'
import type { ClaimedShard } from './claimed-shard.ts'
import type { HostedType } from './hosted-type.ts'

const ASK = { timeoutMs: 1_000 } as const
/** A node that has not answered about its program for this time counts as unable to run a message. */
const CAN_RUN_MS = 60_000
const RETRY_MS = 100

/** Lends a shard to a node whose program has what this one lacks. @returns false if there is no such node */
export async function lend(shard: ClaimedShard, key: string, need: Need): Promise<boolean> {
  const { type } = shard
  // The handlers may depend on the state. Two nodes with the same program would pass the shard back and forth.
  if (!type.hasPeers || canRun(type, key, need)) return false
  // After an await, asks are no longer attributed to the entity.
  await undefined
  const region = await new Promise<Ref<Region> | null>((resolve) => {
    const offers = type.router.regions.map(async (other) => {
      if (await canRunOn(other, shard, key, need)) resolve(other)
    })
    void Promise.all(offers).then(() => resolve(null))
  })
  if (region !== null) shard.lendTo(region)
  return region !== null
}

/** Asks another node about its program, and retries while that node is listed, because a lost answer does not mean no. */
async function canRunOn(other: Ref<Region>, shard: ClaimedShard, key: string, need: Need): Promise<boolean> {
  const { type } = shard
  const { clock, router } = type
  const untilMs = clock.now() + CAN_RUN_MS
  while (!shard.isOver && clock.now() < untilMs && router.regions.some(({ id }) => id === other.id)) {
    try {
      return await other.ask('$canRun', packProgramQuery({ key, need }), ASK)
    } catch (error) {
      // A node of bd99a459 does not know the message.
      if (error instanceof AskError && error.reason === 'unhandled') return false
      type.retries(`ask ${other.address} which handlers and state version it supports`, error)
    }
    await sleep(type.system, RETRY_MS)
  }
  return false
}

/** Whether the program of this node has what an entity needs. */
export function canRun({ definition, types, system }: HostedType, key: string, need: Need): boolean {
  if ('type' in need) return types.joined.has(need.type)
  const dryRun = new DryRun(key, system.clock)
  try {
    const handlers = definition.setup(dryRun.context)
    return 'handler' in need
      ? handlerOf(handlers, need.handler) !== undefined
      : dryRun.stateVersion >= need.stateVersion
  } catch {
    return false
  } finally {
    const report = (error: unknown): void => system.log.error(`a cleanup of entity "${key}" failed`, error)
    for (const cleanUp of dryRun.cleanUps.reverse()) (async () => cleanUp())().catch(report)
  }
}

/** Accepts any call, and does nothing. */
const INERT: unknown = /* @__PURE__ */ new Proxy(() => {}, {
  apply: () => INERT,
  get: (_, name) => (name === Symbol.toPrimitive ? () => '' : typeof name === 'symbol' ? undefined : INERT),
})

/** A dry run of the setup, with a context that saves, sends and starts nothing. Only the setup reveals the entity's handlers. */
class DryRun {
  stateVersion = 0
  readonly cleanUps: (() => unknown)[] = []
  readonly context: EntityContext<never>

  constructor(key: string, clock: Clock) {
    const state = (initial: object, options?: StateOptions<object>): object => {
      this.stateVersion = options?.version ?? 1
      return copyOf(initial)
    }
    const known: Record<string | symbol, unknown> = {
      key,
      clock,
      fence: 0,
      caller: null,
      children: [],
      followers: [],
      alarms: () => [],
      state,
      events: (initial: object, _: unknown, options?: StateOptions<object>) => ({
        state: state(initial, options),
        add: INERT,
        read: INERT,
      }),
      onStop: (cleanUp: () => unknown) => this.cleanUps.push(cleanUp),
    }
    this.context = new Proxy(known, { get: (_, name) => known[name] ?? INERT }) as unknown as EntityContext<never>
  }
}
