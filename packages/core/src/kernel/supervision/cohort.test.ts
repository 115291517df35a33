import { slowTest, times } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import * as fc from 'fast-check'
import { type ManualRuntime, manualRuntime } from '../../host/manual.ts'
import type { ActorSystem } from '../../system/actor-system.ts'
import type { SystemEvent } from '../../system/events.ts'
import { createSystem, timePasses } from '../../testing/world.ts'
import { actor } from '../actor/actor.ts'
import type { Context, SpawnOptions } from '../actor/context.ts'
import { type ChildFailed, type Protocol, protocol } from '../actor/protocol.ts'
import type { Ref } from '../actor/ref.ts'
import { oneForAll, oneForOne, restForOne, stopOnFailure } from './strategies.ts'
import type { RestartPolicy, Scope, Supervision } from './supervision.ts'

const AT_ONCE = { minMs: 0, maxMs: 0 } as const
const IN_50_MS = { minMs: 50, maxMs: 50, jitter: 0 } as const

interface Member {
  fail: () => void
  failAside: () => Promise<void>
  quit: () => void
  hang: () => Promise<void>
  add: (n: number) => number
}
const Member: Protocol<Member> = protocol('member')

interface MemberOptions extends Omit<SpawnOptions, 'name'> {
  /** How long its clean-up takes, in ms. */
  readonly cleanUpMs?: number
  /** Name of a child of its own. */
  readonly child?: string
  /** Set-ups that fail, by number: the first is 1. */
  readonly failingStarts?: readonly number[]
}

/** A parent whose children share a supervision, and the log of their starts and ends. */
class Family {
  readonly log: string[] = []
  readonly events: SystemEvent[] = []
  readonly failures: string[] = []
  readonly members: Record<string, Ref<Member>> = {}
  readonly runtime: ManualRuntime
  readonly system: ActorSystem
  readonly parent: Ref<Record<never, never>>
  readonly #supervision: Supervision
  readonly #starts = new Map<string, number>()
  context!: Context<Record<never, never>>

