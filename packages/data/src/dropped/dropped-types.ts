/* A dropped type is a keyspace or entity type that the store has, but that the program of this node does not open. */
import { type ActorSystem, type AskOptions, type Cancellable, InvalidOptionError } from '@troupe/core'
import { internalsOf, logRetry, type StatusPart, statusParts } from '@troupe/core/internal/operations'
import { JOINING_MS } from '../embedded/folder/witness.ts'
import type { DroppedType, DroppedView } from '../shards/views.ts'

/** The result of `store.deleteType`. */
export interface DeletionReport {
  /** The names of the nodes that may still have files of the type. Delete it again when they are back. */
  readonly missed: readonly string[]
}

/** The time until a failed or inconclusive search is repeated. */
const SEARCH_MS = 30_000

/** Finds, reports and deletes the dropped types of a node. `Keeper` does so on disks, and `DroppedSpaces` on an engine. */
export abstract class DroppedTypes {
  protected readonly system: ActorSystem
  readonly #part: StatusPart<'dropped', DroppedView>
  #timer: Cancellable | null = null
  #joinedMs = 0

  constructor(system: ActorSystem) {
    this.system = system
    const read = async (): Promise<DroppedView> => ({ isReady: this.isReady, types: await this.list() })
    const whyNotReady = ({ isReady }: DroppedView): string | null =>
      isReady ? null : 'their replicas have not started yet'
    this.#part = { kind: 'dropped', name: 'stored types', read, whyNotReady }
  }

  /** False while this node has replicas that neither its program nor the store has started. */
  abstract get isReady(): boolean

  abstract list(): Promise<readonly DroppedType[]>

  /** See `Store.deleteType`. */
  abstract delete(name: string, options: AskOptions): Promise<DeletionReport>

  protected abstract search(): Promise<void>

  /** Call it when the program configures the store, or opens a type. */
  programChanged(): void {
    this.#joinedMs = this.system.clock.now()
    this.searchAfter(0)
  }

  /** The search also waits until the program has stopped opening types. */
  protected searchAfter(delayMs: number): void {
    const { system } = this
    if (internalsOf(system).isStopping) return
    this.#timer?.cancel()
    this.#timer = system.after(Math.max(delayMs, this.#joinedMs + JOINING_MS - system.clock.now()), () => {
      this.#timer = null
      this.search().catch((error) => this.searchFailed(error))
    })
  }

  protected searchFailed(error: unknown): void {
    if (internalsOf(this.system).isStopping) return
    logRetry(this.system, error, { what: 'cannot list the stored types', maxDelayMs: 2 * SEARCH_MS })
    this.searchAgain()
  }

  protected searchAgain(): void {
    if (this.#timer === null) this.searchAfter(SEARCH_MS)
  }

  /** A node without dropped types has no such part in its status. */
  protected show(isShown: boolean): void {
    const parts = this.system.extension(statusParts)
    if (isShown) parts.add(this.#part)
    else parts.delete(this.#part)
  }
}

export function stillOpen(name: string, nodes: readonly string[]): InvalidOptionError {
  const where = [...new Set(nodes)].sort().join(', ')
  const expected = `a type that no program opens (this one is open on ${where}: first deploy a program without it)`
  return new InvalidOptionError('deleteType', 'name', expected, name)
}

export function notStored(name: string): InvalidOptionError {
  const expected = 'a stored type, named as in "troupe status" (a queue is "queue-NAME")'
  return new InvalidOptionError('deleteType', 'name', expected, name)
}
