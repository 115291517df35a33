import { actor, protocol, type Ref, SeededRandom, tellAll } from '@troupe/core'
import type { Assertions, TestFunction } from '@troupe/core/testing'
import { behaviourContract } from '@troupe/core/testing/internal'
import { slowTest, times } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import * as fc from 'fast-check'
import { operations } from '../checkers/history.ts'
import { drawLinks } from '../nemesis/draw-links.ts'
import { counting } from '../testing/counting.ts'
import { crashClass } from './crash-class.ts'
import { EventLoop } from './event-loop.ts'
import { EventQueue, type Queued } from './event-queue.ts'
import { Host, type Uncaught } from './host.ts'
import { Process } from './process.ts'
import { scenario } from './scenario.ts'
import { simulate } from './simulate.ts'
import type { SimulatedNode } from './simulated-node.ts'
import { simulatedRuntime } from './simulated-runtime.ts'
import { LivelockError, NoNodeError, NotInTimeError, ViolationError } from './simulation-error.ts'
import { Trace } from './trace.ts'
import { VirtualClock } from './virtual-clock.ts'
import { World } from './world.ts'

interface Store {
  put: (value: number) => void
  get: () => number
}
const Store = protocol<Store>('store')
const store = actor(Store, () => {
  let kept = 0
  return {
    put: (value) => {
      kept = value
    },
    get: () => kept,
  }
})

/** A node without a system, with a log of what its program did and when. */
function addProgram(world: World, program: (node: SimulatedNode) => unknown): void {
  world.add('a', program)
}

/** Two nodes. The store of `b` is kept in memory only. */
async function pair(): Promise<World> {
  const world = new World({ seed: 3 })
  world.add('a', (node) => node.createSystem({ seeds: node.others }))
  world.add('b', async (node) => {
    const system = await node.createSystem()
    system.register(Store, system.spawn(store))
  })
  await world.start()
  return world
}

function systemOf(world: World, name: string) {
  return world.nodes.get(name)!.system
}

test('a world accepts a whole number or a text as seed, and rejects unknown options', (t) => {
  t.throws(() => new World({ seed: 0.5 }), { code: 'INVALID_OPTION', message: /seed/ })
  t.throws(() => new World({ sed: 1 } as object), { code: 'UNKNOWN_OPTION', message: /did you mean "seed"/ })
})

test('nodes connect to each other, and a crashed one restarts without its memory', async (t) => {
  const world = await pair()
  const found = await world.during(systemOf(world, 'a').find(Store))
  found.tell('put', 5)
  t.is(await world.during(found.ask('get')), 5)

  world.crash('b')
  t.deepEqual([...world.nodes.keys()], ['a'])
  await t.throwsAsync(world.during(found.ask('get', undefined, { timeoutMs: 2_000 })))
  const reborn = await world.during(world.boot('b'))
  const isBack = (): boolean => systemOf(world, 'a').peers.some(({ uid }) => uid === reborn.system.uid)
  await world.until('no connection', isBack)

  const again = await world.during(systemOf(world, 'a').find(Store))
  t.is(await world.during(again.ask('get')), 0)
  t.is(reborn.incarnation, 2)
})

test('notes of a node are in the history with their time, survive its crash, and change the hash of the run', async (t) => {
  const run = async (value: string): Promise<World> => {
    const world = new World()
    addProgram(world, (node) => void node.runtime.scheduler.after(10, () => node.note(value, { n: node.incarnation })))
    await world.start()
    await world.advance(20)
    world.crash('a')
    await world.start()
    await world.advance(20)
    return world
  }
  const world = await run('seen')

  const note = { process: 'a:notes', type: 'info', f: 'seen' } as const
  t.deepEqual(world.history, [
    { ...note, value: { n: 1 }, at: 10 },
    { ...note, value: { n: 2 }, at: 30 },
  ])
  t.deepEqual(operations(world.history), [])
  t.is((await run('seen')).trace.hash, world.trace.hash)
  t.not((await run('heard')).trace.hash, world.trace.hash)
})

