import { createHook } from 'node:async_hooks'
import {
  type ActorSystem,
  actor,
  createSystem,
  InvalidOptionError,
  oneForOne,
  protocol,
  type Ref,
  ReplyError,
  SeededRandom,
  type SystemEvent,
  type Terminated,
  UnknownOptionError,
} from '@troupe/core'
import { type ManualRuntime, manualRuntime } from '@troupe/core/testing'
import { slowTest } from '@troupe/test-tools/slow-suite'
import { memoryNetwork } from '@troupe/transport-memory'
import test from 'ava'
import * as fc from 'fast-check'
import { failure, type RouterStage, routerStage, Work, type Worker, workerOf } from '../../testing/router-stage.ts'
import { within } from '../../testing/within.ts'
import {
  Aperture,
  type BalancingStrategy,
  BoundedRingHash,
  balanced,
  balancer,
  type GroupTargets,
  group,
  HashBalancing,
  JumpHash,
  LeastConnections,
  Maglev,
  type PoolOptions,
  pool,
  RingHash,
  RoundRobin,
  Weighted,
  Zones,
} from '../index.ts'
import { routerContract } from './router.contract.ts'

const strategy = new LeastConnections()
const routers: Record<string, (stage: RouterStage) => Ref<Work>> = {
  pool: ({ system, definition }) => system.spawn(pool(definition, { size: 2, strategy })),
  'a group that follows': ({ system, definition }) => {
    system.register(Work, system.spawn(definition))
    return system.spawn(group({ follow: Work }, { strategy }))
  },
}

test('a request that a routee has forwarded to its pool thousands of times gets its answer', async (t) => {
  const runtime = manualRuntime()
  const system = await createSystem({ name: 'test', runtime })
  t.teardown(() => within(runtime, system.stop()))
  const Steps = protocol<{ step: (left: number) => string }>('steps')
  const routee = actor(Steps, (ctx) => ({ step: (left) => (left > 0 ? ctx.forward(steps, 'step', left - 1) : 'done') }))
  const steps: Ref<{ step: (left: number) => string }> = system.spawn(pool(routee, { size: 2, strategy }))

  t.is(await within(runtime, steps.ask('step', 5_000)), 'done')
})

for (const [name, start] of Object.entries(routers)) {
  // One after the other, or the promises of other tests would count.
  test.serial(`a routed tell makes no promise: ${name}`, async (t) => {
    const stage = await routerStage()
    const [one, hundred] = await promisesOfTells(stage, start(stage))

    t.true(one > 0, 'the test itself makes some')
    t.is(hundred, one)
  })
}

/** How many promises one tell makes on its way through a router that has begun, and how many a hundred make. */
async function promisesOfTells({ runtime }: RouterStage, router: Ref<Work>): Promise<[one: number, hundred: number]> {
  await within(runtime, router.ask('who'))
  const send = async (notes: number): Promise<void> => {
    for (let i = 0; i < notes; i++) router.tell('note', '')
    await runtime.settle()
  }
  // The first drain with a hook makes one more promise, by which it notices the hook.
  await promisesMade(() => send(1))
  return [await promisesMade(() => send(1)), await promisesMade(() => send(100))]
}

async function promisesMade(work: () => Promise<void>): Promise<number> {
  let made = 0
  const hook = createHook({
    init: (_id, type) => {
      made += type === 'PROMISE' ? 1 : 0
    },
  }).enable()
  await work()
  hook.disable()
  return made
}

routerContract(test, 'group of refs', ({ system, definition }, size, options) => {
  const targets = Array.from({ length: size }, () => system.spawn(definition))
  return system.spawn(group<Work>(targets, options))
})

routerContract(test, 'group that follows', ({ system, definition }, size, options) => {
  // Each has a protocol of its own: one test starts several.
  const own = { id: `work ${++protocols}` }
  for (let i = 0; i < size; i++) system.register(own, system.spawn(definition))
  return system.spawn(group<Work>({ follow: own }, options))
})
let protocols = 0

