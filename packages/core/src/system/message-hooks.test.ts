import test from 'ava'
import { createSystem } from '../create-system.ts'
import { InvalidOptionError, NotSerializableError } from '../host/errors.ts'
import { manualRuntime } from '../host/manual.ts'
import { actor } from '../kernel/actor/actor.ts'
import { type Deferred, protocol } from '../kernel/actor/protocol.ts'
import type { AnyRef, Ref } from '../kernel/actor/ref.ts'
import type { Terminated } from '../kernel/actor/watcher.ts'
import { priority } from '../kernel/mailbox/priority.ts'
import { checkSystemOptions } from '../system-options.ts'
import { behaviourContract, patient } from '../testing/behaviour-contract.ts'
import type { SystemEvent } from './events.ts'
import type { InterceptedMessage, Interceptor } from './interceptor.ts'
import { LocalSystem } from './local-system.ts'
import type { MessagePassing } from './message-hooks.ts'

behaviourContract(
  test,
  'one node, intercepted [real time]',
  async () => {
    const nothing = { sent: () => {}, handling: () => {}, handled: () => {}, dropped: () => {} }
    const system = await createSystem({ ...patient, name: 'one', interceptors: [nothing] })
    return { here: system, there: system, close: () => system.stop() }
  },
  { oneNode: true },
)

interface Worker {
  work: (n: number) => void
  wait: (ms: number) => Promise<void>
  fail: (text: string) => void
  refuse: () => void
  defer: () => Deferred<number>
  give: () => void
  call: (to: Ref<Worker>) => void
}

interface Watching {
  gone: (notice: Terminated) => void
  tick: () => void
  quiet: () => void
}
const Worker = protocol<Worker>('worker')

const workers = (after: (delayMs: number, task: () => void) => void) =>
  actor(Worker, (ctx) => {
    const owed: Deferred<number>[] = []
    return {
      work: () => {},
      wait: (ms) => new Promise<void>((resolve) => after(ms, resolve)),
      fail: (text) => {
        throw new Error(text)
      },
      refuse: () => void ctx.replyError(new Error('no')),
      defer: () => {
        const reply = ctx.reply<number>()
        owed.push(reply)
        return reply
      },
      give: () => owed.shift()?.resolve(1),
      call: (to) => void to.tell('work', 7),
    }
  })

async function start(interceptors: readonly Interceptor[]) {
  const runtime = manualRuntime()
  const system = await createSystem({ name: 'a', runtime, log: false, interceptors })
  const worker = workers((delayMs, task) => void runtime.scheduler.after(delayMs, task))
  const events: SystemEvent[] = []
  system.events.subscribe((event) => events.push(event))
  return { runtime, system, events, worker, ref: system.spawn(worker, { name: 'w', supervise: RESUME }) }
}
const RESUME = { name: 'resume', supervise: () => ({ decide: () => ({ directive: 'resume', delayMs: 0 }) }) } as never

/** Writes down each step in a line. */
function recorder(lines: string[], prefix = ''): Interceptor {
  const say = (step: string, { kind, target, name }: InterceptedMessage, more = ''): void => {
    lines.push(`${prefix}${step} ${kind} ${target} ${name}${more}`)
  }
  return {
    name: `recorder ${prefix}`,
    sent: (message) => say('sent', message),
    handling: (message) => say('handling', message),
    handled: (message, { outcome, tookMs, error }) =>
      say('handled', message, ` ${outcome} ${tookMs} ${error?.message ?? '-'}`),
    dropped: (message, reason) => say('dropped', message, ` ${reason}`),
  }
}

test('an interceptor sees tells, asks and own messages from the send to the end, with duration and outcome', async (t) => {
  const lines: string[] = []
  const { runtime, ref } = await start([recorder(lines)])
  const step = async (expected: readonly string[]): Promise<void> => {
    await runtime.settle()
    t.deepEqual(lines.splice(0), expected)
  }

  ref.tell('work', 1)
  await step(['sent tell /user/w work', 'handling tell /user/w work', 'handled tell /user/w work completed 0 -'])

  void ref.ask('wait', 30)
  await runtime.advance(30)
  await step(['sent ask /user/w wait', 'handling ask /user/w wait', 'handled ask /user/w wait completed 30 -'])

  ref.tell('fail', 'oh')
  await step(['sent tell /user/w fail', 'handling tell /user/w fail', 'handled tell /user/w fail failed 0 oh'])

  void ref.ask('refuse').catch(() => {})
  await step(['sent ask /user/w refuse', 'handling ask /user/w refuse', 'handled ask /user/w refuse refused 0 no'])

  const deferred = ref.ask('defer')
  await step(['sent ask /user/w defer', 'handling ask /user/w defer', 'handled ask /user/w defer completed 0 -'])
  ref.tell('give')
  await runtime.settle()
  t.is(await deferred, 1)
})

