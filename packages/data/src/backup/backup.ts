/*
 * A backup freezes the rows of each shard on its leader, and then reads the revisions of all shards again. If none has changed, the
 * views form a consistent cut at the moment between the two steps. A short write pause makes that likely.
 */

import { type ActorSystem, AskError } from '@troupe/core'
import { checkOptions, is } from '@troupe/core/internal/kernel'
import { retry } from '@troupe/core/internal/operations'
import { untilKept } from '../dropped/node.ts'
import { BackupAgent, backupNode, type KnownKeyspace } from '../local/backup-agent.ts'
import { localData } from '../local/local-data.ts'
import type { ShardView } from '../local/views.ts'
import { answerOf, BackupError, reasonOf } from '../rows/errors.ts'
import type { Span } from '../rows/operations.ts'
import { clusterRelease } from '../shards/cluster-release.ts'
import { groupNamed } from '../shards/group-marks.ts'
import { UNNAMED } from '../shards/versions.ts'
import { MAX_PAUSE_MS } from '../shards/write-pause.ts'
import { sleep } from '../time/sleep.ts'
import { backUpEngine } from './engine-backup.ts'
import { withoutForgottenRows } from './forgotten-rows.ts'
import type { BackupHead, SavedKeyspace, ScheduleNotes } from './format.ts'
import { GroupBackup } from './group-backup.ts'
import { AGENT, type Agent, answersOf, areEmpty, nameAt, survey } from './survey.ts'

export interface BackupOptions {
  /** How long to wait for the shards, at the start and for each chunk. Default 30,000. */
  readonly timeoutMs?: number
  /** The names of keyspaces and entity types to omit, and `group:NAME` for a replica group. Default: none, and a backup that would lack data fails. */
  readonly omit?: readonly string[]
}

interface HeldView extends ShardView {
  readonly agent: Agent
}

/** The views of one round that have not changed. */
interface Cut {
  readonly round: string
  readonly agents: readonly Agent[]
  readonly views: readonly HeldView[]
}

interface Snapshot {
  readonly head: BackupHead
  readonly cut: Cut
}

/** Writes flow for this time between two pauses. */
const BETWEEN_PAUSES_MS = 700
/** Pages are read concurrently, because each waits in the queues of busy nodes, and a slow backup retains more old rows. */
const CONCURRENT_VIEWS = 8

/** See `Store.backup`. */
export async function* backup(
  system: ActorSystem,
  options: BackupOptions = {},
  notes: ScheduleNotes = {},
): AsyncGenerator<Uint8Array, void, undefined> {
  checkOptions('backup', options, { timeoutMs: is.number(1), omit: areNames })
  const { timeoutMs = 30_000 } = options
  const omit = options.omit?.filter((name) => groupNamed(name) === null) ?? []
  const groups = await GroupBackup.prepared(system, options.omit ?? [], timeoutMs)
  const { engine } = system.extension(localData)
  if (engine !== null) return yield* backUpEngine(engine, timeoutMs, omit, notes, groups)
  await untilKept(system)
  const { head, cut } = await consistentCut(system, timeoutMs, omit, groups.hasAny)
  async function* pages(): AsyncGenerator<Uint8Array, void, undefined> {
    const unread = cut.views.map((view) => ({ view, page: 0 }))
    while (unread.length > 0) {
      const some = unread.splice(0, CONCURRENT_VIEWS)
      const pages = await Promise.all(some.map((one) => pageOf(system, cut.round, one.view, one.page++, timeoutMs)))
      unread.unshift(...some.filter((_, i) => pages[i] !== null))
      for (const page of pages) if (page !== null) yield page
    }
  }
  try {
    yield* groups.writeWith(
      { ...head, ...notes, release: await releaseAfter(system, cut) },
      withoutForgottenRows(head, pages()),
    )
  } finally {
    release(cut)
  }
}

/** The release of the cluster. A node without keyspaces has not read it, and asks the others. */
async function releaseAfter(system: ActorSystem, { views }: Cut): Promise<number> {
  const { required } = system.extension(clusterRelease)
  if (required !== null) return required
  const holders = [...new Set(views.map(({ agent }) => agent))]
  const answers = await answersOf(holders, (agent) => agent.ask('keyspaces', undefined, AGENT))
  if (answers.length < holders.length)
    throw new BackupError(
      'unavailable',
      'no backup was made: a node is not responding; check `troupe status`, and try again',
    )
  return Math.max(UNNAMED, ...answers.flatMap(({ answer }) => answer.map(({ release = UNNAMED }) => release)))
}

async function consistentCut(
  system: ActorSystem,
  timeoutMs: number,
  omit: readonly string[],
  mayBeEmpty: boolean,
): Promise<Snapshot> {
  const cut = async (): Promise<Snapshot> => {
    const result = await attempt(system, omit, mayBeEmpty)
    if (typeof result !== 'string') return result
    throw new BackupError('unavailable', `no backup was made: ${result}; check \`troupe status\`, and try again`)
  }
  const mayPass = (error: unknown): boolean => error instanceof BackupError && error.reason === 'unavailable'
  return retry(system, cut, {
    what: 'cannot take the snapshot of a backup',
    delayMs: BETWEEN_PAUSES_MS,
    untilMs: system.clock.now() + timeoutMs,
    isFinal: (error) => !mayPass(error),
    isExpected: mayPass,
  })
}

