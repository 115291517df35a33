import {
  type Actor,
  actor,
  type ChildFailed,
  oneForAll,
  oneForOne,
  protocol,
  type Ref,
  restForOne,
  type Supervision,
  type SystemEvent,
} from '@troupe/core'
import { type Scenario, scenario } from '@troupe/testkit'
import { allHaveEnded, finalCheck, firstViolation, Harness } from '../shared/checks/harness.ts'
import { RestartModel } from '../shared/checks/restart-model.ts'

interface Worker {
  work: (takesMs: number) => void
  fail: () => void
}
const Worker = protocol<Worker>('worker')

interface Helper {
  help: () => void
}
const Helper = protocol<Helper>('helper')

interface Parent {
  childFailed: (failed: ChildFailed) => void
}
const Parent = protocol<Parent>('parent')

type Kind = 'one' | 'all' | 'rest'

/** Expected decision for a temporary child that fails. */
const STOPPED = { directive: 'stop', delayMs: 0 } as const

/** State of one child. */
interface Child {
  readonly index: number
  /** Never restarted, and its failure does not affect siblings. */
  readonly isTemporary: boolean
  isUp: boolean
  /** It or its cohort has exceeded its restart limit. */
  isGone: boolean
  /** It ends by a failure that does not affect siblings. */
  endsAlone: boolean
  /** A failure has asked for a restart that has not happened yet. */
  isDue: boolean
  /** Earliest time of the next restart, in ms. */
  notBeforeMs: number
  starts: number
  /** Numbers of its running helpers. */
  readonly helpers: Set<number>
}

/**
 * Fails children of one parent under one of three supervisions, and checks their restarts. Each child has helpers below
 * it.
 */
class Workload {
  readonly #harness: Harness
  readonly #kind: Kind
  readonly #children: Child[]
  readonly #models: readonly RestartModel[]
  readonly #refs: Ref<Worker>[] = []
  #helpers = 0

