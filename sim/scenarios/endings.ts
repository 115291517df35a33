import { type Actor, actor, type Context, oneForOne, protocol, type Ref, type SystemEvent } from '@troupe/core'
import { StaleContextError } from '@troupe/core/internal/kernel'
import { type Scenario, scenario } from '@troupe/testkit'
import { allHaveEnded, finalCheck, firstViolation, Harness } from '../shared/checks/harness.ts'

interface Work {
  readonly id: number
  readonly takesMs: number
}

interface Target {
  work: (work: Work) => void
  /** Fails the actor after a delay, even in the middle of another handler. */
  failLater: (inMs: number) => void
  /** Sent by an incarnation to itself. `isOver` is true when it had already ended, so the message must not arrive. */
  remind: (isOver: boolean) => void
}
const Target = protocol<Target>('target')

interface Watcher {
  watch: (run: Run) => void
  unwatch: (run: Run) => void
  /** Sent by a target while it runs. */
  said: (run: number) => void
  gone: (notice: { readonly watch: number; readonly run: number }) => void
}
const Watcher = protocol<Watcher>('watcher')

/** One actor from its spawn to its end. */
interface Run {
  readonly number: number
  readonly ref: Ref<Target>
}

/** State of one run. */
interface Known {
  incarnation: number
  /** A handler of the current incarnation is running. */
  isBusy: boolean
  isKilled: boolean
  /** When the stop or the restart of the current incarnation has begun. */
  endBeganMs: number
  isNoticed: boolean
  /** Clean-ups of the current incarnation that have not begun, in the order they were added. */
  cleanUps: number[]
  /** Messages that were neither handled nor dead letters so far. */
  readonly open: Set<number>
}

const STOP_TIMEOUT_MS = 20
/** Tolerance for stop timeouts: timers round up to whole ms. */
const SLACK_MS = 2

/** Stops, fails and watches an actor while it works, and checks its clean-ups and notices. */
class Workload {
  readonly #harness: Harness
  readonly #watcher: Ref<Watcher>
  readonly #known = new Map<number, Known>()
  /** The watch of each run that must bring a notice. */
  readonly #watches = new Map<number, number>()
  #run: Run | null = null
  #runs = 0
  #ids = 0

  constructor(harness: Harness) {
    this.#harness = harness
    harness.system.events.subscribe((event) => this.#seen(event))
    this.#watcher = harness.system.spawn(this.#watcherActor(), { name: 'watcher' })
    harness.drive(
      60,
      8,
      () => this.#act(),
      () => this.#run !== null && this.#stop(this.#run),
    )
  }

  #act(): void {
    const harness = this.#harness
    const run = this.#run
    if (run === null) this.#spawn()
    else if (harness.oneIn(16)) this.#stop(run)
    else if (harness.oneIn(5)) this.#watcher.tell(harness.oneIn(3) ? 'unwatch' : 'watch', run)
    else if (harness.oneIn(6)) run.ref.tell('failLater', harness.random.below(10))
    else {
      const id = ++this.#ids
      this.#known.get(run.number)!.open.add(id)
      run.ref.tell('work', { id, takesMs: harness.oneIn(4) ? 2 * STOP_TIMEOUT_MS : harness.random.below(6) })
    }
  }