test('a group removes targets that end, and adds, weights and removes others on request', async (t) => {
  const { runtime, system, definition, workers } = await routerStage()
  const a = system.spawn(definition)
  const b = system.spawn(definition)
  const c = system.spawn(definition)
  const router = system.spawn(group<Work>([{ ref: a, weight: 2 }, b], { strategy: new Weighted() }))
  const ask = (times: number): Promise<number[]> =>
    within(runtime, Promise.all(Array.from({ length: times }, () => router.ask('who'))))

  t.deepEqual((await ask(3)).sort(), [0, 0, 1])
  await within(runtime, system.stop(a))
  t.deepEqual(await ask(2), [1, 1])
  router.tell('$add', { ref: c, weight: 3 })
  t.deepEqual((await ask(4)).sort(), [1, 2, 2, 2])
  router.tell('$remove', b)
  t.deepEqual(await ask(2), [2, 2])
  for (const wrong of [{ ref: c, weight: 0 }, { weight: 1 }, undefined]) {
    t.is((await within(runtime, failure(router.ask('$add', wrong as never)))).reason, 'refused')
  }
  t.deepEqual(await ask(1), [2])
  router.tell('$add', b)
  t.deepEqual((await ask(4)).sort(), [1, 2, 2, 2], 'a ref alone has the weight 1')
  t.is(workers.length, 3)
})

test('a group that stops still relays the answers in flight', async (t) => {
  for (const strategy of [new RoundRobin(), new LeastConnections()]) {
    const { runtime, system, definition, workers } = await routerStage()
    const router = system.spawn(group<Work>([system.spawn(definition)], { strategy }))
    const answer = router.ask('run', 'job')
    await runtime.settle()

    const stopped = system.stop(router)
    await runtime.settle()
    workers[0]!.running.get('job')!.resolve('done')
    t.is(await within(runtime, answer), 'done', strategy.name)
    await within(runtime, stopped, 1)
  }
})

test('a group without registered routees rejects at once, and routes as soon as one registers', async (t) => {
  const { runtime, system, definition } = await routerStage()
  const router = system.spawn(group({ follow: Work }, { strategy: new RoundRobin() }))

  const early = failure(router.ask('who'))
  await runtime.settle()
  t.is((await early).reason, 'refused')

  const worker = system.spawn(definition)
  system.register(Work, worker)
  t.is(await within(runtime, router.ask('who')), 0)
  await within(runtime, system.stop(worker))
  t.is((await within(runtime, failure(router.ask('who')))).reason, 'refused')
})

test('a group does not route to itself when it is registered under the protocol that it follows', async (t) => {
  const { runtime, system, definition } = await routerStage()
  const router = system.spawn(group({ follow: Work }, { strategy: new RoundRobin() }))
  system.register(Work, router)
  system.register(Work, system.spawn(definition))

  t.deepEqual(await within(runtime, Promise.all([router.ask('who'), router.ask('who')])), [0, 0])
})

for (const kind of ['balancer', 'group', 'balancer and group'])
  test(`registered followers of a protocol do not send requests to each other: ${kind}`, async (t) => {
    const { runtime, here, there, workersHere, workersThere } = await twoNodes()
    let handled = 0
    const options = { strategy: new RoundRobin(), key: () => String(++handled) }
    const fronts = [here, here, there].map((system, i) => {
      const isBalancer = kind === 'balancer' || (kind !== 'group' && i === 0)
      const ref: Ref<Work> = isBalancer
        ? system.spawn(balancer({ follow: Work, ...options }))
        : system.spawn(group({ follow: Work }, options))
      system.register(Work, ref)
      return ref
    })
    await runtime.advance(10)
    t.is(await within(runtime, fronts[0]!.ask('who')), 0)
    await within(runtime, Promise.all([here.stop(workersHere[0]!.ref), there.stop(workersThere[0]!.ref)]))
    await runtime.advance(10)

    handled = 0
    const asks = fronts.map((front) => failure(front.ask('who')))
    for (const { cause } of await within(runtime, Promise.all(asks)))
      t.regex(String((cause as ReplyError).causeCode), /QUEUE_TIMEOUT|NO_ROUTEES/)
    t.is(handled, 3)
  })

