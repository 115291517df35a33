import test from 'ava'
import {
  debounceTime,
  delay,
  EMPTY,
  firstValueFrom,
  interval,
  map,
  NEVER,
  type Observer,
  of,
  type SchedulerAction,
  Subject,
  share,
  take,
  throttleTime,
  throwError,
  timeout,
  timer,
  timestamp,
} from 'rxjs'
import { manualRuntime } from '../host/manual.ts'
import {
  type ActorSystem,
  actor,
  bounded,
  type LogSink,
  oneForOne,
  protocol,
  type Ref,
  type SystemEvent,
} from '../index.ts'
import {
  events,
  into,
  type Output,
  type OutputOptions,
  observe,
  output,
  peers,
  systemScheduler,
  untilStopped,
} from '../rx.ts'
import { createSystem } from '../testing/world.ts'

// Across nodes: packages/core/src/cluster/services.test.ts.

interface Sensor {
  celsius: Output<number>
  measure: (celsius: number) => void
  fail: () => void
  end: (error?: string) => void
  quit: () => void
  stall: () => Promise<void>
}
const Sensor = protocol<Sensor>('sensor')

const sensor = actor(Sensor, (ctx, options: OutputOptions) => {
  const celsius = output(ctx, 'celsius', options)
  return {
    celsius: celsius.handler,
    measure: (value) => celsius.next(value),
    fail: () => {
      throw new Error('broken')
    },
    end: (error) => (error === undefined ? celsius.complete() : celsius.error(new RangeError(error))),
    quit: () => ctx.stop(),
    stall: () => new Promise(() => {}),
  }
})

async function start() {
  const runtime = manualRuntime()
  const system = await createSystem({ name: 'a', runtime, log: false })
  const letters: SystemEvent[] = []
  events(system, 'dead-letter').subscribe((letter) => letters.push(letter))
  const spawn = (options: OutputOptions = {}) =>
    system.spawn(sensor, { args: options, supervise: oneForOne({ maxRestarts: 1, backoff: { jitter: 0 } }) })
  return { runtime, system, spawn, letters }
}

/** The values that one subscription gets, then how it ended. */
function hear(system: ActorSystem, ref: Ref<Sensor>): { readonly heard: unknown[]; unsubscribe(): void } {
  const heard: unknown[] = []
  const subscription = observe(system, ref, 'celsius').subscribe({
    next: (value) => heard.push(value),
    error: (error) => heard.push(`${error.name}: ${error.reason ?? error.message}`),
    complete: () => heard.push('complete'),
  })
  return { heard, unsubscribe: () => subscription.unsubscribe() }
}

test('an observer gets all values published in answer to messages sent after it subscribed', async (t) => {
  const { runtime, system, spawn } = await start()
  const ref = spawn()

  ref.tell('measure', 1)
  const first = hear(system, ref)
  ref.tell('measure', 2)
  const second = hear(system, ref)
  ref.tell('measure', 3)
  await runtime.settle()

  t.deepEqual([first.heard, second.heard], [[2, 3], [3]])
})

test('an output completes after its last value when its actor stops', async (t) => {
  const { runtime, system, spawn, letters } = await start()
  const ref = spawn()
  const { heard } = hear(system, ref)

  ref.tell('measure', 1)
  ref.tell('quit')
  await runtime.settle()

  t.deepEqual(heard, [1, 'complete'])
  t.deepEqual(letters, [])
})

test('observers stay over a restart, and get values of the new incarnation', async (t) => {
  const { runtime, system, spawn, letters } = await start()
  const ref = spawn()
  const staying = hear(system, ref)
  const leaving = hear(system, ref)

  ref.tell('measure', 1)
  ref.tell('fail')
  await runtime.settle()
  leaving.unsubscribe()
  ref.tell('measure', 2)
  await runtime.advance(1_000)
  ref.tell('measure', 3)
  await runtime.settle()
  ref.tell('quit')
  await runtime.settle()

  t.deepEqual([staying.heard, leaving.heard], [[1, 2, 3, 'complete'], [1]])
  t.deepEqual(letters, [])
})

