import { createHook } from 'node:async_hooks'
import { isDeepStrictEqual } from 'node:util'
import { anyOf } from '@troupe/test-tools/any-of'
import { slowTest } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import * as fc from 'fast-check'
import { createSystem } from '../../create-system.ts'
import { realRuntime } from '../../host/host.ts'
import { nanoidFrom } from '../../host/ids.ts'
import { manualRuntime } from '../../host/manual.ts'
import { SeededRandom } from '../../host/random.ts'
import type { Cancellable, DispatchStrategy, Scheduler } from '../../host/runtime.ts'
import { LocalSystem } from '../../system/local-system.ts'
import { checkSystemOptions } from '../../system-options.ts'
import { behaviourContract, patient } from '../../testing/behaviour-contract.ts'
import { actor, urgent } from '../actor/actor.ts'
import { type Protocol, protocol } from '../actor/protocol.ts'
import type { Ref } from '../actor/ref.ts'
import { bounded } from '../mailbox/bounded.ts'
import { Fifo } from '../mailbox/fifo.ts'
import { priority } from '../mailbox/priority.ts'
import { randomDispatch, TURN_MESSAGES } from './dispatcher.ts'

// The cost of a message (law 3). First and alone, because hooks see the whole thread.

test.serial('a sync handler creates no promise, and a burst is handled in one microtask (law 3)', async (t) => {
  // Time stands still, so that no slice ends in the middle of the burst on a busy machine.
  const runtime = manualRuntime()
  const system = await createSystem({ name: 'a', runtime, log: false })
  let handled = 0
  const ref = system.spawn(actor('sync', () => ({ count: () => void handled++ })))
  for (let i = 0; i < 500; i++) ref.tell('count')
  await runtime.settle()
  t.is(handled, 500)
  handled = 0
  let promises = 0
  const hook = createHook({ init: (_id, type) => void (type === 'PROMISE' && promises++) })

  hook.enable()
  for (let i = 0; i < 100; i++) ref.tell('count')
  const next = Promise.resolve().then(() => handled)
  const handledByThen = await next
  hook.disable()
  void system.stop()
  await runtime.settle()

  t.is(handledByThen, 100)
  // The test's own three, and one or two for the drain.
  t.true(promises <= 8, `${promises} promises for 100 messages`)
})

// Fairness

test('an actor handles up to 128 messages before the next one has a turn', (t) => {
  const { host, work } = hosted()
  const flood = work('flood')
  const other = work('other')
  flood.add(300)
  other.add(200)

  host.untilIdle()

  t.deepEqual(host.turns(), ['flood 128', 'other 128', 'flood 128', 'other 72', 'flood 44'])
})

test('an actor with slow handlers has a turn of 2 ms and one handler at most', (t) => {
  const { host, work } = hosted()
  const slow = work('slow', 0.3)
  const other = work('other', 0.3)
  slow.add(100)
  other.add(100)

  host.untilIdle()

  const turns = host.turns().map((turn) => Number(turn.split(' ')[1]) * 0.3)
  t.true(Math.max(...turns) <= 2 + 0.6, host.turns().join(', '))
  t.true(turns.length > 20, host.turns().join(', '))
})

test('the dispatcher checks the clock every 1 to 64 messages, and after each one if handlers are slow', (t) => {
  for (const [costMs, most] of [
    [0, 64],
    [0.3, 1],
  ] as const) {
    const { host, work } = hosted()
    const busy = work('busy', costMs)
    host.clockChecks.length = 0
    busy.add(3_000)

    host.untilIdle()

    const gaps = host.clockChecks.map((handled, i) => handled - (host.clockChecks[i - 1] ?? 0))
    t.is(Math.max(...gaps), most, `handlers of ${costMs} ms`)
  }
})

test('timers and sockets have a turn after 5 ms, even if every drain is a microtask of its own', (t) => {
  for (const perDrain of [1, 7, 1_000]) {
    const { host, work } = hosted()
    const flood = work('flood', 0.1)
    // Refills itself when it is empty, as actors do that wake each other through promises.
    let left = 500
    flood.onEmpty = () => {
      if (left <= 0) return
      left -= perDrain
      host.promises.push(() => flood.add(perDrain))
    }
    flood.add(perDrain)

    const slices = host.slices()

    t.true(slices.length > 5, `${perDrain} per drain: ${slices.length} slices`)
    t.true(Math.max(...slices) <= 5 + 32 * 0.1 + 0.001, `${perDrain} per drain: ${Math.max(...slices)} ms`)
  }
})

