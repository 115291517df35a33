import { type ActorSystem, AskError, type Ref } from '@troupe/core'
import type { Keyspace } from '@troupe/data'
import { BlockStore, nodeOf } from '../blocks/block-store.ts'
import { LivingStores } from '../blocks/living-stores.ts'
import type { ScrubReport } from '../blocks/scrubber.ts'
import { FileSystemError } from '../model/file-system-error.ts'
import { whileMajority } from '../names/majority.ts'
import type { Entry } from '../names/names.ts'
import { createdMsOf, type NameRow } from '../names/rows.ts'
import { type Audit, Auditor, NO_FINDINGS } from './auditor.ts'
import { areStoredUnder } from './collection.ts'
import { activeCollector } from './collector.ts'
import { Healer } from './healer.ts'
import { countReplicas } from './replica-count.ts'

/** The storage nodes, and the files that lack replicas. */
export interface FileSystemStatus extends Audit {
  /** True only if all blocks and names are known to have all their replicas. */
  readonly isWhole: boolean
  readonly nodes: readonly StorageStatus[]
  /** Replicas of the names that are missing, or on their way to another node. */
  readonly missingNames: number
}

export interface StorageStatus {
  readonly node: string
  /** Number of blocks. */
  readonly blocks: number
  /** Replicas that were found corrupt or missing since the start of the node. */
  readonly damaged: number
  /** Corrupt replicas that the node keeps, because no intact one has replaced them. */
  readonly setAside: number
  /** Why it takes no new blocks, as on a full disk. Absent while it takes them. */
  readonly refusal?: string
  readonly isDraining: boolean
  /** Whether it drains, and has neither blocks nor names left. */
  readonly isDrained: boolean
}

/** A status waits this long for a current audit, in ms. Then it shows the last one, and is not whole. */
const AUDIT_MS = 5_000

export async function statusOf(system: ActorSystem, names: Keyspace<NameRow>): Promise<FileSystemStatus> {
  const stores = LivingStores.of(system)
  const auditors = activeAuditors(system)
  // A node may have stopped a moment ago, and is still listed here.
  const [reports, healers, [audit], keyspace] = await Promise.all([
    answersOf(stores.nodes.map((node) => stores.ref(node).ask('report'))),
    answersOf(system.findAll(Healer).map((healer) => healer.ask('report'))),
    answersOf(auditors.map((auditor) => auditor.ask('audit', false, { timeoutMs: AUDIT_MS }))),
    names.status(),
  ])
  const [shown = NO_FINDINGS] = audit ? [audit] : await answersOf(auditors.map((auditor) => auditor.ask('latest')))
  const missingNames = keyspace.missing + keyspace.moving
  const hasNames = (node: string): boolean =>
    keyspace.moving > 0 || keyspace.nodes.some(({ name, copies }) => name === node && copies > 0)
  const nodes = reports
    .map(({ node, blocks, losses, setAside, isDraining, refusal }) => {
      const isDrained = isDraining && blocks === 0 && !hasNames(node)
      return { node, blocks, damaged: losses, setAside, isDraining, isDrained, ...(refusal && { refusal }) }
    })
    .sort((a, b) => a.node.localeCompare(b.node, 'en', { numeric: true }))
  const allAnswer = nodes.length === stores.size && healers.length === stores.size
  const isClean = audit !== undefined && audit.lost.count + audit.endangered.count + audit.foreign.length === 0
  const isWhole =
    allAnswer && isClean && keyspace.isReady && missingNames === 0 && healers.every(({ isSettled }) => isSettled)
  return { isWhole, nodes, missingNames, ...NO_FINDINGS, ...shown }
}

/** A listing waits this long for a storage node, in ms. */
const REPORT_MS = 1_000

/**
 * A client that mirrors the files would take lost names for deleted files, and erase its backup.
 *
 * @throws {FileSystemError} UNAVAILABLE if a node has blocks of earlier names than the cluster's
 */