  #spawn(): void {
    const number = ++this.#runs
    const known: Known = {
      incarnation: 0,
      isBusy: false,
      isKilled: false,
      endBeganMs: Number.POSITIVE_INFINITY,
      isNoticed: false,
      cleanUps: [],
      open: new Set(),
    }
    this.#known.set(number, known)
    const supervise = oneForOne({ maxRestarts: 1_000, backoff: { minMs: 1, maxMs: 1, jitter: 0 } })
    const options = { name: `${number}`, supervise, stopTimeoutMs: STOP_TIMEOUT_MS }
    this.#run = { number, ref: this.#harness.system.spawn(this.#target(number, known), options) }
  }

  #stop({ ref, number }: Run): void {
    const harness = this.#harness
    const startMs = harness.nowMs
    this.#run = null
    harness.began(`stop of ${number}`)
    void harness.system.stop(ref).then(() => {
      const tookMs = harness.nowMs - startMs
      harness.expect(tookMs <= STOP_TIMEOUT_MS + SLACK_MS, `stopping ${number} took ${tookMs} ms`)
      const [lost] = this.#known.get(number)!.open
      harness.expect(
        lost === undefined,
        `message ${lost} was neither handled nor a dead letter when ${number} had ended`,
      )
      harness.ended(`stop of ${number}`)
    })
  }

  #target(run: number, known: Known): Actor<Target> {
    const harness = this.#harness
    return actor(Target, (ctx) => {
      const incarnation = ++known.incarnation
      known.isBusy = false
      known.endBeganMs = Number.POSITIVE_INFINITY
      harness.expect(known.cleanUps.length === 0, `${run} restarts before its clean-ups have run`)
      ctx.signal.addEventListener('abort', () => Object.assign(known, { endBeganMs: harness.nowMs }))
      for (let left = harness.random.below(4); left > 0; left--) this.#addCleanUp(ctx, run, known)
      return {
        work: async ({ id, takesMs }) => {
          known.open.delete(id)
          known.isBusy = true
          this.#watcher.tell('said', run)
          await harness.sleep(takesMs)
          if (incarnation === known.incarnation && !known.isKilled) known.isBusy = false
          this.#afterwards(ctx, incarnation, run, known)
        },
        failLater: (inMs) =>
          ctx.task(async () => {
            await harness.sleep(inMs)
            throw new Error('as asked')
          }),
        remind: (isOver) => harness.expect(!isOver, `${run} gets a message from an incarnation that had ended`),
      }
    })
  }

  #addCleanUp(ctx: Context<Target>, run: number, known: Known): void {
    const harness = this.#harness
    const number = known.cleanUps.length
    known.cleanUps.push(number)
    const takesMs = harness.oneIn(3) ? 1 + harness.random.below(STOP_TIMEOUT_MS) : 0
    const incarnation = known.incarnation
    ctx.onStop(() => {
      const due = incarnation === known.incarnation ? known.cleanUps.pop() : undefined
      harness.expect(due === number, `clean-up ${number} of ${run} runs, due is ${due ?? 'none'}`)
      const isOverdue = harness.nowMs >= known.endBeganMs + STOP_TIMEOUT_MS - SLACK_MS
      harness.expect(!known.isBusy || isOverdue, `${run} cleans up while its handler is under way`)
      this.#watcher.tell('said', run)
      return takesMs === 0 ? undefined : harness.sleep(takesMs)
    })
  }

  /**
   * Continues a handler after an await. Its incarnation may be over by then: its messages must be dropped, and timers
   * must throw.
   */
  #afterwards(ctx: Context<Target>, incarnation: number, run: number, known: Known): void {
    const isOver = incarnation !== known.incarnation || known.isKilled
    ctx.self.tell('remind', isOver)
    if (!isOver) return
    try {
      ctx.after(1, 'remind', true)
      this.#harness.violated(`an incarnation of ${run} that has ended can set a timer`)
    } catch (error) {
      this.#harness.expect(
        error instanceof StaleContextError,
        `a handler of an ended incarnation gets ${String(error)}`,
      )
    }
  }

  #watcherActor(): Actor<Watcher> {
    const harness = this.#harness
    let watches = 0
    return actor(Watcher, (ctx) => ({
      watch: ({ ref, number }) => {
        const watch = ++watches
        if (this.#watches.has(number)) harness.ended(`watch ${this.#watches.get(number)}`)
        this.#watches.set(number, watch)
        harness.began(`watch ${watch}`)
        ctx.watch(ref, 'gone', { watch, run: number })
      },
      unwatch: ({ ref, number }) => {
        harness.ended(`watch ${this.#watches.get(number)}`)
        this.#watches.delete(number)
        ctx.unwatch(ref)
      },
      said: (run) =>
        harness.expect(!this.#known.get(run)!.isNoticed, `${run} sends a message after the notice of its end`),
      gone: ({ watch, run }) => {
        const due = this.#watches.get(run)
        harness.expect(due === watch, `a notice of watch ${watch} on ${run}, due is ${due ?? 'none'}`)
        this.#watches.delete(run)
        harness.ended(`watch ${watch}`)
        const known = this.#known.get(run)!
        known.isNoticed = true
        const isDone = known.cleanUps.length === 0
        harness.expect(isDone, `a notice of the end of ${run} before its clean-ups have run`)
      },
    }))
  }

  #seen(event: SystemEvent): void {
    if (event.type === 'dead-letter' && event.message === 'work') {
      const { id } = event.payload as Work
      for (const { open } of this.#known.values()) open.delete(id)
    }
    if (event.type === 'actor-killed') this.#known.get(Number(event.path.slice('/user/'.length)))!.isKilled = true
  }
}

/**
 * Busy actor: stops, time-outs, failures and watches. Each clean-up runs once, and each watch brings one
 * notice. Checks "Restart", "Stopping" and "Watching" of docs/actors.md.
 */
export const endings: Scenario = scenario({
  name: 'endings',
  nodes: 1,
  durationMs: 500,
  convergeMs: 1_000,
  faults: false,
  async start(node) {
    new Workload(await Harness.open(node))
  },
  invariant: firstViolation,
  converged: allHaveEnded,
  settle: finalCheck,
})
