import {
  type ActorSystem,
  type AskOptions,
  actor,
  alwaysResume,
  type Disk,
  type Protocol,
  protocol,
  type Ref,
  Serial,
} from '@troupe/core'
import { internalsOf, nodeOf } from '@troupe/core/internal'
import { type NodeRecord, nodeRecordFile } from '../embedded/folder/node-record.ts'
import { nodeWitness } from '../embedded/folder/witness.ts'
import { type Host, hostProtocol } from '../embedded/host/protocol.ts'
import { byEntity } from '../entities/format/row-keys.ts'
import { keepKeyspace } from '../keyspace/join-keyspace.ts'
import { type LocalData, localData } from '../local/local-data.ts'
import type { Terms } from '../rows/partition.ts'
import { replyWith } from '../shards/replies.ts'
import { nodesOf, plainTerms } from '../shards/shard-map.ts'
import type { DroppedType } from '../shards/views.ts'
import { type DeletionReport, DroppedTypes, notStored, stillOpen } from './dropped-types.ts'
import { partitionNamed, replicationNamed } from './strategies.ts'

/** All that a node needs to run the replicas of a type. */
export interface StoredType {
  readonly name: string
  readonly terms: Terms
  readonly shards: number
}

/** A node registers one for each type that it keeps, so that nodes without its files take their share. */
interface Announcement {
  $type: () => StoredType
}

interface Agent {
  /** `holders` are the names of the nodes with replicas, as far as this node knows them. */
  $inspect: (name: string) => { readonly isOpen: boolean; readonly holders: readonly string[] }
  $erase: (name: string) => void
  $announced: (refs: readonly Ref<Announcement>[]) => void
}

const Announcement: Protocol<Announcement> = /* @__PURE__ */ protocol<Announcement>('troupe/kept-type')
const Agent: Protocol<Agent> = /* @__PURE__ */ protocol<Agent>('troupe/keeper')

const PEER = { timeoutMs: 2_000 } as const
const ERASE_MS = 60_000

/**
 * Runs the replicas of the dropped types on disks, without their entities. So they keep their quorum during the rolling update, and are
 * repaired, moved, compacted and backed up afterwards. The program takes a type over by opening it.
 */
export class Keeper extends DroppedTypes {
  readonly #data: LocalData
  /** Serializes searches and deletions. */
  readonly #serial = new Serial()
  /** The announcements of this node, by type. */
  readonly #own = new Map<string, Ref<Announcement>>()
  /** Those of other nodes, by ref id. The type is null once it is deleted. */
  readonly #others = new Map<string, { readonly uid: string; readonly type: StoredType | null }>()
  /** The types whose files this node leaves alone. */
  #unkept: readonly DroppedType[] = []
  /** The types in the folders at the start; null after the first search. */
  #found: readonly string[] | null = []