export async function requireNames(system: ActorSystem, names: Keyspace<NameRow>): Promise<void> {
  const stores = system.findAll(BlockStore)
  const reports = await answersOf(stores.map((store) => store.ask('report', undefined, { timeoutMs: REPORT_MS })))
  const createdMs = (await whileMajority(system, names, createdMsOf(names))) ?? Number.POSITIVE_INFINITY
  const witness = reports.find(({ namesCreatedMs }) => namesCreatedMs !== null && namesCreatedMs < createdMs)
  if (witness === undefined) return
  const message = `the cluster lacks the names of the blocks on ${witness.node}, so a listing would be incomplete`
  throw new FileSystemError('UNAVAILABLE', message, 'Follow the manual for the fault files-lost.')
}

/** The names of the lost ones among some files. It asks the nodes, because the audit's paths are limited, and may be stored again by now. */
export async function lostAmong(system: ActorSystem, entries: readonly Entry[]): Promise<ReadonlySet<string>> {
  const lost = new Set<string>()
  if (entries.every(({ blocks }) => blocks.length === 0)) return lost
  const [audit] = await answersOf(
    activeAuditors(system).map((auditor) => auditor.ask('latest', undefined, { timeoutMs: REPORT_MS })),
  )
  if (audit === undefined || audit.lost.count === 0) return lost
  const files = entries.map((row) => ({ path: row.name, row }))
  for await (const { path, replicas } of countReplicas(system, LivingStores.of(system), files))
    if (replicas === 0) lost.add(path)
  return lost
}

/** That of the first storage node, if there is one. */
function activeAuditors(system: ActorSystem): readonly Ref<Auditor>[] {
  const { first } = LivingStores.of(system)
  return system
    .findAll(Auditor)
    .filter((auditor) => nodeOf(auditor) === first)
    .slice(-1)
}

/** The answers of all nodes that give one. A status that lacks one is not whole. */
async function answersOf<T>(asks: readonly Promise<T>[]): Promise<readonly T[]> {
  const answers = asks.map((answer) =>
    answer.catch((error: unknown) => {
      if (error instanceof AskError) return null
      throw error
    }),
  )
  return (await Promise.all(answers)).filter((answer) => answer !== null)
}

/** @throws {FileSystemError} UNAVAILABLE without a storage node that can do it, or without the names of the blocks */
export async function purge(system: ActorSystem, names: Keyspace<NameRow>): Promise<void> {
  const collector = activeCollector(system)
  const reports = await LivingStores.of(system).reports()
  if (collector === undefined) throw new FileSystemError('UNAVAILABLE', 'no storage node can purge', 'Start them.')
  if (reports.every(({ blocks }) => blocks === 0)) return
  if (!areStoredUnder(await createdMsOf(names), reports)) {
    const why = 'the blocks were stored under other names than this cluster has, so none is purged'
    throw new FileSystemError('UNAVAILABLE', why, 'Restore the names, or see "troupe status".')
  }
  await collector.ask('purge')
}

export type ScrubResult = ScrubReport & Pick<Audit, 'lost'>

/** How long a node may take to read one of the parts of its blocks, in ms. */
const SCRUB_MS = 3_600_000
const SCRUB_PARTS = 64

/** Reads all replicas of all blocks. The healers then replace the corrupt and the missing ones. */
export async function scrub(system: ActorSystem): Promise<ScrubResult> {
  const stores = LivingStores.of(system)
  const sum = { checked: 0, damaged: 0 }
  const scrubs = stores.nodes.map(async (node) => {
    for (let part = 0; part < SCRUB_PARTS; part++) {
      const report = await stores.ref(node).ask('scrub', { part, of: SCRUB_PARTS }, { timeoutMs: SCRUB_MS })
      sum.checked += report.checked
      sum.damaged += report.damaged
    }
  })
  await Promise.all(scrubs)
  const [auditor] = activeAuditors(system)
  if (auditor === undefined) throw new FileSystemError('UNAVAILABLE', 'no storage node is up', 'Start them.')
  const { lost } = await auditor.ask('audit', true, { timeoutMs: SCRUB_MS })
  return { ...sum, lost }
}
