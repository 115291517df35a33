import { type Actor, AskError, actor, type Context, oneForOne, protocol, type Ref } from '@troupe/core'
import { type Scenario, scenario } from '@troupe/testkit'
import { allHaveEnded, finalCheck, firstViolation, Harness } from '../shared/checks/harness.ts'

interface Asked {
  readonly id: number
  readonly takesMs: number
}

interface Front {
  answer: (asked: Asked) => number
  /** Asks `back` before its first await, so the caller's deadline applies. */
  nested: (asked: Asked) => number
  /** Asks `back` by its context after an await: the caller's deadline applies here too. */
  nestedLater: (asked: Asked) => number
  /** Takes over the answer with `ctx.reply`, and never gives it. */
  owe: (asked: Asked) => number
  refuse: (asked: Asked) => number
  fail: (asked: Asked) => number
  /** Asks `back` for itself, without a caller that waits. */
  askAside: (id: number) => void
}
const Front = protocol<Front>('front')

interface Back {
  hang: (id: number) => number
}
const Back = protocol<Back>('back')

const NAMES = ['answer', 'answer', 'nested', 'nested', 'nestedLater', 'owe', 'refuse', 'fail'] as const
const LONG_MS = 5_000
/** Timers round up to whole ms. */
const SLACK_MS = 2

/** State of one ask. */
interface Known {
  readonly dueMs: number
  hasBegun: boolean
  isSettled: boolean
  /** When its handler failed or called `replyError`, in ms. */
  failedMs: number | null
}

/** Sends asks to an actor that answers, fails, is late, asks another actor or restarts. Checks how each one ends. */
class Workload {
  readonly #harness: Harness
  readonly #front: Ref<Front>
  readonly #back: Ref<Back>
  readonly #asks = new Map<number, Known>()
  /** Asks that must have ended when the incarnation that made them, or owes their answers, is over. */
  #ofIncarnation = new Map<string, () => boolean>()
  #ids = 0

  constructor(harness: Harness) {
    this.#harness = harness
    const back = actor(Back, (ctx) => ({ hang: () => ctx.reply<number>() }))
    this.#back = harness.system.spawn(back, { name: 'back' })
    const supervise = oneForOne({ maxRestarts: 1_000, backoff: { minMs: 3, maxMs: 3, jitter: 0 } })
    this.#front = harness.system.spawn(this.#actor(), { name: 'front', supervise })
    harness.drive(
      40,
      8,
      () => this.#act(),
      () => this.#stop(),
    )
  }

