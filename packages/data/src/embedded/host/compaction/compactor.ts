import {
  type ActorSystem,
  type AskOptions,
  actor,
  alwaysResume,
  type Extension,
  extension,
  InvalidOptionError,
  type Protocol,
  protocol,
} from '@troupe/core'
import { nodeOf, Serial } from '@troupe/core/internal/kernel'
import { logRetry } from '@troupe/core/internal/operations'
import { replyWith } from '../../../shards/replies.ts'
import type { NodeFolder } from '../../folder/node-folder.ts'
import { nodeWitness } from '../../folder/witness.ts'
import { ATTEMPT_MS, type Compaction, type CompactionResult, PERIOD_MS, SETTLE_MS, type Sweeps } from './compaction.ts'

/** The result of `store.compact`. */
export interface CompactionReport {
  /** The names of the nodes whose files no longer have deleted data. */
  readonly compacted: readonly string[]
  /** The nodes that may still have such data, each with the reason. They compact by themselves later. */
  readonly missed: readonly { readonly node: string; readonly reason: string }[]
}

interface CompactorAgent {
  /** Returns the titles of the keyspaces that could not be compacted. */
  compact: () => readonly string[]
  /** Deletes all files that are set aside. */
  clearLoss: () => void
}

const CompactorAgent: Protocol<CompactorAgent> = /* @__PURE__ */ protocol<CompactorAgent>('troupe/compactor')

const TIMEOUT_MS = 10 * 60_000

/** Compacts the keyspaces of a node together, so that their log is rewritten once. */
export class Compactor {
  /** The keyspaces with a disk. */
  readonly keyspaces: Set<Compaction> = new Set()
  /** By keyspace. */
  readonly sweeps: Map<string, Sweeps> = new Map()
  readonly #system: ActorSystem
  readonly #serial = new Serial()
  /** Infinity while a scheduled compaction runs. */
  #nextAttemptMs = Number.NEGATIVE_INFINITY

