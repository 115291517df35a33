import { type ActorSystem, type AskOptions, actor, alwaysResume, type Disk } from '@troupe/core'
import { neverRefused, nodeOf, Serial } from '@troupe/core/internal/kernel'
import { internalsOf, logRetry } from '@troupe/core/internal/operations'
import { type Catalog, catalog, type StoredType } from '../embedded/folder/catalog.ts'
import { nodeFolderOf } from '../embedded/folder/node-folder.ts'
import type { NodeRecord } from '../embedded/folder/node-record.ts'
import { type NodeWitness, nodeWitness, type StandIn } from '../embedded/folder/witness.ts'
import { hostProtocol } from '../embedded/host/protocol.ts'
import { byEntity } from '../entities/format/row-keys.ts'
import { keepKeyspace } from '../keyspace/join-keyspace.ts'
import { type LocalData, localData } from '../local/local-data.ts'
import type { Terms } from '../rows/partition.ts'
import { replyWith } from '../shards/replies.ts'
import { nodesOf, plainTerms, type ShardMap } from '../shards/shard-map.ts'
import type { DroppedType } from '../shards/views.ts'
import { Agent, type Deletion, deleteEverywhere, type Inspection, marksOf } from './deletion.ts'
import { type DeletionReport, DroppedTypes } from './dropped-types.ts'
import { partitionNamed, replicationNamed } from './strategies.ts'

/** How often a starting node checks whether its catalog is complete. */
const START_POLL_MS = 500
const NO_DATA = 'no running node has its data'

/**
 * Runs a host for each type of the cluster that the program of this node does not open, without its entities. So a type keeps its
 * replicas whichever nodes open it, and is repaired, moved, compacted and backed up. The program takes a type over by opening it.
 */
export class Keeper extends DroppedTypes implements StandIn {
  readonly #data: LocalData
  readonly #catalog: Catalog
  readonly #witness: NodeWitness
  /** Serializes searches and deletions. */
  readonly #serial = new Serial()
  /** The names of the types that this node keeps. */
  readonly #kept = new Set<string>()
  /** The number of deletions of each type for which this node has erased its files. */
  readonly #swept = new Map<string, number>()
  /** The types whose files this node leaves alone. */
  #unkept: readonly DroppedType[] = []
  /** The types in the folders at the start; null until they are listed. */
  #found: readonly string[] | null = null
  /** Whether this node has started all types that it had to find at its start. It stays true. */
  #hasStarted = false