  constructor(system: ActorSystem) {
    super(system)
    this.#data = system.extension(localData)
    const agent = actor(Agent, (ctx) => {
      ctx.register(Agent)
      ctx.subscribe(Announcement, '$announced')
      // The search reports a disk that cannot be read.
      this.#noteFiles().catch(() => {})
      return {
        $inspect: (name) => replyWith(ctx, this.#inspect(name)),
        $erase: (name) => replyWith(ctx, this.#erase(name)),
        $announced: (refs) => {
          if (refs.length + this.#others.size > 0) this.searchAfter(0)
        },
      }
    })
    system.spawn(agent, { name: 'troupe-keeper', supervise: alwaysResume })
    // A large cluster sends registrations only to nodes that have looked them up.
    system.findAll(Agent)
  }

  get isReady(): boolean {
    return this.#found === null || this.#found.every((name) => this.#data.keyspaces.has(name))
  }

  async #noteFiles(): Promise<void> {
    const names = await this.system.extension(nodeWitness).unjoined()
    if (this.#found !== null) this.#found = names
    this.#updateStatus()
  }

  #updateStatus(): void {
    this.show(!this.isReady || this.#own.size + this.#unkept.length > 0)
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
    return [...(await Promise.all(described)).flat(), ...this.#unkept.filter(({ name }) => !keyspaces.has(name))]
  }

  override programChanged(): void {
    for (const name of this.#own.keys()) if (this.#isOpen(name)) this.#withdraw(name)
    this.#updateStatus()
    super.programChanged()
  }

  #isOpen(name: string): boolean {
    return this.#data.keyspaces.get(name)?.isKept === false
  }

  // Keeping

  protected search(): Promise<void> {
    return this.#serial.run(async () => {
      try {
        await this.#readAnnouncements()
        await this.#keepFiles()
        this.#keepAnnounced()
      } finally {
        this.#found = null
        this.#updateStatus()
      }
    })
  }

  async #readAnnouncements(): Promise<void> {
    const refs = this.system.findAll(Announcement).filter((ref) => nodeOf(ref) !== this.system.uid)
    const present = new Set(refs.map(({ id }) => id))
    for (const id of this.#others.keys()) if (!present.has(id)) this.#others.delete(id)
    const read = async (ref: Ref<Announcement>): Promise<void> => {
      const type = await ref.ask('$type', undefined, PEER).catch(() => null)
      if (type === null) this.searchAgain()
      else this.#others.set(ref.id, { uid: nodeOf(ref), type })
    }
    await Promise.all(refs.filter(({ id }) => !this.#others.has(id)).map(read))
  }

  async #keepFiles(): Promise<void> {
    const unkept: DroppedType[] = []
    for (const [name, disk] of await this.system.extension(nodeWitness).unjoinedDisks()) {
      const risk = await this.#keepOn(disk, name)
      if (!this.#data.keyspaces.has(name)) unkept.push({ name, risk })
    }
    this.#unkept = unkept
  }

  /** @returns why the data is at risk; null if this node or others replicate it */
  async #keepOn(disk: Disk, name: string): Promise<string | null> {
    const record = await recordOn(disk, name)
    if (record?.map == null) {
      // A host repairs the folder from its peers.
      const announced = [...this.#others.values()].find(({ type }) => type?.name === name)?.type
      if (announced != null && this.keep(announced, disk)) return null
      this.searchAgain()
      return `the file keyspace-${name}.node cannot be read`
    }
    if (this.#disk === null && !nodesOf(record.map).has(record.node)) return null
    if (record.log === undefined) return 'its files have the format of release 0.1'
    if (!(await this.#owns(disk, record))) return 'its files may belong to another process'
    if (await this.#wasReplaced(name, record.node)) {
      this.searchAgain()
      return null
    }
    const terms = plainTerms(record.map)
    if (this.keep({ name, terms, shards: record.map.shards.length }, disk)) return null
    return `only its program can run its replicas (${terms.replicate}, by ${terms.partition})`
  }

  /** Several processes may share a folder, each with its own log. This one must not lock the log of one that is restarting. */
  async #owns(disk: Disk, { node, map, log }: NodeRecord): Promise<boolean> {
    if (this.system.members.length > 0 && new Map(map?.names).get(node) === this.system.name) return true
    for (const name of this.#data.keyspaces.keys()) if ((await recordOn(disk, name))?.log === log) return true
    return false
  }

  /** Whether other nodes use the type without this one. New replicas here would be of no use to their entities. */
  async #wasReplaced(name: string, node: string): Promise<boolean> {
    const answers = this.usersOf(name).map((host) => host.ask('$introduce', null, PEER).catch(() => null))
    const maps = (await Promise.all(answers)).flatMap((answer) => (answer?.map?.shards.length ? answer.map : []))
    return maps.length > 0 && maps.every((map) => !nodesOf(map).has(node))
  }

  #keepAnnounced(): void {
    for (const { type } of this.#others.values()) {
      if (type === null || this.#data.keyspaces.has(type.name)) continue
      if (this.usersOf(type.name).length > 0) this.searchAgain()
      else if (!this.#unkept.some(({ name }) => name === type.name)) this.keep(type)
    }
  }

  /** The hosts on the other nodes whose programs open a type. */
  usersOf(name: string): readonly Ref<Host>[] {
    const keepers = [...this.#others.values()].filter(({ type }) => type?.name === name).map(({ uid }) => uid)
    return this.system
      .findAll(hostProtocol(name))
      .filter((host) => ![this.system.uid, ...keepers].includes(nodeOf(host)))
  }

  /** Starts the replicas of a type on this node, unless they run. @returns false if it lacks a disk or the strategies */
  keep(type: StoredType, disk: Disk | null = this.#disk): boolean {
    const { system } = this
    const { name, terms, shards } = type
    if (this.#data.keyspaces.has(name) || internalsOf(system).isStopping) return true
    const partition = partitionNamed(terms.partition)
    const replicate = replicationNamed(terms.replicate, terms.copies)
    if (disk === null || partition === null || replicate === null) return false
    keepKeyspace(system, name, partition === byEntity ? 'entities' : 'keyspace', { disk, partition, replicate, shards })
    const announcement = system.spawn(actor(Announcement, () => ({ $type: () => type })))
    system.register(Announcement, announcement)
    this.#own.set(name, announcement)
    this.#updateStatus()
    system.log.info(`the program does not open "${name}"; its data is kept until "troupe delete-type ${name}"`)
    return true
  }

  /** The disk for a type of which this node has no files; null if the node stores no replicas. */
  get #disk(): Disk | null {
    const { defaults, keyspaces } = this.#data
    const holding = [...keyspaces.values()].map(({ options }) => options).filter(({ holdsCopies }) => holdsCopies)
    if (holding.length === 0 && keyspaces.size > 0) return null
    return defaults?.disk ?? holding.find(({ disk }) => disk !== null)?.disk ?? null
  }

  #withdraw(name: string): void {
    const announcement = this.#own.get(name)
    this.#own.delete(name)
    if (announcement !== undefined) void this.system.stop(announcement)
  }

  // Deletion

  async delete(name: string, options: AskOptions): Promise<DeletionReport> {
    const { system } = this
    const nameOf = (uid: string): string => system.members.find((member) => member.uid === uid)?.name ?? system.name
    const inspect = async (agent: Ref<Agent>) => ({
      agent,
      uid: nodeOf(agent),
      ...(await agent.ask('$inspect', name, options)),
    })
    const nodes = await Promise.all(system.findAll(Agent).map(inspect))
    const users = nodes.filter(({ isOpen }) => isOpen).map(({ uid }) => uid)
    if (users.length > 0) throw stillOpen(name, users.map(nameOf))
    const holders = new Set(nodes.flatMap((node) => node.holders))
    if (holders.size === 0) throw notStored(name)
    for (const { uid } of nodes) holders.delete(nameOf(uid))
    // An error would hide that the other nodes have deleted their replicas.
    const erase = ({ agent, uid }: (typeof nodes)[number]): Promise<void> =>
      agent.ask('$erase', name, { timeoutMs: ERASE_MS, ...options }).catch((error: unknown) => {
        system.log.warn(`${nameOf(uid)} has not deleted the stored type "${name}"`, error)
        holders.add(nameOf(uid))
      })
    await Promise.all(nodes.map(erase))
    return { missed: [...holders].sort() }
  }

  async #inspect(name: string): Promise<ReturnType<Agent['$inspect']>> {
    const witness = this.system.extension(nodeWitness)
    const joined = this.#data.keyspaces.get(name)
    const disk = (await witness.unjoinedDisks()).get(name)
    const map = disk === undefined ? joined?.map() : (await recordOn(disk, name))?.map
    const hasFiles = joined !== undefined || (await witness.traces()).some(({ keyspace }) => keyspace === name)
    const holders = [...new Map(map?.names).values(), ...(hasFiles ? [this.system.name] : [])]
    return { isOpen: this.#isOpen(name), holders }
  }

  #erase(name: string): Promise<void> {
    return this.#serial.run(async () => {
      const { keyspaces, closing, deleted } = this.#data
      await this.#readAnnouncements()
      if (this.#isOpen(name)) throw stillOpen(name, [this.system.name])
      for (const [id, { uid, type }] of this.#others) if (type?.name === name) this.#others.set(id, { uid, type: null })
      this.#withdraw(name)
      const erased = this.system.extension(nodeWitness).erase(name, keyspaces.get(name)?.stop())
      closing.set(name, Promise.allSettled([erased]))
      deleted.add(name)
      // The search finds the files that a failure has left.
      this.searchAfter(0)
      await erased
      this.#unkept = this.#unkept.filter((type) => type.name !== name)
      this.system.log.info(`the stored type "${name}" is deleted`)
    })
  }
}

/** @returns null if it is missing or cannot be read */
function recordOn(disk: Disk, name: string): Promise<NodeRecord | null> {
  return nodeRecordFile(disk, name)
    .read()
    .catch(() => null)
}
