/*
 * The list of a cluster's durable types. Each entry names one incarnation of a type by the id of its shard map, and is never removed:
 * a deletion only marks it. So two lists merge by union, and a node that was offline cannot bring a deleted type back.
 *
 * It also carries the marks of replica groups. Each has the form of a deleted type under a name that no type can have, because a node
 * of 0.5.0 stores those and passes them on, and does nothing else with them.
 */
import {
  type ActorSystem,
  actor,
  alwaysResume,
  type Disk,
  type Extension,
  extension,
  type Protocol,
  protocol,
  type Ref,
} from '@troupe/core'
import { neverRefused, nodeOf, Serial } from '@troupe/core/internal/kernel'
import { internalsOf, logRetry } from '@troupe/core/internal/operations'
import { CorruptFolderError } from '../../rows/errors.ts'
import type { Terms } from '../../rows/partition.ts'
import { type GroupMark, groupLabel, groupNamed } from '../../shards/group-marks.ts'
import { replyWith } from '../../shards/replies.ts'
import { plainTerms, type ShardMap } from '../../shards/shard-map.ts'
import { RecordFile } from './record-file.ts'

/** All that a node needs to run the replicas of a type. */
export interface StoredType {
  readonly name: string
  readonly terms: Terms
  readonly shards: number
  /** See `FirstShardsOptions`. Only for a type that is planned. Default false. */
  readonly startsWithOneShard?: boolean
}

/** `planned`: the store nodes are about to create it. `created`: it has had shards, and may have data. */
interface ListedType extends StoredType {
  readonly id: string
  readonly state: 'planned' | 'created'
}

export interface DeletedType {
  readonly name: string
  readonly id: string
  readonly state: 'deleted'
}

type Entry = ListedType | DeletedType

interface CatalogRecord {
  readonly entries: readonly Entry[]
  /** The names of the systems that have written the file. */
  readonly writers: readonly string[]
}

interface Exchange {
  /** @returns all entries of the receiver if the sender asks for them */
  $merge: (request: { readonly entries: readonly Entry[]; readonly wantsAll: boolean }) => readonly Entry[]
}

interface Inner extends Exchange {
  $peers: (refs: readonly Ref<Exchange>[]) => void
  $flush: () => void
}

interface Peer {
  readonly ref: Ref<Exchange>
  /** The number of entries of the history that it has; null until the first exchange. */
  sent: number | null
  isAsking: boolean
  /** Whether the first exchange has neither succeeded nor failed. */
  isNew: boolean
}

const CATALOG_FILE = 'store-types'
const FORMAT = 1
const EXCHANGE = 'troupe/catalog'
/** Types that are created together share one write and one message. */
const FLUSH_MS = 50
const RETRY_MS = 2_000

/** The list on one node, and its exchange with the other nodes. A node without a disk keeps only the deletions, in memory. */
export class Catalog {
  /** Called after each change, and after each first exchange with a peer. */
  onChange: () => void = () => {}
  /** Called with each mark of a group that is new to this list. */
  onGroupMark: (mark: GroupMark) => void = () => {}
  readonly #system: ActorSystem
  /** By name, and then by id. */
  readonly #types = new Map<string, Map<string, Entry>>()
  /** Each change of this run. Peers get the part that they lack. */
  readonly #history: Entry[] = []
  /** The types that this node has had while it was the only member. Its folder is the list then. */
  readonly #unlisted: ListedType[] = []
  /** The connected nodes, by ref id. */
  #peers = new Map<string, Peer>()
  readonly #serial = new Serial()
  #file: RecordFile<CatalogRecord> | null = null
  #loading: Promise<void> | null = null
  #isLoaded = false
  #writers: readonly string[] = []
  /** The number of entries of the history that the file has. */
  #saved = 0
  #flushAfter: (delayMs: number) => void = () => {}