slowTest('timers and sockets have a turn every 5 ms while an actor always has 100 fast messages', (t) => {
  for (const inFlight of [1, 63, 64, 65, 100, 128, 1_000]) {
    const { host, work } = hosted()
    const flood = work('flood', 0.002)
    let left = 20_000
    flood.onHandled = () => {
      if (left-- > 0) flood.add(1)
    }
    flood.add(inFlight)

    const slices = host.slices()

    t.true(slices.length >= 8, `${inFlight} in flight: ${slices.length} slices`)
    t.true(Math.max(...slices) <= 5 + 64 * 0.002 + 0.001, `${inFlight} in flight: ${Math.max(...slices)} ms`)
  }
})

test('a slice with handlers of 1 ms lasts 5 ms and at most two handlers', (t) => {
  const { host, work } = hosted()
  const a = work('a', 1)
  const b = work('b', 1)
  a.add(60)
  b.add(60)

  const slices = host.slices()

  t.true(Math.max(...slices) <= 7, slices.join(', '))
})

test('every message is handled once and in order, and no actor waits for more than 128 messages of another', async (t) => {
  const step = fc.record({ cell: fc.nat(5), messages: fc.integer({ min: 1, max: 300 }), drain: fc.nat(3) })
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 30 }), fc.constantFrom(0, 0.01, 0.4), (steps, costMs) => {
      const { host, work } = hosted()
      const cells = Array.from({ length: 6 }, (_, i) => work(`${i}`, costMs))
      for (const { cell, messages, drain } of steps) {
        cells[cell]!.add(messages)
        for (let i = 0; i < drain; i++) host.step()
      }
      host.untilIdle()
      return cells.every(({ sent, heard, waitedFor }) => isDeepStrictEqual(heard, sent) && waitedFor <= TURN_MESSAGES)
    }),
  )
  t.pass()
})

test('messages to a thousand actors keep their order while the ring grows', (t) => {
  const { host, work } = hosted()
  const cells = Array.from({ length: 1_000 }, (_, i) => work(`${i}`))
  for (const cell of cells.slice(0, 40)) cell.add(1)
  host.untilIdle()

  for (const cell of cells) cell.add(1)
  host.untilIdle()

  t.deepEqual(
    host.handled.slice(40),
    cells.map((_, i) => `${i}`),
  )
})

test('the ring shrinks after 70,000 messages at once, and they keep their order', (t) => {
  const { host, work } = hosted()
  const cells = Array.from({ length: 547 }, (_, i) => work(`${i}`))

  for (const messages of [TURN_MESSAGES, 1, TURN_MESSAGES]) {
    for (const cell of cells) cell.add(messages)
    host.untilIdle()
  }

  t.true(cells.length * TURN_MESSAGES > 70_000)
  t.true(cells.every(({ sent, heard }) => isDeepStrictEqual(heard, sent)))
})

test('a turn that blocks the process for 50 ms is a slow-turn event with the path of its actor', (t) => {
  const { host, work, system } = hosted()
  const turns: unknown[] = []
  system.events.subscribe((event) => void (event.type === 'slow-turn' && turns.push(event)))
  work('quick', 1).add(20)
  host.untilIdle()
  work('slow', 60).add(1)
  host.untilIdle()

  t.deepEqual(turns, [{ type: 'slow-turn', path: '/user/slow', tookMs: 60, exact: true }])
})

test('an actor that floods itself delays a 5 ms timer by at most one slice of 5 ms and two handlers (law 3)', async (t) => {
  const costs = fc.constantFrom(0.002, 0.01, 0.1, 0.3, 1, 4, 30)
  await fc.assert(
    fc.property(costs, fc.nat(200), fc.constantFrom('tell', 'promise'), (costMs, before, how) => {
      const { host, work } = hosted()
      const flood = work('flood', costMs)
      let lateMs = -1
      let left = before
      flood.onEmpty = () => {
        // Somewhere within a slice.
        if (left-- === 0) {
          const dueMs = host.nowMs + 5
          host.after(5, () => {
            lateMs = host.nowMs - dueMs
          })
        }
        if (lateMs !== -1) return
        if (how === 'tell') flood.add(1)
        else host.promises.push(() => flood.add(1))
      }

      flood.add(1)
      host.untilIdle()

      // A few handlers may run if they are shorter than the time between two clock checks.
      return lateMs >= 0 && lateMs <= 5 + Math.max(2 * costMs, 0.2) + 1e-9
    }),
  )
  t.pass()
})