test('a crashed node runs neither its pending work nor later work', async (t) => {
  const world = new World()
  const done: string[] = []
  addProgram(world, ({ runtime: { scheduler } }) => {
    scheduler.after(10, () => done.push('early'))
    scheduler.after(20, () => done.push('late'))
    scheduler.after(15, () => {
      scheduler.defer(() => done.push('deferred'))
      scheduler.yield(() => done.push('yielded'))
      world.crash('a')
      scheduler.defer(() => done.push('deferred by the dead'))
      scheduler.yield(() => done.push('yielded by the dead'))
      scheduler.after(1, () => done.push('a timer of the dead'))
    })
  })

  await world.start()
  await world.advance(100)

  t.deepEqual(done, ['early'])
})

test('a paused node runs nothing until it is resumed, then all in order, and its clock has jumped', async (t) => {
  const world = new World()
  const ticks: [n: number, atMs: number][] = []
  let bornMs = 0
  addProgram(world, ({ runtime: { clock, scheduler } }) => {
    bornMs = clock.now()
    for (let n = 1; n <= 5; n++) scheduler.after(10 * n, () => ticks.push([n, clock.now() - bornMs]))
  })
  await world.start()
  await world.advance(15)

  world.pause('a')
  await world.advance(100)
  t.is(ticks.length, 1)
  world.resume('a')
  await world.advance(1)

  const rounded = ticks.map(([n, atMs]) => [n, Math.round(atMs)])
  t.deepEqual(rounded, [
    [1, 10],
    [2, 115],
    [3, 115],
    [4, 115],
    [5, 115],
  ])
})

test('a resumed node reads the messages that have arrived before its deadlines expire, in either mode', async (t) => {
  for (const mode of ['fifo', 'explore'] as const) {
    const world = new World({ seed: 3, mode, network: {} })
    world.add('a', (node) => node.createSystem({ seeds: node.others, heartbeatMs: 100 }))
    world.add('b', async (node) => {
      const system = await node.createSystem({ disconnectGraceMs: 60_000 })
      system.register(Store, system.spawn(store))
    })
    await world.start()
    const lost: string[] = []
    systemOf(world, 'a').events.subscribe((event) => {
      if (event.type === 'peer-lost') lost.push(event.why)
    })
    const far = await world.during(systemOf(world, 'a').find(Store))
    const asks: Promise<unknown>[] = []
    // Each message has a frame of its own.
    for (let i = 0; i < 20; i++) {
      world.at(world.nowMs + i, () => asks.push(far.ask('get', undefined, { timeoutMs: 300 })))
    }
    await world.advance(20)

    world.pause('a')
    await world.advance(700)
    world.resume('a')

    t.deepEqual(await world.during(Promise.all(asks)), new Array(20).fill(0), mode)
    t.deepEqual(lost, [], mode)
  }
})

test('late work runs before work that is due now, on slow and on resumed nodes, in either mode', async (t) => {
  for (const mode of ['fifo', 'explore'] as const) {
    for (const delay of ['slow', 'pause'] as const) {
      const world = new World({ mode })
      const ticks: number[] = []
      addProgram(world, ({ runtime: { scheduler } }) => {
        for (const atMs of [20, 1, 2, 15, 21]) scheduler.after(atMs, () => ticks.push(atMs))
      })
      // Scheduled before the node exists, so it is the first turn of that instant.
      world.at(20, () => world.resume('a'))
      await world.start()
      if (delay === 'slow') world.slow('a', 10)
      else world.pause('a')
      await world.advance(200)

      t.deepEqual(ticks, [1, 2, 15, 20, 21], `${mode}, ${delay}`)
    }
  }
})