test('watch notices and ticks are own messages; cancelled ticks and timed-out asks are dropped as called-off', async (t) => {
  const lines: string[] = []
  const { runtime, system, ref } = await start([recorder(lines)])
  const watching = actor(protocol<Watching>('watching'), (ctx) => {
    ctx.watch(ref, 'gone')
    const timer = ctx.after(5, 'tick')
    ctx.after(5, 'tick').cancel()
    return { gone: () => {}, tick: () => {}, quiet: () => timer.cancel() }
  })
  const other = system.spawn(watching, { name: 'o' })
  await runtime.settle()

  system.suspend(other)
  await runtime.advance(5)
  void other.ask('quiet', undefined, { timeoutMs: 10 }).catch(() => {})
  void system.stop(ref)
  await runtime.advance(20)
  lines.splice(0)
  system.resume(other)
  await runtime.settle()

  t.deepEqual(lines, [
    'handling own /user/o tick',
    'handled own /user/o tick completed 0 -',
    'dropped ask /user/o quiet called-off',
    'handling own /user/o gone',
    'handled own /user/o gone completed 0 -',
  ])
})

test('a dead letter is reported to interceptors as dropped, with its reason', async (t) => {
  const lines: string[] = []
  const { runtime, system, ref, events } = await start([recorder(lines)])
  await runtime.settle()
  const loose = ref as Ref<never> as Ref<{ nothing: () => void }>

  loose.tell('nothing')
  await runtime.settle()
  t.deepEqual(lines.splice(0), [
    'sent tell /user/w nothing',
    'handling tell /user/w nothing',
    'dropped tell /user/w nothing unhandled',
  ])
  ref.tell('work', 1)
  void system.stop(ref)
  ref.tell('work', 2)
  await runtime.settle()

  t.deepEqual(lines.filter((line) => line.startsWith('dropped')).length, 2)
  t.is(events.filter(({ type }) => type === 'dead-letter').length, 3)
})

test('a tell that a full mailbox rejects returns false and is no dead letter; interceptors see it as dropped', async (t) => {
  const lines: string[] = []
  const { system, events, worker } = await start([recorder(lines)])
  const full = {
    size: 0,
    full: true,
    head: undefined,
    payload: undefined,
    push: () => 'rejected' as const,
    take: () => false,
    forget: () => {},
  }
  const ref = system.spawn(worker, { name: 'f', mailbox: { name: 'full', create: () => full } })

  t.false(ref.tell('work', 1))
  await t.throwsAsync(ref.ask('refuse'), { message: /mailbox is full/ })

  t.deepEqual(lines, [
    'sent tell /user/f work',
    'dropped tell /user/f work mailbox-full',
    'sent ask /user/f refuse',
    'dropped ask /user/f refuse mailbox-full',
  ])
  t.deepEqual(
    events.map((event) => event.type === 'dead-letter' && event.message),
    ['refuse'],
  )
})

test('a handler whose actor is killed ends as abandoned, and a later answer changes nothing', async (t) => {
  const lines: string[] = []
  const { runtime, system, ref } = await start([recorder(lines)])
  void ref.ask('wait', 60_000).catch(() => {})
  await runtime.settle()

  void system.stop(ref)
  await runtime.advance(120_000)

  t.deepEqual(lines.slice(2), ['handled ask /user/w wait abandoned 5000 -'])
})

test('interceptors are called in order for sent and handling, and in reverse order for handled and dropped', async (t) => {
  const lines: string[] = []
  const { runtime, ref } = await start([recorder(lines, '1 '), recorder(lines, '2 ')])

  ref.tell('work', 1)
  await runtime.settle()

  t.deepEqual(
    lines.map((line) => line.slice(0, 6)),
    ['1 sent', '2 sent', '1 hand', '2 hand', '2 hand', '1 hand'],
  )
})

test('an error in an interceptor is reported, and affects neither the message nor other interceptors', async (t) => {
  const lines: string[] = []
  const bad: Interceptor = {
    sent: () => {
      throw new Error('in sent')
    },
    handled: () => {
      throw new Error('in handled')
    },
  }
  const { runtime, ref, events } = await start([bad, recorder(lines)])

  ref.tell('work', 1)
  await runtime.settle()

  t.is(lines.length, 3)
  t.deepEqual(
    events.map((event) => event.type === 'interceptor-failed' && [event.interceptor, event.step, event.error.message]),
    [
      ['interceptor 1', 'sent', 'in sent'],
      ['interceptor 1', 'handled', 'in handled'],
    ],
  )
})