  constructor(
    runtime: ManualRuntime,
    system: ActorSystem,
    supervision: Supervision,
    members: Readonly<Record<string, MemberOptions>>,
    parentOptions: SpawnOptions,
  ) {
    this.runtime = runtime
    this.system = system
    this.#supervision = supervision
    system.events.subscribe((event) => this.events.push(event))
    this.parent = system.spawn(
      actor(protocol<Record<never, never>>('parent'), (context) => {
        this.context = context
        this.log.push('parent starts')
        context.onStop(() => void this.log.push('parent gone'))
        for (const [name, options] of Object.entries(members)) this.spawn(name, options)
        return { childFailed: (failed: ChildFailed) => this.#heard(failed) }
      }),
      { name: 'parent', ...parentOptions },
    )
  }

  spawn(name: string, { cleanUpMs = 0, child, failingStarts = [], ...options }: MemberOptions = {}): void {
    const { runtime, log } = this
    const leaf = actor(protocol<Record<never, never>>('leaf'), (context) => {
      context.onStop(() => void log.push(`${child} gone`))
      return {}
    })
    const member = actor(Member, (context) => {
      const start = (this.#starts.get(name) ?? 0) + 1
      this.#starts.set(name, start)
      log.push(`${name} starts`)
      if (failingStarts.includes(start)) throw new Error(`${name} cannot start`)
      if (child !== undefined) context.spawn(leaf)
      context.onStop(() => {
        const gone = (): void => void log.push(`${name} gone`)
        return cleanUpMs === 0 ? gone() : timePasses(runtime, cleanUpMs).then(gone)
      })
      let sum = 0
      return {
        fail: () => failAs(name),
        failAside: async () => {
          context.pipe(Promise.reject(new Error(`${name} aside`)), 'fail' as never)
          await timePasses(runtime, 20)
          log.push(`${name} ends its handler`)
        },
        quit: () => context.stop(),
        hang: () => new Promise<void>(() => {}),
        add: (n) => (sum += n),
      }
    })
    this.members[name] = this.context.spawn(member, { name, supervise: this.#supervision, ...options })
  }

  member(name: string): Ref<Member> {
    return this.members[name]!
  }

  async fail(name: string, ms = 1): Promise<void> {
    this.member(name).tell('fail')
    await this.runtime.advance(ms)
  }

  /** The log since the last call. */
  take(): string[] {
    return this.log.splice(0)
  }

  count(type: SystemEvent['type']): number {
    return this.events.filter((event) => event.type === type).length
  }

  #heard({ ref, error, directive }: ChildFailed): void {
    const names = this.context.children.map((child) => child.path.split('/').at(-1))
    this.failures.push(`${ref.path.split('/').at(-1)}: ${error.message}, ${directive}; left: ${names.join(' ')}`)
  }
}

async function family(
  supervision: Supervision,
  members: Readonly<Record<string, MemberOptions>>,
  parentOptions: SpawnOptions = {},
): Promise<Family> {
  const runtime = manualRuntime()
  const system = await createSystem({ name: 'a', runtime, log: false })
  const made = new Family(runtime, system, supervision, members, parentOptions)
  await runtime.settle()
  made.take()
  return made
}

function failAs(who: string): never {
  throw new Error(`${who} failed`)
}

// Order (law 8)

test('one-for-all stops the cohort one by one, the last one spawned first, and then starts it in order (law 8)', async (t) => {
  for (const failing of ['a', 'b', 'c']) {
    const home = await family(oneForAll({ backoff: AT_ONCE }), {
      a: { cleanUpMs: 10, child: 'below a' },
      b: { child: 'below b' },
      c: { cleanUpMs: 10, child: 'below c' },
    })

    await home.fail(failing, 30)

    const ends = ['below c gone', 'c gone', 'below b gone', 'b gone', 'below a gone', 'a gone']
    t.deepEqual(home.take(), [...ends, 'a starts', 'b starts', 'c starts'], failing)
    t.is(home.count('actor-restarted'), 3)
  }
})

test('rest-for-one restarts the failed child and those spawned after it; those before it keep their state (law 8)', async (t) => {
  const home = await family(restForOne({ backoff: AT_ONCE }), { a: {}, b: {}, c: {} })
  for (const name of ['a', 'b', 'c']) await home.member(name).ask('add', 5)

  await home.fail('b')

  t.deepEqual(home.take(), ['c gone', 'b gone', 'b starts', 'c starts'])
  const sums = ['a', 'b', 'c'].map((name) => home.member(name).ask('add', 1))
  t.deepEqual(await Promise.all(sums), [6, 1, 1])
})

test('a restart does not affect siblings with another supervision object of the same kind', async (t) => {
  const home = await family(oneForAll({ backoff: AT_ONCE }), { a: {}, b: {} })
  const other = home.context.spawn(
    actor('other', () => {
      home.log.push('other starts')
      return {}
    }),
    { supervise: oneForAll() },
  )
  await home.runtime.settle()
  home.take()

  await home.fail('a')

  t.deepEqual(home.take(), ['b gone', 'a gone', 'a starts', 'b starts'])
  t.truthy(other)
})

test('a restart of the cohort stops temporary siblings for good (law 8)', async (t) => {
  const home = await family(oneForAll({ backoff: AT_ONCE }), { a: {}, b: { restart: 'temporary' }, c: {} })

  await home.fail('c')

  t.deepEqual(home.take(), ['c gone', 'b gone', 'a gone', 'a starts', 'c starts'])
  t.deepEqual(home.failures, [])
})

test('the failure of a temporary child affects no sibling and uses up no restart', async (t) => {
  const temporary = { restart: 'temporary' } as const
  const home = await family(oneForAll({ maxRestarts: 1, backoff: AT_ONCE }), { a: {}, b: temporary, c: temporary })

  await home.fail('b')
  await home.fail('c')
  t.deepEqual(home.take(), ['b gone', 'c gone'])
  t.is(home.failures.length, 2)

  await home.fail('a')
  t.deepEqual(home.take(), ['a gone', 'a starts'])
})

test('a transient child that stops itself affects no sibling', async (t) => {
  const home = await family(oneForAll({ backoff: AT_ONCE }), { a: {}, b: {} })

  home.member('a').tell('quit')
  await home.runtime.advance(1)

  t.deepEqual(home.take(), ['a gone'])
})

test('messages wait in mailboxes, in order, while the cohort restarts', async (t) => {
  const home = await family(oneForAll({ backoff: IN_50_MS }), { a: {}, b: { cleanUpMs: 10 } })
  await home.member('a').ask('add', 100)
  home.member('a').tell('fail')
  await home.runtime.advance(5)

  const answers = ['a', 'b'].flatMap((name) => [1, 10].map((n) => home.member(name).ask('add', n)))
  await home.runtime.advance(54)
  t.deepEqual(home.take(), ['b gone', 'a gone'])
  await home.runtime.advance(1)

  t.deepEqual(await Promise.all(answers), [1, 11, 1, 11])
})

test('the failed member handles no messages while younger siblings end', async (t) => {
  const home = await family(oneForAll({ backoff: AT_ONCE }), { a: {}, b: { cleanUpMs: 500 } })
  home.member('a').tell('fail')
  const queued = home.member('a').ask('add', 1)
  await home.runtime.advance(499)
  t.deepEqual(home.take(), [])

  await home.runtime.advance(1)

  t.deepEqual(home.take(), ['b gone', 'a gone', 'a starts', 'b starts'])
  t.is(await queued, 1)
})

test('the stop timeout of the failed member starts when its turn comes', async (t) => {
  const slow = { cleanUpMs: 3_000 }
  const home = await family(oneForAll({ backoff: AT_ONCE }), { a: slow, b: slow, c: slow })
  await home.fail('a', 10_000)

  t.deepEqual(home.take(), ['c gone', 'b gone', 'a gone', 'a starts', 'b starts', 'c starts'])
  t.is(home.count('actor-killed'), 0)
})

test('a member is down only after its running handler has ended', async (t) => {
  const home = await family(oneForAll({ backoff: AT_ONCE }), { a: {}, b: {} })

  home.member('b').tell('failAside')
  await home.runtime.advance(20)

  t.deepEqual(home.take(), ['b ends its handler', 'b gone', 'a gone', 'a starts', 'b starts'])
})

// Budget (law 7)

test('a cohort shares one count of restarts: N within the window are granted, and one more stops all (law 7)', async (t) => {
  const home = await family(oneForAll({ maxRestarts: 2, withinMs: 1_000, backoff: AT_ONCE }), { a: {}, b: {} })
  await home.fail('a')
  await home.fail('b')
  t.deepEqual(home.take().filter((line) => line === 'a starts').length, 2)

  await home.fail('a')

  t.deepEqual(home.take(), ['b gone', 'a gone'])
  t.is(home.count('restart-limit'), 1)
  t.deepEqual(home.failures, ['a: a failed, stop; left: '])
})

test('children of two parents with the same supervision object are two cohorts', async (t) => {
  const supervision = oneForAll({ maxRestarts: 1, backoff: AT_ONCE })
  const homes = [await family(supervision, { a: {} }), await family(supervision, { a: {} })]

  for (const home of homes) await home.fail('a')

  for (const home of homes) t.deepEqual(home.take(), ['a gone', 'a starts'])
})

test('a member that fails during a restart of its cohort restarts with it and counts once', async (t) => {
  const home = await family(oneForAll({ maxRestarts: 1, backoff: AT_ONCE }), { a: {}, b: {}, c: { cleanUpMs: 50 } })
  home.member('b').tell('fail')
  await home.runtime.advance(10)

  home.member('a').tell('fail')
  await home.runtime.advance(50)

  t.deepEqual(home.take(), ['c gone', 'b gone', 'a gone', 'a starts', 'b starts', 'c starts'])
  t.is(home.count('restart-limit'), 0)
  t.is(home.count('actor-failed'), 2)
})

test('a new cohort, after the last member has gone, has a new count of restarts', async (t) => {
  const home = await family(oneForAll({ maxRestarts: 1, backoff: AT_ONCE }), { a: {} })
  await home.fail('a')
  await home.fail('a')
  t.is(home.count('restart-limit'), 1)

  home.spawn('a')
  await home.fail('a')

  t.is(home.count('restart-limit'), 1)
  t.is(await home.member('a').ask('add', 1), 1)
})

// Events during a restart

test('a member that its parent stops during a restart stays stopped, and the restart completes', async (t) => {
  for (const stopped of ['a', 'b', 'c']) {
    for (const afterMs of [5, 15, 40, 70]) {
      const home = await family(oneForAll({ backoff: IN_50_MS }), {
        a: { cleanUpMs: 10 },
        b: { cleanUpMs: 10 },
        c: { cleanUpMs: 10 },
      })
      home.member('b').tell('fail')
      await home.runtime.advance(afterMs)

      home.context.stop(home.member(stopped))
      await home.runtime.advance(200)

      const revived = ['a', 'b', 'c'].filter((name) => name !== stopped).map((name) => `${name} starts`)
      const starts = home.take().filter((line) => line.endsWith('starts'))
      t.deepEqual(starts, revived, `${stopped} after ${afterMs} ms`)
    }
  }
})

test('a member killed at its stop timeout starts again with the others', async (t) => {
  const home = await family(oneForAll({ backoff: AT_ONCE }), { a: {}, b: { stopTimeoutMs: 100 }, c: {} })
  home.member('b').tell('hang')
  await home.runtime.settle()

  home.member('c').tell('fail')
  await home.runtime.advance(99)
  t.deepEqual(home.take(), ['c gone'])
  await home.runtime.advance(1)

  t.deepEqual(home.take(), ['b gone', 'a gone', 'a starts', 'b starts', 'c starts'])
  t.is(await home.member('b').ask('add', 1), 1)
})

test('a stop of the parent replaces a restart of the cohort, during its stops and its wait', async (t) => {
  for (const afterMs of [0, 5, 15, 25, 60]) {
    const home = await family(oneForAll({ backoff: IN_50_MS }), {
      a: { cleanUpMs: 10 },
      b: { cleanUpMs: 10 },
      c: { cleanUpMs: 10 },
    })
    home.member('b').tell('fail')
    await home.runtime.advance(afterMs)

    const stopped = home.system.stop(home.parent)
    await home.runtime.advance(1_000)
    await stopped

    t.deepEqual(home.take(), ['c gone', 'b gone', 'a gone', 'parent gone'], `after ${afterMs} ms`)
    t.is(home.count('actor-restarted'), 0)
  }
})

test('a parent stops all children in reverse order, even during a restart of a cohort among them', async (t) => {
  for (const afterMs of [5, 40]) {
    const home = await family(oneForAll({ backoff: IN_50_MS }), { a: {} })
    home.spawn('x', { supervise: oneForOne(), cleanUpMs: 100 })
    home.spawn('b', { cleanUpMs: 10 })
    await home.runtime.settle()
    home.member('a').tell('fail')
    await home.runtime.advance(afterMs)
    home.take()

    const stopped = home.system.stop(home.parent)
    await home.runtime.advance(1_000)
    await stopped

    const left = afterMs === 5 ? ['b gone', 'x gone', 'a gone'] : ['x gone']
    t.deepEqual(home.take(), [...left, 'parent gone'], `after ${afterMs} ms`)
  }
})

test('a restart of the parent replaces a restart of the cohort', async (t) => {
  const home = await family(
    oneForAll({ decide: (error) => (error.message === 'a failed' ? 'escalate' : 'restart'), backoff: IN_50_MS }),
    { a: { cleanUpMs: 10 }, b: { cleanUpMs: 10 } },
    { supervise: oneForOne({ backoff: AT_ONCE }) },
  )

  home.member('a').tell('fail')
  await home.runtime.advance(500)

  t.deepEqual(home.take(), ['b gone', 'a gone', 'parent gone', 'parent starts', 'a starts', 'b starts'])
})

test('rest-for-one extends a restart when an older sibling fails during it', async (t) => {
  for (const afterMs of [5, 15, 40]) {
    const home = await family(restForOne({ backoff: IN_50_MS }), {
      a: {},
      b: {},
      c: { cleanUpMs: 10 },
      d: { cleanUpMs: 10 },
    })
    home.member('c').tell('fail')
    await home.runtime.advance(afterMs)

    await home.fail('b', 200)

    t.deepEqual(home.take(), ['d gone', 'c gone', 'b gone', 'b starts', 'c starts', 'd starts'], `after ${afterMs} ms`)
    t.is(home.count('actor-restarted'), 3)
  }
})

test('rest-for-one restarts an older sibling that fails during a stop of the rest after that stop', async (t) => {
  const decide = (error: Error) => (error.message === 'b failed' ? 'stop' : 'restart')
  const home = await family(restForOne({ decide, backoff: AT_ONCE }), { a: {}, b: {}, c: {}, d: { cleanUpMs: 10 } })
  home.member('b').tell('fail')
  await home.runtime.advance(5)

  await home.fail('a', 100)

  t.deepEqual(home.take(), ['d gone', 'c gone', 'b gone', 'a gone', 'a starts'])
  t.deepEqual(home.failures, ['b: b failed, stop; left: a'])
})

test('a sibling spawned during a restart starts after the others, also a temporary one', async (t) => {
  for (const restart of ['transient', 'temporary'] as const) {
    const home = await family(oneForAll({ backoff: IN_50_MS }), { a: {}, b: { cleanUpMs: 10 } })
    home.member('a').tell('fail')
    await home.runtime.advance(5)

    home.spawn('c', { restart })
    const answer = home.member('c').ask('add', 1)
    await home.runtime.advance(5)
    home.spawn('d')
    await home.runtime.advance(100)

    t.deepEqual(home.take(), ['b gone', 'a gone', 'a starts', 'b starts', 'c starts', 'd starts'])
    t.is(await answer, 1)
    t.is(home.count('actor-restarted'), 2)
  }
})

test('a failed set-up during a restart delays later members, and is repeated after 100 ms', async (t) => {
  const home = await family(oneForAll({ backoff: AT_ONCE }), { a: {}, b: { failingStarts: [2] }, c: {} })

  await home.fail('c')
  t.deepEqual(home.take(), ['c gone', 'b gone', 'a gone', 'a starts', 'b starts', 'a gone'])
  await home.runtime.advance(98)
  t.deepEqual(home.take(), [])
  await home.runtime.advance(2)

  t.deepEqual(home.take(), ['a starts', 'b starts', 'c starts'])
  // Also of the one that did not get to its set-up the first time.
  const restarts = home.events.flatMap((event) => (event.type === 'actor-restarted' ? event.restarts : []))
  t.deepEqual(restarts, [1, 1, 1, 2, 2, 2])
})

test('a cohort whose set-up always fails stops at its limit', async (t) => {
  const failingStarts = Array.from({ length: 50 }, (_, i) => i + 2)
  const home = await family(oneForAll({ maxRestarts: 3, backoff: AT_ONCE }), { a: {}, b: { failingStarts } })

  await home.fail('a', 5_000)

  t.is(home.take().filter((line) => line === 'b starts').length, 3)
  t.is(home.count('restart-limit'), 1)
  t.deepEqual(home.context.children, [])
})

// Other directives

test('a stop decision affects the same members as a restart: they stop in reverse order, and then the parent is told', async (t) => {
  const rest = await family(restForOne({ decide: () => 'stop' }), { a: {}, b: {}, c: { cleanUpMs: 10 } })
  const slow = { cleanUpMs: 10 }
  const all = await family(oneForAll({ decide: () => 'stop' }), { a: slow, b: {}, c: slow })

  await rest.fail('b', 20)
  await all.fail('b', 30)

  t.deepEqual(rest.take(), ['c gone', 'b gone'])
  t.deepEqual(rest.failures, ['b: b failed, stop; left: a'])
  t.deepEqual(all.take(), ['c gone', 'b gone', 'a gone'])
  t.deepEqual(all.failures, ['b: b failed, stop; left: '])
})

test('a resume decision affects only the failed member', async (t) => {
  const home = await family(oneForAll({ decide: () => 'resume' }), { a: {}, b: {} })
  await home.member('a').ask('add', 1)

  await home.fail('a')

  t.deepEqual(home.take(), [])
  t.is(await home.member('a').ask('add', 1), 2)
})

test('an escalation stops the cohort and fails the parent, which is told after all have ended if it resumes', async (t) => {
  const home = await family(
    oneForAll({ decide: () => 'escalate' }),
    { a: {}, b: {} },
    { supervise: oneForOne({ decide: () => 'resume' }) },
  )

  await home.fail('b')

  t.deepEqual(home.take(), ['b gone', 'a gone'])
  t.deepEqual(home.failures, ['b: b failed, escalate; left: '])
})

test('a cohort with a permanent member escalates at its limit, whichever member failed', async (t) => {
  const home = await family(
    oneForAll({ maxRestarts: 0 }),
    { a: { restart: 'permanent' }, b: {} },
    { supervise: stopOnFailure },
  )

  await home.fail('b')

  t.deepEqual(home.take(), ['b gone', 'a gone', 'parent gone'])
  t.deepEqual(
    home.events.flatMap((event) => (event.type === 'actor-failed' ? [`${event.path} ${event.directive}`] : [])),
    ['/user/parent/b escalate', '/user/parent stop'],
  )
})

test('a permanent member that stops itself restarts the cohort', async (t) => {
  const home = await family(oneForAll({ backoff: AT_ONCE }), { a: { restart: 'permanent' }, b: {} })

  home.member('a').tell('quit')
  await home.runtime.advance(1)

  t.deepEqual(home.take(), ['b gone', 'a gone', 'a starts', 'b starts'])
})

test('a cohort of one member restarts like a single actor', async (t) => {
  const home = await family(restForOne({ backoff: AT_ONCE }), { a: {} })

  await home.fail('a')

  t.deepEqual(home.take(), ['a gone', 'a starts'])
  t.is(home.count('cohort-restarting'), 0)
})

test('cohort-restarting and cohort-stopping events name the failed actor, its supervision and the number of members', async (t) => {
  const home = await family(restForOne({ maxRestarts: 1, backoff: AT_ONCE }), { a: {}, b: {}, c: {} })

  await home.fail('b')
  await home.fail('a')

  const event = { supervision: 'rest-for-one' } as const
  t.deepEqual(
    home.events.filter(({ type }) => type.startsWith('cohort')),
    [
      { type: 'cohort-restarting', path: '/user/parent/b', members: 2, ...event },
      { type: 'cohort-stopping', path: '/user/parent/a', members: 3, ...event },
    ],
  )
})

/**
 * The runtime against an obvious twin: trees of supervisors, as in Erlang/OTP, where failures, voluntary stops and
 * stops by the parent come one at a time. The twin knows no messages, no time but a counter, and no end that takes
 * time: it walks lists. Both write down each set-up and each clean-up.
 *
 * @see Erlang/OTP, supervisor(3): "Restart Strategies", "Maximum Restart Intensity"
 */

interface Shape {
  readonly scope: Scope
  readonly maxRestarts: number
  readonly children: readonly Shaped[]
}

interface Shaped {
  readonly restart: RestartPolicy
  /** How long its clean-up takes, in ms. */
  readonly cleanUpMs: number
  /** The children of its own, if it supervises. */
  readonly below: Shape | null
}

type Step = { readonly what: 'fail' | 'quit' | 'stopped by its parent' | 'time passes'; readonly who: number }

const WINDOW_MS = 10_000
/** Time between two steps: enough for all that takes time, a tenth of the window. */
const STEP_MS = 1_000

const restarts = fc.constantFrom<RestartPolicy[]>('permanent', 'transient', 'temporary')

function shape(depth: number): fc.Arbitrary<Shape> {
  const below = depth === 0 ? fc.constant(null) : fc.option(shape(depth - 1), { freq: 2 })
  const child = fc.record({ restart: restarts, cleanUpMs: fc.constantFrom(0, 0, 5), below })
  return fc.record({
    scope: fc.constantFrom<Scope[]>('one', 'all', 'rest'),
    maxRestarts: fc.integer({ min: 0, max: 4 }),
    children: fc.array(child, { minLength: 1, maxLength: 4 }),
  })
}

const steps = fc.array(
  fc.record({
    what: fc.constantFrom<Step['what'][]>('fail', 'fail', 'fail', 'quit', 'stopped by its parent', 'time passes'),
    who: fc.nat(50),
  }),
  { minLength: 5, maxLength: 25 },
)

slowTest(
  'trees of cohorts stop in reverse order, start in order, and restart exactly as often as OTP would (law 8)',
  async (t) => {
    let worked = 0
    await fc.assert(
      fc.property(shape(2), steps, async (tree, story) => {
        const twin = new Twin(tree)
        const real = await Real.start(tree)
        t.deepEqual(real.take(), twin.take())
        for (const { what, who } of story) {
          const name = twin.pick(who)
          if (name === null || what === 'time passes') {
            twin.nowMs += 4 * STEP_MS
            await real.runtime.advance(4 * STEP_MS)
            continue
          }
          if (what === 'fail') twin.fail(name)
          else if (what === 'quit') twin.quit(name)
          else twin.stop(name)
          await real.perform(what, name)
          twin.nowMs += STEP_MS

          t.deepEqual(real.take(), twin.take(), `${what}: ${name}`)
          worked++
        }
        void real.system.stop()
        await real.runtime.advance(STEP_MS)
      }),
      { numRuns: times(50, 300) },
    )
    t.true(worked > times(80, 500))
  },
)

// The twin

class Node {
  readonly name: string
  readonly child: Shaped
  readonly parent: Node | null
  /** Alive, in the order they were spawned. */
  children: Node[] = []
  /** When its cohort of children, or each child alone, has been restarted. */
  readonly restartsMs = new Map<string, number[]>()

  constructor(name: string, child: Shaped, parent: Node | null) {
    this.name = name
    this.child = child
    this.parent = parent
  }
}

class Twin {
  readonly log: string[] = []
  nowMs = 0
  readonly #root: Node

  constructor(tree: Shape) {
    this.#root = new Node('root', { restart: 'temporary', cleanUpMs: 0, below: tree }, null)
    this.#start([this.#root])
  }

  take(): string[] {
    return this.log.splice(0)
  }

  /** One of those that are alive, the root left out. */
  pick(who: number): string | null {
    const alive = this.#alive()
    return alive.length === 0 ? null : alive[who % alive.length]!.name
  }

  fail(name: string): void {
    this.#ends(this.#named(name), true)
  }

  quit(name: string): void {
    this.#ends(this.#named(name), false)
  }

  stop(name: string): void {
    this.#remove(this.#named(name))
  }

  #alive(below: Node = this.#root): Node[] {
    return below.children.flatMap((node) => [node, ...this.#alive(node)])
  }

  #named(name: string): Node {
    return this.#alive().find((node) => node.name === name)!
  }

  /** Sets up all of them, and then what is below them, level by level: a child starts in a turn of its own. */
  #start(nodes: readonly Node[]): void {
    if (nodes.length === 0) return
    for (const node of nodes) {
      this.log.push(`${node.name} starts`)
      node.restartsMs.clear()
      node.children = (node.child.below?.children ?? []).map((child, i) => new Node(`${node.name}.${i}`, child, node))
    }
    this.#start(nodes.flatMap((node) => node.children))
  }

  #end(node: Node): void {
    for (const child of node.children.toReversed()) this.#end(child)
    node.children = []
    this.log.push(`${node.name} gone`)
  }

  #remove(node: Node): void {
    this.#end(node)
    node.parent!.children = node.parent!.children.filter((other) => other !== node)
  }