test('each turn of a slow node delays the later ones, which keep their order', async (t) => {
  const world = new World()
  const ticks: string[] = []
  addProgram(world, ({ runtime: { scheduler } }) => {
    for (const name of ['first', 'second', 'third']) {
      scheduler.after(100 + ticks.length, () => ticks.push(`${name} ${world.nowMs}`))
    }
  })
  await world.start()
  world.slow('a', 7)
  await world.advance(200)

  t.deepEqual(
    ticks.map((tick) => tick.split(' ')[1]),
    ['100', '107', '114'],
  )
})

test('a disk keeps synced data through a crash, and loses everything by a wipe', async (t) => {
  const world = new World()
  const found: number[] = []
  addProgram(world, async ({ disk, incarnation }) => {
    const file = await disk.open('log')
    found.push(file.sizeBytes)
    await file.append(new Uint8Array(10).fill(incarnation))
    await file.sync()
    await disk.sync()
  })

  await world.start()
  world.crash('a')
  await world.start()
  world.wipe('a')
  await world.start()

  t.deepEqual(found, [0, 10, 0])
})

test('a process that exits is restarted after its delay, unless another fault has hit it', async (t) => {
  const world = new World({ restartMs: 1_000 })
  const starts: number[] = []
  addProgram(world, async (node) => {
    starts.push(world.nowMs)
    if (node.incarnation === 1) node.exit('tired')
    // It opens a file on a disk that fails.
    if (node.incarnation === 2) await node.disk.open('log').then((file) => file.append(new Uint8Array(10)))
  })
  world.setDisk('a', { failedWritePerMillion: 1_000_000 })

  void world.boot('a')
  await world.advance(1_500)
  world.setDisk('a', { failedWritePerMillion: 0 })
  await world.advance(5_000)
  t.deepEqual(starts.map(Math.floor), [0, 1_000, 2_000])

  world.nodes.get('a')!.exit('tired again')
  world.crash('a')
  await world.advance(5_000)
  t.is(starts.length, 3)
  t.deepEqual([...world.nodes.keys()], [])
})

test('process.exit ends the simulated process alone', async (t) => {
  const world = new World({ restartMs: 1_000 })
  const steps: string[] = []
  addProgram(world, async ({ incarnation, runtime }) => {
    steps.push(`start ${incarnation}`)
    if (incarnation === 1) process.exit(1)
    runtime.scheduler.after(100, () => {
      if (incarnation === 2) process.exit()
      steps.push('goes on')
    })
  })

  void world.boot('a')
  await world.advance(5_000)

  t.deepEqual(steps, ['start 1', 'start 2', 'start 3', 'goes on'])
})

slowTest(
  'a node with exitWhenDown ends its process when its side of a partition stops, and is started again',
  async (t) => {
    const world = new World({ restartMs: 1_000 })
    for (const name of ['a', 'b', 'c'])
      world.add(name, (node) =>
        node.createSystem({ seeds: node.others, membership: { minMembers: 2 }, exitWhenDown: true, log: false }),
      )
    await world.start()
    await world.advance(10_000)

    world.network.partition([['a'], ['b', 'c']])
    await world.advance(20_000)
    world.network.heal()
    await world.advance(20_000)

    t.true(world.nodes.get('a')!.incarnation > 1)
    t.is(world.nodes.get('b')!.incarnation, 1)
    t.deepEqual(
      systemOf(world, 'a')
        .members.filter(({ state }) => state === 'up')
        .map(({ name }) => name)
        .sort(),
      ['a', 'b', 'c'],
    )
  },
)

test('clocks of processes differ, except in fifo mode', async (t) => {
  const show = async (mode: 'fifo' | 'explore'): Promise<number[]> => {
    const world = new World({ mode })
    const shown: number[] = []
    for (const name of ['a', 'b']) world.add(name, ({ runtime }) => shown.push(runtime.clock.now()))
    await world.start()
    return shown
  }

  const [a, b] = await show('explore')
  t.not(a, b)
  t.deepEqual(await show('fifo'), [0, 0])
})

