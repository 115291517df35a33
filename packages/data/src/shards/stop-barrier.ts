import {
  type ActorSystem,
  actor,
  alwaysResume,
  type Extension,
  extension,
  type Protocol,
  protocol,
  type Ref,
} from '@troupe/core'
import type { ActorRef } from '@troupe/core/internal/kernel'
import { networkOf } from '@troupe/core/internal/network'
import { internalsOf } from '@troupe/core/internal/operations'
import { sleep } from '../time/sleep.ts'

interface Stopping {
  /** @returns `passed` is the number of stop phases that the node has completed; null unless it is stopping */
  $progress: () => { readonly passed: number | null; readonly holdsData: boolean }
}

const Stopping: Protocol<Stopping> = /* @__PURE__ */ protocol<Stopping>('troupe/stop')

const POLL_MS = 50
const ASK = { timeoutMs: 1_000 } as const
/** A node that was heard to stop gets this many chances to answer again, because its last jobs may block it. */
const MAX_SILENCES = 5
/** In a larger cluster the nodes with a link are a sample. Links may open on demand, and a stop must not open them all. */
const MAX_ASKED = 16

/**
 * Keeps the nodes that stop together in the same phase, because the requests and jobs of each need the shards of the others. A node
 * does not wait while most data nodes stay, as in a rolling update.
 */
class StopBarrier {
  readonly #system: ActorSystem
  /** The number of polls that a node may still miss, by the id of its ref. */
  readonly #patience = new Map<string, number>()
  readonly #self: Ref<Stopping>

  constructor(system: ActorSystem) {
    const phases = internalsOf(system).stopPhases
    const progress = actor(Stopping, (ctx) => {
      ctx.register(Stopping)
      return { $progress: () => ({ passed: phases.passed, holdsData: networkOf(system).holdsData }) }
    })
    this.#system = system
    this.#self = system.spawn(progress, { name: 'keyspace:stop', supervise: alwaysResume })
    phases.barrier = (passed) => this.#wait(passed)
  }

  async #wait(passed: number): Promise<void> {
    while (await this.#mustWait(passed)) await sleep(this.#system, POLL_MS)
  }

  async #mustWait(passed: number): Promise<boolean> {
    const answers = await Promise.all(this.#others().map((other) => this.#progressOf(other)))
    const holders = answers.filter((answer) => answer.holdsData)
    const staying = holders.filter((answer) => answer.passed === null && answer.isHeard).length
    if (2 * staying > holders.length + (networkOf(this.#system).holdsData ? 1 : 0)) return false
    return answers.some((answer) => answer.passed !== null && answer.passed < passed)
  }

  #others(): readonly Ref<Stopping>[] {
    const others = this.#system.findAll(Stopping).filter(({ id }) => id !== this.#self.id)
    if (others.length <= MAX_ASKED) return others
    const linked = new Set(this.#system.peers.map(({ uid }) => uid))
    return others.filter((other) => linked.has((other as ActorRef<Stopping>).nodeUid))
  }

  async #progressOf(other: Ref<Stopping>): Promise<ReturnType<Stopping['$progress']> & { readonly isHeard: boolean }> {
    const patience = this.#patience.get(other.id) ?? 1
    const answer = patience === 0 ? null : await other.ask('$progress', undefined, ASK).catch(() => null)
    if (answer !== null) {
      this.#patience.set(other.id, answer.passed === null ? 1 : MAX_SILENCES)
      return { ...answer, isHeard: true }
    }
    this.#patience.set(other.id, Math.max(0, patience - 1))
    return { passed: patience > 1 ? 0 : null, holdsData: true, isHeard: false }
  }
}

const barrier: Extension<StopBarrier> = /* @__PURE__ */ extension('stop-barrier', (system) => new StopBarrier(system))

/** Called when a node joins a keyspace or an entity type. */
export function stopWithCluster(system: ActorSystem): void {
  if (system.address !== '') system.extension(barrier)
}