test('a follower that is not registered itself sends requests to those that are', async (t) => {
  const { runtime, system } = await routerStage()
  const strategy = new RoundRobin()
  const gateway = system.spawn(group({ follow: Work }, { strategy }))
  system.register(Work, gateway)
  const front = system.spawn(group({ follow: Work }, { strategy }))
  const { routees } = await within(runtime, front.ask('$report'))
  t.deepEqual(
    routees.map(({ ref }) => ref.id),
    [gateway.id],
  )
})

test('a group routes to two nodes, answers the original asker, and drops the routees of a lost node', async (t) => {
  const { runtime, here, there, workersHere, workersThere } = await twoNodes()
  const router = here.spawn(group({ follow: Work }, { strategy: new RoundRobin() }))
  await runtime.settle()

  // Asked from the other node, so that the asker, too, is far from half of the routees.
  const far = await within(runtime, there.find(Work))
  t.not(far.address, here.address)
  const answers = await within(runtime, Promise.all([1, 2, 3, 4].map(() => router.ask('who'))))
  t.deepEqual(answers, [0, 0, 0, 0])
  for (const text of ['a', 'b', 'c', 'd']) router.tell('note', text)
  await runtime.advance(10)
  t.deepEqual(
    [workersHere[0]!.notes, workersThere[0]!.notes],
    [
      ['a', 'c'],
      ['b', 'd'],
    ],
  )
  t.is(await within(runtime, router.ask('$broadcast', ['note', 'all'])), 2)

  void there.stop()
  await runtime.advance(100)
  const left = await within(runtime, router.ask('$report'))
  t.deepEqual(
    left.routees.map(({ ref }) => ref.id),
    [workersHere[0]!.ref.id],
  )
  router.tell('note', 'e')
  router.tell('note', 'f')
  await runtime.settle()
  t.deepEqual(workersHere[0]!.notes, ['a', 'c', 'all', 'e', 'f'])
})

test('a router answers other nodes, and survives a message that it cannot route', async (t) => {
  const { runtime, here, there, workersHere } = await twoNodes()
  const router = there.spawn(group({ follow: Work }, { strategy: new HashBalancing(), key: () => 'same' }))
  there.register({ id: 'router' }, router)
  const found: Ref<Work> = await within(runtime, here.find<Work>({ id: 'router' }))

  t.is(await within(runtime, found.ask('who')), 0)
  const broken = await within(runtime, failure(found.ask('fail')))
  t.deepEqual([broken.outcome, broken.reason], ['failed', 'handler'])

  const far = there.findAll(Work).find(({ id }) => id === workersHere[0]!.ref.id)!
  const remote = there.spawn(group([far], { strategy: new RoundRobin() }))
  remote.tell('note', (() => 'no form in CBOR') as never)
  t.like(await within(runtime, failure(remote.ask('note', (() => '') as never))), { outcome: 'not-sent' })
})

test('$remove of a group that follows is obeyed as its first message, and rejects what is no ref', async (t) => {
  const { runtime, here, there, workersHere } = await twoNodes()
  const router = there.spawn(group({ follow: Work }, { strategy: new RoundRobin() }))
  router.tell('$remove', workersHere[0]!.ref)
  const { routees } = await within(runtime, router.ask('$report'))
  t.false(routees.some(({ ref }) => ref.id === workersHere[0]!.ref.id))

  const invalid = await within(runtime, failure(router.ask('$remove', undefined as never)))
  t.like(invalid.cause, { causeCode: 'INVALID_OPTION' })
  await Promise.all([here.stop(), there.stop(), runtime.advance(10_000)])
})

test('group rejects invalid options and targets', (t) => {
  const strategy = new RoundRobin()
  const misspelt = { strategy, keys: () => '' }
  const nobody = { folow: Work } as unknown as GroupTargets<Work>

  t.throws(() => group<Work>([], misspelt), { instanceOf: UnknownOptionError, message: /did you mean "key"/ })
  t.throws(() => group<Work>(nobody, { strategy }), { instanceOf: InvalidOptionError, message: /\{ follow \}/ })
  t.throws(() => group<Work>([{ ref: {} as Ref<Work> }], { strategy }), { instanceOf: InvalidOptionError })
  t.throws(() => group<Work>([], {} as { strategy: RoundRobin }), { instanceOf: InvalidOptionError })
})

