/* Moves work that lacks a handler, or keeps failing, to the dead letters, at an operator's request. */
import { AskError, InvalidOptionError } from '@troupe/core'
import { pause } from '../../time/sleep.ts'
import { type Region, regionProtocol, type WaitingFilter } from '../format/region-protocol.ts'
import type { Runner } from '../runner/runner.ts'
import type { ClaimedShard } from '../shard/claimed-shard.ts'
import type { HostedType } from '../shard/hosted-type.ts'
import type { Discard } from '../shard/waiting-work.ts'
import type { ShardEntities } from './shard-entities.ts'

/** A round activates at most this many entities of a shard, and lasts at most this long. */
const ROUND_KEYS = 1_000
const ROUND_MS = 10_000
/** A sender has a window of messages in flight. It sends the next ones within this time. */
const QUIET_MS = 1_000
const POLL_MS = 100
/** A node whose claim of a shard is not confirmed within this time counts as one that has not answered. */
const CONFIRM_MS = 5_000
/** A program may keep sending such messages. */
const MAX_TOTAL_MS = 600_000

/** The keys of a round that has run out of time. Their next messages are too new to be reported, so the next round needs the keys. */
interface Unfinished extends WaitingFilter {
  readonly keys: readonly string[]
  /** In ms of the system's clock. */
  readonly untilMs: number
}

const unfinished = /* @__PURE__ */ new WeakMap<ShardEntities, Unfinished>()

export interface DiscardProgress {
  readonly moved: number
  /** The addresses of the nodes that have not answered. They may have moved work too. */
  readonly missed: readonly string[]
}

/** The action `discard` of a console. It repeats rounds on all nodes of a type, until one moves nothing. */
export async function discardEverywhere(
  { system, router, name }: HostedType,
  request: Readonly<Record<string, unknown>>,
  { signal, onProgress }: { readonly signal: AbortSignal; readonly onProgress: (progress: DiscardProgress) => void },
): Promise<DiscardProgress> {
  const filter = filterOf(name, request)
  const missed = new Set<string>()
  const untilMs = system.clock.now() + MAX_TOTAL_MS
  let moved = 0
  for (let before = -1; moved > before && !signal.aborted && system.clock.now() < untilMs;) {
    before = moved
    const regions = [router.self!, ...router.regions, ...system.findAll<Region>(regionProtocol(name))]
    const rounds = Array.from(new Map(regions.map((region) => [region.id, region])).values(), async (region) => {
      try {
        const count = await region.ask('$discard', filter, { timeoutMs: 2 * ROUND_MS })
        moved += count
      } catch (error) {
        if (!(error instanceof AskError)) throw error
        missed.add(region.address)
      }
    })
    await Promise.all(rounds)
    onProgress({ moved, missed: [...missed] })
  }
  return { moved, missed: [...missed] }
}

function filterOf(
  own: string,
  { action, type = own, message = null }: Readonly<Record<string, unknown>>,
): WaitingFilter {
  if (action !== 'discard') throw new InvalidOptionError('entities', 'action', '"discard", "retry" or "remove"', action)
  if (typeof type !== 'string') throw new InvalidOptionError('discard', 'type', 'the name of an entity type', type)
  if (message !== null && typeof message !== 'string')
    throw new InvalidOptionError('discard', 'message', 'the name of a message, an alarm or a job', message)
  return { type, message }
}

/** One round in one shard. The work takes its usual turn, so it keeps its order, and runs if its handler works by now. */
export async function discardIn(entities: ShardEntities, filter: WaitingFilter): Promise<number> {
  const { shard } = entities
  const { type, waiting } = shard
  if (filter.type !== type.name) return discardUnsent(shard, filter)
  const matches = ({ name }: { readonly name: string }): boolean => (filter.message ?? name) === name
  const reported = [...waiting.reported()].flatMap(([key, work]) => (work.some(matches) ? key : []))
  const keys = [...new Set([...takeUnfinished(entities, filter), ...reported])].slice(0, ROUND_KEYS)
  if (keys.length === 0) return 0
  await confirmClaim(shard)
  const order: Discard = { keys: new Set(keys), name: filter.message, names: new Set(), moved: 0 }
  waiting.discards.add(order)
  for (const key of keys) {
    const runner = entities.runnerOf(key)
    for (const [first] of runner.activation.mailbox.blocked)
      if (first?.phase === 'held' && matches(first) && waiting.get(key, first.waitingId ?? '')) first.enter('open')
    runner.resume()
  }
  const untilMs = type.clock.now() + ROUND_MS
  let quietMs = 0
  while (quietMs < QUIET_MS && type.clock.now() < untilMs && !shard.isOver) {
    const before = order.moved
    await pause(type.system, POLL_MS)
    const isQuiet = order.moved === before && !keys.some((key) => isDiscarding(entities.runners.get(key), order))
    quietMs = isQuiet ? quietMs + POLL_MS : 0
  }
  waiting.discards.delete(order)
  // The next round starts when the slowest node has ended this one.
  if (quietMs < QUIET_MS) unfinished.set(entities, { ...filter, keys, untilMs: type.clock.now() + 2 * ROUND_MS })
  return order.moved
}

/** Moves the messages that wait in the outbox for a node to open their type. */
async function discardUnsent(shard: ClaimedShard, filter: WaitingFilter): Promise<number> {
  if (![...shard.outbox.waiting()].some(({ type }) => type === filter.type)) return 0
  await confirmClaim(shard)
  return shard.outbox.discard(filter)
}

/** A dead letter is reported before its save. So an owner that is cut off would report work that the next owner then handles. */
async function confirmClaim(shard: ClaimedShard): Promise<void> {
  const { clock, system } = shard.type
  const untilMs = clock.now() + CONFIRM_MS
  let isConfirmed = false
  shard.confirm(() => {
    isConfirmed = true
  })
  while (!isConfirmed && !shard.isOver && clock.now() < untilMs) await pause(system, POLL_MS)
  if (!isConfirmed || shard.isOver) throw new Error(`this node cannot confirm that it owns shard ${shard.number}`)
}

function takeUnfinished(entities: ShardEntities, { message }: WaitingFilter): readonly string[] {
  const last = unfinished.get(entities)
  unfinished.delete(entities)
  return last?.message === message && entities.shard.type.clock.now() < last.untilMs ? last.keys : []
}

function isDiscarding(runner: Runner | undefined, { names }: Discard): boolean {
  if (runner === undefined) return false
  const { isLoaded, isSaved, mailbox } = runner.activation
  return !isLoaded || !isSaved || mailbox.blocked.flat().some(({ name }) => names.has(name))
}