  #act(): void {
    const harness = this.#harness
    const id = ++this.#ids
    if (harness.oneIn(6)) {
      this.#front.tell('askAside', id)
      return
    }
    const timeoutMs = 5 + harness.random.below(40)
    const known: Known = { dueMs: harness.nowMs + timeoutMs, hasBegun: false, isSettled: false, failedMs: null }
    this.#asks.set(id, known)
    harness.began(`ask ${id}`)
    const takesMs = harness.oneIn(2) ? 0 : harness.random.below(25)
    this.#front.ask(harness.pick(...NAMES), { id, takesMs }, { timeoutMs }).then(
      (answer) => {
        harness.expect(answer === id, `ask ${id} is answered with ${answer}`)
        this.#settled(id, known, 'answered')
      },
      (error) => this.#failed(id, known, error),
    )
  }

  #settled(id: number, known: Known, how: string): void {
    const { nowMs } = this.#harness
    known.isSettled = true
    this.#harness.expect(nowMs <= known.dueMs + SLACK_MS, `ask ${id} ends ${nowMs - known.dueMs} ms late: ${how}`)
    this.#harness.ended(`ask ${id}`)
  }

  #failed(id: number, known: Known, error: unknown): void {
    const harness = this.#harness
    const { nowMs } = harness
    if (!(error instanceof AskError)) return void harness.violated(`ask ${id} ends with ${String(error)}`)
    const { outcome, reason } = error
    this.#settled(id, known, `${outcome}, ${reason}`)
    harness.expect(outcome !== 'not-sent' || !known.hasBegun, `ask ${id} is not sent, and its handler has begun`)
    harness.expect(reason !== 'timeout' || nowMs >= known.dueMs, `ask ${id} expires ${known.dueMs - nowMs} ms early`)
    const isRight = outcome !== 'failed' || known.failedMs === nowMs
    harness.expect(isRight, `ask ${id} has failed, at ${nowMs} and not at ${known.failedMs}`)
    const isTold = known.failedMs === null || outcome === 'failed'
    harness.expect(isTold, `ask ${id} has failed, and ends as ${outcome}, ${reason}`)
  }

  #stop(): void {
    const harness = this.#harness
    harness.began('stop')
    void harness.system.stop(this.#front).then(async () => {
      await harness.sleep(1)
      const open = [...this.#asks].find(([, { isSettled }]) => !isSettled)
      harness.expect(open === undefined, `ask ${open?.[0]} still waits for an actor that has stopped`)
      this.#incarnationOver()
      harness.ended('stop')
    })
  }

  #incarnationOver(): void {
    for (const [what, isOver] of this.#ofIncarnation) {
      this.#harness.expect(isOver(), `${what} is still open when the incarnation is over`)
    }
    this.#ofIncarnation = new Map()
  }

  #begin(id: number): Known {
    const known = this.#asks.get(id)!
    this.#harness.expect(!known.isSettled, `ask ${id} is handled after its end`)
    known.hasBegun = true
    return known
  }

  #actor(): Actor<Front> {
    const harness = this.#harness
    return actor(Front, (ctx) => {
      this.#incarnationOver()
      return {
        answer: async ({ id, takesMs }) => {
          this.#begin(id)
          if (takesMs > 0) await harness.sleep(takesMs)
          return id
        },
        nested: ({ id }) => this.#nested(this.#begin(id), id, this.#back.ask('hang', id, { timeoutMs: LONG_MS })),
        nestedLater: async ({ id, takesMs }) => {
          const known = this.#begin(id)
          await harness.sleep(takesMs)
          return this.#nested(known, id, ctx.ask(this.#back, 'hang', id, { timeoutMs: LONG_MS }))
        },
        owe: ({ id }) => {
          const known = this.#begin(id)
          this.#ofIncarnation.set(`ask ${id}`, () => known.isSettled)
          return ctx.reply<number>()
        },
        refuse: ({ id }) => {
          this.#begin(id).failedMs = harness.nowMs
          return ctx.replyError(new Error('as asked'))
        },
        fail: async ({ id, takesMs }) => {
          const known = this.#begin(id)
          if (takesMs > 0) await harness.sleep(takesMs)
          if (!known.isSettled) known.failedMs = harness.nowMs
          throw new Error('as asked')
        },
        askAside: (id) => this.#askAside(ctx, id),
      }
    })
  }

  /** Checks that a nested ask ends with the ask that its handler answers. */
  async #nested(known: Known, id: number, ask: Promise<number>): Promise<number> {
    const harness = this.#harness
    // Without time left, the nested ask ends at once.
    const dueMs = Math.max(known.dueMs, harness.nowMs)
    await ask.catch(() => {})
    const lateMs = harness.nowMs - dueMs
    harness.expect(lateMs <= SLACK_MS, `what ask ${id} asked for ends ${lateMs} ms after it`)
    return id
  }

  #askAside(ctx: Context<Front>, id: number): void {
    let isOver = false
    this.#ofIncarnation.set(`what ${id} asked for`, () => isOver)
    const settled = (): void => {
      isOver = true
    }
    ctx.ask(this.#back, 'hang', id, { timeoutMs: LONG_MS }).then(settled, settled)
  }
}

/**
 * Asks on one node: short deadlines, failures and restarts. Each ends in time and with the right outcome. Checks "Asks"
 * of docs/actors.md.
 */
export const asks: Scenario = scenario({
  name: 'asks',
  nodes: 1,
  durationMs: 400,
  convergeMs: 1_000,
  faults: false,
  async start(node) {
    new Workload(await Harness.open(node))
  },
  invariant: firstViolation,
  converged: allHaveEnded,
  settle: finalCheck,
})