  #ends(node: Node, failed: boolean): void {
    const { parent } = node
    if (parent === null) return void this.#end(node)
    const { restart } = node.child
    if (restart === 'temporary' || (restart === 'transient' && !failed)) return void this.#remove(node)
    const { scope, maxRestarts } = parent.child.below!
    const concerned = this.#concerned(node)
    const counted = scope === 'one' ? node.name : 'all'
    const recent = (parent.restartsMs.get(counted) ?? []).filter((at) => this.nowMs - at < WINDOW_MS)
    if (recent.length >= maxRestarts) return void this.#giveUp(parent, concerned)
    parent.restartsMs.set(counted, [...recent, this.nowMs])
    for (const member of concerned.toReversed()) {
      if (member !== node && member.child.restart === 'temporary') this.#remove(member)
      else this.#end(member)
    }
    this.#start(concerned.filter((member) => parent.children.includes(member)))
  }

  #concerned(node: Node): readonly Node[] {
    const { children, child } = node.parent!
    const { scope } = child.below!
    if (scope === 'one') return [node]
    return scope === 'all' ? [...children] : children.slice(children.indexOf(node))
  }

  /** The count is used up: all concerned stop, and the parent fails if one of them was to run for good. */
  #giveUp(parent: Node, concerned: readonly Node[]): void {
    if (concerned.some(({ child }) => child.restart === 'permanent')) return void this.#ends(parent, true)
    for (const member of concerned.toReversed()) this.#remove(member)
  }
}

