import type { ActorSystem, Logger } from '@troupe/core'
import { firstUidOf } from '@troupe/core/internal/network'
import { RaftStorageDamagedError } from '@troupe/strategies/internal'
import { assert, CorruptFolderError, KeyspaceFolderError, KeyspaceOptionsError, titleOf } from '../../../rows/errors.ts'
import { plainTerms, releaseOf, type ShardMap } from '../../../shards/shard-map.ts'
import { CURRENT, releaseName } from '../../../shards/versions.ts'
import type { HostFacts, HostView, Standing } from '../../control/hosts.ts'
import { catalog } from '../../folder/catalog.ts'
import { Section } from '../../folder/section.ts'
import { nodeWitness } from '../../folder/witness.ts'
import type { Replicas, ReplicasOptions } from '../../replicas/replicas.ts'
import { areCompatible, termsOf } from '../../replication/replication.ts'
import { ConflictResolver, conflictingHosts } from './conflicts.ts'

/** The reason why a node is excluded from a keyspace until it is restarted. */
export type Refusal = KeyspaceFolderError | KeyspaceOptionsError

/** The id of a keyspace whose files exist without a usable record. */
const UNKNOWN = '?'

/** Determines which node and keyspace the local folder belongs to, and whether they match the program and the cluster. */
export class Identity {
  /** Null without a disk. */
  readonly section: Section | null
  /** The id of this node. It is permanent with a disk, and otherwise lasts for this run, because a restart loses the replicas. */
  node: string
  readonly #system: ActorSystem
  readonly #options: ReplicasOptions
  /** The standing only advances: `loading`, `waiting`, `admitted`. A refusal may come at any time, and is permanent. */
  #state: Exclude<Standing, 'refused'> | Refusal = 'loading'
  #conflicts: ConflictResolver | null = null
  /** The id of the keyspace that has shards in the folder, or in the map in use. */
  #keyspace: string | null = null
  #elsewhere: string | null = null
  /** The replicas that `migrate` must sweep; null unless the folder has format 1. */
  #unswept: { readonly map: ShardMap; readonly removed: readonly string[] } | null = null

  constructor(system: ActorSystem, options: ReplicasOptions) {
    this.#system = system
    this.#options = options
    this.node = firstUidOf(system.uid)
    const { disk, name, kind } = options
    this.section = disk === null ? null : new Section(system, disk, name, kind)
  }

  get standing(): Standing {
    return typeof this.#state === 'string' ? this.#state : 'refused'
  }

  get refusal(): Refusal | null {
    return typeof this.#state === 'string' ? null : this.#state
  }