test('the clock of one node can be set, and made to run too fast', async (t) => {
  const world = new World({ mode: 'fifo' })
  for (const name of ['a', 'b']) world.add(name, () => {})
  await world.start()
  const clockOf = (name: string) => world.nodes.get(name)!.runtime.clock

  world.setClock('a', { stepMs: -1_000, driftPpm: 500 })
  await world.advance(10_000)

  t.is(clockOf('a').now() - clockOf('b').now(), 5)
  t.is(clockOf('a').wall() - clockOf('b').wall(), -995)
})

test('a version that is given at a start stays', async (t) => {
  const world = new World()
  const versions: string[] = []
  addProgram(world, ({ version }) => versions.push(version))

  await world.start()
  world.crash('a')
  await world.during(world.boot('a', '2'))
  world.crash('a')
  await world.start()

  t.deepEqual(versions, ['1', '2', '2'])
})

test('all promises settle before time advances, after all deferred work', async (t) => {
  const world = new World()
  const order: string[] = []
  addProgram(world, async ({ runtime: { scheduler } }) => {
    scheduler.after(0, () => order.push('timer'))
    scheduler.yield(() => order.push('yield'))
    scheduler.defer(() => order.push('defer'))
    for (let i = 0; i < 50; i++) await null
    order.push('promises')
  })

  await world.start()
  await world.advance(1)

  t.deepEqual(order.slice(0, 2), ['promises', 'defer'])
  t.deepEqual(order.slice(2).toSorted(), ['timer', 'yield'])
})

test('until rejects after its time limit', async (t) => {
  const world = new World()

  await t.throwsAsync(
    world.until('no miracle', () => false, 500),
    { instanceOf: NotInTimeError, message: /no miracle within 500 ms/ },
  )
  await t.throwsAsync(world.during(new Promise(() => {}), 500), { instanceOf: NotInTimeError })
  t.is(world.nowMs, 1_000)
})

test('a step rejects with an uncaught error', async (t) => {
  const world = new World()
  addProgram(world, ({ runtime }) => runtime.scheduler.after(50, () => void Promise.reject(new TypeError('oops'))))
  await world.start()

  await t.throwsAsync(world.advance(100), {
    instanceOf: ViolationError,
    message: /TypeError at world\.test\.ts:\d+" at \d+ ms on a: .*oops/,
  })
})

test('an unknown node is an error that names it', async (t) => {
  const world = new World()
  addProgram(world, () => {})
  await world.start()

  t.throws(() => world.crash('b'), { instanceOf: NoNodeError, message: /no machine b; the machines are a/ })
  t.throws(() => world.add('a', () => {}), { instanceOf: NoNodeError })
  t.throws(() => systemOf(world, 'a'), { instanceOf: NoNodeError, message: /has no system/ })
})

test('a turn cannot advance time', async (t) => {
  const world = new World()
  let refused: unknown
  world.at(1, () => {
    world.run(5).catch((error) => {
      refused = error
    })
  })

  await world.run(2)

  t.regex(String(refused), /already running/)
})

interface Ear {
  hear: (word: unknown) => void
}
const Ear = protocol<Ear>('ear')

const endless = {
  get word(): string {
    for (;;);
  },
}

function* withoutEnd(ear: Ref<Ear>): Generator<Ref<Ear>> {
  yield ear
  for (;;);
}

slowTest('an encoding that was cut off does not affect later runs [real time]', async (t) => {
  const { hash } = await simulate({ scenario: counting, seed: 1 })
  const ways: Readonly<Record<string, (ear: Ref<Ear>) => void>> = {
    plain: (ear) => ear.tell('hear', endless),
    // A message with a ref is encoded by the library.
    any: (ear) => ear.tell('hear', { ear, endless }),
    // As large as the payloads of the other messages.
    shared: (ear) => tellAll(withoutEnd(ear), 'hear', 1),
  }
  for (const [way, tell] of Object.entries(ways)) {
    const hanging = scenario({
      name: 'hanging',
      nodes: 2,
      faults: false,
      durationMs: 5_000,
      async start(node) {
        const system = await node.createSystem({ seeds: node.others })
        if (node.name === 'n1') system.register(Ear, system.spawn(actor(Ear, () => ({ hear: () => {} }))))
        else void system.find(Ear, { timeoutMs: 4_000 }).then(tell)
      },
    })

    const cutOff = await simulate({ scenario: hanging, seed: 1, turnLimitMs: 100 })
    const next = await simulate({ scenario: counting, seed: 1 })

    t.like(cutOff.violations, [{ name: 'livelock' }], way)
    t.is(next.hash, hash, way)
  }
})