test('observe fails with ACTOR_ENDED when the actor fails for good, is killed, or has ended before', async (t) => {
  const { runtime, system, spawn } = await start()
  const fragile = spawn()
  const stalled = system.spawn(sensor, { args: {}, stopTimeoutMs: 10 })
  const failing = hear(system, fragile)
  const killed = hear(system, stalled)

  fragile.tell('fail')
  await runtime.advance(1_000)
  fragile.tell('fail')
  stalled.tell('stall')
  await runtime.settle()
  void system.stop(stalled)
  await runtime.advance(1_000)
  const late = hear(system, fragile)
  await runtime.settle()

  const ended = [failing, killed, late].map(({ heard }) => heard)
  t.deepEqual(
    ended,
    ['failed', 'killed', 'not-found'].map((reason) => [`ActorEndedError: ${reason}`]),
  )
})

test('observe fails at once for an actor without such an output', async (t) => {
  const { runtime, system } = await start()
  const deaf = system.spawn(actor('deaf', () => ({}))) as Ref<object> as Ref<Sensor>

  const { heard } = hear(system, deaf)
  await runtime.settle()

  t.deepEqual(heard, ['AskError: unhandled'])
})

test('an output can complete or fail while its actor continues, and late observers get the same end', async (t) => {
  const { runtime, system, spawn } = await start()
  const completing = spawn({ replay: 1 })
  const failing = spawn()
  const early = [hear(system, completing), hear(system, failing)]

  completing.tell('measure', 1)
  completing.tell('end')
  failing.tell('end', 'too hot')
  await runtime.settle()
  const late = [hear(system, completing), hear(system, failing)]
  completing.tell('measure', 2)
  await runtime.settle()

  t.deepEqual(
    early.map(({ heard }) => heard),
    [[1, 'complete'], ['RangeError: too hot']],
  )
  t.deepEqual(
    late.map(({ heard }) => heard),
    [['complete'], ['RangeError: too hot']],
  )
})

test('replay gives a new observer the latest values first', async (t) => {
  const { runtime, system, spawn } = await start()
  const ref = spawn({ replay: 2 })

  for (const value of [1, 2, 3]) ref.tell('measure', value)
  const { heard } = hear(system, ref)
  ref.tell('measure', 4)
  await runtime.settle()

  t.deepEqual(heard, [2, 3, 4])
})

test('onObservers gets the number of observers at each change, and after a restart', async (t) => {
  const { runtime, system, spawn, letters } = await start()
  const counts: number[] = []
  const ref = spawn({ onObservers: (count) => counts.push(count) })
  await runtime.settle()

  const first = hear(system, ref)
  const second = hear(system, ref)
  await runtime.settle()
  first.unsubscribe()
  await runtime.settle()
  ref.tell('fail')
  await runtime.advance(1_000)
  second.unsubscribe()
  await runtime.settle()

  t.deepEqual(counts, [1, 2, 1, 1, 0])
  t.deepEqual(letters, [])
})

test('unsubscribe leaves no actor and no dead letter behind, even with values on their way', async (t) => {
  const { runtime, system, spawn, letters } = await start()
  const ref = spawn()
  const heard: number[] = []
  const started: string[] = []
  const gone: string[] = []
  const spawnAny: ActorSystem['spawn'] = system.spawn.bind(system)
  system.spawn = ((...args: Parameters<typeof spawnAny>) => {
    const ear = spawnAny(...args)
    started.push(ear.path)
    const ended = actor(protocol<{ ended: (path: string) => void }>('undertaker'), (ctx) => {
      ctx.watch(ear, 'ended', ear.path)
      return { ended: (path) => void gone.push(path) }
    })
    spawnAny(ended)
    return ear
  }) as typeof spawnAny

  observe(system, ref, 'celsius')
    .pipe(take(2))
    .subscribe((value) => heard.push(value))
  observe(system, ref, 'celsius').subscribe().unsubscribe()
  for (let value = 1; value <= 500; value++) ref.tell('measure', value)
  await runtime.settle()

  t.deepEqual([heard, letters], [[1, 2], []])
  t.is(started.length, 2)
  t.deepEqual(gone.sort(), started.sort())
})