  constructor(system: ActorSystem) {
    this.#system = system
    const agent = actor(CompactorAgent, (ctx) => {
      ctx.register(CompactorAgent)
      const compactAll = (): Promise<readonly string[]> => this.#serial.run(() => this.#compactAll())
      return { compact: () => replyWith(ctx, compactAll()), clearLoss: () => replyWith(ctx, this.#clearLoss()) }
    })
    system.spawn(agent, { name: 'troupe-compactor', supervise: alwaysResume })
    // A large cluster sends registrations only to nodes that have looked them up.
    system.findAll(CompactorAgent)
  }

  /** Call it when a keyspace is due. */
  schedule(): void {
    const { clock } = this.#system
    if (clock.now() < this.#nextAttemptMs) return
    this.#nextAttemptMs = Number.POSITIVE_INFINITY
    void this.#serial
      .run(() => this.#compactDue())
      .catch((error) =>
        logRetry(this.#system, error, { what: 'cannot compact the files of this node', maxDelayMs: ATTEMPT_MS }),
      )
      .finally(() => {
        this.#nextAttemptMs = clock.now() + ATTEMPT_MS
      })
  }

  /** Keyspaces that are nearly due take part, so that all of them soon share one schedule. */
  async #compactDue(): Promise<void> {
    await this.#settle()
    const due = [...this.keyspaces].filter(({ progress }) => progress > 0.5)
    const failed = await this.#compact(new Map(due.map((keyspace) => [keyspace, undefined])))
    // An operator gets one period to notice a repair.
    await this.#removeAsides(PERIOD_MS)
    if (failed.length > 0)
      this.#system.log.warn(`deleted data stays in the files of ${failed.join(', ')} until a later compaction succeeds`)
  }

  async #compactAll(): Promise<readonly string[]> {
    await this.#settle()
    const plan = new Map<Compaction, ReadonlyMap<string, number>>()
    const behind: string[] = []
    const catchUp = async (keyspace: Compaction): Promise<void> => {
      let revisions = await keyspace.catchUp()
      const sweeps = this.sweeps.get(keyspace.section.keyspace)
      if (revisions !== null && sweeps !== undefined) {
        if (!(await keyspace.awaitSweeps(sweeps)))
          behind.push(`${keyspace.title}, whose forgotten rows are not all deleted yet`)
        revisions = await keyspace.catchUp()
      }
      if (revisions === null) behind.push(keyspace.title)
      else plan.set(keyspace, revisions)
    }
    await Promise.all([...this.keyspaces].map(catchUp))
    await this.#settle()
    const unjoined = await this.#system.extension(nodeWitness).unjoined()
    const unused = unjoined.map((name) => `"${name}", which its program does not open`)
    const failed = await this.#compact(plan)
    await this.#removeAsides(0)
    return [...behind, ...failed, ...unused, ...this.#folders.flatMap(keptIn)]
  }

  get #folders(): readonly NodeFolder[] {
    return [...new Set([...this.keyspaces].map(({ section }) => section.folder))]
  }

  #keyspacesIn(folder: NodeFolder): readonly Compaction[] {
    return [...this.keyspaces].filter(({ section }) => section.folder === folder)
  }

  /** Deletes the files that were set aside without a known loss, once no replica is missing. */
  async #removeAsides(minAgeMs: number): Promise<void> {
    const nowMs = this.#system.clock.wall()
    for (const folder of this.#folders)
      if (folder.asides.status !== null && this.#keyspacesIn(folder).every(({ redundancy }) => redundancy === 'full'))
        await folder.asides.remove(({ isLoss, atMs }) => !isLoss && Math.abs(nowMs - atMs) >= minAgeMs)
  }

  /** Call it while a disk is short. Files without a known loss must not take the room that the rebuild of their replicas needs. */
  makeRoom(folder: NodeFolder): void {
    if (folder.asides.status?.isLoss !== false) return
    if (this.#keyspacesIn(folder).some(({ redundancy }) => redundancy === 'none')) return
    folder.asides
      .remove(({ isLoss }) => !isLoss)
      .then(
        (names) => this.#logRemoval(names, 'the disk is short, and each shard has a quorum'),
        (error) => logRetry(this.#system, error, { what: 'cannot delete the files that were set aside' }),
      )
  }

  async #clearLoss(): Promise<void> {
    for (const { asides } of this.#folders)
      this.#logRemoval(await asides.remove(() => true), 'an operator has cleared them')
  }

  #logRemoval(names: readonly string[], why: string): void {
    if (names.length > 0) this.#system.log.warn(`the files of ${names.join(', ')} were deleted, because ${why}`)
  }

  /** @param plan the argument of each `Compaction.run` @returns the titles of the keyspaces that have failed */
  async #compact(plan: ReadonlyMap<Compaction, ReadonlyMap<string, number> | undefined>): Promise<readonly string[]> {
    const results = new Map<Compaction, CompactionResult>()
    for (const [keyspace, upTo] of plan) results.set(keyspace, await keyspace.run(upTo))
    for (const logs of new Set([...plan.keys()].map(({ section }) => section.folder.logs))) await logs.rewrite()
    await Promise.all([...results].map(([{ section }, { compacted }]) => section.saveCompacted(compacted)))
    return [...results].flatMap(([{ title }, { hasFailed }]) => (hasFailed ? title : []))
  }

  #settle(): Promise<void> {
    return new Promise((resolve) => this.#system.after(SETTLE_MS, resolve))
  }
}

/** Describes the files that a folder has set aside. */
function keptIn({ asides: { status } }: NodeFolder): readonly string[] {
  if (status === null) return []
  return [
    `the files that it has set aside, which stay until ${status.isLoss ? '"troupe clear-loss"' : 'no replica is missing'}`,
  ]
}

export const compactor: Extension<Compactor> = /* @__PURE__ */ extension('compactor', (system) => new Compactor(system))

/**
 * Compacts the nodes of a cluster at the same time.
 *
 * @param known the nodes of this node's keyspaces, each with its uid, which is null if it is offline
 */
export async function compactNodes(
  system: ActorSystem,
  known: readonly { readonly name: string; readonly uid: string | null }[],
  { timeoutMs = TIMEOUT_MS, ...options }: AskOptions,
): Promise<CompactionReport> {
  const agents = system.findAll(CompactorAgent)
  // A member may store only keyspaces that this node does not use.
  const others = system.members.filter(
    ({ uid }) => agents.some((ref) => nodeOf(ref) === uid) && !known.some((node) => node.uid === uid),
  )
  const nodes = [...known, ...others]
  const reasonOn = async (uid: string | null): Promise<string | null> => {
    if (uid === null) return 'it is offline'
    const agent = agents.find((ref) => nodeOf(ref) === uid)
    if (agent === undefined) return 'it cannot be reached'
    const failed = await agent.ask('compact', undefined, { timeoutMs, ...options })
    return failed.length === 0 ? null : `it could not compact ${failed.join(' and ')}`
  }
  const reasons = await Promise.all(nodes.map(({ uid }) => reasonOn(uid).catch((error: Error) => error.message)))
  const results = nodes.map(({ name }, i) => ({ node: name, reason: reasons[i] ?? null }))
  return {
    compacted: results.flatMap(({ node, reason }) => (reason === null ? node : [])).sort(),
    missed: results.flatMap(({ node, reason }) => (reason === null ? [] : { node, reason })),
  }
}

/** See `Store.clearLoss`. @param uid null if the node is offline */
export async function clearLossOn(
  system: ActorSystem,
  name: string,
  uid: string | null,
  options: AskOptions,
): Promise<void> {
  const agent = system.findAll(CompactorAgent).find((ref) => nodeOf(ref) === uid)
  if (agent === undefined) throw new InvalidOptionError('clearLoss', 'node', 'a node that is online', name)
  await agent.ask('clearLoss', undefined, { timeoutMs: TIMEOUT_MS, ...options })
}
