import {
  type Actor,
  AskError,
  actor,
  bounded,
  type MailboxStrategy,
  type Overflow,
  priority,
  protocol,
  type Ref,
} from '@troupe/core'
import { type Scenario, scenario } from '@troupe/testkit'
import { allHaveEnded, finalCheck, firstViolation, Harness } from '../shared/checks/harness.ts'
import { type Item, MailboxModel } from '../shared/checks/mailbox-model.ts'

interface Message extends Item {
  /** Duration of its handler, in ms; 0 returns at once. */
  readonly takesMs: number
}

interface Sink {
  put: (message: Message) => number
  tick: (id: number) => void
}
const Sink = protocol<Sink>('sink')

const LEVELS = 8

/**
 * Sends bursts of messages to an actor with a bounded or priority mailbox, and compares each outcome with
 * `MailboxModel`.
 */
class Workload {
  readonly #harness: Harness
  readonly #model: MailboxModel
  readonly #sink: Ref<Sink>
  readonly #deadLetters = new Set<number>()
  readonly #asks = new Set<number>()
  readonly #dropped = new Set<number>()
  /** Offers that may still wait for room. */
  readonly #aborts = new Map<number, AbortController>()
  #ids = 0

  constructor(harness: Harness) {
    this.#harness = harness
    const hasPriorities = harness.oneIn(4)
    const capacity = hasPriorities ? Number.POSITIVE_INFINITY : 1 + harness.random.below(4)
    const overflow = harness.pick<Overflow>('drop-newest', 'drop-oldest', 'reject')
    this.#model = new MailboxModel({ capacity, overflow, hasPriorities })
    const mailbox: MailboxStrategy = hasPriorities
      ? priority({ of: (_, payload) => (payload as Partial<Item>).urgency ?? 0 })
      : bounded({ capacity, overflow })
    this.#sink = harness.system.spawn(this.#actor(), { name: 'sink', mailbox })
    harness.system.events.subscribe((event) => {
      if (event.type === 'dead-letter') this.#deadLetters.add((event.payload as Item).id)
    })
    harness.drive(12, 6, () => this.#burst())
  }

  #actor(): Actor<Sink> {
    const harness = this.#harness
    let isBusy = false
    let ticks = 0
    return actor(Sink, (ctx) => ({
      put: async (message) => {
        const { id, takesMs } = message
        harness.expect(!isBusy, `message ${id} is handled while another one is`)
        this.#begins(id)
        if (harness.oneIn(4)) {
          harness.began(`tick ${++ticks}`)
          ctx.after(harness.random.below(8), 'tick', ticks)
        }
        if (harness.oneIn(4)) this.#tell(this.#message())
        isBusy = true
        if (takesMs > 0) await harness.sleep(takesMs)
        isBusy = false
        return id
      },
      tick: (id) => {
        harness.expect(!isBusy, `tick ${id} is handled while a message is`)
        harness.ended(`tick ${id}`)
      },
    }))
  }

  #begins(id: number): void {
    const due = this.#model.begin(id)
    this.#harness.expect(due === id, `message ${id} is handled, due is ${due ?? 'none'}`)
    this.#harness.ended(`message ${id}`)
  }

  #burst(): void {
    const harness = this.#harness
    for (let left = 1 + harness.random.below(5); left > 0; left--) {
      const message = this.#message()
      const how = harness.random.below(4)
      if (how === 0) this.#ask(message)
      else if (how === 1) this.#offer(message)
      else this.#tell(message)
    }
    if (harness.oneIn(3)) this.#abort()
  }

  #message(): Message {
    const { random } = this.#harness
    const takesMs = random.below(2) === 0 ? 0 : 1 + random.below(6)
    const message: Message = { id: ++this.#ids, urgency: random.below(LEVELS), takesMs }
    this.#harness.began(`message ${message.id}`)
    return message
  }

  #tell(message: Message): void {
    const { outcome, dropped } = this.#model.send(message)
    const told = this.#sink.tell('put', message)
    this.#harness.expect(told === (outcome !== 'rejected'), `telling ${message.id} gives ${told}, it is ${outcome}`)
    if (outcome === 'rejected') this.#harness.ended(`message ${message.id}`)
    this.#lost(dropped)
  }

  #ask(message: Message): void {
    const { id } = message
    const { outcome, dropped } = this.#model.send(message)
    this.#asks.add(id)
    this.#sink.ask('put', message).then(
      (answer) => this.#harness.expect(answer === id, `ask ${id} is answered with ${answer}`),
      (error) => this.#refused(id, error),
    )
    this.#lost(outcome === 'rejected' ? message : dropped)
  }

  #refused(id: number, error: unknown): void {
    const { outcome, reason } = error instanceof AskError ? error : { outcome: 'no AskError', reason: String(error) }
    const isRight = outcome === 'not-sent' && reason === 'mailbox-full'
    this.#harness.expect(isRight, `ask ${id} ends as ${outcome}, ${reason}`)
    this.#harness.expect(this.#dropped.has(id), `ask ${id} is rejected although the mailbox has room`)
    this.#harness.ended(`message ${id}`)
  }

  /** Checks that a dropped `tell` is a dead letter at once. A dropped `ask` rejects instead. */
  #lost(dropped: Item | null): void {
    if (dropped === null) return
    const { id } = dropped
    this.#dropped.add(id)
    if (this.#asks.has(id)) return
    this.#harness.expect(this.#deadLetters.has(id), `message ${id} is dropped, and no dead letter`)
    this.#harness.ended(`message ${id}`)
  }

  #offer(message: Message): void {
    const { id } = message
    const abort = new AbortController()
    this.#aborts.set(id, abort)
    const outcome = this.#model.offer(message)
    this.#sink.offer('put', message, { timeoutMs: 60_000, signal: abort.signal }).then(
      () => this.#aborts.delete(id),
      () => this.#harness.expect(this.#dropped.has(id), `offer ${id} fails without an abort; expected: ${outcome}`),
    )
  }

  #abort(): void {
    for (const [id, abort] of this.#aborts) {
      if (this.#model.withdraw(id)) {
        this.#dropped.add(id)
        this.#harness.ended(`message ${id}`)
      }
      this.#aborts.delete(id)
      abort.abort()
      return
    }
  }
}

/**
 * Bounded and priority mailboxes: bursts of tells, asks and offers. Each message is queued, rejected or dropped as the
 * mailbox says, and handlers begin in order. Checks "Mailboxes" and "Turns" of docs/actors.md.
 */
export const mailboxes: Scenario = scenario({
  name: 'mailboxes',
  nodes: 1,
  durationMs: 200,
  convergeMs: 1_000,
  faults: false,
  async start(node) {
    new Workload(await Harness.open(node))
  },
  invariant: firstViolation,
  converged: allHaveEnded,
  settle: finalCheck,
})
