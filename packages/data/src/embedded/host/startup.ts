import { DiskFullError } from '@troupe/core'
import { CorruptFolderError, KeyspaceFolderError, KeyspaceOptionsError } from '../../rows/errors.ts'
import type { ShardMap } from '../../shards/shard-map.ts'
import { refusalOf, type Storage } from '../../shards/storage.ts'
import { isUnreadable } from '../folder/watched-disk.ts'
import { nodeWitness } from '../folder/witness.ts'
import type { HostNode } from './host-node.ts'
import type { Refusal } from './identity/identity.ts'
import { SelfRepair } from './self-repair.ts'

/** The interval for retrying a failed disk. */
const RETRY_MS = 1_000
/** A node that is not admitted after this time has a problem. */
const LATE_MS = 10_000
const REFUSED = 'this node is excluded from replication'

/** Loads the data folder of a node, and then admits the node to its keyspace or refuses it. `Identity` has the phase, and decides. */
export class Startup {
  readonly #node: HostNode
  readonly #startedMs: number
  readonly #storage: Storage
  #isMigrating = false

  constructor(node: HostNode) {
    const { ctx, system } = node
    this.#node = node
    this.#startedMs = ctx.clock.now()
    this.#storage = { node: system.name, uid: system.uid, sinceMs: ctx.clock.wall(), engine: null }
  }

  /** `$loaded` or `$notLoaded` follows. */
  load(): void {
    const { ctx, identity, replicas } = this.#node
    ctx.pipe(identity.load(replicas, ctx.log), '$loaded', '$notLoaded')
  }

  /** @returns false if this node was refused meanwhile */
  loaded(stored: ShardMap | null): boolean {
    const { system, options, identity, map, bootstrap } = this.#node
    if (identity.refusal !== null) return false
    map.stored = stored
    map.wasEmpty = system.extension(nodeWitness).noteLoad(options.name, stored !== null)
    identity.loaded()
    if (stored !== null) bootstrap.rollout.firstMap(stored)
    return true
  }

  notLoaded(error: Error): void {
    if (error instanceof CorruptFolderError) return void this.#node.ctx.task(() => this.#repair(error))
    if (error instanceof KeyspaceFolderError || error instanceof KeyspaceOptionsError) return void this.refuse(error)
    this.#loadLater(error)
  }

  #loadLater(error: Error): void {
    const { ctx, problems } = this.#node
    problems.report('this node cannot load its replicas from disk; retrying every second', error)
    ctx.after(RETRY_MS, '$load')
  }

  async #repair(error: CorruptFolderError): Promise<void> {
    if (await new SelfRepair(this.#node, error).run()) this.load()
    else if (isUnreadable(error)) this.#loadLater(error)
    else this.refuse(error)
  }

  /** Admits this node once the cluster has no conflicting keyspace, and refuses it if one appears. @returns whether this call has admitted it */
  check(): boolean {
    const { identity, map, report, problems, listener } = this.#node
    if (identity.standing === 'loading' || identity.standing === 'refused') return false
    const { hosts } = report
    try {
      if (!identity.mayUse(hosts, map.latest ?? map.stored)) {
        const obstacle = identity.obstacle(hosts)
        if (obstacle !== null && this.#isLate) problems.report(obstacle)
        return false
      }
    } catch (error) {
      this.refuse(error as Refusal)
      return false
    }
    if (identity.standing === 'admitted') return false
    if (identity.needsMigration) {
      this.#migrate()
      return false
    }
    identity.admit()
    listener.admit(identity.node)
    return true
  }

  /** A tick follows when it has ended. */
  #migrate(): void {
    if (this.#isMigrating) return
    this.#isMigrating = true
    const { ctx, identity, replicas, problems } = this.#node
    ctx.task(async () => {
      await identity.migrate(replicas).catch((error: unknown) => {
        const need = error instanceof DiskFullError ? ' until the disk has room for their log and 4 MiB more' : ''
        problems.report(`this node cannot move its replicas into the shared log${need}; retrying every second`, error)
        return ctx.sleep(RETRY_MS)
      })
      this.#isMigrating = false
      ctx.self.tell('$tick')
    })
  }

  /** Answers a node that keeps this keyspace in an engine. @returns null if this node does not use the keyspace */
  compareStorage(other: Storage): Storage | null {
    const { options, identity } = this.#node
    const refusal = refusalOf(options, this.#storage, other)
    if (refusal !== null) this.refuse(refusal)
    return identity.refusal === null ? this.#storage : null
  }

  /** Stops the replicas of this node permanently. */
  refuse(refusal: Refusal): void {
    const { identity, map, replicas, listener, problems } = this.#node
    if (identity.refusal !== null) return
    identity.refuse(refusal)
    map.forget()
    replicas.halt()
    listener.refuse(refusal)
    problems.report(REFUSED, refusal)
  }

  /** Keeps a refusal or a slow disk in the status. Call it on each tick. */
  reportProblem(): void {
    const { identity, listener, problems } = this.#node
    if (identity.refusal !== null) problems.report(REFUSED, identity.refusal)
    if (identity.standing !== 'loading' || !this.#isLate) return
    // A node with a failed disk still uses the replicas of the others.
    listener.admit(identity.node)
    if (problems.current === null) problems.record('this node is still reading its data folder')
  }

  get #isLate(): boolean {
    return this.#node.ctx.clock.now() - this.#startedMs > LATE_MS
  }
}