  constructor(system: ActorSystem) {
    this.#system = system
    // The folder of a standalone node is its list.
    if (system.members.length === 0) return
    const token: Protocol<Inner> = protocol<Inner>(EXCHANGE)
    const behaviour = actor(token, (ctx) => {
      const timer = ctx.timer('flush')
      this.#flushAfter = (delayMs) => {
        if (!timer.active && !ctx.signal.aborted) timer.after(delayMs, '$flush')
      }
      this.#flushAfter(0)
      ctx.register(token)
      ctx.subscribe<Exchange>(token, '$peers', { reachable: true })
      return {
        $merge: ({ entries, wantsAll }) => {
          this.merge([...this.#unlisted.splice(0), ...entries])
          if (!wantsAll || this.#file === null || this.#isLoaded) return wantsAll ? this.#entries : []
          return replyWith(
            ctx,
            this.load().then(() => this.#entries),
          )
        },
        $peers: (refs) => this.#meet(refs.filter(({ id }) => id !== ctx.self.id)),
        $flush: () => this.#flush(),
      }
    })
    system.spawn(neverRefused(behaviour), { name: 'troupe-catalog', supervise: alwaysResume })
  }

  /** The list is stored on the first disk of a node. */
  use(disk: Disk): void {
    if (this.#file !== null || this.#system.members.length === 0) return
    this.#file = new RecordFile(disk, CATALOG_FILE, FORMAT)
    // The earlier exchanges have brought only deletions.
    const refs = [...this.#peers.values()].map(({ ref }) => ref)
    this.#peers.clear()
    this.#meet(refs)
  }

  /** Resolves when the file has been read. Call it again after a failure. */
  load(): Promise<void> {
    if (this.#file === null) return Promise.resolve()
    this.#loading ??= this.#read(this.#file).catch((error: unknown) => {
      this.#loading = null
      throw error
    })
    return this.#loading
  }

  async #read(file: RecordFile<CatalogRecord>): Promise<void> {
    const record = await file.read().catch((error: unknown) => {
      if (!(error instanceof CorruptFolderError)) throw error
      this.#system.log.warn(`the file ${file.name} is corrupt, and is written again from the lists of the other nodes`)
      return null
    })
    this.#writers = record?.writers ?? []
    this.#isLoaded = true
    const wasEmpty = this.#history.length === 0
    this.merge(record?.entries ?? [])
    if (wasEmpty && this.#writers.includes(this.#system.name)) this.#saved = this.#history.length
    this.onChange()
  }

  /** Whether this node has read its file, has joined its cluster, and has asked each connected node once. */
  get isComplete(): boolean {
    const { members, uid } = this.#system
    if (this.#file === null) return true
    const isJoining = members.some((member) => member.uid === uid && member.state === 'joining')
    return this.#isLoaded && !isJoining && [...this.#peers.values()].every(({ isNew }) => !isNew)
  }

  /** Whether no other system is known to have used this node's folder. */
  get isOnlyWriter(): boolean {
    return this.#writers.length === 1 && this.#writers[0] === this.#system.name
  }

  /** The uids of the nodes that keep this list. */
  get nodes(): ReadonlySet<string> {
    return new Set([this.#system.uid, ...this.#system.findAll(protocol(EXCHANGE)).map(nodeOf)])
  }

  /** The types that are not deleted. */
  get types(): readonly StoredType[] {
    return [...this.#types.keys()].flatMap((name) => this.#listed(name).at(-1) ?? [])
  }

  /** The names of which any incarnation was deleted. */
  get deletedNames(): readonly string[] {
    return [...this.#types.keys()].filter((name) => groupNamed(name) === null && this.deletions(name) > 0)
  }

  get groupMarks(): readonly GroupMark[] {
    return this.#entries.flatMap((entry) => markIn(entry) ?? [])
  }

  addGroupMarks(marks: readonly GroupMark[]): void {
    this.merge(
      marks.map(({ group, id, state }) => ({ name: groupLabel(group), id: `${state} ${id}`, state: 'deleted' })),
    )
  }

  /** Whether a type has been created, and not deleted since. */
  has(name: string): boolean {
    return this.#listed(name).some(({ state }) => state === 'created')
  }

  /** The ids of the incarnations that are not deleted. */
  idsOf(name: string): readonly string[] {
    return this.#listed(name).map(({ id }) => id)
  }

  isDeleted(name: string, id: string): boolean {
    return this.#types.get(name)?.get(id)?.state === 'deleted'
  }

  /** The number of deleted incarnations. */
  deletions(name: string): number {
    return (this.#types.get(name)?.size ?? 0) - this.#listed(name).length
  }

  /** Lists a type as soon as its map has shards. */
  add(name: string, map: ShardMap): void {
    if (map.shards.length === 0 || this.#types.get(name)?.has(map.id) === true) return
    const type: ListedType = { name, id: map.id, state: 'created', terms: plainTerms(map), shards: map.shards.length }
    if (this.#system.members.length > 1) this.merge([type])
    else if (this.#unlisted.every((other) => other.name !== name || other.id !== map.id)) this.#unlisted.push(type)
  }

  /** Lists a type that too few programs open and that does not exist yet, so that the store nodes create it. */
  plan(type: StoredType): void {
    const id = `planned ${this.#system.uid} ${this.deletions(type.name)}`
    this.merge([{ ...type, id, state: 'planned' }])
  }

  merge(entries: readonly Entry[]): void {
    const before = this.#history.length
    for (const entry of entries) {
      const known = this.#types.get(entry.name) ?? new Map<string, Entry>()
      const old = known.get(entry.id)
      const isNews = entry.state === 'deleted' ? old?.state !== 'deleted' : old === undefined && this.#file !== null
      if (!isNews) continue
      this.#types.set(entry.name, known.set(entry.id, entry))
      this.#history.push(entry)
      const mark = markIn(entry)
      if (mark !== null) this.onGroupMark(mark)
    }
    if (this.#history.length === before) return
    this.#flushAfter(FLUSH_MS)
    this.onChange()
  }

  /** Resolves when the file has all entries. */
  save(): Promise<void> {
    return this.#serial.run(async () => {
      await this.load()
      const { length } = this.#history
      if (this.#file === null || this.#saved === length) return
      const writers = [...new Set([...this.#writers, this.#system.name])]
      await this.#file.write({ entries: this.#entries, writers })
      this.#writers = writers
      this.#saved = length
    })
  }

  get #entries(): readonly Entry[] {
    return [...this.#types.values()].flatMap((known) => [...known.values()])
  }

  #listed(name: string): readonly ListedType[] {
    return [...(this.#types.get(name)?.values() ?? [])].filter((entry) => entry.state !== 'deleted')
  }

  #meet(refs: readonly Ref<Exchange>[]): void {
    const peerOf = (ref: Ref<Exchange>): Peer =>
      this.#peers.get(ref.id) ?? { ref, sent: null, isAsking: false, isNew: true }
    this.#peers = new Map(refs.map((ref) => [ref.id, peerOf(ref)]))
    if (refs.length > 0) this.merge(this.#unlisted.splice(0))
    this.#flush()
  }

  #flush(): void {
    this.save().catch((error: unknown) => this.#retry(`cannot use the file ${CATALOG_FILE}`, error))
    for (const peer of this.#peers.values())
      if (!peer.isAsking && peer.sent !== this.#history.length) void this.#send(peer)
  }

  async #send(peer: Peer): Promise<void> {
    const { length } = this.#history
    const request = { entries: this.#history.slice(peer.sent ?? 0), wantsAll: peer.sent === null }
    peer.isAsking = true
    try {
      this.merge(await peer.ref.ask('$merge', request, { timeoutMs: RETRY_MS }))
      peer.sent = length
      if (this.#history.length > length) this.#flushAfter(FLUSH_MS)
    } catch (error) {
      this.#retry('cannot send the list of types', error)
    }
    peer.isAsking = false
    if (!peer.isNew) return
    peer.isNew = false
    this.onChange()
  }

  #retry(what: string, error: unknown): void {
    if (internalsOf(this.#system).isStopping) return
    logRetry(this.#system, error, { what })
    this.#flushAfter(RETRY_MS)
  }
}

function markIn({ name, id }: Entry): GroupMark | null {
  const group = groupNamed(name)
  if (group === null) return null
  const state = id.startsWith('listed ') ? 'listed' : 'deleted'
  return { group, id: id.slice(state.length + 1), state }
}

export const catalog: Extension<Catalog> = /* @__PURE__ */ extension('catalog', (system) => new Catalog(system))