test('a watch notice comes after all messages queued before it in a priority mailbox with interceptors', async (t) => {
  const { runtime, system, ref } = await start([{}])
  const order: string[] = []
  const watching = actor(protocol<Watching>('watching'), (ctx) => {
    ctx.watch(ref, 'gone')
    return { gone: () => order.push('gone'), tick: () => {}, quiet: () => order.push('quiet') }
  })
  const urgent = priority({ of: (name) => (name === 'gone' ? 0 : 1) })
  const other = system.spawn(watching, { mailbox: urgent })
  await runtime.settle()
  system.suspend(other)
  other.tell('quiet')
  void system.stop(ref)
  await runtime.settle()

  system.resume(other)
  await runtime.settle()

  t.deepEqual(order, ['quiet', 'gone'])
})

test('causeId names the message whose handler sent this one, and messages of interceptors are not shown', async (t) => {
  const seen: InterceptedMessage[] = []
  const spying: Interceptor = {
    sent: (message) => {
      seen.push(message)
      log.tell('work', 1)
    },
  }
  const { runtime, system, ref, worker } = await start([spying])
  const log = system.spawn(worker, { name: 'log' })
  const target = system.spawn(worker, { name: 'target' })

  ref.tell('call', target)
  await runtime.settle()
  ref.tell('work', 2)
  await runtime.settle()

  t.deepEqual(
    seen.map(({ id, causeId, target, name, payload }) => [id, causeId, target, name, payload]),
    [
      [1, null, '/user/w', 'call', target],
      [2, 1, '/user/target', 'work', 7],
      [3, null, '/user/w', 'work', 2],
    ],
  )
})

test('an interceptor can have any subset of its methods, and must be an object', async (t) => {
  const { runtime, ref } = await start([{}])
  ref.tell('work', 1)
  const answer = ref.ask('refuse')
  answer.catch(() => {})
  await runtime.settle()

  await t.throwsAsync(answer, { code: 'ASK_FAILED' })
  await t.throwsAsync(createSystem({ name: 'a', interceptors: [1] as never }), { message: /an array of interceptors/ })
})

for (const messages of ['encoded', 'frozen'] as const) {
  behaviourContract(
    test,
    `one node, messages ${messages} [real time]`,
    async () => {
      const system = await createSystem({ ...patient, name: 'one', messages })
      return { here: system, there: system, encoded: messages === 'encoded', close: () => system.stop() }
    },
    { oneNode: true },
  )
}

interface Keeper {
  keep: (value: unknown) => void
  kept: () => unknown
  same: (value: unknown) => boolean
  give: (what: 'list' | 'function') => unknown
  failing: () => void
}
const Keeper = protocol<Keeper>('keeper')
const list = [{ n: 1 }]

const keeper = actor(Keeper, (ctx) => {
  let kept: unknown = null
  ctx.after(1, 'keep', list)
  return {
    keep: (value) => {
      kept = value
    },
    kept: () => kept,
    same: (value) => value === kept,
    give: (what) => (what === 'list' ? list : () => {}),
    failing: () => {
      throw new TypeError('on purpose')
    },
  }
})

async function startPassing(messages?: MessagePassing) {
  const runtime = manualRuntime()
  const system = new LocalSystem(checkSystemOptions({ name: 'a', runtime, log: false, ...(messages && { messages }) }))
  const letters: string[] = []
  system.events.subscribe((event) => event.type === 'dead-letter' && letters.push(event.reason))
  const answer = async <T>(asked: Promise<T>): Promise<T> => {
    asked.catch(() => {})
    await runtime.settle()
    return asked
  }
  return { runtime, system, ref: system.spawn<Keeper>(keeper), letters, answer }
}

test('payloads between actors of one node are passed by reference by default', async (t) => {
  const { ref, answer } = await startPassing()
  const value = { n: 1 }

  ref.tell('keep', value)

  t.is(await answer(ref.ask('kept')), value)
})

test('messages frozen passes the same payloads and answers, deeply frozen', async (t) => {
  const { ref, answer } = await startPassing('frozen')
  const map = new Map([['k', { inner: [1] }]])
  const bytes = Uint8Array.of(1)
  const circle: Record<string, unknown> = { map, bytes, deep: [{ n: 1 }] }
  circle.self = circle

  ref.tell('keep', circle)
  const kept = (await answer(ref.ask('kept'))) as typeof circle

  t.is(kept, circle)
  t.throws(() => Object.assign(kept, { late: 1 }), { instanceOf: TypeError })
  t.true(Object.isFrozen(map.get('k')?.inner))
  t.notThrows(() => bytes.fill(2))
  t.true(Object.isFrozen((await answer(ref.ask('give', 'list'))) as object))
})

