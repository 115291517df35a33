import {
  type Actor,
  actor,
  type Context,
  type Forwarded,
  type KeyedTimer,
  oneForOne,
  protocol,
  type Ref,
} from '@troupe/core'
import { type Scenario, scenario } from '@troupe/testkit'
import { allHaveEnded, finalCheck, firstViolation, Harness } from '../shared/checks/harness.ts'

/** A numbered message. */
interface Numbered {
  readonly id: number
  /** Duration of its handler, in ms. */
  readonly takesMs: number
}

interface Tick {
  readonly incarnation: number
  readonly timer: number
}

interface Desk {
  /** Handled while the desk is open, stashed while it is closed. */
  put: (message: Numbered) => number
  open: (message: Numbered) => number
  close: (message: Numbered) => number
  /** Starts or cancels a timer. */
  timers: (message: Numbered) => void
  /** Fails the actor, at once or later. */
  fail: (message: Numbered) => void
  /** In `interleave` in half of the runs. */
  peek: (id: number) => void
  tick: (tick: Tick) => void
}
const Desk = protocol<Desk>('desk')

const NAMES = ['put', 'put', 'put', 'put', 'close', 'close', 'open', 'timers', 'fail'] as const
const KEYS = ['a', 'b'] as const
/** Most ticks of one timer at one instant: one that waited, and one that is due now. */
const MOST_TICKS_AT_ONCE = 2

/**
 * Sends messages to an actor that stashes some, sets timers and fails at times. Checks their order against its own
 * model.
 */
class Workload {
  readonly #harness: Harness
  readonly #desk: Ref<Desk>
  /** Expected messages in order, and the stashed ones. */
  #queue: number[] = []
  #aside: number[] = []
  readonly #interleaves: boolean
  #ids = 0
  #peeked = 0
  #incarnation = 0
  #isBusy = false
  /** Timers that may tick. `atOnce` counts ticks at the instant `lastMs`. */
  readonly #live = new Map<number, { lastMs: number; atOnce: number; repeats: boolean }>()
  #timers = 0

  constructor(harness: Harness) {
    this.#harness = harness
    this.#interleaves = harness.oneIn(2)
    const backoff = { minMs: 4, maxMs: 4, factor: 1, jitter: 0 }
    const supervise = oneForOne({ maxRestarts: 1_000, backoff })
    this.#desk = harness.system.spawn(this.#actor(), { name: 'desk', supervise })
    harness.drive(30, 6, () => {
      for (let left = 1 + harness.random.below(3); left > 0; left--) this.#send()
    })
  }

