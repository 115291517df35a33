// [slow] [own thread] It switches the tests of actors to the runtime of pages, for the whole thread.

import { anyOf } from '@troupe/test-tools/any-of'
import { slowTest } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import { InvalidOptionError, SystemStoppedError, UnknownOptionError } from '../host/errors.ts'
import { pageRuntime } from '../host/host.ts'
import { manualRuntime } from '../host/manual.ts'
import { actor } from '../kernel/actor/actor.ts'
import { protocol } from '../kernel/actor/protocol.ts'
import type { Ref } from '../kernel/actor/ref.ts'
import { alwaysRestart } from '../kernel/supervision/strategies.ts'
import { behaviourContract, patient } from '../testing/behaviour-contract.ts'
import { type ClientOptions, createSystem } from './create-system.ts'

// Pages keep the same laws as nodes, so the tests of nodes run here once more.
import '../testing/on-pages.ts'
import '../kernel/actor/actor.test.ts'
import '../kernel/ask/ask.test.ts'
import '../kernel/actor/context.test.ts'
import '../kernel/actor/failures.test.ts'
import '../kernel/cell/answering.test.ts'
import '../kernel/cell/finishing.test.ts'
import '../kernel/cell/interleave.test.ts'
import '../kernel/cell/setup.test.ts'
import '../kernel/cell/stash.test.ts'
import '../kernel/mailbox/mailbox.test.ts'
import '../rx/rx.test.ts'
import '../kernel/supervision/cohort.test.ts'
import '../kernel/supervision/policies.test.ts'
import '../kernel/supervision/restart.test.ts'
import '../system/conservation.test.ts'
import '../system/system.test.ts'

behaviourContract(
  test,
  'page [real time]',
  async () => {
    const system = await createSystem({ ...patient, name: 'page' })
    return { here: system, there: system, close: () => system.stop() }
  },
  { oneNode: true },
)

type Counter = { add: (n: number) => number; spin: () => void }
const Counter = protocol<Counter>('counter')
const counter = actor(Counter, (context) => {
  let sum = 0
  return {
    add: (n) => (sum += n),
    spin: async () => {
      await null
      context.self.tell('spin')
    },
  }
})

test('createSystem of a page rejects unknown options, another role and a secret without proofs', async (t) => {
  const start = (options: object) => createSystem({ name: 'page', ...options } as ClientOptions)

  await t.throwsAsync(start({ role: 'node' }), { instanceOf: InvalidOptionError, message: /"role"/ })
  await t.throwsAsync(start({ secret: 'a secret of 16 bytes' }), {
    instanceOf: InvalidOptionError,
    message: /"secret"/,
  })
  await t.throwsAsync(start({ membership: true }), { instanceOf: UnknownOptionError, message: /"membership"/ })
  await t.throwsAsync(start({ sede: [] }), { instanceOf: UnknownOptionError, message: /did you mean "seeds"/ })
  await t.throwsAsync(createSystem({} as ClientOptions), { instanceOf: InvalidOptionError, message: /"name"/ })
  await t.throwsAsync((await start({})).connect('ws://127.0.0.1:1'), { message: /"transport"/ })
})

interface Parser {
  parse: (json: string) => unknown
  repeat: () => void
}

test('a message ends the wait of an actor of a page that a request has failed, unless that was stashed', async (t) => {
  const runtime = manualRuntime()
  const system = await createSystem({ name: 'page', runtime, log: false })
  const restarts = new Map<string, number>()
  system.events.subscribe((event) => {
    if (event.type === 'actor-restarted') restarts.set(event.path, event.restarts)
  })
  const parser = actor(protocol<Parser>('parser'), (context) => ({
    parse: (json: string) => JSON.parse(json) as unknown,
    repeat: () => {
      context.stash()
      throw new Error('once more')
    },
  }))
  const ref = system.spawn(parser, { supervise: alwaysRestart })
  const stubborn = system.spawn(parser, { supervise: alwaysRestart })
  for (let i = 0; i < 100; i++) {
    ref.tell('parse', '{')
    await runtime.advance(1)
  }
  stubborn.tell('repeat')
  const answer = ref.ask('parse', '{}')
  await runtime.advance(1)
  t.deepEqual(await answer, {})

  await runtime.advance(10_000)
  t.is(restarts.get(ref.path), 100)
  t.true(restarts.get(stubborn.path)! < 30)
})

slowTest(
  '100,000 messages told at once are handled in order, and an actor that floods itself delays no timer (laws 1 and 3)',
  async (t) => {
    const system = await createSystem({ name: 'page', runtime: pageRuntime(), log: false })
    const busy = system.spawn(counter) as Ref<Counter>
    const restless = system.spawn(counter) as Ref<Counter>
    restless.tell('spin')
    for (let n = 1; n <= 100_000; n++) busy.tell('add', n)

    t.is(await busy.ask('add', 0, { timeoutMs: 60_000 }), 5_000_050_000)
    await new Promise<void>((resolve) => void system.after(1, resolve))
    await system.stop()
    t.true(system.stopped)
    t.throws(() => system.spawn(counter), { instanceOf: SystemStoppedError })
  },
)

for (const [step, handler] of [
  ['a restart', () => JSON.parse('{')],
  ['an asynchronous handler', (sleep: () => Promise<void>) => sleep()],
] as const)
  slowTest(
    `${step} of an actor of a page takes as long with many queued messages as with few [real time]`,
    async (t) => {
      const timeOf = async (queued: number): Promise<number> => {
        const runtime = manualRuntime()
        const system = await createSystem({ name: 'page', runtime, log: false })
        let handled = 0
        const worker = actor(
          protocol<{ work: () => void; peek: () => void }>('worker'),
          (ctx) => ({
            work: () => {
              handled++
              return handler(() => ctx.sleep(1))
            },
            peek: () => {},
          }),
          { interleave: ['peek'] },
        )
        const ref = system.spawn(worker, { supervise: alwaysRestart })
        for (let i = 0; i < queued; i++) ref.tell('work')
        await runtime.advance(10)
        const before = handled
        const beganMs = performance.now()
        await runtime.advance(500)
        const tookMs = performance.now() - beganMs
        if (handled - before < 400) throw new Error(`only ${handled - before} messages were handled`)
        return tookMs
      }
      await anyOf(t, 3, async () => (await timeOf(200_000)) / (await timeOf(2_000)))
    },
  )

test('an unhandled message is logged once', async (t) => {
  const lines: string[] = []
  const log = (_level: string, path: string, message: string): void => void lines.push(`${path} ${message}`)
  const system = await createSystem({ name: 'page', runtime: manualRuntime(), log })
  const deaf = system.spawn(actor('deaf', () => ({}))) as Ref<Record<string, () => void>>
  for (let i = 0; i < 3; i++) deaf.tell('shout')
  await null
  await null

  t.deepEqual(lines, [`${deaf.path} has no handler for "shout": the message is a dead letter`])
})