  loaded(): void {
    assert(this.#state === 'loading', 'a folder is loaded once')
    this.#state = 'waiting'
  }

  admit(): void {
    assert(this.#state === 'waiting', 'only a waiting node is admitted')
    this.#state = 'admitted'
  }

  refuse(refusal: Refusal): void {
    assert(this.refusal === null, 'a node keeps its first refusal')
    if (this.#state === 'loading' && refusal instanceof KeyspaceFolderError) this.#keyspace ??= UNKNOWN
    this.#state = refusal
  }

  get facts(): Pick<HostFacts, 'node' | 'standing' | 'keyspace' | 'elsewhere'> {
    return { node: this.node, standing: this.standing, keyspace: this.#keyspace, elsewhere: this.#elsewhere }
  }

  /**
   * Reads and checks the folder. Call it again after any error other than a refusal.
   *
   * @returns the map in the folder; null if it has none
   * @throws {Refusal | Error}
   */
  async load(replicas: Replicas, log: Logger): Promise<ShardMap | null> {
    const { section } = this
    const { name, disk } = this.#options
    if (section === null || disk === null || replicas.files === null) return null
    try {
      const { node, map } = await section.open(this.node)
      this.node = node
      if (map === null) {
        await this.#system.extension(catalog).load()
        this.#elsewhere = await this.#system.extension(nodeWitness).find(name, { disk })
        return null
      }
      this.accept(map)
      const { absent, unknownLogs, removed } = await replicas.files.inventory(map, node)
      await section.checkAbsent(absent, unknownLogs.length > 0)
      if (unknownLogs.length > 0)
        log.warn(
          `${titleOf(this.#options)}: ignoring logs that are not listed in the file keyspace-${name}.node: ${unknownLogs.join(', ')}`,
        )
      this.#warnIfCutOff(map, log)
      if (section.needsMigration) this.#unswept = { map, removed }
      else await replicas.sweep(map, removed)
      return map
    } catch (error) {
      if (!(error instanceof RaftStorageDamagedError)) throw error
      const what = `the file ${error.file} of ${titleOf(this.#options)} is missing or corrupt`
      throw error.intactBytes === null
        ? new KeyspaceFolderError('incomplete', what, error)
        : new CorruptFolderError(what, error)
    }
  }

  get needsMigration(): boolean {
    return this.#unswept !== null
  }

  /** Call it just before `admit`. A folder that is refused then stays usable for its earlier version. */
  async migrate(replicas: Replicas): Promise<void> {
    const { map, removed } = this.#unswept!
    await this.section!.migrate()
    await replicas.sweep(map, removed)
    this.#unswept = null
  }

  /** Reads what a corrupt folder still says about itself, and takes its id. @returns its map; null if the record is corrupt */
  async inspect(): Promise<ShardMap | null> {
    const record = (await this.section?.peek()) ?? null
    if (record !== null) this.node = record.node
    return record?.map ?? null
  }

  /** Sets the data of the keyspace aside with the next `load`. The replicas are lost, so this node continues under a new id. */
  async discard(cause: string): Promise<void> {
    assert(this.#state === 'loading', 'only a folder that is not in use is discarded')
    await this.section?.discard(firstUidOf(this.#system.uid), cause)
  }

  /** A node without a membership never meets the other replicas, so its requests would time out without a cause. */
  #warnIfCutOff({ shards, names }: ShardMap, log: Logger): void {
    if (this.#system.members.length > 0) return
    const others = new Set(shards.flatMap(({ copies }) => copies.map(({ node }) => node)))
    others.delete(this.node)
    if (others.size === 0) return
    const listed = Array.from(others, (node) => new Map(names).get(node) ?? node).join(', ')
    const wayOut = 'restart it with "seeds" and "membership" (SEEDS for startServer), or use "troupe recover"'
    log.warn(`${titleOf(this.#options)} has replicas on ${listed}, but this node runs alone; ${wayOut}`)
  }

  /** Call it before this node uses a map. @throws {Refusal} */
  accept(map: ShardMap): void {
    const { name, kind, partition, replicate } = this.#options
    if (map.shards.length > 0) {
      // The folder was read after the map of the cluster had arrived.
      if (this.#keyspace !== null && this.#keyspace !== map.id) throw this.#foreign('the other nodes')
      this.#keyspace = map.id
    }
    const { required } = releaseOf(map)
    if (required > CURRENT)
      throw new KeyspaceOptionsError(
        `${titleOf(this.#options)} needs Troupe ${releaseName(required)} or later; update this node`,
      )
    const terms = termsOf(partition, replicate)
    const stored = plainTerms(map)
    if (!areCompatible(stored, terms, replicate)) throw new KeyspaceOptionsError(name, terms, stored, kind)
  }

  /**
   * Compares this node's keyspace with that of the other nodes. Call it after `load`, whenever the hosts may have changed.
   *
   * @returns whether this node may use its keyspace
   * @throws {KeyspaceFolderError} if the cluster has a different one
   */
  mayUse(hosts: readonly HostView[], map: ShardMap | null): boolean {
    if (this.#keyspace === null) return true
    this.#checkDuplicateId(hosts, map)
    this.#conflicts ??= new ConflictResolver(this.#system)
    const current = this.#withoutDeleted(hosts)
    const decision = this.#conflicts.decide(current)
    if (decision === 'foreign')
      throw this.#foreign(namesOf(conflictingHosts(current)) || 'nodes that have since stopped')
    return decision === 'admitted'
  }

  /** A node with a deleted keyspace causes no conflict, because it is about to erase its files. */
  #withoutDeleted([own, ...others]: readonly HostView[]): readonly HostView[] {
    const listed = this.#system.extension(catalog)
    const isDeleted = ({ keyspace }: HostView): boolean =>
      keyspace !== null && listed.isDeleted(this.#options.name, keyspace)
    return [own!, ...others.map((host) => (isDeleted(host) ? { ...host, keyspace: null } : host))]
  }

  /** Refuses this node if another node has the same id. The node that the map names wins, or else the older member. */
  #checkDuplicateId([own, ...others]: readonly HostView[], map: ShardMap | null): void {
    const duplicate = others.find(
      ({ node, isConnected, standing }) => node === this.node && isConnected && standing !== 'refused',
    )
    if (duplicate === undefined) return
    const listedName = new Map(map?.names).get(this.node)
    const named = [own!, duplicate].filter(({ name }) => name === listedName)
    const older = this.#system.members.find(({ uid }) => uid === own!.uid || uid === duplicate.uid)
    if ((named.length === 1 ? named[0]! : older)?.uid !== duplicate.uid) return
    throw new KeyspaceFolderError(
      'foreign',
      `the data folder of ${titleOf(this.#options)} is a copy of the folder of ${duplicate.name}`,
    )
  }

  /** The reason why a node that is not admitted keeps waiting; null while it only waits for the others to start. */
  obstacle(hosts: readonly HostView[]): string | null {
    const conflicting = conflictingHosts(hosts)
    return conflicting.length === 0 ? null : this.#foreign(namesOf(conflicting)).message
  }

  #foreign(others: string): KeyspaceFolderError {
    return new KeyspaceFolderError(
      'foreign',
      `this node's data for ${titleOf(this.#options)} belongs to a different cluster than the data of ${others}`,
    )
  }
}

function namesOf(hosts: readonly HostView[]): string {
  return hosts
    .map(({ name }) => name)
    .sort()
    .join(', ')
}