test('a slice lasts 5 ms and two handlers if fast handlers have slow continuations (law 3)', (t) => {
  const { host, work } = hosted()
  const flood = work('flood')
  let left = 40
  flood.onEmpty = () => {
    host.promises.push(() => {
      host.nowMs += 4
      if (left-- > 0) flood.add(1)
    })
  }
  flood.add(1)

  const slices = host.slices()

  t.true(Math.max(...slices) <= 13, slices.join(', '))
})

slowTest(
  'an actor that floods itself, by tells or promises, delays a 5 ms timer by far less than a second [real time]',
  async (t) => {
    const Flood: Protocol<{ sync: () => void; async: () => Promise<void> }> = protocol('flood')
    const delayedMs = async (how: 'sync' | 'async'): Promise<number> => {
      const system = await createSystem({ name: 'a', log: false })
      let flooding = true
      const ref = system.spawn(
        actor(Flood, ({ self }) => ({
          sync: () => {
            if (flooding) self.tell('sync')
          },
          async: async () => {
            await null
            if (flooding) self.tell('async')
          },
        })),
      )
      const startMs = performance.now()
      ref.tell(how)

      await new Promise((resolve) => setTimeout(resolve, 5))
      const tookMs = performance.now() - startMs
      flooding = false
      await system.stop()
      return tookMs
    }

    for (const how of ['sync', 'async'] as const) await anyOf(t, 500, () => delayedMs(how))
  },
)

// Queues, each against an array

test('a queue equals a list of the same steps, at any length', async (t) => {
  const step = fc.record({ push: fc.integer({ min: 0, max: 40 }), take: fc.integer({ min: 0, max: 40 }) })
  const deep = fc.record({ push: fc.constant(3_000), take: fc.integer({ min: 0, max: 3_500 }) })
  await fc.assert(
    fc.property(fc.array(fc.oneof({ weight: 9, arbitrary: step }, deep), { maxLength: 40 }), (steps) => {
      const mailbox = new Fifo()
      const twin: [name: string, payload: unknown][] = []
      let number = 0
      for (const { push, take } of steps) {
        for (let i = 0; i < push; i++) {
          const message: [string, unknown] = [`m${number % 3}`, number++]
          mailbox.push(...message)
          twin.push(message)
        }
        for (let i = 0; i < take; i++) {
          const expected = twin.shift()
          if (mailbox.take() !== (expected !== undefined)) return false
          if (expected !== undefined && (mailbox.head !== expected[0] || mailbox.payload !== expected[1])) return false
        }
        if (mailbox.size !== twin.length) return false
      }
      return true
    }),
  )
  t.pass()
})

/** An event loop that moves only when told to: time is what work costs. */
class Host implements Scheduler {
  nowMs = 0
  readonly promises: (() => void)[] = []
  readonly #macrotasks: (() => void)[] = []
  readonly #timers = new Set<{ readonly dueMs: number; readonly task: () => void }>()
  /** How many messages had been handled at each clock check. */
  readonly clockChecks: number[] = []
  /** Cell names in the order their messages were handled. */
  readonly handled: string[] = []

  defer(task: () => void): void {
    this.promises.push(task)
  }

  yield(task: () => void): void {
    this.#macrotasks.push(task)
  }