test('a subscription completes when the system stops, and at once on a stopped system', async (t) => {
  const { runtime, system, spawn } = await start()
  const ref = spawn()
  const before = hear(system, ref)
  await runtime.settle()

  void system.stop()
  const during = hear(system, ref)
  await runtime.settle()
  const after = hear(system, ref)

  t.deepEqual([before.heard, during.heard, after.heard], [['complete'], ['complete'], ['complete']])
})

test('a subscriber joins a busy actor after requests that timed out', async (t) => {
  const { runtime, system } = await start()
  let goOn = (): void => {}
  interface Busy {
    values: Output<string>
    work: () => Promise<void>
    say: (text: string) => void
  }
  const busy = system.spawn(
    actor(protocol<Busy>('busy'), (ctx) => {
      const values = output(ctx, 'values')
      return {
        values: values.handler,
        work: () => new Promise<void>((resolve) => (goOn = resolve)),
        say: (text) => values.next(text),
      }
    }),
  )
  const heard: string[] = []

  busy.tell('work')
  observe(system, busy, 'values').subscribe((text) => heard.push(text))
  await runtime.advance(20_000)
  goOn()
  await runtime.advance(2_000)
  busy.tell('say', 'hello')
  await runtime.settle()

  t.deepEqual(heard, ['hello'])
})

test('an output is an Observer, and ignores values of a source that outlives its actor', async (t) => {
  const { runtime, system } = await start()
  interface Clock {
    ticks: Output<number>
    quit: () => void
  }
  const source = new Subject<number>()
  const clock = system.spawn(
    actor(protocol<Clock>('clock'), (ctx) => {
      const ticks = output(ctx, 'ticks')
      interval(10, systemScheduler(system)).subscribe(ticks)
      source.subscribe(ticks)
      return { ticks: ticks.handler, quit: () => ctx.stop() }
    }),
  )
  const heard: unknown[] = []

  observe(system, clock, 'ticks').subscribe({
    next: (value) => heard.push(value),
    complete: () => heard.push('complete'),
  })
  await runtime.advance(25)
  clock.tell('quit')
  await runtime.advance(100)
  source.next(7)
  source.complete()
  await runtime.settle()

  t.deepEqual(heard, [0, 1, 'complete'])
})

test('a publisher of an old incarnation publishes nothing', async (t) => {
  const { runtime, system } = await start()
  let goOn = (): void => {}
  interface Slow {
    values: Output<string>
    work: () => Promise<void>
    say: (text: string) => void
  }
  const slow = actor(protocol<Slow>('slow'), (ctx) => {
    const values = output(ctx, 'values')
    return {
      values: values.handler,
      work: async () => {
        ctx.pipe(Promise.reject(new Error('on purpose')), 'say')
        await new Promise<void>((resolve) => (goOn = resolve))
        values.next('from the past')
        values.complete()
      },
      say: (text) => values.next(text),
    }
  })
  const ref = system.spawn(slow, { supervise: oneForOne(), stopTimeoutMs: 10 })
  const heard: string[] = []
  observe(system, ref, 'values').subscribe((text) => heard.push(text))

  ref.tell('work')
  await runtime.advance(1_000)
  goOn()
  await runtime.settle()
  ref.tell('say', 'from the present')
  await runtime.settle()

  t.deepEqual(heard, ['from the present'])
})