  constructor(system: ActorSystem) {
    super(system)
    this.#data = system.extension(localData)
    this.#catalog = system.extension(catalog)
    this.#witness = system.extension(nodeWitness)
    this.#witness.standIn = this
    this.#catalog.onChange = () => this.#catalogChanged()
    const agent = actor(Agent, (ctx) => {
      ctx.register(Agent)
      // The search reports a disk that cannot be read.
      this.#noteFiles().catch(() => {})
      return {
        $inspect: (name) => replyWith(ctx, this.#inspect(name)),
        $delete: (deletion) => replyWith(ctx, this.#delete(deletion)),
      }
    })
    system.spawn(neverRefused(agent), { name: 'troupe-keeper', supervise: alwaysResume })
    this.#updateStatus()
  }

  get isReady(): boolean {
    if (this.#hasStarted || this.#found === null || !this.#catalog.isComplete) return this.#hasStarted
    const isJoined = (name: string): boolean => this.#data.keyspaces.has(name)
    this.#hasStarted = this.#found.every(isJoined) && this.#unjoined.length === 0
    return this.#hasStarted
  }

  /** The listed types without a host on this node. */
  get #unjoined(): readonly StoredType[] {
    return this.#catalog.types.filter(({ name }) => !this.#data.keyspaces.has(name))
  }

  async #noteFiles(): Promise<void> {
    this.#found = await this.#witness.unjoined()
    this.#updateStatus()
  }

  #updateStatus(): void {
    this.show(!this.isReady || this.#kept.size + this.#unkept.length + this.#unjoined.length > 0)
  }

  #catalogChanged(): void {
    if (internalsOf(this.system).isStopping) return
    this.#updateStatus()
    if (this.#unjoined.length > 0) this.searchAfter(0)
    if (this.#unswept.length === 0) return
    this.#serial
      .run(() => this.#sweep())
      .catch((error: unknown) => {
        logRetry(this.system, error, { what: 'cannot erase a deleted type' })
        this.searchAgain()
      })
  }

  async list(): Promise<readonly DroppedType[]> {
    const { keyspaces } = this.#data
    const kept = [...keyspaces].filter(([, { isKept }]) => isKept)
    const described = kept.map(async ([name, { host }]): Promise<readonly DroppedType[]> => {
      try {
        const { shards, withoutMajority } = await host.ask('status', undefined)
        return [{ name, risk: shards > 0 && withoutMajority === 0 ? null : 'its replicas have no quorum' }]
      } catch (error) {
        // The type was opened or deleted meanwhile.
        if (keyspaces.get(name)?.host !== host) return []
        throw error
      }
    })
    const unkept = this.#unkept.filter(({ name }) => !keyspaces.has(name))
    const others = this.#hasStarted
      ? this.#unjoined.filter(({ name }) => unkept.every((type) => type.name !== name))
      : []
    const listed = others.map(({ name }) => ({ name, risk: this.runsElsewhere(name) ? null : NO_DATA }))
    return [...(await Promise.all(described)).flat(), ...unkept, ...listed]
  }

  /** Whether another node has a host of a type. */
  runsElsewhere(name: string): boolean {
    return this.system.findAll(hostProtocol(name)).some((host) => nodeOf(host) !== this.system.uid)
  }

  override programChanged(): void {
    for (const name of this.#kept) if (this.#isOpen(name)) this.#kept.delete(name)
    this.#updateStatus()
    super.programChanged()
  }

  #isOpen(name: string): boolean {
    return this.#data.keyspaces.get(name)?.isKept === false
  }

  // Keeping

  protected search(): Promise<void> {
    return this.#serial.run(async () => {
      const isComplete = this.#catalog.isComplete
      try {
        await this.#catalog.load()
        await this.#sweep()
        await this.#keepFiles()
        for (const type of this.#unjoined) if (this.#unkept.every(({ name }) => name !== type.name)) this.keep(type)
        if (!isComplete && !this.#hasStarted) this.searchAfter(START_POLL_MS)
      } catch (error) {
        this.#hasStarted = true
        throw error
      } finally {
        this.#hasStarted ||= isComplete
        this.#updateStatus()
      }
    })
  }

  async #keepFiles(): Promise<void> {
    const unkept: DroppedType[] = []
    for (const [name, disk] of await this.#witness.unjoinedDisks()) {
      const risk = await this.#keepOn(disk, name)
      if (!this.#data.keyspaces.has(name)) unkept.push({ name, risk })
    }
    this.#unkept = unkept
  }

  /** @returns why the data is at risk; null if this node or others replicate it */
  async #keepOn(disk: Disk, name: string): Promise<string | null> {
    const record = await recordOn(this.system, disk, name)
    if (record?.map == null) {
      // A host repairs the folder from its peers.
      const listed = this.#unjoined.find((type) => type.name === name)
      if (listed !== undefined && this.runsElsewhere(name) && this.keep(listed, disk)) return null
      this.searchAgain()
      return `the file keyspace-${name}.node cannot be read`
    }
    const hasReplicas = nodesOf(record.map).has(record.node)
    if (this.#disk === null && !hasReplicas) return null
    if (record.log === undefined) return 'its files have the format of release 0.1'
    const isOwn = (!hasReplicas && this.#catalog.isOnlyWriter) || (await this.#owns(disk, record))
    if (!isOwn) return hasReplicas ? 'its files may belong to another process' : null
    const terms = plainTerms(record.map)
    if (this.keep({ name, terms, shards: record.map.shards.length }, disk)) return null
    this.#catalog.add(name, record.map)
    return `only its program can run its replicas (${terms.replicate}, by ${terms.partition})`
  }

  /** Several processes may share a folder, each with its own log. This one must not lock the log of one that is restarting. */
  async #owns(disk: Disk, { node, map, log }: NodeRecord): Promise<boolean> {
    if (this.system.members.length > 0 && new Map(map?.names).get(node) === this.system.name) return true
    for (const name of this.#data.keyspaces.keys())
      if ((await recordOn(this.system, disk, name))?.log === log) return true
    return false
  }

  /** Starts the host of a type on this node, unless it runs. @returns false if it lacks a disk or the strategies */
  keep(type: StoredType, disk: Disk | null = this.#disk): boolean {
    const { system } = this
    const { name, terms, shards, startsWithOneShard = false } = type
    if (this.#data.keyspaces.has(name) || internalsOf(system).isStopping) return true
    const partition = partitionNamed(terms.partition)
    const replicate = replicationNamed(terms.replicate, terms.copies)
    if (disk === null || partition === null || replicate === null) return false
    const kind = partition === byEntity ? 'entities' : 'keyspace'
    keepKeyspace(system, name, { kind, startsWithOneShard }, { disk, partition, replicate, shards })
    this.#kept.add(name)
    this.#updateStatus()
    system.log.info(`the program does not open "${name}"; its data is kept until "troupe delete-type ${name}"`)
    return true
  }

  get hasDisk(): boolean {
    return this.#disk !== null
  }

  canRun({ partition, replicate, copies }: Terms): boolean {
    return partitionNamed(partition) !== null && replicationNamed(replicate, copies) !== null
  }

  /** The disk for a type of which this node has no files; null if the node stores no replicas. */
  get #disk(): Disk | null {
    const { defaults, keyspaces } = this.#data
    const opened = [...keyspaces.values()].filter(({ isKept }) => !isKept).map(({ options }) => options)
    const holding = opened.filter(({ holdsCopies }) => holdsCopies)
    if (holding.length === 0 && opened.length > 0) return null
    return defaults?.disk ?? holding.find(({ disk }) => disk !== null)?.disk ?? null
  }

  // Deletion

  delete(name: string, options: AskOptions): Promise<DeletionReport> {
    return deleteEverywhere(this.system, name, options)
  }

  async #inspect(name: string): Promise<Inspection> {
    await this.#catalog.load()
    const joined = this.#data.keyspaces.get(name)
    const disk = await this.#witness.diskOf(name)
    const map = joined?.map() ?? (disk === null ? null : (await recordOn(this.system, disk, name))?.map)
    const holders = [
      ...new Map(map?.names).values(),
      ...(joined === undefined && disk === null ? [] : [this.system.name]),
    ]
    const ids = [...this.#catalog.idsOf(name), ...(map == null ? [] : [map.id])]
    const isOpen = this.#isOpen(name)
    const isLost = isOpen && (await joined!.host.ask('health', undefined)).loss !== null
    return { isOpen, holders, ids, isLost }
  }

  #delete(deletion: Deletion): Promise<void> {
    this.#catalog.merge(marksOf(deletion))
    return this.#serial.run(async () => {
      await this.#catalog.save()
      await this.#eraseDeleted(deletion.name, true)
    })
  }

  get #unswept(): readonly string[] {
    return this.#catalog.deletedNames.filter((name) => this.#swept.get(name) !== this.#catalog.deletions(name))
  }