  after(delayMs: number, task: () => void): Cancellable {
    const timer = { dueMs: this.nowMs + delayMs, task }
    this.#timers.add(timer)
    return { cancel: () => void this.#timers.delete(timer) }
  }

  get pending(): boolean {
    return this.promises.length + this.#macrotasks.length > 0
  }

  microtasks(): void {
    for (let task = this.promises.shift(); task !== undefined; task = this.promises.shift()) task()
  }

  /** Timers that are due come first. */
  macrotask(): void {
    for (const timer of this.#timers) {
      if (timer.dueMs > this.nowMs) continue
      this.#timers.delete(timer)
      timer.task()
    }
    this.#macrotasks.shift()?.()
  }

  untilIdle(): void {
    while (this.pending) {
      this.microtasks()
      this.macrotask()
    }
  }

  /** One microtask, or a macrotask where there is none. */
  step(): void {
    const task = this.promises.shift() ?? this.#macrotasks.shift()
    task?.()
  }

  /** Runs until nothing is left. @returns how long each stretch without a macrotask lasted, in ms */
  slices(): number[] {
    const slices: number[] = []
    while (this.pending) {
      const startMs = this.nowMs
      this.microtasks()
      slices.push(this.nowMs - startMs)
      this.macrotask()
    }
    return slices
  }

  /** Messages handled without another actor's in between: `name count`. */
  turns(): string[] {
    const turns: [name: string, count: number][] = []
    for (const name of this.handled) {
      const last = turns.at(-1)
      if (last?.[0] === name) last[1]++
      else turns.push([name, 1])
    }
    return turns.map(([name, count]) => `${name} ${count}`)
  }
}

/** A system on such a loop, and actors whose messages cost the same each. */
function hosted(): { host: Host; system: LocalSystem; work: (name: string, costMs?: number) => Work } {
  const host = new Host()
  const random = new SeededRandom(1)
  const now = (): number => {
    host.clockChecks.push(host.handled.length)
    return host.nowMs
  }
  const clock = { now, wall: () => 0 }
  const runtime = { clock, scheduler: host, random, ids: nanoidFrom(random) }
  const system = new LocalSystem(checkSystemOptions({ name: 'hosted', runtime, log: false }))
  return {
    host,
    system,
    work: (name, costMs = 0) => {
      const work = new Work(host, system, name, costMs)
      host.untilIdle()
      return work
    },
  }
}

interface Job {
  job: (number: number) => void
}

/** An actor that knows what it was sent, what it has heard, and whom it had to wait for. */
class Work {
  readonly sent: number[] = []
  readonly heard: number[] = []
  onEmpty: () => void = () => {}
  onHandled: () => void = () => {}
  readonly #ref: Ref<Job>
  readonly #host: Host
  /** How many messages had been handled in all when one was sent to an actor that had none. */
  #sentAt: number | null = null
  /** From then until it was handled. */
  readonly #waits: (readonly [from: number, to: number])[] = []

  constructor(host: Host, system: LocalSystem, name: string, costMs: number) {
    this.#host = host
    const job = (number: number): void => {
      if (this.#sentAt !== null) this.#waits.push([this.#sentAt, host.handled.length])
      this.#sentAt = null
      host.nowMs += costMs
      host.handled.push(name)
      this.heard.push(number)
      this.onHandled()
      if (this.heard.length === this.sent.length) this.onEmpty()
    }
    this.#ref = system.spawn<Job>(
      actor(protocol<Job>('work'), () => ({ job })),
      { name },
    )
  }

  add(messages: number): void {
    if (this.heard.length === this.sent.length) this.#sentAt = this.#host.handled.length
    for (let i = 0; i < messages; i++) {
      const number = this.sent.length
      this.sent.push(number)
      this.#ref.tell('job', number)
    }
  }