/** One worker on each of two connected nodes, registered. */
async function twoNodes() {
  const runtime = manualRuntime()
  const network = memoryNetwork()
  const start = async (name: string): Promise<[ActorSystem, Worker[]]> => {
    const system = await createSystem({ name, runtime, transport: network.transport(), log: false })
    const workers: Worker[] = []
    system.register(Work, system.spawn(workerOf(workers)))
    return [system, workers]
  }
  const [here, workersHere] = await start('here')
  const [there, workersThere] = await start('there')
  await within(runtime, here.connect(there.address))
  await runtime.settle()
  return { runtime, here, there, workersHere, workersThere }
}

routerContract(test, 'pool', ({ system, definition }, size, options) =>
  system.spawn(pool(definition, { size, ...options, replaceAfterMs: false })),
)

const stopAtOnce = oneForOne({ maxRestarts: 0 })

for (const [title, supervise, notesByLife] of [
  [
    'resumes by default',
    undefined,
    [
      ['b', 'd'],
      ['a', 'c'],
    ],
  ],
  // The third life is the first routee, restarted.
  ['is restarted by its supervision', oneForOne(), [[], ['a', 'c'], ['b', 'd']]],
])
  test(`a routee that fails ${title}, and then handles its queue`, async (t) => {
    const { runtime, system, definition, workers, deadLetters } = await routerStage()
    const router = system.spawn(pool(definition, { size: 2, strategy: new RoundRobin(), supervise }))
    const asked = failure(router.ask('fail'))
    for (const text of ['a', 'b', 'c', 'd']) router.tell('note', text)

    await runtime.advance(1_000)

    t.is((await asked).outcome, 'failed')
    t.deepEqual(
      workers.map(({ notes }) => notes),
      notesByLife,
    )
    t.deepEqual(deadLetters, [])
  })

test('a routee that ends is replaced by one with the same keys, and its queue becomes dead letters', async (t) => {
  const { runtime, system, definition, workers, deadLetters } = await routerStage()
  const options = { size: 3, strategy: new HashBalancing(), supervise: stopAtOnce, replaceAfterMs: 50 }
  const router = system.spawn(pool(definition, { ...options, key: keyOf }))
  const keys = Array.from({ length: 30 }, (_, i) => `key ${i}`)
  const owners = (): Promise<number[]> =>
    within(runtime, Promise.all(keys.map((key) => router.ask('keyed', { key }))), 10)
  const before = await owners()

  router.tell('fail')
  router.tell('note', 'queued behind the failure')
  await runtime.settle()
  const failed = before[keys.indexOf('key 0')]!
  t.is(deadLetters.length, 1)
  t.false((await owners()).includes(failed), 'while it is missing the others have its keys')
  await runtime.advance(50)

  t.deepEqual(
    await owners(),
    before.map((owner) => (owner === failed ? 3 : owner)),
  )
  t.is(workers.length, 4)

  /** Messages without a key are routed like key 0. */
  function keyOf(name: string, payload: unknown): string {
    return name === 'keyed' ? (payload as { key: string }).key : 'key 0'
  }
})

test('a routee that cannot start is replaced once in every replaceAfterMs', async (t) => {
  const { runtime, system } = await routerStage()
  let starts = 0
  const broken = actor(Work, () => {
    starts++
    throw new Error('cannot start')
  })
  system.spawn(pool(broken, { size: 1, strategy: new RoundRobin(), supervise: stopAtOnce, replaceAfterMs: 100 }))

  await runtime.advance(1_000)

  t.true(starts >= 9 && starts <= 11, `${starts} starts`)
})

test('a pool with whenEmpty stop stops when its last routee ends, even if it was never used', async (t) => {
  const { runtime, system, definition, workers } = await routerStage()
  const router = system.spawn(pool(definition, { size: 2, strategy: new RoundRobin(), whenEmpty: 'stop' }))
  const ends: string[] = []
  const watcher = actor(protocol<{ gone: (notice: Terminated) => void }>('watcher'), (ctx) => {
    ctx.watch(router, 'gone')
    return { gone: ({ reason }) => void ends.push(reason) }
  })
  system.spawn(watcher)
  await runtime.settle()

  workers[0]!.ref.tell('end')
  await runtime.settle()
  t.deepEqual(ends, [])
  workers[1]!.ref.tell('end')
  await runtime.settle()

  t.deepEqual(ends, ['stopped'])
})