const SEEDS = times(1, 4)

/** The world of the current test. */
let current: World | null = null

/**
 * Runs the promise of a test once per seed, in a turn of a world of its own. Everything that it waits for takes virtual
 * time, and the seed decides the latencies and the order of turns.
 */
function withEachSeed(keep: (t: Assertions) => Promise<void>): (t: Assertions) => Promise<void> {
  return async (t) => {
    for (let seed = 1; seed <= SEEDS; seed++) {
      // The suite reports after some real time what it is waiting for. That is not part of the run.
      const world = new World({ seed, trap: false, network: drawLinks(new SeededRandom(seed), false) })
      const kept = new Promise<void>((resolve) =>
        world.at(0, () => {
          current = world
          resolve(keep(t))
        }),
      )
      await world.during(kept, 600_000)
    }
  }
}

const overSeeds: TestFunction = Object.assign(
  (title: string, keep: (t: Assertions) => Promise<void>) => test(title, withEachSeed(keep)),
  { skip: (title: string, keep: (t: Assertions) => Promise<void>) => test.skip(title, withEachSeed(keep)) },
)

behaviourContract(overSeeds, 'simulated', async () => {
  const world = current!
  world.add('there', (node) => node.createSystem())
  world.add('here', (node) => node.createSystem())
  const [there, here] = await Promise.all([world.boot('there'), world.boot('here')])
  await here.system.connect(there.address)
  return {
    here: here.system,
    there: there.system,
    encoded: true,
    close: async () => void (await Promise.all([here.system.stop(), there.system.stop()])),
  }
})

interface Outcome {
  readonly order: string
  readonly hash: string
  readonly faults: string[]
}

/** Turns, deferred tasks and promises of one process that trigger one another. Some of them fail. */
async function run(drainsJobs: boolean): Promise<Outcome> {
  const trace = new Trace(false)
  const faults: string[] = []
  const host = new Host({ onAmbientCall: () => {}, services: null }, drainsJobs)
  const loop = new EventLoop(trace, (error, what) => faults.push(`${what} ${String(error)}`), host)
  const random = new SeededRandom(5)
  const process = new Process('a', 1, new VirtualClock(loop, 0), random.stream('ties'))
  const { scheduler } = simulatedRuntime(loop, process, random, true)
  let order = ''
  const turn = (name: string): void => {
    order += name
    scheduler.defer(() => {
      order += 'd'
      void Promise.resolve().then(() => {
        order += 'p'
      })
    })
    void wait(name)
    if (name === '5') throw new Error('turn')
  }
  const wait = async (name: string): Promise<void> => {
    for (let i = 0; i < 3; i++) await null
    order += 'w'
    if (name === '7') throw new Error('promise')
  }
  for (let i = 0; i < 10; i++) scheduler.after(i % 3, () => turn(String(i)))
  await loop.run(10_000, () => false)
  return { order, hash: trace.hash, faults }
}

