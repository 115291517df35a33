/** The callers. Each has a balancer of its own, which follows the services of all nodes. */
import type { Actor, Ref } from '@troupe/core'
import { type BalancerControl, type BalancerOptions, balancer } from '@troupe/strategies/balancing'
import type { SimulatedClient } from '@troupe/testkit'
import { KEYS } from './database.ts'
import { Service } from './service.ts'
import { siteOf } from './site.ts'
import { BALANCING, DURATION_MS, pick, type Terms } from './terms.ts'

export type Entrance = Service & BalancerControl<Service>

interface Caller {
  readonly entrance: Ref<Entrance>
  readonly startedAtMs: number
}

const callers = new WeakMap<SimulatedClient, Caller>()
/** The number of rows that are being changed at a time. */
const ACTIVE_KEYS = 6

export function entranceOf(terms: Terms, options: Partial<BalancerOptions<Service>> = {}): Actor<Entrance> {
  return balancer<Service>({
    strategy: BALANCING[terms.balancing](),
    follow: Service,
    idempotent: ['read'],
    key: (_name, payload) => JSON.stringify(payload),
    hedge: terms.hedges && { minDelayMs: 20 },
    ...options,
  })
}

/** Starts some requests without waiting for them, so that a stalled node does not slow the load. */
export async function call(client: SimulatedClient): Promise<void> {
  const { random, runtime } = client
  const caller = callerOf(client)
  if (random.below(2) === 0) void useList(client, caller)
  if (random.below(4) === 0) return void useList(client, caller)
  // The changes move on from row to row, so that no later change repairs the damage of an early fault.
  const progress = Math.min(1, (runtime.clock.now() - caller.startedAtMs) / DURATION_MS)
  const key = KEYS[Math.round(progress * (KEYS.length - ACTIVE_KEYS)) + random.below(ACTIVE_KEYS)]!
  void read(client, caller, random.below(3) === 0 ? [key, pick(random, KEYS), pick(random, KEYS)] : [key])
  if (random.below(3) === 0) void changeRepeatedly(client, caller, key)
}

/** Like `call`, for the list alone. */
export async function callList(client: SimulatedClient): Promise<void> {
  void useList(client, callerOf(client))
}

function callerOf(client: SimulatedClient): Caller {
  return callers.getOrInsertComputed(client, () => {
    const entrance = client.system.spawn(entranceOf(siteOf(client).terms, { eject: { baseMs: 1_000 } }))
    return { entrance, startedAtMs: client.runtime.clock.now() }
  })
}

async function read(client: SimulatedClient, { entrance }: Caller, keys: readonly string[]): Promise<void> {
  await client.operation('read', { value: keys, read: true }, () => entrance.ask('read', keys))
}

async function useList(client: SimulatedClient, { entrance }: Caller): Promise<void> {
  const id = client.random.below(3) === 0 ? null : client.unique()
  await client.operation('list', { value: id, read: id === null }, () => entrance.ask('useList', id))
}

/** The read after one change overlaps the next change. */
async function changeRepeatedly(client: SimulatedClient, caller: Caller, key: string): Promise<void> {
  for (let left = 1 + client.random.below(2); left > 0 && !siteOf(client).isHealing; left--) {
    const id = client.unique()
    await client.operation('change', { key, value: id }, () => caller.entrance.ask('change', { key, id }))
    void read(client, caller, [key])
  }
}