test('a routee whose supervision escalates fails the pool with the same error, which may restart it', async (t) => {
  const { runtime, system, definition, workers } = await routerStage()
  const failures: string[] = []
  system.events.subscribe((event) => {
    if (event.type === 'actor-failed') failures.push(`${event.path}: ${event.error.message}, ${event.directive}`)
  })
  const supervise = oneForOne({ decide: () => 'escalate' })
  const router = system.spawn(pool(definition, { size: 2, strategy: new RoundRobin(), supervise }), {
    name: 'pool',
    supervise: oneForOne(),
  })

  router.tell('fail')
  await runtime.advance(5_000)

  t.deepEqual(failures.slice(1), ['/user/pool/routees: broken, escalate', '/user/pool: broken, restart'])
  t.true((await within(runtime, router.ask('who'))) >= 2)
  t.is(workers.length, 4)
})

test('$resize starts routees or drains some, and nothing that was routed is lost', async (t) => {
  const { runtime, system, definition, workers, deadLetters } = await routerStage()
  const router = system.spawn(pool(definition, { size: 4, strategy: new RoundRobin() }))
  const note = (count: number): void => {
    for (let i = 0; i < count; i++) router.tell('note', 'x')
  }

  note(40)
  router.tell('$resize', 1)
  note(40)
  router.tell('$resize', 3)
  await runtime.settle()
  note(30)
  await runtime.settle()

  t.deepEqual(
    workers.map(({ notes }) => notes.length),
    [60, 10, 10, 10, 10, 10],
  )
  t.deepEqual(deadLetters, [])
  t.is((await within(runtime, router.ask('$report'))).routees.length, 3)
  const refused = await within(runtime, failure(router.ask('$resize', 0)))
  t.is(refused.cause instanceof ReplyError && refused.cause.causeCode, 'INVALID_OPTION')
})

test('a pool reaches the last size after any sequence of resizes, and handles every note once', async (t) => {
  const step = fc.oneof(
    fc.record({ size: fc.integer({ min: 1, max: 6 }) }),
    fc.record({ notes: fc.integer({ min: 1, max: 20 }) }),
    fc.record({ ms: fc.nat(20) }),
  )
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 20 }), async (steps) => {
      const { runtime, system, definition, workers, deadLetters } = await routerStage()
      const router = system.spawn(pool(definition, { size: 2, strategy: new RoundRobin() }))
      let size = 2
      let sent = 0
      for (const each of steps) {
        if ('size' in each) {
          size = each.size
          router.tell('$resize', size)
        } else if ('ms' in each) await runtime.advance(each.ms)
        else for (let i = 0; i < each.notes; i++) router.tell('note', String(sent++))
      }
      await runtime.advance(200)
      const handled = workers.flatMap(({ notes }) => notes).map(Number)
      const { routees } = await within(runtime, router.ask('$report'))
      const places = routees.map(({ id }) => Number(id))
      return (
        handled.sort((a, b) => a - b).every((number, i) => number === i) &&
        handled.length === sent &&
        deadLetters.length === 0 &&
        routees.length === size &&
        new Set(places).size === size
      )
    }),
    { numRuns: 60 },
  )
  t.pass()
})

for (const strategy of [new RoundRobin(), new LeastConnections()]) {
  test(`a pool stopped with drain handles all that was routed: ${strategy.name}`, async (t) => {
    const { runtime, system, definition, workers, deadLetters } = await routerStage()
    const router = system.spawn(pool(definition, { size: 3, strategy }))
    const asks = Array.from({ length: 30 }, () => router.ask('who'))
    for (let i = 0; i < 300; i++) router.tell('note', 'x')

    const stopped = system.stop(router, { drain: true })
    await within(runtime, stopped)

    t.is((await Promise.all(asks)).length, 30)
    t.is(workers.flatMap(({ notes }) => notes).length, 300)
    t.deepEqual(deadLetters, [])
  })
}

