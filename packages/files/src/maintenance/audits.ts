import type { ActorSystem } from '@troupe/core'
import type { Keyspace } from '@troupe/data'
import type { StoreReport } from '../blocks/block-store.ts'
import { LivingStores } from '../blocks/living-stores.ts'
import { paced } from '../model/background.ts'
import { COPIES, MAJORITY, replicasForWrite } from '../model/block.ts'
import { countUnknownBlocks } from '../names/deletions.ts'
import { type Get, Paths } from '../names/paths.ts'
import { createdMsOf, type NameRow } from '../names/rows.ts'
import { allFiles } from '../names/trees.ts'
import { countReplicas, type NamedFile } from './replica-count.ts'

export interface AffectedFiles {
  readonly count: number
  /** The first 1,000. */
  readonly paths: readonly string[]
}

/** The result of comparing all files with the replicas of the running nodes. */
export interface Audit {
  /** The files with a block of which no running node has an intact replica. */
  readonly lost: AffectedFiles
  /** The other files with a block that lacks a replica. */
  readonly endangered: AffectedFiles
  /** The nodes whose blocks were stored under other names, as after the loss of the names. */
  readonly foreign: readonly string[]
  /** The number of blocks that the names do not know, as after a restore of older ones. They are kept for a week. */
  readonly unknownBlocks: number
}

export interface AuditOptions {
  readonly system: ActorSystem
  readonly names: Keyspace<NameRow>
  /** As the user has set it. */
  readonly minCopies: number | undefined
}

/** The result of reading all names, with the later corrections. */
interface Scan {
  /** The runs and the losses of the nodes, for which it holds. */
  readonly state: string
  readonly endMs: number
  readonly files: number
  /** A file that is moved during a scan can escape it, so only a second scan without findings confirms the first. */
  readonly isConfirmed: boolean
  readonly lost: Findings
  readonly endangered: Findings
}

const MAX_PATHS = 1_000
/** After more short writes between two audits, a scan finds their files. */
const MAX_SHORT_WRITES = 50_000
/** The time between two scans grows with the files, so their cost in an hour does not. In ms. */
const CONFIRMED_MS_PER_FILE = 1_000
const UNCONFIRMED_MS_PER_FILE = 50
const MIN_CONFIRMED_MS = 600_000
const MAX_VALID_MS = 86_400_000
/** Background scans take at most one part in so many of the time, however often replicas are lost. */
const REST = 3
/** The endangered files that are checked again together. */
const SAMPLE = 20

/** Finds the lost and the endangered files. It reads all names when a node or a replica was lost, and otherwise only rarely. */
export class Audits {
  restsUntilMs = 0
  /** Why too few nodes took new blocks at the last audit; null if enough did. */
  uploadRefusal: string | null = null
  readonly #options: AuditOptions
  readonly #paths: Paths
  #scan: Scan | null = null
  /** Null if some are unknown. */
  #shortWrites: NamedFile[] | null = []
  /** The number of replicas of a healthy block. */
  #wanted = COPIES
  #unknownBlocks = 0
  #isCounted = false

  constructor(options: AuditOptions) {
    this.#options = options
    this.#paths = new Paths(((key) => options.names.get(key)) as Get)
  }

