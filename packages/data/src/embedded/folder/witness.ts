import {
  type ActorSystem,
  actor,
  alwaysResume,
  type Disk,
  type Extension,
  extension,
  type Protocol,
  protocol,
} from '@troupe/core'
import { nodeOf, Serial } from '@troupe/core/internal/kernel'
import type { Terms } from '../../rows/partition.ts'
import { clusterRelease } from '../../shards/cluster-release.ts'
import type { ShardMap } from '../../shards/shard-map.ts'
import { CURRENT, UNNAMED } from '../../shards/versions.ts'
import { catalog } from './catalog.ts'
import { nodeFolderOf } from './node-folder.ts'
import { keyspacesIn, MARKER } from './node-record.ts'
import { Section } from './section.ts'
import { evidenceOf, type Trace, traceOf } from './traces.ts'

/** Answers for a node about the durable keyspaces that its program has not joined, so that other nodes can bootstrap them safely. */
export interface Witness {
  /** Null while the program may still be joining its keyspaces, and once it has joined this one. */
  testify: (request: WitnessRequest) => WitnessReport | null
  /** The keyspaces that have data in its folders, and that its program has not joined. */
  unjoined: () => readonly string[]
}

export interface WitnessRequest {
  readonly keyspace: string
  /** The proposed map; null before the proposal. */
  readonly map: ShardMap | null
  /** Whether the witness must promise to accept no other map, as a node that has the keyspace would. */
  readonly isPromise: boolean
}

export interface WitnessReport {
  /** The uid of its system. */
  readonly uid: string
  /** Evidence that the keyspace exists or was proposed with another map; null if this node has none. */
  readonly objection: string | null
  /** Whether its node has a disk for the replicas of a type that its program does not open. 0.5.0 omits it. */
  readonly mayStandIn?: boolean
  /** Whether its program opens no type at all. 0.5.0 omits it. */
  readonly isBystander?: boolean
}

/** Runs the replicas of the types that the program of a node does not open. */
export interface StandIn {
  readonly hasDisk: boolean
  /** Whether any store node can run a type without its program. */
  canRun(terms: Terms): boolean
}

export const Witness: Protocol<Witness> = /* @__PURE__ */ protocol<Witness>('troupe/store-witness')

/** A witness also registers under this protocol if its program has chosen to hold no data. The node may still change that choice. */
export const WorkerWitness: Protocol<Witness> = /* @__PURE__ */ protocol<Witness>('troupe/store-witness/worker')

/** A witness also registers under this protocol if its node accepts that release. */
function acceptingProtocol(release: number): Protocol<Witness> {
  return protocol<Witness>(`troupe/store-witness/${release}`)
}

/** The names of the members with a store that do not accept `CURRENT`, whichever keyspaces they have. */
export function membersBehind(system: ActorSystem): readonly string[] {
  const behind = new Set(system.findAll(Witness).map(nodeOf))
  for (const witness of system.findAll(acceptingProtocol(CURRENT))) behind.delete(nodeOf(witness))
  return system.members.filter(({ uid }) => behind.has(uid)).map(({ name }) => name)
}

/** A program is assumed to have joined all its keyspaces when it has joined none for this long. */
export const JOINING_MS = 2_000
export const OTHER_PROPOSAL = 'promised another proposal'

/** Knows the folders of a node, and answers for the keyspaces that the node has not joined. */
export class NodeWitness {
  /** Whether this node has started with the stored map of any keyspace. */
  hadData = false
  /** Whether the program of this node has opened any keyspace. */
  hasOpened = false
  /** Null until the node has a disk or a keyspace. */
  standIn: StandIn | null = null
  readonly #system: ActorSystem
  /** The disk of the store comes first. */
  readonly #disks = new Set<Disk>()
  readonly #joined = new Set<string>()
  /** The keyspaces that a host of this process has found without a stored map. */
  readonly #empty = new Set<string>()
  /** The ids of the maps that this node has promised, by keyspace, unless the promise is on a disk. */
  readonly #promised = new Map<string, string>()
  readonly #serial = new Serial()
  #joinedMs = 0
  #isWorker = false
  #registerAsWorker: (() => void) | null = null