  #send(): void {
    const harness = this.#harness
    const id = ++this.#ids
    harness.began(`message ${id}`)
    if (harness.oneIn(4)) {
      this.#desk.tell('peek', id)
      return
    }
    this.#queue.push(id)
    const takesMs = harness.oneIn(2) ? 0 : harness.oneIn(4) ? 30 : 1 + harness.random.below(8)
    this.#desk.tell(harness.pick(...NAMES), { id, takesMs })
  }

  #actor(): Actor<Desk> {
    return actor(
      Desk,
      (ctx) => {
        const incarnation = this.#restarted()
        let isOpen = true
        this.#startTimer(ctx, incarnation, null)
        return {
          put: (message) => (isOpen ? this.#handle(message) : this.#setAside(ctx, message)),
          open: (message) => {
            if (!isOpen && this.#harness.oneIn(2)) return this.#setAside(ctx, message)
            isOpen = true
            this.#unstash(ctx, message)
            return this.#handle(message, true)
          },
          close: (message) => {
            if (!isOpen) return this.#setAside(ctx, message)
            isOpen = false
            return this.#handle(message)
          },
          timers: (message) => {
            this.#changeTimer(ctx, incarnation)
            return this.#handle(message)
          },
          fail: (message) => {
            this.#begin(message.id)
            if (this.#harness.oneIn(2)) throw new Error('as asked')
            ctx.task(async () => {
              await this.#harness.sleep(message.takesMs)
              throw new Error('later')
            })
          },
          peek: (id) => this.#peek(id),
          tick: (tick) => this.#tick(tick, incarnation),
        }
      },
      { interleave: this.#interleaves ? ['peek'] : [] },
    )
  }

  /** Begins an incarnation: stashed messages are first in the queue, and old timers are cancelled. */
  #restarted(): number {
    this.#queue = [...this.#aside, ...this.#queue]
    this.#aside = []
    for (const timer of this.#live.keys()) this.#harness.ended(`timer ${timer}`)
    this.#live.clear()
    return ++this.#incarnation
  }

  #begin(id: number): void {
    this.#harness.expect(!this.#isBusy, `message ${id} is handled while another one is`)
    const due = this.#queue.shift()
    this.#harness.expect(due === id, `message ${id} is handled, due is ${due ?? 'none'}`)
    this.#harness.ended(`message ${id}`)
  }

  async #handle({ id, takesMs }: Numbered, hasBegun = false): Promise<number> {
    if (!hasBegun) this.#begin(id)
    this.#isBusy = true
    if (takesMs > 0) await this.#harness.sleep(takesMs)
    this.#isBusy = false
    return id
  }

  async #setAside(ctx: Context<Desk>, { id, takesMs }: Numbered): Promise<Forwarded> {
    this.#begin(id)
    this.#harness.began(`message ${id}`)
    this.#aside.push(id)
    // Reopens the desk later: otherwise stashed messages might wait forever.
    ctx.after(20, 'tick', { incarnation: this.#incarnation, timer: 0 })
    const later = ctx.stash()
    this.#isBusy = true
    await this.#harness.sleep(takesMs)
    this.#isBusy = false
    return later
  }

  #unstash(ctx: Context<Desk>, { id }: Numbered): void {
    this.#begin(id)
    this.#queue = [...this.#aside, ...this.#queue]
    this.#aside = []
    ctx.unstash()
  }

  #peek(id: number): void {
    this.#harness.expect(this.#interleaves || !this.#isBusy, `peek ${id} is handled while another message is`)
    this.#harness.expect(id > this.#peeked, `peek ${id} is handled after ${this.#peeked}`)
    this.#peeked = id
    this.#harness.ended(`message ${id}`)
  }

  /** @param keyed null for a repeating timer without a key */
  #startTimer(ctx: Context<Desk>, incarnation: number, keyed: KeyedTimer<Desk> | null): number {
    const timer = ++this.#timers
    const ms = 3 + this.#harness.random.below(10)
    const repeats = keyed === null || this.#harness.oneIn(2)
    this.#live.set(timer, { lastMs: Number.NaN, atOnce: 0, repeats })
    this.#harness.began(`timer ${timer}`)
    const tick: Tick = { incarnation, timer }
    if (keyed === null) ctx.every(ms, 'tick', tick)
    else if (repeats) keyed.every(ms, 'tick', tick)
    else keyed.after(ms, 'tick', tick)
    return timer
  }

  readonly #byKey = new Map<string, number>()

  #changeTimer(ctx: Context<Desk>, incarnation: number): void {
    const key = this.#harness.pick(...KEYS)
    const before = this.#byKey.get(key)
    const keyed = ctx.timer(key)
    if (before !== undefined) {
      this.#live.delete(before)
      this.#harness.ended(`timer ${before}`)
    }
    if (this.#harness.oneIn(3)) keyed.cancel()
    else this.#byKey.set(key, this.#startTimer(ctx, incarnation, keyed))
  }

  #tick({ incarnation, timer }: Tick, present: number): void {
    const harness = this.#harness
    harness.expect(!this.#isBusy, `a tick of timer ${timer} is handled while a message is`)
    harness.expect(incarnation === present, `timer ${timer} of incarnation ${incarnation} ticks in ${present}`)
    if (timer === 0) return void this.#reopen()
    const known = this.#live.get(timer)
    if (known === undefined)
      return void harness.violated(`timer ${timer} ticks after it was cancelled, replaced or done`)
    known.atOnce = known.lastMs === harness.nowMs ? known.atOnce + 1 : 1
    known.lastMs = harness.nowMs
    harness.expect(known.atOnce <= MOST_TICKS_AT_ONCE, `${known.atOnce} ticks of timer ${timer} at one instant`)
    if (!known.repeats) this.#live.delete(timer)
    // A repeating timer must also tick after the last message.
    if (!known.repeats || !harness.isDriven) harness.ended(`timer ${timer}`)
  }

  /** Opens the desk, so that stashed messages are handled in the end. */
  #reopen(): void {
    const id = ++this.#ids
    this.#harness.began(`message ${id}`)
    this.#queue.push(id)
    this.#desk.tell('open', { id, takesMs: 0 })
  }
}

/**
 * Actor with a stash, timers and an interleaved message: failures and restarts. Messages are handled in order, and no
 * old timer ticks. Checks "Turns", "Stash, timers, tasks and links" and "Restart" of docs/actors.md.
 */
export const stashAndTimers: Scenario = scenario({
  name: 'stash-and-timers',
  nodes: 1,
  durationMs: 300,
  convergeMs: 10_000,
  faults: false,
  async start(node) {
    new Workload(await Harness.open(node))
  },
  invariant: firstViolation,
  converged: allHaveEnded,
  settle: finalCheck,
})