test('the event loop of the host gets a turn after 50 ms of work, however long turns take', async (t) => {
  let nowMs = 0
  const bursts: number[] = []
  class Timed extends Host {
    override nowMs(): number {
      return nowMs
    }
    override hold(uncaught: Uncaught, burst: () => boolean): Promise<void> {
      return super.hold(uncaught, () => {
        const startMs = nowMs
        const isOver = burst()
        bursts.push(nowMs - startMs)
        return isOver
      })
    }
  }
  const loop = new EventLoop(new Trace(false), () => t.fail(), new Timed(null))
  const process = new Process('a', 1, new VirtualClock(loop, 0), null)
  for (let i = 0; i < 1_000; i++)
    loop.at(process, i, () => {
      nowMs += i < 500 ? 0.01 : 200
    })

  await loop.run(10_000, () => false)

  // If turns suddenly become long, the next check notices it, at most 64 turns later.
  const heavy = bursts.filter((tookMs) => tookMs > 250)
  t.true(heavy.length <= 1 && bursts.length > 400, `${bursts.length} bursts, ${heavy}`)
})

test('where promise jobs cannot run synchronously, turns of the host run them, one turn at a time', async (t) => {
  const fast = await run(true)
  let slow = await run(false)
  // All code on this thread shares the turns of the host, so a system of another test file may stop in between.
  for (let again = 0; again < 20 && slow.faults.some((fault) => fault.includes('AmbientCallError')); again++) {
    slow = await run(false)
  }

  t.deepEqual(slow, fast)
  t.is(fast.order.length, 10 * 4)
  t.deepEqual(fast.faults.toSorted(), ['uncaught-exception Error: turn', 'unhandled-rejection Error: promise'])
})

interface Event extends Queued {
  readonly time: number
  readonly tie: number
  readonly id: number
}

type Step = { readonly add: readonly [time: number, tie: number] } | { readonly remove: number } | 'take'

const step = fc.oneof<fc.Arbitrary<Step>[]>(
  fc.record({ add: fc.tuple(fc.nat(20), fc.nat(2)) }),
  fc.record({ add: fc.tuple(fc.nat(20), fc.nat(2)) }),
  fc.record({ remove: fc.nat(1_000) }),
  fc.constant('take'),
)

test('the event queue returns events by time, then tie, then insertion, also after removals', async (t) => {
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 200 }), (steps) => {
      const queue = new EventQueue<Event>()
      let reference: Event[] = []
      let id = 0
      for (const each of steps) {
        if (each === 'take') {
          reference.sort((a, b) => a.time - b.time || a.tie - b.tie || a.id - b.id)
          t.is(queue.nextTime, reference[0]?.time ?? Number.POSITIVE_INFINITY)
          t.is(queue.take(), reference.shift() ?? null)
        } else if ('add' in each) {
          const [time, tie] = each.add
          const event = { time, tie, id: id++, slot: -1 }
          reference.push(event)
          queue.add(event, time, tie)
        } else if (reference.length > 0) {
          const removed = reference[each.remove % reference.length]!
          queue.remove(removed)
          queue.remove(removed)
          reference = reference.filter((event) => event !== removed)
        }
        t.is(queue.size, reference.length)
      }
    }),
  )
})

test('the event queue grows, and accepts returned events again', (t) => {
  const queue = new EventQueue<Queued>()
  const events = Array.from({ length: 1_000 }, () => ({ slot: -1 }))

  for (let round = 0; round < 3; round++) {
    for (const [i, event] of events.entries()) queue.add(event, (i * 7_919) % 1_000, 0)
    const times: number[] = []
    for (let time = queue.nextTime; queue.take() !== null; time = queue.nextTime) times.push(time)

    t.deepEqual(
      times,
      Array.from({ length: 1_000 }, (_, i) => i),
    )
  }
})

test('a clock drifts by 1 us a second for each ppm, and does not jump when the drift changes', (t) => {
  const world = { nowUs: 0 }
  const clock = new VirtualClock(world, 500)
  clock.drift(200)

  world.nowUs = 10_000_000
  t.is(clock.nowUs, 500 + 10_000_000 + 2_000)
  clock.drift(-100)
  t.is(clock.nowUs, 10_002_500)
  world.nowUs = 20_000_000
  t.is(clock.now(), 20_001.5)
})