test('output checks its options', async (t) => {
  const { runtime, system } = await start()
  const errors: string[] = []
  events(system, 'actor-failed').subscribe(({ error }) => errors.push(error.message))

  system.spawn(sensor, { args: { replay: -1 } })
  system.spawn(sensor, { args: { replays: 1 } as object })
  await runtime.settle()

  t.deepEqual(errors, [
    'output: option "replay" must be an integer of at least 0, got -1',
    'output: unknown option "replays"; did you mean "replay"?',
  ])
})

interface Sink {
  value: (value: number) => void
  tick: () => void
  failed: (error: Error) => void
  done: () => void
}
const Sink = protocol<Sink>('sink')

async function startSink() {
  const runtime = manualRuntime()
  const system = await createSystem({ name: 'a', runtime, log: false })
  const got: unknown[] = []
  const sink = system.spawn(
    actor(Sink, () => ({
      value: (value) => void got.push(value),
      tick: () => void got.push('tick'),
      failed: ({ message }) => void got.push(message),
      done: () => void got.push('done'),
    })),
  )
  return { runtime, sink, got }
}

test('into sends each value to the actor in order, and by default no message for the end', async (t) => {
  const { runtime, sink, got } = await startSink()

  of(1, 2, 3).subscribe(into(sink, 'value'))
  of('a', 'b').subscribe(into(sink, 'tick'))
  await runtime.settle()

  t.deepEqual(got, [1, 2, 3, 'tick', 'tick'])
})

test('into sends the end and the error of the source as the messages given for them', async (t) => {
  const { runtime, sink, got } = await startSink()
  const ends = { error: 'failed', complete: 'done' } as const

  of(1).subscribe(into(sink, 'value', ends))
  throwError(() => new Error('dry')).subscribe(into(sink, 'value', ends))
  throwError(() => 'a string').subscribe(into(sink, 'value', ends))
  await runtime.settle()

  t.deepEqual(got, [1, 'done', 'dry', 'thrown: "a string"'])
})

test('into reports the values that a full mailbox rejects, and its end waits for room', async (t) => {
  const runtime = manualRuntime()
  const system = await createSystem({ name: 'into', runtime, log: false })
  const got = []
  const letters = []
  events(system, 'dead-letter').subscribe((letter) => letters.push(letter))
  const note = (value) => void got.push(value)
  const definition = actor('sink', () => ({ value: note, failed: note, done: () => note('done') }))
  const sink = system.spawn(definition, { mailbox: bounded({ capacity: 2 }) })

  for (const source of [of(1, 2), of(3, 4, 5)]) {
    source.subscribe(into(sink, 'value', { error: 'failed', complete: 'done' }))
    await runtime.settle()
  }

  t.like(got.pop(), { code: 'VALUES_LOST', count: 1 })
  t.deepEqual(got, [1, 2, 'done', 3, 4])
  t.is(letters.length, 1)
})

test('into rejects an unknown option', async (t) => {
  const { sink } = await startSink()

  t.throws(() => into(sink, 'value', { errors: 'failed' } as object), { message: /into: .*did you mean "error"/ })
})

type Loose = Ref<Record<string, (payload?: unknown) => void>>

const fragile = actor('fragile', () => ({
  fail: (): void => {
    throw new Error('on purpose')
  },
}))

async function startQuiet() {
  const runtime = manualRuntime()
  const system = await createSystem({ name: 'a', runtime, log: false })
  return { runtime, system, stop: () => Promise.all([system.stop(), runtime.settle()]) }
}

test('events emits every event from the subscription on, then system-stopped, and then completes', async (t) => {
  const { runtime, system, stop } = await startQuiet()
  const ref = system.spawn(fragile)
  const heard: string[] = []
  ;(ref as Loose).tell('before')
  await runtime.settle()

  events(system).subscribe({ next: ({ type }) => heard.push(type), complete: () => heard.push('the end') })
  ;(ref as Loose).tell('nonsense')
  ref.tell('fail')
  await runtime.settle()
  await stop()
  ref.tell('fail')

  t.deepEqual(heard, ['dead-letter', 'actor-failed', 'system-stopped', 'the end'])
})