  /** Most messages of one other actor that came between one of its own and the moment that was sent. */
  get waitedFor(): number {
    return Math.max(0, ...this.#waits.map(([from, to]) => mostOfOne(this.#host.handled.slice(from, to))))
  }
}

function mostOfOne(names: readonly string[]): number {
  const counts = new Map<string, number>()
  for (const name of names) counts.set(name, (counts.get(name) ?? 0) + 1)
  return Math.max(0, ...counts.values())
}

behaviourContract(
  test,
  'one node, random dispatch [real time]',
  async () => {
    const runtime = { ...realRuntime(), dispatch: randomDispatch(new SeededRandom(7)) }
    const system = await createSystem({ ...patient, name: 'one', runtime })
    return { here: system, there: system, close: () => system.stop() }
  },
  { oneNode: true },
)

interface Sink {
  got: (what: readonly [sender: number, n: number]) => void
}
interface Sender {
  go: (to: Ref<Sink>) => void
}
const SENDERS = 4
const EACH = 5

/** @returns what the sink got, in order: senders that send one message per turn */
async function trace(dispatch?: DispatchStrategy): Promise<string[]> {
  const runtime = manualRuntime()
  const system = await createSystem({ name: 'a', log: false, runtime: { ...runtime, ...(dispatch && { dispatch }) } })
  const got: string[] = []
  const sink = system.spawn(actor(protocol<Sink>('sink'), () => ({ got: ([s, n]) => void got.push(`${s}.${n}`) })))
  const sender = actor(protocol<Sender>('sender'), (ctx, id: number) => {
    let n = 0
    return {
      go: (to) => {
        to.tell('got', [id, n])
        if (++n < EACH) ctx.self.tell('go', to)
      },
    }
  })
  for (let id = 0; id < SENDERS; id++) system.spawn(sender, { args: id }).tell('go', sink)
  await runtime.settle()
  return got
}

const seeded = (seed: number, quantum?: number): Promise<string[]> =>
  trace(randomDispatch(new SeededRandom(seed), quantum))

test('randomDispatch interleaves senders in any way, and keeps the order of each sender and receiver (law 1)', async (t) => {
  await fc.assert(
    fc.property(fc.integer(), fc.integer({ min: 1, max: 4 }), async (seed, quantum) => {
      const got = await seeded(seed, quantum)

      for (let id = 0; id < SENDERS; id++) {
        const ofOne = got.filter((entry) => entry.startsWith(`${id}.`))
        t.deepEqual(
          ofOne,
          Array.from({ length: EACH }, (_, n) => `${id}.${n}`),
        )
      }
    }),
    { numRuns: 50 },
  )
})

test('tells and asks of each pair are handled once and in order, with any mailbox, handler and dispatch seed (law 1)', async (t) => {
  interface Inbox {
    got: (what: readonly [sender: number, n: number]) => void | Promise<void>
    open: () => void
  }
  const Inbox = protocol<Inbox>('inbox')
  interface Source {
    send: (left: number) => void
  }
  const mailboxes = {
    none: {},
    bounded: { mailbox: bounded({ capacity: 1_000 }) },
    priority: { mailbox: priority({ of: () => 1 }) },
  }
  const kind = fc.record({
    how: fc.constantFrom('sync', 'async', 'stash' as const),
    mailbox: fc.constantFrom('none', 'bounded', 'priority' as const),
  })
  await fc.assert(
    fc.property(
      fc.integer(),
      fc.integer({ min: 1, max: 3 }),
      fc.array(kind, { minLength: 1, maxLength: 3 }),
      async (seed, quantum, kinds) => {
        const runtime = manualRuntime()
        const random = new SeededRandom(seed)
        const dispatch = randomDispatch(random.stream('dispatch'), quantum)
        const system = await createSystem({ name: 'a', log: false, runtime: { ...runtime, dispatch } })
        const heard: string[][] = kinds.map(() => [])
        const inboxes = kinds.map(({ how, mailbox }, at) => {
          const inbox = actor(Inbox, (ctx) => {
            // Some set everything aside for a while, and then take it back.
            let closed = how === 'stash'
            if (closed) ctx.self.tell('open')
            return {
              got: ([sender, n]) => {
                if (closed) return ctx.stash()
                heard[at]!.push(`${sender}.${n}`)
                return how === 'async' ? Promise.resolve() : undefined
              },
              open: () => {
                closed = false
                ctx.unstash()
              },
            }
          })
          return system.spawn(inbox, mailboxes[mailbox])
        })
        for (let id = 0; id < SENDERS; id++) {
          const own = random.stream(`${id}`)
          const sent = kinds.map(() => 0)
          const source = actor(protocol<Source>('source'), (ctx) => ({
            send: (left) => {
              const to = own.below(inboxes.length)
              if (own.below(2) === 0) inboxes[to]!.tell('got', [id, sent[to]!++])
              else void inboxes[to]!.ask('got', [id, sent[to]!++])
              if (left > 0) ctx.self.tell('send', left - 1)
            },
          }))
          system.spawn(source).tell('send', 11)
        }

        await runtime.settle()

        t.is(heard.flat().length, SENDERS * 12)
        for (const inbox of heard) {
          for (let id = 0; id < SENDERS; id++) {
            const ofOne = inbox.filter((entry) => entry.startsWith(`${id}.`))
            t.deepEqual(
              ofOne,
              Array.from(ofOne, (_, n) => `${id}.${n}`),
            )
          }
        }
      },
    ),
    { numRuns: 60 },
  )
})

test('randomDispatch gives equal runs for equal seeds, and different ones for others', async (t) => {
  const runs = await Promise.all(Array.from({ length: 20 }, (_, seed) => seeded(seed)))

  t.deepEqual(await Promise.all(Array.from({ length: 20 }, (_, seed) => seeded(seed))), runs)
  t.true(new Set(runs.map(String)).size >= 19)
})

test('a quantum of n has the strategy choose again after n messages', async (t) => {
  for (const quantum of [1, 2]) {
    const taken: string[] = []
    const runtime = manualRuntime()
    // The newest always: whoever has been chosen goes on, as long as it is chosen anew.
    const choices: number[] = []
    const dispatch = { quantum, choose: (ready: number) => choices.push(ready) * 0 }
    const system = await createSystem({ name: 'a', log: false, runtime: { ...runtime, dispatch } })
    const refs = ['a', 'b'].map((name) =>
      system.spawn(actor(name, () => ({ take: (n: number) => void taken.push(`${name}${n}`) }))),
    )
    await runtime.settle()
    choices.length = 0
    for (const ref of refs) for (let n = 0; n < 4; n++) ref.tell('take', n)

    await runtime.settle()

    t.deepEqual(
      taken,
      quantum === 1
        ? ['a0', 'b0', 'a1', 'b1', 'a2', 'b2', 'a3', 'b3']
        : ['a0', 'a1', 'b0', 'b1', 'a2', 'a3', 'b2', 'b3'],
    )
    t.true(choices.length > 0 && choices.every((ready) => ready === 2))
  }
})

test('a chosen actor runs next, and the others keep their order', async (t) => {
  const taken: string[] = []
  const runtime = manualRuntime()
  let plan: number[] = []
  const dispatch = { quantum: 1, choose: () => plan.shift() ?? 0 }
  const system = await createSystem({ name: 'a', log: false, runtime: { ...runtime, dispatch } })
  const refs = ['a', 'b', 'c', 'd', 'e'].map((name) =>
    system.spawn(actor(name, () => ({ take: () => void taken.push(name) }))),
  )
  await runtime.settle()

  plan = [3, 1, 0, 1]
  for (const ref of refs) ref.tell('take')
  await runtime.settle()

  t.deepEqual(taken, ['d', 'b', 'a', 'e', 'c'])
})

// Urgent actors

/** A node whose clock advances by 1 ms in each handler that calls `work`. */
async function busyNode(t) {
  const real = realRuntime()
  let nowMs = 0
  const runtime = { ...real, clock: { now: () => nowMs, wall: () => nowMs } }
  const system = await createSystem({ name: 'a', runtime, log: false })
  t.teardown(() => system.stop())
  const workers = Array.from({ length: 200 }, () => system.spawn(actor('worker', () => ({ work: () => ++nowMs }))))
  await Promise.all(workers.map((worker) => worker.ask('work')))
  return {
    system,
    work: () => ++nowMs,
    burst: () => Promise.all(workers.map((worker) => worker.ask('work'))),
    nowMs: () => nowMs,
  }
}

test('an urgent actor does not wait behind a burst to many actors, and keeps its order (liveness)', async (t) => {
  const { system, burst, nowMs } = await busyNode(t)
  const beats = []
  const heart = system.spawn(
    urgent(actor('heart', () => ({ beat: (n) => void beats.push([n, nowMs() - startMs <= 12]) }))),
  )
  const startMs = nowMs()
  await heart.ask('beat', 0)
  const done = burst()
  for (const n of [1, 2, 3]) heart.tell('beat', n)
  await done
  t.deepEqual(
    beats,
    [0, 1, 2, 3].map((n) => [n, true]),
  )
})

test('an urgent actor that is always busy leaves other actors half of the time', async (t) => {
  const { system, burst, work, nowMs } = await busyNode(t)
  const spin = (ctx) => ({ spin: () => void (work() && ctx.self.tell('spin')) })
  const ref = system.spawn(urgent(actor('spinner', spin)))
  for (let i = 0; i < 50; i++) ref.tell('spin')
  const startMs = nowMs()
  await burst()
  t.true(nowMs() - startMs <= 2 * 200, `${nowMs() - startMs} ms`)
})