test('a drain covers routees that joined later and those that retire', async (t) => {
  const { runtime, system, definition, workers, deadLetters } = await routerStage()
  const router = system.spawn(pool(definition, { size: 3, strategy: new RoundRobin() }))
  router.tell('$resize', 5)
  await runtime.settle()
  for (let i = 0; i < 500; i++) router.tell('note', 'x')
  router.tell('$resize', 1)

  await within(runtime, system.stop(router, { drain: true }))

  t.is(workers.flatMap(({ notes }) => notes).length, 500)
  t.deepEqual(deadLetters, [])
})

test('a slow routee delays the stop of a pool by drainTimeoutMs at most', async (t) => {
  const { runtime, system, events } = await eventful()
  const slow = actor('slow', () => ({ wait: () => new Promise<void>(() => {}), note: () => {} }))
  const options = { size: 1, strategy: new RoundRobin(), drainTimeoutMs: 300 }
  const router = system.spawn(pool(slow, options), { name: 'pool', stopTimeoutMs: 1_000 })
  router.tell('wait')
  router.tell('note')
  let over = false
  void system.stop(router, { drain: true }).then(() => (over = true))

  await runtime.advance(299)
  t.false(over)
  await runtime.advance(1_000)

  t.true(over)
  t.deepEqual(
    events.filter(({ type }) => type === 'dead-letter').map((event) => 'message' in event && event.message),
    ['note'],
  )
})

test('routees begin nothing after drainTimeoutMs, so that each request is answered or was not sent', async (t) => {
  const { runtime, system } = await eventful()
  const slow = actor('slow', () => ({
    work: (ms: number) => new Promise<void>((resolve) => void system.after(ms, resolve)),
  }))
  const router = system.spawn(pool(slow, { size: 4, strategy: new RoundRobin() }))
  const outcomes = Array.from({ length: 80 }, (_, i) =>
    router.ask('work', 600 + 5 * (i % 4), { timeoutMs: 30_000 }).then(
      () => 'answered',
      (error) => error.outcome,
    ),
  )
  await runtime.settle()

  await within(runtime, system.stop(router))

  t.deepEqual(new Set(await Promise.all(outcomes)), new Set(['answered', 'not-sent']))
})

test('a plain stop waits for routed messages too, unless drainTimeoutMs is 0', async (t) => {
  for (const [drainTimeoutMs, drain, handled] of [
    [1_000, false, 100],
    [1_000, true, 100],
    [0, false, 0],
    [0, true, 100],
  ] as const) {
    const { runtime, system, deadLetters } = await routerStage()
    const notes: string[] = []
    let release = (): void => {}
    const waiting = new Promise<void>((resolve) => {
      release = resolve
    })
    const busy = actor('busy', () => ({ wait: () => waiting, note: (text: string) => void notes.push(text) }))
    const router = system.spawn(pool(busy, { size: 1, strategy: new RoundRobin(), drainTimeoutMs }))
    router.tell('wait')
    for (let i = 0; i < 100; i++) router.tell('note', 'x')
    await runtime.settle()

    const stopped = system.stop(router, { drain })
    await runtime.settle()
    release()
    await within(runtime, stopped)

    t.deepEqual([notes.length, deadLetters.length], [handled, 100 - handled])
    router.tell('note', 'too late')
    t.is(deadLetters.at(-1), `stopped note ${router.path}`)
  }
})