test('events emits only events of the given types', async (t) => {
  const { runtime, system, stop } = await startQuiet()
  const ref = system.spawn(fragile)
  const letters: string[] = []
  const both: string[] = []
  let ended = 0
  const complete = (): number => ended++
  const message$ = events(system, 'dead-letter').pipe(map(({ message }) => message))
  message$.subscribe({ next: (message) => letters.push(message), complete })
  events(system, 'dead-letter', 'actor-failed').subscribe({ next: ({ type }) => both.push(type), complete })

  ;(ref as Loose).tell('nonsense')
  ref.tell('fail')
  await runtime.settle()
  await stop()

  t.deepEqual([letters, both, ended], [['nonsense'], ['dead-letter', 'actor-failed'], 2])
})

test('unsubscribe ends the events and removes all listeners', async (t) => {
  const { runtime, system } = await startQuiet()
  const ref = system.spawn(fragile) as Loose
  const heard: string[] = []
  let listeners = 0
  const { subscribe } = system.events
  system.events.subscribe = (listener) => {
    const leave = subscribe.call(system.events, listener)
    listeners++
    return () => {
      listeners--
      leave()
    }
  }

  const subscription = events(system).subscribe(({ type }) => heard.push(type))
  const first = firstValueFrom(events(system, 'dead-letter'))
  t.is(listeners, 4)
  ref.tell('nonsense')
  await runtime.settle()
  subscription.unsubscribe()
  ref.tell('nonsense')
  await runtime.settle()

  t.is((await first).reason, 'unhandled')
  t.deepEqual([heard, listeners], [['dead-letter'], 0])
})

test('events completes at once on a stopped system', async (t) => {
  const { system, stop } = await startQuiet()
  await stop()
  const heard: string[] = []

  events(system).subscribe({ next: ({ type }) => heard.push(type), complete: () => heard.push('the end') })

  t.deepEqual(heard, ['the end'])
})

// With other nodes: packages/core/src/cluster/services.test.ts.
test('peers emits one empty list on a node without connections, and completes when it stops', async (t) => {
  const runtime = manualRuntime()
  const system = await createSystem({ name: 'a', runtime, log: false })
  const heard: unknown[] = []

  peers(system).subscribe({ next: (list) => heard.push(list), complete: () => heard.push('the end') })
  t.deepEqual(heard, [[]])
  void system.stop()
  await runtime.settle()

  t.deepEqual(heard, [[], 'the end'])
})

test('untilStopped completes an Observable when the system stops, unless it has completed before', async (t) => {
  const runtime = manualRuntime()
  const system = await createSystem({ name: 'a', runtime, log: false })
  const heard: unknown[] = []
  const listen = (name: string) => ({
    next: (value: unknown) => heard.push(`${name} ${value}`),
    complete: () => heard.push(`${name} ended`),
  })

  of(1).pipe(untilStopped(system)).subscribe(listen('one'))
  EMPTY.pipe(untilStopped(system)).subscribe(listen('none'))
  NEVER.pipe(untilStopped(system)).subscribe(listen('never'))
  interval(10, systemScheduler(system)).pipe(untilStopped(system)).subscribe(listen('tick'))
  await runtime.advance(15)
  void system.stop()
  await runtime.settle()
  NEVER.pipe(untilStopped(system)).subscribe(listen('late'))
  await runtime.advance(100)

  t.deepEqual(heard, ['one 1', 'one ended', 'none ended', 'tick 0', 'never ended', 'tick ended', 'late ended'])
})

async function startLogged() {
  const runtime = manualRuntime()
  const lines: string[] = []
  const system = await createSystem({
    name: 'a',
    runtime,
    log: (level, _path, message, data) => void (level === 'error' && lines.push(`error ${message}: ${String(data)}`)),
  })
  const deaf = system.spawn(actor('deaf', () => ({}))) as Ref<Record<string, () => void>>
  const happen = async (): Promise<void> => {
    deaf.tell('nonsense')
    await runtime.settle()
  }
  return { runtime, system, lines, happen }
}