  constructor(harness: Harness) {
    const { random } = harness
    this.#harness = harness
    this.#kind = harness.pick<Kind>('one', 'all', 'rest')
    const minMs = 2 + random.below(8)
    const settings = {
      maxRestarts: 1 + random.below(4),
      withinMs: 60 + random.below(200),
      backoff: { minMs, maxMs: minMs * (1 + random.below(3)), factor: 2, jitter: 0 },
    }
    const supervise = { one: oneForOne, all: oneForAll, rest: restForOne }[this.#kind](settings)
    const count = 2 + random.below(3)
    this.#children = Array.from({ length: count }, (_, index) => ({
      index,
      isTemporary: harness.oneIn(4),
      isUp: false,
      isGone: false,
      endsAlone: false,
      isDue: false,
      notBeforeMs: 0,
      starts: 0,
      helpers: new Set<number>(),
    }))
    this.#models = this.#children.map(() => new RestartModel({ ...settings, ...settings.backoff }))
    harness.system.events.subscribe((event) => this.#seen(event))
    harness.system.spawn(this.#parent(supervise), { name: 'parent' })
    harness.drive(25, 30, () => this.#act())
  }

  #act(): void {
    const ref = this.#refs[this.#harness.random.below(this.#refs.length)]
    if (this.#harness.oneIn(2)) ref?.tell('fail')
    else ref?.tell('work', this.#harness.random.below(12))
  }

  #parent(supervise: Supervision): Actor<Parent> {
    return actor(Parent, (ctx) => {
      for (const child of this.#children) {
        const restart = child.isTemporary ? 'temporary' : 'transient'
        this.#refs.push(ctx.spawn(this.#child(child), { name: `${child.index}`, supervise, restart }))
      }
      return { childFailed: () => {} }
    })
  }

  #child(child: Child): Actor<Worker> {
    return actor(Worker, (ctx) => {
      this.#started(child)
      for (let left = this.#harness.random.below(3); left > 0; left--) ctx.spawn(this.#helper(child))
      ctx.onStop(() => this.#stopped(child))
      return {
        work: async (takesMs) => this.#harness.sleep(takesMs),
        fail: () => {
          throw new Error('as asked')
        },
      }
    })
  }

  #helper({ index, helpers }: Child): Actor<Helper> {
    return actor(Helper, (ctx) => {
      const number = ++this.#helpers
      helpers.add(number)
      ctx.onStop(() => {
        const last = Math.max(...helpers)
        this.#harness.expect(last === number, `helper ${number} of ${index} stops before ${last}, which came later`)
        helpers.delete(number)
      })
      return { help: () => {} }
    })
  }

  #started(child: Child): void {
    const harness = this.#harness
    const { index, helpers } = child
    child.isUp = true
    harness.expect(helpers.size === 0, `${index} starts while ${helpers.size} helpers of its last incarnation are up`)
    if (++child.starts === 1) return
    harness.expect(child.isDue, `${index} is restarted without a failure`)
    harness.expect(harness.nowMs >= child.notBeforeMs, `${index} is restarted before its wait is over`)
    child.isDue = false
    this.#modelOf(child).restarted(harness.nowMs)
    harness.ended(`restart of ${index}`)
    for (const other of this.#cohortOf(index)) {
      if (other.isGone) continue
      if (other.index < index)
        harness.expect(other.isUp, `${index} is restarted while ${other.index} before it is down`)
      if (other.index > index) harness.expect(!other.isUp, `${index} is restarted while ${other.index} behind it is up`)
    }
  }

  #stopped(child: Child): void {
    const { index, helpers } = child
    child.isUp = false
    this.#harness.expect(helpers.size === 0, `${index} cleans up while ${helpers.size} of its helpers are up`)
    if (child.endsAlone) return
    for (const other of this.#cohortOf(index)) {
      if (other.index > index) this.#harness.expect(!other.isUp, `${index} stops while ${other.index} behind it is up`)
    }
  }

  /** Returns the model of its restarts. Cohorts share one. */
  #modelOf({ index }: Child): RestartModel {
    return this.#models[this.#kind === 'one' ? index : 0]!
  }

  /** Returns the children that restart together with this one. */
  #cohortOf(index: number): readonly Child[] {
    if (this.#kind === 'one') return this.#children.slice(index, index + 1)
    return this.#kind === 'all' ? this.#children : this.#children.slice(index)
  }

  #seen(event: SystemEvent): void {
    const name = 'path' in event ? /^\/user\/parent\/(\d)$/.exec(event.path)?.[1] : undefined
    if (name === undefined || event.type !== 'actor-failed') return
    const child = this.#children[Number(name)]!
    const { nowMs } = this.#harness
    const { directive, delayMs } = event
    // It was about to stop with its cohort already.
    if (child.isDue || child.isGone) return
    const expected = child.isTemporary ? STOPPED : this.#modelOf(child).failed(nowMs)
    const isRight = directive === expected.directive && delayMs === expected.delayMs
    const text = `${directive} after ${delayMs} ms, not ${expected.directive} after ${expected.delayMs} ms`
    this.#harness.expect(isRight, `failure of ${name}, one for ${this.#kind}: ${text}`)
    child.endsAlone = child.isTemporary
    if (child.endsAlone) this.#fails(child, expected)
    else for (const other of this.#cohortOf(child.index)) this.#fails(other, expected)
  }

  #fails(child: Child, { directive, delayMs }: { directive: string; delayMs: number }): void {
    if (child.isGone) return
    child.isDue = directive === 'restart' && !child.isTemporary
    child.isGone = !child.isDue
    child.notBeforeMs = this.#harness.nowMs + delayMs
    if (child.isDue) this.#harness.began(`restart of ${child.index}`)
    else this.#harness.ended(`restart of ${child.index}`)
  }
}

/**
 * Supervised siblings: failures under one-for-one, one-for-all and rest-for-one. The right ones restart, in order and
 * after the right wait. Checks "Failure" and "Restart" of docs/actors.md.
 */
export const supervision: Scenario = scenario({
  name: 'supervision',
  nodes: 1,
  durationMs: 600,
  convergeMs: 2_000,
  faults: false,
  async start(node) {
    new Workload(await Harness.open(node))
  },
  invariant: firstViolation,
  converged: allHaveEnded,
  settle: finalCheck,
})
