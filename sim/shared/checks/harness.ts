import type { ActorSystem, Random, Runtime } from '@troupe/core'
import type { SimulatedCluster, SimulatedNode } from '@troupe/testkit'

const harnesses = new WeakMap<SimulatedNode, Harness>()

/** One node of a scenario, with the first violation on it. */
export class Harness {
  readonly system: ActorSystem
  readonly random: Random
  readonly #runtime: Runtime
  /** The first violation. Later ones may follow from it. */
  #wrong: string | null = null
  /** Whether `drive` still has steps to do. */
  isDriven = false
  /** Names of operations that must end before the run does. */
  readonly #open = new Set<string>()

  /**
   * Starts a system. The seed chooses whether messages are copied, and whether actors run in random order or in the
   * order in which they became ready, so that runs cover different parts of the runtime.
   *
   * @param runtime replaces that of the node
   */
  static async open(node: SimulatedNode, runtime: Runtime = node.runtime): Promise<Harness> {
    const { dispatch, ...inOrder } = runtime
    const choice = node.random.stream('stage')
    const system = await node.createSystem({
      seeds: node.others,
      runtime: choice.below(2) === 0 || dispatch === undefined ? inOrder : { ...inOrder, dispatch },
      messages: choice.below(2) === 0 ? 'encoded' : 'by-reference',
    })
    const harness = new Harness(node.random, runtime, system)
    harnesses.set(node, harness)
    return harness
  }

  private constructor(random: Random, runtime: Runtime, system: ActorSystem) {
    this.system = system
    this.random = random.stream('scenario')
    this.#runtime = runtime
  }

  get nowMs(): number {
    return this.#runtime.clock.now()
  }

  get wrong(): string | null {
    return this.#wrong
  }

  /** An operation that has not ended, or null. */
  get waitsFor(): string | null {
    for (const what of this.#open) return what
    return null
  }

  /** Records a violation. */
  violated(text: string): void {
    this.#wrong ??= text
  }

  /** Records a violation if the condition is false. */
  expect(isSo: boolean, text: string): void {
    if (!isSo) this.violated(text)
  }

  /** Makes the run wait for `what`, a unique name, until `ended`. */
  began(what: string): void {
    this.#open.add(what)
  }

  ended(what: string): void {
    this.#open.delete(what)
  }

  after(ms: number, task: () => void): void {
    this.#runtime.scheduler.after(ms, task)
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.after(ms, resolve))
  }

  /** True with a probability of 1 in `times`. */
  oneIn(times: number): boolean {
    return this.random.below(times) === 0
  }

  pick<T>(...choices: readonly [T, ...T[]]): T {
    return choices[this.random.below(choices.length)]!
  }

  /** Calls `step` `times` times from outside of any actor, after pauses of up to `mostMs`, and then `last`. */
  drive(times: number, mostMs: number, step: () => void, last: () => void = () => {}): void {
    this.began('driver')
    this.isDriven = true
    const next = (left: number): void => {
      if (left === 0) {
        this.isDriven = false
        last()
        return void this.ended('driver')
      }
      this.after(this.random.below(mostMs + 1), () => {
        step()
        next(left - 1)
      })
    }
    next(times)
  }
}

/** For a scenario's `invariant`: returns the violation on some node, or null. */
export function firstViolation({ nodes }: SimulatedCluster): string | null {
  for (const node of nodes.values()) {
    const wrong = harnesses.get(node)?.wrong ?? null
    if (wrong !== null) return wrong
  }
  return null
}

/** For a scenario's `converged`: whether all operations have ended. */
export function allHaveEnded({ nodes }: SimulatedCluster): boolean {
  return [...nodes.values()].every((node) => harnesses.get(node)?.waitsFor === null)
}

/** For a scenario's `settle`: waits until the invariant has been checked once more. */
export function finalCheck(cluster: SimulatedCluster): Promise<void> {
  return cluster.sleep(150)
}