const boom = (): never => {
  throw new Error('boom')
}

test('an error in a listener goes to the log, and all listeners continue', async (t) => {
  const { system, lines, happen } = await startLogged()
  let heard = 0
  events(system).subscribe(boom)
  events(system)
    .pipe(
      map(({ type }) => type),
      share(),
    )
    .subscribe({ next: boom })
  events(system).subscribe(() => heard++)

  await happen()
  await happen()

  t.is(heard, 2)
  t.deepEqual(lines, Array(4).fill('error a subscriber of an Observable threw an error: Error: boom'))
})

test('errors in listeners for complete and error go to the log, and so does an error without a listener', async (t) => {
  const { system, lines } = await startLogged()
  const failing = throwError(() => new Error('the source')).pipe(untilStopped(system))

  of(1).pipe(untilStopped(system)).subscribe({ complete: boom })
  failing.subscribe({ error: boom })
  failing.subscribe(() => {})
  failing.subscribe()

  t.deepEqual(lines, [
    'error a subscriber of an Observable threw an error: Error: boom',
    'error a subscriber of an Observable threw an error: Error: boom',
    'error an Observable failed and has no error handler: Error: the source',
    'error an Observable failed and has no error handler: Error: the source',
  ])
})

test('an operator that throws ends only its own subscription, with an error', async (t) => {
  const { system, lines, happen } = await startLogged()
  const errors: unknown[] = []
  let heard = 0
  events(system)
    .pipe(map(boom))
    .subscribe({ error: (error) => errors.push(error.message) })
  events(system).subscribe(() => heard++)

  await happen()
  await happen()

  t.deepEqual([errors, heard, lines], [['boom'], 2, []])
})

test('a listener can be a function, an object, or an instance with methods that use this', async (t) => {
  const { system, lines } = await startLogged()
  const heard: string[] = []
  class Collector implements Observer<number> {
    readonly #heard = heard
    next(value: number): void {
      this.#heard.push(`next ${value}`)
    }
    error(): void {}
    complete(): void {
      this.#heard.push('complete')
    }
  }
  const source = of(1).pipe(untilStopped(system))

  source.subscribe(new Collector())
  source.subscribe((value) => heard.push(`function ${value}`))
  source.subscribe({ complete: () => heard.push('object') })
  source.subscribe(null)
  await source.forEach((value) => void heard.push(`forEach ${value}`))
  await t.throwsAsync(source.forEach(boom), { message: 'boom' })

  t.deepEqual(heard, ['next 1', 'complete', 'function 1', 'object', 'forEach 1'])
  t.deepEqual(lines, [])
})

async function startScheduler(log: LogSink | false = false) {
  const runtime = manualRuntime()
  const system = await createSystem({ name: 'a', runtime, log })
  const scheduler = systemScheduler(system)
  const got: unknown[] = []
  const note = (value: unknown): void => void got.push([value, system.clock.now()])
  return { runtime, system, scheduler, got, note }
}

test('interval, timer and delay run on the time of the system', async (t) => {
  const { runtime, scheduler, got, note } = await startScheduler()

  interval(100, scheduler).pipe(take(3)).subscribe(note)
  timer(50, scheduler).subscribe(() => note('timer'))
  of('delayed').pipe(delay(120, scheduler)).subscribe(note)
  await runtime.advance(99)
  t.deepEqual(got, [['timer', 50]])
  await runtime.advance(10_000)

  t.deepEqual(got.slice(1), [
    [0, 100],
    ['delayed', 120],
    [1, 200],
    [2, 300],
  ])
})