test('messages encoded passes equal copies of payloads and answers, and refs unchanged', async (t) => {
  const { ref, answer, system } = await startPassing('encoded')
  const value = { n: [1, 2], at: new Date(5), to: ref as AnyRef }

  ref.tell('keep', value)
  const kept = (await answer(ref.ask('kept'))) as typeof value

  t.deepEqual(kept, value)
  t.not(kept, value)
  t.false(await answer(ref.ask('same', value)))
  t.is(kept.to, ref)
  const [, uid] = ref.id.split('/')
  t.is(system.local(Number(uid)), null)
})

test('messages encoded throws NotSerializableError with the path for a tell without an encoding, and rejects an ask as not-sent', async (t) => {
  const { ref, answer, letters, runtime } = await startPassing('encoded')
  const bad = { items: [{ onClick: () => {} }] }

  const error = t.throws(() => ref.tell('keep', bad), { instanceOf: NotSerializableError })
  t.is(error.path, 'payload.items[0].onClick')
  const asked = await t.throwsAsync(answer(ref.ask('same', bad)))
  t.like(asked, { outcome: 'not-sent', reason: 'not-serializable' })
  await t.throwsAsync(answer(ref.ask('keep', 'x'.repeat(17 * 2 ** 20))), { message: /exceeds the limit/ })
  await runtime.settle()

  t.is(await answer(ref.ask('kept')), null)
  t.deepEqual(letters, [])
})

test('messages encoded fails the ask, not the actor, for an answer without an encoding', async (t) => {
  const { ref, answer } = await startPassing('encoded')
  ref.tell('keep', 'state')

  const error = await t.throwsAsync(answer(ref.ask('give', 'function')))

  t.like(error, { outcome: 'unknown', reason: 'not-serializable', cause: { causeCode: 'NOT_SERIALIZABLE' } })
  t.is(await answer(ref.ask('kept')), 'state')
})

test('messages that an actor sends itself through its context are neither frozen nor encoded', async (t) => {
  for (const messages of ['encoded', 'frozen'] as const) {
    const { ref, runtime } = await startPassing(messages)
    await runtime.settle()

    await runtime.advance(1)
    const same = ref.ask('same', null)
    await runtime.settle()

    t.false(await same)
  }
  const { system, runtime } = await startPassing('encoded')
  const got: unknown[] = []
  interface Selfish {
    tick: (payload: () => string) => void
  }
  const selfish = actor(protocol<Selfish>('selfish'), (ctx) => {
    // Reached by a tick, which no link will ever carry.
    ctx.after(1, 'tick', () => 'code')
    return { tick: (payload) => void got.push(payload) }
  })
  system.spawn(selfish)
  await runtime.settle()
  await runtime.advance(1)
  t.is(typeof got[0], 'function')
})

test('a forwarded message is guarded again under its own name, and its answer is copied once', async (t) => {
  const { ref, system, answer } = await startPassing('encoded')
  interface Relay {
    kept: () => unknown
    bad: () => unknown
  }
  const relay = actor(protocol<Relay>('relay'), (ctx) => ({
    kept: () => ctx.forward(ref),
    bad: () => ctx.forward(ref, 'keep', () => {}),
  }))
  const front: Ref<Relay> = system.spawn(relay)
  ref.tell('keep', [1])

  t.deepEqual(await answer(front.ask('kept')), [1])
  const error = await t.throwsAsync(answer(front.ask('bad')))
  t.like(error, { outcome: 'not-sent', reason: 'not-serializable' })
})

test('createSystem rejects an unknown value of messages', async (t) => {
  await t.throwsAsync(createSystem({ name: 'a', messages: 'copied' as never }), {
    instanceOf: InvalidOptionError,
    message: /one of by-reference, frozen, encoded/,
  })
})

test('an unchecked actor bypasses the option `messages`, also while messages are traced', async (t) => {
  const runtime = manualRuntime()
  const system = new LocalSystem(checkSystemOptions({ name: 'a', runtime, log: false, messages: 'frozen' }))
  const ref = system.spawn({ ...actor('store', () => ({ isFrozen: Object.isFrozen })), isUnchecked: true })

  t.false(await ref.ask('isFrozen', {}))
  system.trace({ key: 9, sent: () => null, handle: () => {}, outside: (task) => task() })
  t.false(await ref.ask('isFrozen', {}))
})