test('pool rejects invalid options', async (t) => {
  const { definition } = await routerStage()
  const options = { size: 2, strategy: new RoundRobin() }
  const wrong: readonly Partial<Record<keyof PoolOptions, unknown>>[] = [
    { size: 0 },
    { size: undefined },
    { strategy: undefined },
    { strategy: 'round-robin' },
    { replaceAfterMs: 0 },
    { replaceAfterMs: true },
    { whenEmpty: 'fail' },
    { drainTimeoutMs: -1 },
    { supervise: 'restart' },
  ]
  const misspelt = { ...options, supervision: oneForOne() }

  for (const each of wrong) {
    t.throws(() => pool(definition, { ...options, ...each } as PoolOptions), { instanceOf: InvalidOptionError })
  }
  t.throws(() => pool(definition, misspelt), { instanceOf: UnknownOptionError, message: /did you mean "supervise"/ })
  t.throws(() => pool({ id: 'no actor' } as never, options), { instanceOf: InvalidOptionError, message: /actor\(/ })
})

async function eventful(): Promise<RouterStage & { events: SystemEvent[] }> {
  const stage = await routerStage()
  const events: SystemEvent[] = []
  stage.system.events.subscribe((event) => events.push(event))
  return { ...stage, events }
}

// Targets that are out of reach or restart, behind groups and balancers

interface Desk {
  note: (n: number) => void
}
const Desk = protocol<Desk>('desk')

type Front = (system: ActorSystem) => Ref<Desk>
const FRONTS: Readonly<Record<string, Front>> = {
  balancer: (system) => system.spawn(balancer({ follow: Desk, strategy: new RoundRobin() })),
  group: (system) => system.spawn(group({ follow: Desk }, { strategy: new RoundRobin() })),
}

for (const [kind, front] of Object.entries(FRONTS)) {
  test(`a ${kind} tells nothing to a target whose node is out of reach, until it is back`, async (t) => {
    const runtime = manualRuntime()
    const network = memoryNetwork()
    const at = (name: string, seeds: readonly string[] = []) =>
      createSystem({ name, runtime, log: false, transport: network.transport(`memory://${name}`), seeds })
    const noted: Record<string, number[]> = { one: [], two: [] }
    for (const name of ['one', 'two']) {
      const system = await at(name)
      system.register(Desk, system.spawn(actor(Desk, () => ({ note: (n) => void noted[name]!.push(n) }))))
    }
    const here = await at('here', ['memory://one', 'memory://two'])
    await runtime.advance(100)
    const ref = front(here)
    await runtime.advance(5_000)

    network.cut('memory://one', 'memory://here')
    await runtime.advance(1)
    for (let n = 0; n < 10; n++) ref.tell('note', n)
    await runtime.advance(1)
    t.deepEqual(noted, { one: [], two: [0, 1, 2, 3, 4, 5, 6, 7, 8, 9] })

    network.restore('memory://one', 'memory://here')
    await runtime.advance(5_000)
    for (let n = 10; n < 14; n++) ref.tell('note', n)
    await runtime.advance(1)
    t.is(noted.one!.length, 2)
  })
}

interface Shelf {
  /** Answers the name of the node that has the key. */
  get: (key: string) => string
}
const Shelf = protocol<Shelf>('shelf')

const strategies: Record<string, () => BalancingStrategy> = {
  hash: () => new HashBalancing(),
  'ring hash': () => new RingHash(),
  'bounded ring hash': () => new BoundedRingHash(),
  'jump hash': () => new JumpHash(),
  maglev: () => new Maglev({ tableSize: 1_009 }),
  zones: () => new Zones({ zones: ['near'], within: new RingHash() }),
  aperture: () => new Aperture({ caller: 1, callers: 3, minTargets: 2, within: new RingHash() }),
}

for (const [name, make] of Object.entries(strategies)) {
  slowTest(`${name}: a node that restarts at its address has its keys again, for group and balancer`, async (t) => {
    const stage = await restartable(['a', 'b', 'c', 'd'])
    const fronts = [
      stage.here.spawn(group({ follow: Shelf }, { strategy: make() })),
      stage.here.spawn(balancer({ strategy: make(), follow: Shelf, slowStart: false })),
    ]
    await stage.runtime.advance(100)
    const before = await Promise.all(fronts.map((front) => stage.places(front)))
    t.true(new Set(before[0]).size > 1)

    for (const node of new Set(before[0])) {
      await stage.restart(node)
      t.deepEqual(await Promise.all(fronts.map((front) => stage.places(front))), before)
    }
  })
}

test('balanced: a node that restarts has its keys again once the new ref is used', async (t) => {
  const stage = await restartable(['a', 'b', 'c'])
  const front = balanced(await stage.refs(), new RingHash(), { clock: stage.here.clock, random: new SeededRandom(1) })
  const before = await stage.places(front)
  const old = await stage.refs()

  await stage.restart('b')
  const [, restarted] = await stage.refs()
  front.use([...old, restarted!])
  await stage.places(front)
  front.use(await stage.refs())

  t.deepEqual(await stage.places(front), before, 'although the earlier run was listed beside it for a while')
})

test('a target that restarts keeps its weight and zone, unless it is given others', async (t) => {
  const stage = await restartable(['a', 'b'])
  const front = stage.here.spawn(group({ follow: Shelf }, { strategy: new Weighted() }))
  const weights = async (): Promise<number[]> =>
    (await within(stage.runtime, front.ask('$report'))).routees.map(({ weight }) => weight).sort()
  await stage.runtime.advance(100)
  front.tell('$add', { ref: (await stage.refs())[1]!, weight: 3 })
  t.deepEqual(await weights(), [1, 3])

  await stage.restart('b')
  t.deepEqual(await weights(), [1, 3])
  const counts = (await stage.places(front)).filter((place) => place === 'b').length
  t.is(counts, 75)

  front.tell('$add', { ref: (await stage.refs())[1]!, weight: 5 })
  t.deepEqual(await weights(), [1, 5])
})

test('an actor that is spawned again under its name has its keys again, in a system that is on no network', async (t) => {
  const runtime = manualRuntime()
  const here = await createSystem({ name: 'here', runtime, log: false })
  const spawn = (name: string): Ref<Shelf> =>
    here.spawn(
      actor(Shelf, () => ({ get: () => name })),
      { name },
    )
  const refs = ['a', 'b', 'c'].map(spawn)
  const front = here.spawn(group(refs, { strategy: new RingHash() }))
  const before = await placesOf(runtime, front)

  await within(runtime, here.stop(refs[1]!))
  front.tell('$add', spawn('b'))

  t.deepEqual(await placesOf(runtime, front), before)
})

interface Restartable {
  readonly runtime: ManualRuntime
  readonly here: ActorSystem
  /** Crashes a node, and starts it again at its address. */
  restart(name: string): Promise<void>
  /** The registered shelves, in the order of their nodes. */
  refs(): Promise<readonly Ref<Shelf>[]>
  /** Which node has each of a hundred keys; `gone` where that did not answer. */
  places(front: Pick<Ref<Shelf>, 'ask'>): Promise<string[]>
}

/** Nodes that each have a shelf, and one that has none. */
async function restartable(names: readonly string[]): Promise<Restartable> {
  const runtime = manualRuntime()
  const network = memoryNetwork()
  const start = async (name: string, seeds: readonly string[]): Promise<ActorSystem> => {
    const transport = network.transport(`memory://${name}`)
    const system = await createSystem({ name, runtime, log: false, transport, seeds })
    if (name === 'here') return system
    const shelf = actor(Shelf, () => ({ get: () => name }))
    system.register(Shelf, system.spawn(shelf, { name: 'shelf' }))
    return system
  }
  const here = await start('here', [])
  const nodes = new Map<string, ActorSystem>()
  for (const name of names) nodes.set(name, await start(name, [here.address]))
  await runtime.advance(1_000)
  const listed: Ref<Shelf>[] = []
  const listing = actor(protocol<{ listed: (refs: readonly Ref<Shelf>[]) => void }>('listing'), (ctx) => {
    ctx.subscribe(Shelf, 'listed')
    return { listed: (refs) => void listed.splice(0, listed.length, ...refs) }
  })
  here.spawn(listing)
  return {
    runtime,
    here,
    places: (front) => placesOf(runtime, front),
    restart: async (name) => {
      network.sever(`memory://${name}`)
      nodes.set(name, await start(name, [here.address]))
      await runtime.advance(10_000)
    },
    refs: async () => {
      await runtime.settle()
      return listed.toSorted((a, b) => (a.address < b.address ? -1 : 1))
    },
  }
}

function placesOf(runtime: ManualRuntime, front: Pick<Ref<Shelf>, 'ask'>): Promise<string[]> {
  const asks = Array.from({ length: 100 }, (_, i) => front.ask('get', `key ${i}`).catch(() => 'gone'))
  return within(runtime, Promise.all(asks))
}