// The runtime

const Worker: Protocol<{ fail: () => void; quit: () => void; stopChild: (name: string) => void }> = protocol('worker')

class Real {
  readonly log: string[] = []
  readonly runtime: ManualRuntime = manualRuntime()
  system!: ActorSystem
  readonly #refs = new Map<string, Ref<{ fail: () => void; quit: () => void; stopChild: (name: string) => void }>>()

  static async start(tree: Shape): Promise<Real> {
    const real = new Real()
    real.system = await createSystem({ name: 'a', runtime: real.runtime, log: false })
    const root = real.#worker('root', { restart: 'temporary', cleanUpMs: 0, below: tree })
    real.#refs.set('root', real.system.spawn(root, { restart: 'temporary' }))
    await real.runtime.advance(1)
    return real
  }

  take(): string[] {
    return this.log.splice(0)
  }

  async perform(what: Step['what'], name: string): Promise<void> {
    const parent = name.slice(0, name.lastIndexOf('.'))
    if (what === 'fail') this.#refs.get(name)!.tell('fail')
    else if (what === 'quit') this.#refs.get(name)!.tell('quit')
    else this.#refs.get(parent)!.tell('stopChild', name)
    await this.runtime.advance(STEP_MS)
  }

  #worker(name: string, { below, cleanUpMs }: Shaped) {
    return actor(Worker, (context) => {
      this.log.push(`${name} starts`)
      context.onStop(async () => {
        if (cleanUpMs > 0) await new Promise<void>((resolve) => void this.runtime.scheduler.after(cleanUpMs, resolve))
        this.log.push(`${name} gone`)
      })
      const supervise = below === null ? null : supervision(below)
      for (const [i, child] of (below?.children ?? []).entries()) {
        const called = `${name}.${i}`
        const options = { name: called, supervise: supervise!, restart: child.restart }
        this.#refs.set(called, context.spawn(this.#worker(called, child), options))
      }
      return {
        fail: () => {
          throw new Error('x')
        },
        quit: () => context.stop(),
        stopChild: (called) => context.stop(this.#refs.get(called)!),
      }
    })
  }
}

function supervision({ scope, maxRestarts }: Shape): Supervision {
  const options = { maxRestarts, withinMs: WINDOW_MS, backoff: { minMs: 0, maxMs: 0 } }
  if (scope === 'one') return oneForOne(options)
  return scope === 'all' ? oneForAll(options) : restForOne(options)
}
