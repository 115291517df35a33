import { type Fault, reportFaults } from '@troupe/console'
import { type ActorSystem, alwaysRestart } from '@troupe/core'
import type { Keyspace } from '@troupe/data'
import { LABEL_FILE } from '../blocks/block-disk.ts'
import { actorName, BlockStore, blockStore, nodeOf, type StoreReport } from '../blocks/block-store.ts'
import type { Blocks } from '../blocks/blocks.ts'
import { LivingStores } from '../blocks/living-stores.ts'
import { TaskHealth } from '../model/background.ts'
import type { NameRow } from '../names/rows.ts'
import { UNUSED_MS } from '../names/upload.ts'
import { type AffectedFiles, type Audit, Auditor, auditor } from './auditor.ts'
import { Audits } from './audits.ts'
import { collector } from './collector.ts'
import { Healer, healer } from './healer.ts'
import { Readiness } from './readiness.ts'

/** How fast lost replicas and unused blocks are found, in ms. */
export interface HealingTiming {
  readonly settleMs: number
  readonly periodMs: number
  /** How long a block with two replicas waits for the return of a node. */
  readonly absentMs: number
  /** A block is deleted after twice this time. */
  readonly unusedMs: number
}

export interface StorageOptions {
  readonly names: Keyspace<NameRow>
  readonly blocks: Blocks
  /** Default: the host name in the node's address. */
  readonly zone?: string | undefined
  /** A file with fewer replicas is endangered, even if fewer nodes are up. Default 3. */
  readonly minCopies?: number | undefined
  readonly timing?: Partial<HealingTiming> | undefined
}

const TIMING: HealingTiming = { settleMs: 300, periodMs: 30_000, absentMs: 90_000, unusedMs: UNUSED_MS }
/** The number of paths in a fault. */
const SHOWN = 5

/** Makes a system a storage node: it starts the store of its blocks, and the actors that repair, collect and audit them. */
export function startStorage(system: ActorSystem, options: StorageOptions): void {
  const { names, blocks, zone = hostOf(system.address), minCopies } = options
  const node = system.name
  const common = { node, system, names, minCopies, ...TIMING, ...options.timing }
  const as = (role: string) => ({ name: actorName(role, node, zone), supervise: alwaysRestart })
  const onChange = (): void => {
    for (const ref of system.findAll(Healer)) ref.tell('changed')
    for (const ref of system.findAll(Auditor)) ref.tell('changed')
  }
  const tasks = {
    scrub: new TaskHealth(system, `the background scrub of ${node} keeps failing, so corruption would go unnoticed`),
    healing: new TaskHealth(system, `${node} keeps failing to rebuild replicas`),
    collection: new TaskHealth(system, 'deleted files free no space, because their collection keeps failing'),
    audit: new TaskHealth(system, 'the audit of the files keeps failing, so a loss would go unnoticed'),
  }
  const audits = new Audits(common)
  const stores = (): LivingStores => LivingStores.of(system)
  const onUnknown = (): void => audits.recountUnknown()
  const store = system.spawn(blockStore(blocks, { ...common, health: tasks.scrub, onChange }), as('blocks'))
  system.spawn(healer({ ...common, health: tasks.healing, store, blocks, stores }), as('healer'))
  system.spawn(collector({ ...common, health: tasks.collection, onUnknown }), as('collector'))
  const findings = system.spawn(auditor({ ...common, health: tasks.audit, audits }), as('auditor'))
  const faults = async (): Promise<readonly Fault[]> => [
    ...faultsIn(await findings.ask('latest')),
    ...uploadFaults(audits.uploadRefusal),
    ...diskFaults(await store.ask('report')),
    ...Object.values(tasks).flatMap(taskFaults),
  ]
  reportFaults(system, 'files', faults, { refusesRemoval: () => removalRefusal(node, blocks) })
  const readiness = new Readiness(system, names)
  reportFaults(system, 'blocks', () => namesakeFaults(system), { whyNotReady: () => readiness.whyNot })
}

/** An empty node that is not drained may get a block at any moment. */
function removalRefusal(node: string, { ids, label }: Blocks): string | null {
  if (label.isDraining && ids.size === 0) return null
  return `${node} stores blocks of files (${ids.size} now), which a removal does not move. Run "troupe files drain ${node}" first.`
}

/** For the other nodes, because no auditor runs without a storage node. */
export function reportMissingStorage(system: ActorSystem): void {
  const fault: Fault = {
    severity: 'critical',
    kind: 'files-lost',
    subject: 'files',
    cause: 'no storage node is up, so no block can be read',
    remedy: 'start the storage nodes',
  }
  reportFaults(system, 'files', async () => (LivingStores.of(system).size === 0 ? [fault] : []))
}

/** Two nodes with one name count as one holder. Only one of them reports that. */
function namesakeFaults(system: ActorSystem): readonly Fault[] {
  const { name, address } = system
  const namesakes = system.findAll(BlockStore).filter((store) => nodeOf(store) === name && store.address > address)
  return namesakes.map((other) => ({
    severity: 'warning',
    kind: 'files-endangered',
    subject: name,
    cause: `the storage nodes ${address} and ${other.address} are both called ${name}`,
    remedy: 'restart one of them with another NAME',
  }))
}

function uploadFaults(refusal: string | null): readonly Fault[] {
  if (refusal === null) return []
  const cause = `uploads of files are refused: ${refusal}`
  const remedy = 'start or add storage nodes, or make room on their disks by deleting files'
  return [{ severity: 'critical', kind: 'requests-failing', subject: 'files', cause, remedy }]
}

function diskFaults({ node, isRefusing, refusal }: StoreReport): readonly Fault[] {
  if (!isRefusing) return []
  const remedy = 'delete files, add a storage node, or enlarge or repair this disk'
  return [{ severity: 'warning', kind: 'node-problem', subject: node, cause: `${node} ${refusal}`, remedy }]
}

function taskFaults({ failure: cause }: TaskHealth): readonly Fault[] {
  if (cause === null) return []
  const remedy = 'fix the other faults first; if this lasts, restart the node that the error names'
  return [{ severity: 'warning', kind: 'files-endangered', subject: 'files', cause, remedy }]
}

function hostOf(address: string): string {
  return URL.canParse(address) ? new URL(address).hostname : address
}

function faultsIn({ lost, endangered, foreign }: Audit): readonly Fault[] {
  const faults: Fault[] = foreign.map((node) => ({
    severity: 'critical',
    kind: 'files-lost',
    subject: node,
    cause: `the blocks of ${node} were stored under other names than this cluster has, so no block is deleted`,
    remedy: `restore the names, or correct the database; to give these blocks up, stop all storage nodes, delete each ${LABEL_FILE}, and start them`,
  }))
  if (lost.count > 0)
    faults.push({
      severity: 'critical',
      kind: 'files-lost',
      subject: 'files',
      cause: `no running node has an intact replica of a block of ${listed(lost)}`,
      remedy: 'start the storage nodes that are down; otherwise store these files again, or delete them',
    })
  if (endangered.count > 0)
    faults.push({
      severity: 'warning',
      kind: 'files-endangered',
      subject: 'files',
      cause: `replicas are missing for ${listed(endangered)}`,
      remedy: 'stop no storage node; if this lasts, add one, or make room on their disks',
    })
  return faults
}

function listed({ count, paths }: AffectedFiles): string {
  const shown = paths.slice(0, SHOWN).map((path) => JSON.stringify(path))
  return `${count} ${count === 1 ? 'file' : 'files'}: ${shown.join(', ')}${count > SHOWN ? ', …' : ''}`
}