  constructor(system: ActorSystem) {
    this.#system = system
    if (system.members.length === 0) return
    const { kept } = system.extension(clusterRelease)
    const behaviour = actor(Witness, (ctx) => {
      for (let release = UNNAMED + 1; release <= kept; release++) ctx.register(acceptingProtocol(release))
      ctx.register(Witness)
      this.#registerAsWorker = () => void ctx.register(WorkerWitness)
      if (this.#isWorker) this.#registerAsWorker()
      return {
        unjoined: () => {
          const reply = ctx.reply<readonly string[]>()
          this.unjoined().then(reply.resolve, reply.reject)
          return reply
        },
        testify: (request) => {
          if (this.#joined.has(request.keyspace) || ctx.clock.now() - this.#joinedMs < JOINING_MS) return null
          const reply = ctx.reply<WitnessReport>()
          void this.#serial
            .run(() => this.#objectionTo(request))
            .catch((error: Error) => `a folder that cannot be used (${error.message})`)
            .then((objection) => {
              const mayStandIn = this.standIn?.hasDisk === true
              reply.resolve({ uid: system.uid, objection, mayStandIn, isBystander: !this.hasOpened })
            })
          return reply
        },
      }
    })
    system.spawn(behaviour, { name: 'troupe-store-witness', supervise: alwaysResume })
  }

  /** Call it for the store of the node, and for each keyspace that the node joins. */
  add(disk: Disk | null, keyspace?: string): void {
    this.#joinedMs = this.#system.clock.now()
    if (disk !== null) {
      this.#disks.add(disk)
      this.#system.extension(catalog).use(disk)
    }
    if (keyspace !== undefined) this.#joined.add(keyspace)
  }

  /**
   * Call it when a host has loaded its folder. A host restarts when the program opens a kept type. It then finds the map that its
   * predecessor has saved, although the node is still new.
   *
   * @returns whether this process has started without a map of the keyspace
   */
  noteLoad(keyspace: string, hasMap: boolean): boolean {
    if (!hasMap) this.#empty.add(keyspace)
    const wasEmpty = this.#empty.has(keyspace)
    if (!wasEmpty) this.hadData = true
    return wasEmpty
  }

  /** Call it for a store without a place for data, and for a keyspace of which the node holds no replicas. */
  declareWorker(): void {
    if (!this.#isWorker) this.#registerAsWorker?.()
    this.#isWorker = true
  }

  /**
   * Checks for evidence that a keyspace exists or was proposed.
   *
   * @param except a disk and the id of a map to ignore
   * @returns a description of the file; null if no disk has one
   */
  async find(
    keyspace: string,
    except: { readonly disk?: Disk; readonly id?: string | undefined },
  ): Promise<string | null> {
    for (const disk of this.#disks) {
      const file = disk === except.disk ? null : await evidenceOf(nodeFolderOf(this.#system, disk), keyspace, except.id)
      if (file !== null) return `the file ${file}`
    }
    return null
  }

  async unjoined(): Promise<readonly string[]> {
    return [...(await this.unjoinedDisks()).keys()]
  }

  /** The disk of each keyspace that has data, and that this node has not joined. */
  async unjoinedDisks(): Promise<ReadonlyMap<string, Disk>> {
    const found = new Map<string, Disk>()
    for (const disk of this.#disks)
      for (const file of await disk.list()) if (file.startsWith(MARKER)) found.set(file.slice(MARKER.length), disk)
    for (const name of this.#joined) found.delete(name)
    return found
  }

  /** The first disk with files of a keyspace, whether or not this node has joined it; null if there is none. */
  async diskOf(keyspace: string): Promise<Disk | null> {
    for (const disk of this.#disks) if (keyspacesIn(await disk.list()).includes(keyspace)) return disk
    return null
  }

  /** Deletes the files of a keyspace. @param stopped resolves when its host has stopped, if it has one */
  erase(keyspace: string, stopped: Promise<void> | undefined): Promise<void> {
    this.#joined.delete(keyspace)
    this.#promised.delete(keyspace)
    return this.#serial.run(async () => {
      await stopped
      for (const disk of this.#disks)
        if (keyspacesIn(await disk.list()).includes(keyspace))
          await nodeFolderOf(this.#system, disk).erase(new Section(this.#system, disk, keyspace))
    })
  }

  /** Describes the files of the keyspaces that this node has not joined. */
  async traces(): Promise<readonly Trace[]> {
    const traces: Trace[] = []
    for (const disk of this.#disks)
      for (const name of keyspacesIn(await disk.list()))
        if (!this.#joined.has(name))
          traces.push(await this.#serial.run(() => traceOf(nodeFolderOf(this.#system, disk), name)))
    return traces
  }

  async #objectionTo({ keyspace, map, isPromise }: WitnessRequest): Promise<string | null> {
    const listed = this.#system.extension(catalog)
    await listed.load()
    const earlier = this.#promised.get(keyspace)
    if (earlier !== undefined && earlier !== map?.id && !listed.isDeleted(keyspace, earlier)) return OTHER_PROPOSAL
    if (map !== null && listed.isDeleted(keyspace, map.id)) return OTHER_PROPOSAL
    const file =
      (await this.find(keyspace, { id: map?.id })) ?? (listed.has(keyspace) ? 'it in its list of types' : null)
    if (file !== null || map === null || !isPromise) return file
    const [disk] = this.#disks
    if (disk !== undefined) return this.#promise(new Section(this.#system, disk, keyspace), map)
    this.#promised.set(keyspace, map.id)
    return null
  }

  /** Saves the map as a host would, so that the node finds it when an update adds the keyspace. @returns an objection */
  async #promise(section: Section, map: ShardMap): Promise<string | null> {
    try {
      const record = await section.open(this.#system.uid)
      if (record.map === null) await section.save(map)
      return record.map === null || record.map.id === map.id ? null : OTHER_PROPOSAL
    } finally {
      await section.close()
    }
  }
}

export const nodeWitness: Extension<NodeWitness> = /* @__PURE__ */ extension(
  'store-witness',
  (system) => new NodeWitness(system),
)