test('debounceTime and throttleTime run on the time of the system', async (t) => {
  const { runtime, scheduler, got, note } = await startScheduler()
  const source = new Subject<string>()
  source.pipe(debounceTime(100, scheduler)).subscribe((value) => note(`debounced ${value}`))
  source.pipe(throttleTime(100, scheduler)).subscribe((value) => note(`throttled ${value}`))

  for (const value of ['a', 'b', 'c']) {
    source.next(value)
    await runtime.advance(60)
  }
  await runtime.advance(1_000)

  t.deepEqual(got, [
    ['throttled a', 0],
    ['throttled c', 120],
    ['debounced c', 220],
  ])
})

test('timeout runs on the time of the system, with a delay or a date', async (t) => {
  const { runtime, scheduler, got, note } = await startScheduler()
  const silent = new Subject<never>()
  const toLate = { with: () => throwError(() => new Error('too late')), scheduler }
  const error = (thrown: Error): void => note(thrown.message)

  silent.pipe(timeout({ ...toLate, each: 30 })).subscribe({ error })
  silent.pipe(timeout({ ...toLate, first: new Date(scheduler.now() + 70) })).subscribe({ error })
  await runtime.advance(1_000)

  t.deepEqual(got, [
    ['too late', 30],
    ['too late', 70],
  ])
})

test('now is the time since 1970, advances with the system, and ignores changes of the wall clock', async (t) => {
  const runtime = manualRuntime()
  let setMs = 0
  const { now, wall } = runtime.clock
  const clock = { now, wall: () => wall() + setMs }
  const system = await createSystem({ name: 'a', runtime: { ...runtime, clock }, log: false })
  const scheduler = systemScheduler(system)
  const startMs = wall()
  const stamps: number[] = []
  const stamp = (): void => {
    of(1)
      .pipe(
        timestamp(scheduler),
        map((stamped) => stamped.timestamp),
      )
      .subscribe((ms) => stamps.push(ms - startMs))
  }

  stamp()
  await runtime.advance(40)
  setMs = -5_000_000
  stamp()

  t.deepEqual(stamps, [0, 40])
})

test('an action passes its state on, can schedule itself again, and stops when unsubscribed', async (t) => {
  const { runtime, scheduler, got, note } = await startScheduler()
  const countDown = function (this: SchedulerAction<number>, left: number): void {
    note(left)
    if (left > 0) this.schedule(left - 1, 10)
  }

  scheduler.schedule(countDown, 5, 2)
  scheduler.schedule(() => note('at once'))
  const twice = scheduler.schedule(() => note('twice'), 15) as SchedulerAction<unknown>
  twice.schedule(undefined, 18)
  const ended = scheduler.schedule(countDown, 30, 5)
  await runtime.advance(45)
  ended.unsubscribe()
  twice.unsubscribe()
  twice.schedule(undefined, 1)
  await runtime.advance(1_000)

  t.deepEqual(got, [
    ['at once', 0],
    [2, 5],
    [1, 15],
    ['twice', 18],
    [0, 25],
    [5, 30],
    [4, 40],
  ])
})

test('an error in scheduled work goes to the log, and the work is not repeated', async (t) => {
  const lines: string[] = []
  const { runtime, scheduler, note, got } = await startScheduler((_level, _path, message, data) => {
    lines.push(`${message}: ${String(data)}`)
  })

  const failing = scheduler.schedule(function (this: SchedulerAction<unknown>) {
    this.schedule(undefined, 10)
    throw new Error('on purpose')
  }, 10)
  scheduler.schedule(() => note('still here'), 10)
  await runtime.advance(100)

  t.deepEqual(lines, ['a system.after callback failed: Error: on purpose'])
  t.deepEqual([got, failing.closed], [[['still here', 10]], true])
})

test('scheduled work does not run after the system has stopped', async (t) => {
  const { runtime, system, scheduler, got, note } = await startScheduler()
  interval(10, scheduler).subscribe(note)
  await runtime.advance(15)

  void system.stop()
  await runtime.settle()
  scheduler.schedule(() => note('late'), 1)
  await runtime.advance(1_000)

  t.deepEqual(got, [[0, 10]])
})
