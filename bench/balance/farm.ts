import { type Random, SeededRandom } from '@troupe/core'
import type { BalancingStrategy, LoadReport, Target } from '@troupe/strategies/balancing'
import { Agenda } from './agenda.ts'

/** A farm of nodes that handle one request at a time, in order, and callers with a strategy each. */
export interface Farm {
  readonly callers: number
  /** Number of the 20 nodes that take three times as long. */
  readonly slowNodes: number
  readonly requests: number
  readonly seed: number
  /** Latency of each message (request, answer or probe), in ms. */
  readonly linkMs: number
}

/** Results for all callers. */
export interface Outcome {
  /** Latencies from the pick to the answer, in ms, sorted. */
  readonly latenciesMs: Float64Array
  /** Additional round trips per request. */
  readonly probes: number
  readonly turnedDown: number
}

const NODES = 20
export const SERVICE_MS = 10
/** Share of the time that the nodes are busy. Requests arrive at random times. */
export const LOAD = 0.8
/** After this many refusals a node accepts the request in any case, as with real callers. */
const MOST_TURNED_DOWN = 2

/** @param strategyOf creates the strategy of each caller */
export function runFarm(
  farm: Farm,
  strategyOf: (random: Random, nodes: readonly Node[]) => BalancingStrategy,
): Outcome {
  return new Run(farm, strategyOf).finish()
}

interface Request {
  readonly number: number
  readonly sentMs: number
  turnedDown: number
}

/** A caller's view of a node. */
class Seen implements Target {
  readonly id: string
  readonly weight = 1
  readonly node: Node
  inFlight = 0

  constructor(node: Node) {
    this.id = node.name
    this.node = node
  }
}

interface Caller {
  readonly strategy: BalancingStrategy
  readonly targets: readonly Seen[]
}

class Run {
  readonly #farm: Farm
  readonly #agenda = new Agenda()
  readonly #random: Random
  readonly #callers: readonly Caller[]
  readonly #latenciesMs: Float64Array
  /** Mean time between two requests, in ms. */
  readonly #everyMs: number
  #sent = 0
  #answered = 0
  #probes = 0
  #turnedDown = 0

  constructor(farm: Farm, strategyOf: (random: Random, nodes: readonly Node[]) => BalancingStrategy) {
    this.#farm = farm
    this.#random = new SeededRandom(farm.seed)
    const nodes = Array.from({ length: NODES }, (_, i) => {
      const meanMs = i < farm.slowNodes ? 3 * SERVICE_MS : SERVICE_MS
      return new Node(`node ${i}`, this.#agenda, this.#random.stream(`node ${i}`), meanMs)
    })
    this.#everyMs = 1 / (LOAD * nodes.reduce((perMs, { meanMs }) => perMs + 1 / meanMs, 0))
    this.#callers = Array.from({ length: farm.callers }, (_, i) => {
      const random = this.#random.stream(`caller ${i}`)
      const strategy = strategyOf(random, nodes)
      strategy.useRandom?.(random)
      const targets = nodes.map((node) => new Seen(node))
      strategy.members?.(targets)
      return { strategy, targets }
    })
    this.#latenciesMs = new Float64Array(farm.requests)
  }

  finish(): Outcome {
    const { requests } = this.#farm
    this.#agenda.after(exponential(this.#everyMs, this.#random), () => this.#arrive())
    while (this.#answered < requests) this.#agenda.step()
    return {
      latenciesMs: this.#latenciesMs.sort(),
      probes: this.#probes / requests,
      turnedDown: this.#turnedDown / requests,
    }
  }

  #arrive(): void {
    const caller = this.#callers[this.#random.below(this.#callers.length)]!
    this.#send(caller, { number: this.#sent++, sentMs: this.#agenda.nowMs, turnedDown: 0 })
    this.#probe(caller)
    if (this.#sent < this.#farm.requests) {
      this.#agenda.after(exponential(this.#everyMs, this.#random), () => this.#arrive())
    }
  }

  #send(caller: Caller, request: Request): void {
    const { strategy, targets } = caller
    const { linkMs } = this.#farm
    const target = strategy.pick(targets, undefined, this.#agenda.nowMs)!
    const mayRefuse = request.turnedDown < MOST_TURNED_DOWN
    const atMost = mayRefuse ? (strategy.atMost?.() ?? Number.POSITIVE_INFINITY) : Number.POSITIVE_INFINITY
    target.inFlight++
    this.#agenda.after(linkMs, () => {
      if (target.node.requests > atMost) {
        const report = target.node.report()
        this.#agenda.after(linkMs, () => this.#refused(caller, request, target, report))
      } else {
        target.node.serve((report) => {
          this.#agenda.after(linkMs, () => this.#served(caller, request, target, report))
        })
      }
    })
  }

  #refused(caller: Caller, request: Request, target: Seen, report: LoadReport): void {
    this.#turnedDown++
    request.turnedDown++
    target.inFlight--
    caller.strategy.reported?.(target, report, this.#agenda.nowMs)
    this.#send(caller, request)
  }

  #served({ strategy }: Caller, { number, sentMs }: Request, target: Seen, report: LoadReport): void {
    const { nowMs } = this.#agenda
    target.inFlight--
    if (strategy.learnsFrom === 'reports') strategy.reported?.(target, report, nowMs)
    strategy.ended?.(target, nowMs, nowMs - sentMs, false)
    this.#latenciesMs[number] = nowMs - sentMs
    this.#answered++
  }

  #probe({ strategy, targets }: Caller): void {
    const { linkMs } = this.#farm
    for (;;) {
      const target = strategy.probe?.(targets, this.#agenda.nowMs)
      if (target === undefined) return
      this.#probes++
      this.#agenda.after(linkMs, () => {
        const report = target.node.report()
        this.#agenda.after(linkMs, () => strategy.reported?.(target, report, this.#agenda.nowMs))
      })
    }
  }
}

/** Handles one request after the other. Service times are exponentially distributed. */
export class Node {
  readonly name: string
  readonly meanMs: number
  readonly #agenda: Agenda
  readonly #random: Random
  readonly #waiting: ((report: LoadReport) => void)[] = []
  #answered = 0
  #serviceMs = 0

  constructor(name: string, agenda: Agenda, random: Random, meanMs: number) {
    this.name = name
    this.#agenda = agenda
    this.#random = random
    this.meanMs = meanMs
  }

  /** Number of requests that wait or are being handled. */
  get requests(): number {
    return this.#waiting.length
  }

  report(): LoadReport {
    return { requests: this.requests, serviceMs: this.#answered === 0 ? null : this.#serviceMs }
  }

  serve(answer: (report: LoadReport) => void): void {
    this.#waiting.push(answer)
    if (this.#waiting.length === 1) this.#begin()
  }

  #begin(): void {
    const serviceMs = exponential(this.meanMs, this.#random)
    this.#agenda.after(serviceMs, () => {
      const answer = this.#waiting.shift()!
      this.#answered++
      this.#serviceMs += (serviceMs - this.#serviceMs) / Math.min(this.#answered, 32)
      answer(this.report())
      if (this.#waiting.length > 0) this.#begin()
    })
  }
}

export function exponential(mean: number, random: Random): number {
  return -Math.log((random.next() + 0.5) / 2 ** 32) * mean
}