/** @returns the reason for a failure that may be temporary */
async function attempt(system: ActorSystem, omit: readonly string[], mayBeEmpty: boolean): Promise<Snapshot | string> {
  const found = await survey(system, omit)
  if (typeof found === 'string') return found
  const { agents, keyspaces, empty } = found
  if (keyspaces.length === 0 && !mayBeEmpty)
    return `no keyspace or entity type is initialized${omit.length > 0 ? ' except omitted ones' : ''}`
  const missingIn = ({ views }: Cut): string[] =>
    keyspaces
      .map(({ name }) => name)
      .filter((name) => !coversAll(views.flatMap((view) => (view.keyspace === name ? view.spans : []))))
  // The first round needs no pause in an idle cluster. It also wakes groups that have quiesced.
  let cut = await round(system, agents, omit)
  if (missingIn(cut).length > 0) {
    const owner = cut.round
    const untilMs = system.clock.now() + MAX_PAUSE_MS
    for (const agent of agents) agent.tell('pause', owner)
    // The first rounds see the writes that were still in flight.
    for (let gapMs = 1; missingIn(cut).length > 0 && system.clock.now() < untilMs; gapMs *= 1.5) {
      release(cut)
      await sleep(system, gapMs)
      cut = await round(system, agents, omit)
    }
    for (const agent of agents) agent.tell('resume', owner)
  }
  const missing = missingIn(cut).map((name) => `"${name}"`)
  if (missing.length > 0) {
    release(cut)
    return (
      `a shard of ${missing.join(', ')} has no leader, is being restored, or had writes in progress during ` +
      'every attempt'
    )
  }
  const atMs = Math.floor(system.clock.wall())
  const isSurveyed = cut.views.every((view) => keyspaces.some(({ name }) => name === view.keyspace))
  if (!isSurveyed || !(await areEmpty(system, empty))) {
    release(cut)
    return 'a keyspace was being initialized'
  }
  const saved = ({ name, id, partition, replicate, isKept }: KnownKeyspace): SavedKeyspace => {
    const revision = cut.views.reduce((max, view) => (view.keyspace === name ? Math.max(max, view.revision) : max), 0)
    return {
      name,
      id: id!,
      partition,
      revision,
      replicate,
      ...(isKept && { isDropped: true }),
    }
  }
  return { head: { atMs, keyspaces: keyspaces.map(saved) }, cut }
}

async function round(system: ActorSystem, agents: readonly Agent[], omit: readonly string[]): Promise<Cut> {
  const node = system.extension(backupNode)
  const round = `${system.uid}/${++node.lastRound}`
  const frozen = await answersOf(agents, (agent) => agent.ask('freeze', { round, owner: node.agent, omit }, AGENT))
  const holders = frozen.map(({ agent }) => agent)
  const verified = await answersOf(holders, (agent) => agent.ask('verify', round, AGENT))
  // With `MultiWriter` each replica has a view. One is enough.
  const views = new Map<string, HeldView>()
  for (const { agent, answer } of verified.toReversed())
    for (const view of answer) views.set(`${view.keyspace}/${view.shard}`, { ...view, agent })
  return { round, agents, views: [...views.values()] }
}

async function pageOf(
  system: ActorSystem,
  round: string,
  { agent, view, keyspace, shard }: HeldView,
  page: number,
  timeoutMs: number,
): Promise<Uint8Array | null> {
  const node = nameAt(system, agent.address)
  const ask = async (): Promise<Uint8Array | null> =>
    agent.ask('page', { round, view, page }, { timeoutMs: Math.min(timeoutMs, 10_000) })
  const isFinal = (error: unknown): boolean => {
    const isAlive = system.findAll(BackupAgent).some(({ id }) => id === agent.id)
    return !isAlive || !(error instanceof AskError) || error.reason === 'refused'
  }
  const untilMs = system.clock.now() + timeoutMs
  try {
    return await retry(system, ask, { what: 'cannot read a page of a backup', delayMs: 700, untilMs, isFinal })
  } catch (error) {
    const what = `the backup is incomplete: shard ${shard} of "${keyspace}" can no longer be read on ${node}`
    const answer = answerOf(error)
    const why = answer instanceof Error ? `: ${answer.message}` : ', which may have stopped'
    throw new BackupError('unavailable', `${what}${why}; make a new backup`, reasonOf(error))
  }
}

function release({ agents, round }: Cut): void {
  for (const agent of agents) agent.tell('release', round)
}

/** Whether each position is in exactly one span. During a transfer a position may have no owner. */
function coversAll(spans: readonly Span[]): boolean {
  let next: string | null = ''
  for (const { from, to } of spans.toSorted((a, b) => (a.from < b.from ? -1 : 1))) {
    if (from !== next) return false
    next = to
  }
  return next === null
}

export function areNames(value: unknown): string | null {
  return Array.isArray(value) && value.every((name) => typeof name === 'string') ? null : 'an array of names'
}