  addShortWrite(file: NamedFile): void {
    if (this.#shortWrites?.length === MAX_SHORT_WRITES) this.#shortWrites = null
    else this.#shortWrites?.push(file)
  }

  recountUnknown(): void {
    this.#isCounted = false
  }

  /** For a node that leaves the audits to another one. */
  forget(): void {
    this.#scan = null
    this.#shortWrites = null
    this.uploadRefusal = null
  }

  async current(isForced: boolean): Promise<Audit> {
    const { system, names, minCopies } = this.#options
    const stores = LivingStores.of(system)
    const reports = await stores.reports()
    const createdMs = await createdMsOf(names)
    // The first upload of a block sets that time, also if it is refused.
    this.uploadRefusal = createdMs === null ? null : uploadRefusalOf(reports, minCopies)
    const foreign = reports
      .filter(({ namesCreatedMs }) => namesCreatedMs !== null && namesCreatedMs !== createdMs)
      .map(({ node }) => node)
    this.#wanted = wantedReplicasOf(reports, minCopies)
    const state = [createdMs, this.#wanted, ...reports.map(({ run, losses }) => `${run} ${losses}`)].join()

    const last = this.#scan?.state === state ? this.#scan : null
    const written = this.#shortWrites
    // If this audit fails, the next one begins with a scan.
    this.#scan = null
    this.#shortWrites = []
    const isUsable = !isForced && last !== null && written !== null && !this.#hasExpired(last, reports)
    const scan =
      isUsable && (await this.#correct(last, written, stores)) ? last : await this.#scanAll(stores, state, last)
    if (scan !== last || !this.#isCounted) {
      this.#isCounted = true
      this.#unknownBlocks = await countUnknownBlocks(names)
    }
    this.#scan = scan
    return { lost: scan.lost.shown, endangered: scan.endangered.shown, foreign, unknownBlocks: this.#unknownBlocks }
  }

  #hasExpired({ endMs, files, isConfirmed, endangered }: Scan, reports: readonly StoreReport[]): boolean {
    const size = Math.max(files, ...reports.map(({ blocks }) => blocks))
    const validMs =
      isConfirmed && endangered.isEmpty
        ? Math.max(MIN_CONFIRMED_MS, CONFIRMED_MS_PER_FILE * size)
        : UNCONFIRMED_MS_PER_FILE * size
    return this.#options.system.clock.now() - endMs >= Math.min(MAX_VALID_MS, validMs)
  }

  async #scanAll(stores: LivingStores, state: string, last: Scan | null): Promise<Scan> {
    const { system, names } = this.#options
    const startMs = system.clock.now()
    const lost = new Findings()
    const endangered = new Findings()
    let files = 0
    async function* counted(): AsyncGenerator<NamedFile> {
      for await (const file of paced(system, allFiles(names))) {
        files++
        yield file
      }
    }
    for await (const file of countReplicas(system, stores, counted())) {
      if (file.replicas === 0) lost.add(file)
      else if (file.replicas < this.#wanted) endangered.add(file)
    }
    const endMs = system.clock.now()
    this.restsUntilMs = startMs + REST * (endMs - startMs)
    const isConfirmed = last !== null && [last.lost, last.endangered, lost, endangered].every(({ isEmpty }) => isEmpty)
    return { state, endMs, files, isConfirmed, lost, endangered }
  }

  /** Checks only the files that lacked replicas. @returns false if only a scan can tell which files lack them now */
  async #correct({ lost, endangered }: Scan, written: readonly NamedFile[], stores: LivingStores): Promise<boolean> {
    const { system } = this.#options
    const wanted = this.#wanted
    for await (const file of countReplicas(system, stores, lost.listed.values()))
      if (file.replicas > 0 || !(await this.#exists(file))) return false
    for await (const file of countReplicas(system, stores, written)) if (file.replicas < wanted) endangered.add(file)

    // One file that still lacks a replica proves the fault, so the others need no check.
    let isProven = false
    while (!isProven && endangered.listed.size > 0)
      for await (const file of countReplicas(system, stores, [...endangered.listed.values()].slice(0, SAMPLE))) {
        if (file.replicas >= wanted) endangered.listed.delete(file.path)
        else if (!(await this.#exists(file))) endangered.loseTrackOf(file)
        else if (file.replicas === 0) return false
        else isProven = true
      }
    return isProven || endangered.isEmpty
  }

  async #exists({ path, row }: NamedFile): Promise<boolean> {
    const { file } = await this.#paths.walkToFile(path)
    return file !== undefined && Buffer.compare(file.value.blocks, row.blocks) === 0
  }
}

/** The files of one kind of finding. */
class Findings {
  readonly listed = new Map<string, NamedFile>()
  #unlisted = 0
  /** A file has left its path, and may have another one now. */
  #hasUntracked = false

  get isEmpty(): boolean {
    return this.listed.size + this.#unlisted === 0 && !this.#hasUntracked
  }

  get shown(): AffectedFiles {
    return { count: this.listed.size + this.#unlisted, paths: [...this.listed.keys()] }
  }

  add(file: NamedFile): void {
    const earlier = this.listed.get(file.path)
    if (earlier !== undefined) this.loseTrackOf(earlier)
    if (this.listed.size < MAX_PATHS) this.listed.set(file.path, file)
    else this.#unlisted++
  }

  loseTrackOf({ path }: NamedFile): void {
    this.listed.delete(path)
    this.#hasUntracked = true
  }
}

/** A lone node has a `minCopies` of 1, and is healthy until it has had other nodes. */
function wantedReplicasOf(reports: readonly StoreReport[], minCopies: number | undefined): number {
  if (minCopies !== 1) return COPIES
  return Math.min(COPIES, Math.max(1, reports.length, ...reports.map(({ peakNodes = 1 }) => peakNodes)))
}

function uploadRefusalOf(reports: readonly StoreReport[], minCopies: number = MAJORITY): string | null {
  const needed = replicasForWrite(minCopies, reports.length)
  const refusing = reports.filter(({ isRefusing }) => isRefusing).map(({ node }) => node)
  if (reports.length - refusing.length >= needed) return null
  const disks = refusing.length === 0 ? '' : `, and the disk is full or failing on ${refusing.join(', ')}`
  return `a block needs ${needed} storage ${needed === 1 ? 'node' : 'nodes'}, ${reports.length} ${reports.length === 1 ? 'is' : 'are'} up${disks}`
}