test('the wall clock begins in 2020, can be set separately, and drifts with the monotonic clock', (t) => {
  const world = { nowUs: 5_000_000 }
  const clock = new VirtualClock(world, 77)
  t.is(clock.wall(), Date.UTC(2020, 0, 1) + 5_000)

  clock.step(-3_000)
  clock.drift(1_000)
  world.nowUs += 2_000_000

  t.is(clock.wall(), Date.UTC(2020, 0, 1) + 5_000 - 3_000 + 2_002)
  t.is(clock.nowUs, 77 + 2_002_000)
})

test('a delay ends at its time on the clock of the node, at most 3 us late', async (t) => {
  const delays = fc.tuple(fc.integer({ min: -100_000, max: 100_000 }), fc.nat(10_000_000), fc.nat(10_000_000))
  await fc.assert(
    fc.property(delays, ([ppm, startUs, delayUs]) => {
      const world = { nowUs: 0 }
      const clock = new VirtualClock(world, 0)
      clock.drift(ppm)
      world.nowUs = startUs
      const before = clock.nowUs

      world.nowUs += clock.worldUs(delayUs)

      const passedUs = clock.nowUs - before
      return passedUs >= delayUs - 1 && passedUs <= delayUs + 2
    }),
  )
  t.pass()
})

test('a turn that polls the clock for ever is an error', (t) => {
  const clock = new VirtualClock({ nowUs: 0 }, 0)

  t.throws(
    () => {
      for (;;) clock.now()
    },
    { instanceOf: LivelockError, message: /cannot advance/ },
  )
})

function failed(name: string, stack: string): Error {
  return Object.assign(new Error('of one run'), { name, stack: `${name}: of one run\n${stack}` })
}

test('a crash is classified by its error class and the first function of the user on the stack', (t) => {
  const frames = [
    '    at node:internal/process/task_queues:95:5',
    '    at JSON.parse (<anonymous>)',
    '    at EventLoop.run (file:///home/me/node_modules/@troupe/testkit/dist/simulation/event-loop.js:7:1)',
    '    at Store.put [as handler] (/home/me/app/src/store.ts:12:3)',
    '    at Other.call (/home/me/app/src/other.ts:1:1)',
  ].join('\n')

  t.is(
    crashClass('uncaught-exception', failed('TypeError', frames)),
    'uncaught-exception: TypeError in Store.put (store.ts)',
  )
})

test('two bugs have two classes, in anonymous functions too, and one bug has one', (t) => {
  const at = (place: string): string => crashClass('unhandled-rejection', failed('Error', `    at async ${place}`))

  t.is(at('file:///app/a.ts:3:9'), 'unhandled-rejection: Error at a.ts:3')
  t.is(at('Object.<anonymous> (C:\\app\\a.ts:3:9)'), 'unhandled-rejection: Error at a.ts:3')
  t.not(at('file:///app/a.ts:3:9'), at('file:///app/a.ts:4:9'))
  t.not(at('f (file:///app/a.ts:3:9)'), at('g (file:///app/a.ts:3:9)'))
  t.is(at('f (file:///app/a.ts:3:9)'), at('f (file:///app/a.ts:5:2)'))
})

test('an error with a code is classified by the code, and a thrown value by its type', (t) => {
  const error = Object.assign(failed('AskError', '    at f (/app/a.ts:1:1)'), { code: 'ASK_UNKNOWN' })

  t.is(crashClass('client', error), 'client: AskError ASK_UNKNOWN')
  t.is(crashClass('client', 'a text'), 'client: string')
  t.is(crashClass('client', failed('Error', '')), 'client: Error')
})

test('the check for livelocks passes a handler that has stashed its message', async (t) => {
  const world = new World({ seed: 1 })
  let reads = 0
  const stashing = actor(protocol<{ go: () => void }>('stashing'), (ctx) => ({
    go: () => {
      ctx.stash()
      for (; reads < 2_000; reads++) ctx.clock.now()
    },
  }))
  world.add('a', async (node) => void (await node.createSystem({ log: false })).spawn(stashing).tell('go'))
  await world.start()
  await world.advance(10)
  t.is(reads, 2_000)
})