  /** Applies the deletions in the catalog. They are saved first, so that a crash cannot leave a type listed without its files. */
  async #sweep(): Promise<void> {
    for (const name of this.#unswept) {
      const deletions = this.#catalog.deletions(name)
      await this.#catalog.save()
      await this.#eraseDeleted(name, false)
      this.#swept.set(name, deletions)
    }
  }

  /** @param erasesUnknown whether to erase files that do not say to which incarnation they belong */
  async #eraseDeleted(name: string, erasesUnknown: boolean): Promise<void> {
    const { keyspaces, closing, deleted } = this.#data
    const disk = await this.#witness.diskOf(name)
    const stored = disk === null ? null : ((await recordOn(this.system, disk, name))?.map ?? null)
    const joined = keyspaces.get(name)
    // A host uses the map of its peers while it loads its folder, so only the folder tells to which incarnation its files belong.
    const hasOwnFiles = joined?.options.disk === disk && stored !== null && stored.shards.length > 0
    const map = hasOwnFiles ? stored : (joined?.map() ?? stored)
    const isOpen = this.#isOpen(name)
    const isUnlisted = !isOpen && this.#catalog.idsOf(name).length === 0
    if (isUnlisted) deleted.add(name)
    const isLeftOver = map === null && isUnlisted && (joined !== undefined || (erasesUnknown && disk !== null))
    if (!this.#isDeleted(name, map) && !isLeftOver) return this.#rejoinIfMisled(name)
    if (isOpen) return this.#logged(name, joined!.restart({ erases: true }))
    this.#kept.delete(name)
    const erased = this.#witness.erase(name, joined?.stop())
    closing.set(name, Promise.allSettled([erased]))
    // The search finds the files that a failure has left, and a later incarnation.
    this.searchAfter(0)
    await this.#logged(name, erased)
    this.#unkept = this.#unkept.filter((type) => type.name !== name)
  }

  /** Before this node knew of a deletion, its host may have taken the map of a node that missed it, or yielded to that node. */
  async #rejoinIfMisled(name: string): Promise<void> {
    const joined = this.#data.keyspaces.get(name)
    if (joined !== undefined && (joined.isRefused() || this.#isDeleted(name, joined.map())))
      await joined.restart({ erases: false })
    this.#updateStatus()
  }

  #isDeleted(name: string, map: ShardMap | null): boolean {
    return map !== null && this.#catalog.isDeleted(name, map.id)
  }

  async #logged(name: string, erased: Promise<void>): Promise<void> {
    await erased
    this.system.log.info(`the stored type "${name}" is deleted`)
  }
}

/** @returns null if it is missing or cannot be read */
function recordOn(system: ActorSystem, disk: Disk, name: string): Promise<NodeRecord | null> {
  return nodeFolderOf(system, disk)
    .recordOf(name)
    .read()
    .catch(() => null)
}
