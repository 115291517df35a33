import { internalsOf, readinessOf } from '@troupe/core/internal/operations'
import type { SimulatedNode } from '../simulation/simulated-node.ts'
import type { World } from '../simulation/world.ts'
import type { DrillOptions } from './drill-options.ts'

/** A ready node gets no more requests after this many failed probes in a row. */
const MAX_FAILED_PROBES = 3
/** A process is not live when it has answered no probe for this long. */
const DEAD_AFTER_MS = 60_000
/** A stop first waits this long for the requests in progress, as that of `startServer` does. */
const DRAIN_MS = 15_000

/** One process of a node, as a platform sees it: it takes requests, answers probes, and exits. */
export class Instance<App> {
  readonly node: SimulatedNode
  readonly app: App
  /** The result of its last probe; empty if it has passed. */
  whyNotReady = 'it has not answered a probe'
  readonly #world: World
  readonly #isReady: DrillOptions<App>['isReady']
  /** Each rejects a call in progress. */
  readonly #calls = new Set<(error: Error) => void>()
  #onDrained: (() => void) | null = null
  /** The probes since the last one that has passed. The latest may be in progress. */
  #probes = Number.POSITIVE_INFINITY
  #liveAtMs: number

  constructor(world: World, node: SimulatedNode, app: App, isReady: DrillOptions<App>['isReady']) {
    this.node = node
    this.app = app
    this.#world = world
    this.#isReady = isReady
    this.#liveAtMs = world.nowMs
    internalsOf(node.system).stopPhases.addOwn('requests', 'requests of the drill', () => this.#drain(), DRAIN_MS)
  }

  get hasExited(): boolean {
    return this.#world.nodes.get(this.node.name) !== this.node || this.node.system.stopped
  }

  get isLive(): boolean {
    return this.#world.nowMs - this.#liveAtMs < DEAD_AFTER_MS
  }

  /** A process that is stopping or gone refuses connections, so a load balancer skips it before its probes fail. */
  get isReady(): boolean {
    const isStopping = this.#onDrained !== null
    return this.#probes <= MAX_FAILED_PROBES && !isStopping && !this.hasExited
  }

  probe(): void {
    const { system, runtime } = this.node
    this.#probes++
    runtime.scheduler.after(0, async () => {
      this.#liveAtMs = this.#world.nowMs
      const checks = await readinessOf(system, this.#isReady ? { isReady: () => this.#isReady!(this.app) } : {})
      const failed = checks.filter(({ isReady }) => !isReady)
      this.whyNotReady = failed.map(({ name, reason }) => `${name}: ${reason}`).join(', ')
      if (failed.length === 0) this.#probes = 0
    })
  }

  /** Runs `work` in this process. The call and its answer each wait while the process is busy or paused. */
  call<T>(work: (app: App) => T | Promise<T>, timeoutMs: number): Promise<T> {
    const { scheduler } = this.node.runtime
    const turn = (): Promise<void> => new Promise((resolve) => scheduler.after(0, resolve))
    const run = async (): Promise<T> => {
      await turn()
      try {
        return await work(this.app)
      } finally {
        await turn()
      }
    }
    const { promise: answer, resolve, reject: abort } = Promise.withResolvers<T>()
    this.#calls.add(abort)
    run().then(resolve, abort)
    this.#world.at(this.#world.nowMs + timeoutMs, () => {
      if (this.#calls.has(abort)) abort(platformError('no-answer', `no answer within ${timeoutMs} ms of virtual time`))
    })
    return answer.finally(() => {
      this.#calls.delete(abort)
      if (this.#calls.size === 0) this.#onDrained?.()
    })
  }

  /** Fails the calls in progress, after the process has ended. */
  close(): void {
    for (const abort of this.#calls) abort(platformError('process-ended', `the process of ${this.node.name} has ended`))
  }

  #drain(): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>()
    this.#onDrained = resolve
    if (this.#calls.size === 0) resolve()
    return promise
  }
}

/** A failure of a call that the program has not thrown. Reports count it by its name. */
export function platformError(name: 'no-answer' | 'process-ended' | 'no-ready-node', message: string): Error {
  return Object.assign(new Error(message), { name })
}
