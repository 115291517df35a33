import type { ClientSystem } from '../browser/create-system.ts'
import {
  ActorFailedError,
  InvalidOptionError,
  MailboxFullError,
  NotSerializableError,
  ReplyError,
  ServiceNotFoundError,
} from '../host/errors.ts'
import { realRuntime } from '../host/host.ts'
import { actor } from '../kernel/actor/actor.ts'
import type { Actor, SpawnOptions } from '../kernel/actor/context.ts'
import { type Deferred, type Protocol, protocol } from '../kernel/actor/protocol.ts'
import type { AnyRef, Ref } from '../kernel/actor/ref.ts'
import type { Terminated } from '../kernel/actor/watcher.ts'
import { AskError } from '../kernel/ask/ask.ts'
import { forClients } from '../kernel/ask/replied.ts'
import type { LateReply } from '../kernel/cell/cell-host.ts'
import { bounded } from '../kernel/mailbox/bounded.ts'
import { oneForAll, oneForOne, stopOnFailure } from '../kernel/supervision/strategies.ts'
import type { SystemEvent } from '../system/events.ts'
import { type Assertions, type TestRunner, withAssertions } from './assertions.ts'
import { within } from './transport-stage.ts'

/** Two connected nodes, or one node twice. */
export interface BehaviourWorld {
  /** Where the test asks, watches and finds. */
  readonly here: ClientSystem
  /** Where the actors under test live. */
  readonly there: ClientSystem
  /** Whether messages are encoded even within a node. Default false. */
  readonly encoded?: boolean
  /** Stops both nodes. Called once. A test may have stopped one of them already. */
  close(): Promise<void>
}

/** Timeouts for nodes on real time: tests run concurrently, maybe on a busy machine. */
export const patient = { log: false, askTimeoutMs: 60_000 } as const

/** Options of {@link behaviourContract}. */
export interface BehaviourContractOptions {
  /** Whether `here` and `there` are the same node. Leaves out tests of links. Default false. */
  readonly oneNode?: boolean
  /** Whether `here` is a client. Leaves out tests of nodes only. Default false. */
  readonly isClient?: boolean
}

/**
 * Tests the promises of actors, which are the same within one node and over any transport.
 *
 * ```ts
 * behaviourContract(test, 'memory', async () => {
 *   const network = memoryNetwork()
 *   const there = await createSystem({ ...patient, name: 'there', transport: network.transport() })
 *   const here = await createSystem({ ...patient, name: 'here', transport: network.transport() })
 *   await here.connect(there.address)
 *   return { here, there, close: async () => void (await Promise.all([here.stop(), there.stop()])) }
 * })
 * ```
 * @param name put before each title
 * @param makeWorld called once per test; tests may run at the same time
 */
export function behaviourContract(
  runner: TestRunner,
  name: string,
  makeWorld: () => BehaviourWorld | Promise<BehaviourWorld>,
  options: BehaviourContractOptions = {},
): void {
  const test = withAssertions(runner)
  const promises = options.oneNode === true ? anywhere : { ...anywhere, ...overLinks }
  for (const [title, keep] of Object.entries(promises)) {
    if (options.isClient === true && OF_NODES.has(title)) continue
    test(`${name}: ${title}`, async (t) => {
      const world = await makeWorld()
      try {
        await keep(t, new Stage(world, options.isClient === true))
      } finally {
        await world.close()
      }
    })
  }
}

/** The protocols of the suite's registered actors. A server has to `expose` them if `here` is a client. */
export const behaviourProtocols: readonly { readonly id: string }[] =
  'subject near sibling shop slow-shop open-shop parent linking.true linking.false'
    .split(' ')
    .map((name) => ({ id: `contract.${name}` }))

/** Promises that a client does not keep: others cannot find its actors, and it reaches only actors that it was given. */
const OF_NODES: ReadonlySet<string> = new Set([
  'a registered actor is found from both sides, and no more after it has stopped',
  'an ask that expires while it is queued never reaches the handler',
])

type Promises = Record<string, (t: Assertions, stage: Stage) => Promise<void>>

const anywhere: Promises = {
  'an ask gets what the handler returns, promises or gives later': async (t, stage) => {
    const { ref } = await stage.place()

    t.is(await ref.ask('echo', 'at once'), 'at once')
    t.is(await ref.ask('echoLater', 'later'), 'later')
    t.is(await ref.ask('none'), undefined)
    const deferred = ref.ask('defer', 'much later')
    t.is(await ref.ask('echo', 'meanwhile'), 'meanwhile')
    ref.tell('resolve')
    t.is(await deferred, 'much later')
  },

  'payloads and answers of all supported types arrive equal': async (t, stage) => {
    const { ref } = await stage.place()
    const values: Record<string, unknown> = {
      undefined: undefined,
      null: null,
      booleans: [true, false],
      integers: [0, 1, -1, 23, 24, 255, 256, 65_536, 2 ** 31, 2 ** 32, -(2 ** 31) - 1, Number.MAX_SAFE_INTEGER],
      floats: [0.1, -1.5, 1e300, 5e-324, Infinity, -Infinity, NaN],
      bigints: [0n, 2n ** 53n, 2n ** 63n, 2n ** 64n, 2n ** 200n, -1n, -(2n ** 200n)],
      strings: ['', 'plain', 'zażółć', '漢字', '👩‍🚀', '\u0000', 'x'.repeat(100_000), 'é'.repeat(50_000)],
      dates: [new Date(0), new Date(1_700_000_000_123), new Date(-1)],
      bytes: [new Uint8Array(0), Uint8Array.of(1, 2, 3)],
      arrays: [[], [[]], [undefined, null], new Array(1_000).fill(1)],
      objects: { '': 1, a: { b: { c: [] } }, gone: undefined, 'a.b': 2, constructor: 3, toString: 4 },
      maps: new Map<unknown, unknown>([
        ['a', 1],
        [2, new Map([[1n, 'nested']])],
        [null, undefined],
      ]),
      sets: new Set<unknown>([1, 'a', null, undefined, 3n]),
    }

    for (const [what, value] of Object.entries(values)) t.deepEqual(await ref.ask('echo', value), value, what)
    t.deepEqual(await ref.ask('echo', values), values)
    // Without deepEqual, which compares each byte as a property and takes 20 ms.
    const large = (await ref.ask('echo', new Uint8Array(70_000).fill(7))) as Uint8Array
    t.true(large instanceof Uint8Array && large.length === 70_000 && large.every((byte) => byte === 7))
  },

  '1,000 tells and the asks among them are handled in the order they were sent, whatever their size': async (
    t,
    stage,
  ) => {
    const { ref } = await stage.place()
    const counts: Promise<number>[] = []

    for (let n = 0; n < 1_000; n++) {
      const padding = 'x'.repeat(n % 250 === 0 ? 100_000 : (n * 37) % 2_000)
      if (n % 50 === 49) counts.push(ref.ask('keep', { n, padding }))
      else ref.tell('keep', { n, padding })
    }

    t.deepEqual(
      await Promise.all(counts),
      counts.map((_, i) => 50 * (i + 1)),
    )
    const kept = (await ref.ask('kept')) as readonly { readonly n: number; readonly padding: string }[]
    t.true(kept.length === 1_000 && kept.every(({ n }, i) => n === i))
  },

  'an error in a handler, also after an await, fails its ask at once with reason handler, name and code': async (
    t,
    stage,
  ) => {
    for (const how of ['throw', 'reject'] as const) {
      const { ref } = await stage.place()

      const error = await refusal(ref.ask(how, undefined, PATIENT))

      t.deepEqual(
        [error.outcome, error.reason, error.code, error.messageName],
        ['failed', 'handler', 'ASK_FAILED', how],
      )
      t.true(error.cause instanceof ActorFailedError, String(error.cause))
      const { message, causeName, causeCode } = error.cause as ActorFailedError
      t.is(message.includes('boom'), !stage.isClient, message)
      t.deepEqual([causeName, causeCode], stage.isClient ? ['InternalError', 'INTERNAL'] : ['RangeError', 'E_BOOM'])
    }
  },

  'replyError and a rejected deferred reply fail the ask as refused, and the actor continues': async (t, stage) => {
    const { ref } = await stage.place()

    for (const how of ['refuse', 'refuseLater', 'refuseDeferred'] as const) {
      const error = await refusal(ref.ask(how, undefined, PATIENT))

      t.deepEqual([error.outcome, error.reason], ['failed', 'refused'], how)
      t.true(error.cause instanceof ReplyError && error.cause.message === 'boom', String(error.cause))
      const { causeName, causeCode } = error.cause as ReplyError
      t.deepEqual([causeName, causeCode], ['RangeError', 'E_BOOM'])
    }
    t.is(await ref.ask('echo', 'alive'), 'alive')
  },

  'a refused ask is retryable if the error of the actor says so': async (t, stage) => {
    const { ref } = await stage.place()

    const busy = await refusal(ref.ask('refuseBusy', undefined, PATIENT))
    const wrong = await refusal(ref.ask('refuse', undefined, PATIENT))

    t.is((busy.cause as ReplyError).causeCode, 'MAILBOX_FULL')
    t.deepEqual([busy.retryable, (busy.cause as ReplyError).retryable], [true, true])
    t.deepEqual([wrong.retryable, (wrong.cause as ReplyError).retryable], [false, false])
  },

  'a ref in a payload works for tells and asks where it arrives, at any depth': async (t, stage) => {
    const { ref } = await stage.place()
    const near = stage.here.spawn(stage.subject)
    const nests: Record<string, unknown> = {
      object: { a: { ref: near } },
      array: [[0, near]],
      map: new Map([['k', { ref: near }]]),
      itself: near,
    }

    for (const [where, nest] of Object.entries(nests)) {
      t.is(await ref.ask('callBack', { nest, say: where }), `asked ${where}`)
    }

    t.deepEqual(
      await near.ask('kept'),
      Object.keys(nests).map((where) => `told ${where}`),
    )
  },

  'a ref sent there and back has the same id and leads to the same actor': async (t, stage) => {
    const { home, ref } = await stage.place()
    const near = stage.here.spawn(stage.subject)

    const back = (await ref.ask('echo', near)) as Ref<Subject>
    const far = (await ref.ask('echo', ref)) as Ref<Subject>

    t.is(back.id, near.id)
    t.is(back.path, near.path)
    t.is(far.id, home.id)
    t.is(await far.ask('echo', 'far'), 'far')
    // Within a node payloads pass by reference, so the ref is still the local one.
    const object = {}
    if (!stage.encoded) t.is(await back.ask('echo', object), object)
  },

  'a forwarded ask is answered by its last receiver, directly to the asker': async (t, stage) => {
    const { ref } = await stage.place()
    const near = stage.here.spawn(stage.subject)

    t.is(await ref.ask('pass', { to: near, say: 'hello' }), 'hello')
    const error = await refusal(ref.ask('passThrow', near, PATIENT))
    t.deepEqual([error.outcome, error.reason], ['failed', 'handler'])
    t.is(await ref.ask('echo', 'alive'), 'alive')
  },

  'a piped reply or failure comes before the notice that its sender has stopped, also through further promises': async (
    t,
    stage,
  ) => {
    const log = new Log<string>()
    const Query = protocol<{ hear: (what: string) => void }>('contract.query')
    for (const message of ['stopSelf', 'throw'] as const) {
      const { ref } = await stage.place({ supervise: stopOnFailure })
      const query = actor(Query, (context) => {
        context.watch(ref, 'hear', 'notice')
        context.pipe(ending(context.ask(ref, message)), 'hear')
        return { hear: (what) => log.add(what) }
      })
      const count = log.log.length + 2
      stage.here.spawn(query)
      await log.until('reply and notice', () => log.log.length === count)
    }
    t.deepEqual(log.log, ['answered', 'notice', 'failed handler', 'notice'])
  },

  'an ask to a stopped actor fails as not-sent at once, and a tell becomes a dead letter': async (t, stage) => {
    const { home, ref } = await stage.place()
    await stage.there.stop(home)
    const letter = stage.event(stage.there, (event) => event.type === 'dead-letter' && event.message === 'keep')

    const error = await refusal(ref.ask('echo', 'x', PATIENT))
    ref.tell('keep', 'y')

    t.deepEqual([error.outcome, error.code, error.retryable], ['not-sent', 'ASK_NOT_SENT', false])
    // Another node keeps nothing about ended actors.
    t.is(error.reason, stage.here === stage.there ? 'stopped' : 'stale-ref')
    t.is((await letter).type, 'dead-letter')
  },

  'a stop of the actor fails a queued ask as not-sent, and one whose handler runs as unknown': async (t, stage) => {
    const { home, ref } = await stage.place()
    const begun = refusal(ref.ask('defer', 'x', PATIENT))
    await ref.ask('echo', 'barrier')
    ref.tell('stopSelf')
    const queued = refusal(ref.ask('echo', 'x', PATIENT))

    t.deepEqual([(await begun).outcome, (await begun).reason], ['unknown', 'stopped'])
    t.is((await queued).outcome, 'not-sent')
    await stage.there.stop(home)
  },

  'an unknown message fails an ask as not-sent and unhandled, and a tell is a dead letter at its receiver': async (
    t,
    stage,
  ) => {
    const { home, ref } = await stage.place()
    const loose = ref as Ref<Record<string, (payload?: unknown) => unknown>>
    const letters: SystemEvent[] = []
    stage.there.events.subscribe((event) => event.type === 'dead-letter' && letters.push(event))

    loose.tell('nonsense', { n: 1 })
    for (const name of ['nonsense', 'constructor', 'toString', '__proto__']) {
      const error = await refusal(loose.ask(name, { n: 2 }, PATIENT))
      t.deepEqual([error.outcome, error.reason], ['not-sent', 'unhandled'], name)
    }

    t.deepEqual(letters[0], {
      type: 'dead-letter',
      reason: 'unhandled',
      target: home.path,
      message: 'nonsense',
      payload: { n: 1 },
    })
  },

  'a message whose name is not a string is rejected at its sender, and affects no other message': async (t, stage) => {
    const { ref } = await stage.place()
    const loose = ref as unknown as Record<'tell' | 'ask' | 'offer', (...message: readonly unknown[]) => unknown>
    const pending = ref.ask('defer', 'x', PATIENT)

    for (const name of [undefined, null, 5, { type: 'echo' }]) {
      for (const send of ['tell', 'ask', 'offer'] as const) {
        const error = await rejection(Promise.resolve().then(() => loose[send](name, 'x')))
        t.true(error instanceof InvalidOptionError, `${send} ${name}: ${error}`)
      }
    }

    ref.tell('resolve')
    t.is(await pending, 'x')
  },

  'an ask without an answer in time fails as unknown, because the handler may have run': async (t, stage) => {
    const { ref } = await stage.place()

    const error = await refusal(ref.ask('defer', 'never', { timeoutMs: 30 }))
    const late = ref.tell('resolve')

    t.deepEqual(
      [error.outcome, error.reason, error.code, error.retryable],
      ['unknown', 'timeout', 'ASK_UNKNOWN', false],
    )
    t.is(late, true)
    t.is(await ref.ask('echo', 'alive'), 'alive')
  },

  'an ask that expires while it is queued never reaches the handler': async (t, stage) => {
    const { ref } = await stage.place()
    const neighbour = (await ref.ask('echo', stage.there.spawn(stage.subject))) as Ref<Subject>
    ref.tell('hold')
    await stage.gate.entered
    const early = refusal(ref.ask('keep', 'expired', { timeoutMs: 20 }))

    t.is((await early).reason, 'timeout')
    t.true(['not-sent', 'unknown'].includes((await early).outcome))
    // The 20 ms start when it arrives, on the clock of the other node. An answer from there shows that it has arrived, and the
    // timeout of an ask with ten times as long that it is over.
    await neighbour.ask('echo', 'arrived')
    await refusal(ref.ask('keep', 'expired too, perhaps', { timeoutMs: 200 }))
    stage.gate.open()

    const kept = (await ref.ask('kept')) as readonly unknown[]
    t.true(!kept.includes('expired'))
  },

  'the remaining time of an ask shrinks from hop to hop': async (t, stage) => {
    const { ref } = await stage.place()
    const near = stage.here.spawn(stage.subject)

    const once = (await ref.ask('remaining', undefined, PATIENT)) as number
    const twice = (await ref.ask('passRemaining', near, PATIENT)) as number

    for (const ms of [once, twice]) t.true(isShare(ms), String(ms))
  },

  'an ask of a handler ends with the ask that the handler answers, before an await and, by ctx.ask, after it': async (
    t,
    stage,
  ) => {
    const { ref } = await stage.place()
    const near = stage.here.spawn(stage.subject)

    const left = (await ref.ask('askRemaining', near, PATIENT)) as readonly number[]

    t.is(left.length, 2)
    for (const ms of left) t.true(isShare(ms), String(ms))
  },

  'an ask that ends with its own asker does not fail the actor that made it': async (t, stage) => {
    const { ref } = await stage.place()
    const near = stage.here.spawn(stage.subject)
    await ref.ask('keep', 'state')

    const error = await refusal(ref.ask('askToHold', near, { timeoutMs: 30 }))
    t.is(error.reason, 'timeout')
    t.deepEqual(await ref.ask('kept'), ['state'])
    stage.gate.open()
  },

  'an ask of an actor to itself fails at once, also by a ref that was on another node': async (t, stage) => {
    const { ref } = await stage.place()

    t.deepEqual(await ref.ask('askAll', [ref], PATIENT), ['not-sent self-ask', 'not-sent self-ask'])
  },

  'a restart ends the asks of the old incarnation: a sent one fails as unknown, and its answer is dropped': async (
    t,
    stage,
  ) => {
    const { ref } = await stage.place()
    const log = new Log<string>()
    interface Asking {
      ask: () => void
      fail: () => void
    }
    const asking = stage.here.spawn(
      actor(protocol<Asking>('contract.asking'), (context) => ({
        ask: () => void ending(context.ask(ref, 'hold', undefined, PATIENT)).then((end) => log.add(end)),
        fail: () => {
          throw boom()
        },
      })),
      { supervise: oneForOne() },
    )
    asking.tell('ask')
    await stage.gate.entered
    const late = stage.event(stage.here, (event) => event.type === 'late-reply')

    asking.tell('fail')
    await log.until('the end of the ask', (ends) => ends.length > 0)
    stage.gate.open()

    t.is(((await late) as LateReply).message, 'hold')
    t.deepEqual(log.log, ['unknown aborted'])
  },

  'a late answer is reported where it was asked for, with target, message and ms': async (t, stage) => {
    const { ref } = await stage.place()
    const late = stage.event(stage.here, (event) => event.type === 'late-reply')
    const letters: SystemEvent[] = []
    stage.here.events.subscribe((event) => event.type === 'dead-letter' && letters.push(event))
    const controller = new AbortController()
    const over = refusal(ref.ask('hold', undefined, { ...PATIENT, signal: controller.signal }))
    await stage.gate.entered
    controller.abort()
    await over

    stage.gate.open()

    const { target, message, lateMs } = (await late) as LateReply
    t.deepEqual([target, message], [String(ref), 'hold'])
    t.true(lateMs >= 0 && lateMs < 60_000, String(lateMs))
    t.deepEqual(letters, [])
  },

  'the stack of an AskError names the file that awaits the ask': async (t, stage) => {
    const { ref } = await stage.place()

    for (const how of ['throw', 'refuse', 'gone'] as const) {
      let stack = ''
      try {
        await (ref as Ref<never> as Ref<Record<string, () => void>>).ask(how, undefined, PATIENT)
      } catch (error) {
        stack = (error as Error).stack ?? ''
      }
      t.true(stack.includes('behaviour-contract'), `${how}: ${stack}`)
    }
  },

  'an abort rejects an ask at once with the reason as its cause, and an ask with an aborted signal is never sent':
    async (t, stage) => {
      const { ref } = await stage.place()
      const abort = new AbortController()
      const reason = new Error('enough')
      const asked = refusal(ref.ask('hold', undefined, { ...PATIENT, signal: abort.signal }))
      await stage.gate.entered

      abort.abort(reason)
      const error = await asked
      const before = await refusal(ref.ask('keep', 'never', { signal: abort.signal }))
      stage.gate.open()

      t.deepEqual(
        [error.reason, error.outcome, before.reason, before.outcome],
        ['aborted', 'unknown', 'aborted', 'not-sent'],
      )
      t.is(error.cause, reason)
      t.deepEqual(await ref.ask('kept'), [])
    },

  'a watcher gets one notice that an actor stopped, after all messages of that actor': async (t, stage) => {
    const { ref } = await stage.place()
    const watching = stage.watcher()
    await watching.ref.ask('watch', ref)

    ref.tell('burstAndStop', { to: watching.ref, count: 100 })
    await watching.until('the end', (log) => log.includes('stopped'))

    t.deepEqual(watching.log, [...Array.from({ length: 100 }, (_, i) => `heard ${i}`), 'stopped'])
    await refusal(ref.ask('echo', 'barrier'))
    await watching.ref.ask('barrier')
    t.is(watching.log.length, 101)
  },

  'a watch of an ended actor brings one notice not-found at once': async (t, stage) => {
    const { home, ref } = await stage.place()
    await stage.there.stop(home)
    const watching = stage.watcher()

    await watching.ref.ask('watch', ref)
    await watching.until('the end', (log) => log.length > 0)
    await refusal(ref.ask('echo', 'barrier'))
    await watching.ref.ask('barrier')

    t.deepEqual(watching.log, ['not-found'])
  },

  'no notice comes after unwatch': async (t, stage) => {
    const { home, ref } = await stage.place()
    const former = stage.watcher()
    const present = stage.watcher()
    await former.ref.ask('watch', ref)
    await present.ref.ask('watch', ref)
    await former.ref.ask('unwatch', ref)
    await ref.ask('echo', 'barrier')

    await stage.there.stop(home)
    await present.until('the end', (log) => log.length > 0)
    await former.ref.ask('barrier')

    t.deepEqual([former.log, present.log], [[], ['stopped']])
  },

  'a watcher gets the reason failed when the actor fails and does not restart': async (t, stage) => {
    const { ref } = await stage.place({ supervise: stopOnFailure })
    const watching = stage.watcher()
    await watching.ref.ask('watch', ref)

    ref.tell('throw')
    await watching.until('the end', (log) => log.length > 0)

    t.deepEqual(watching.log, ['failed'])
  },

  'a watcher gets the reason killed when the actor does not stop in time': async (t, stage) => {
    const { home, ref } = await stage.place({ stopTimeoutMs: 10 })
    const watching = stage.watcher()
    await watching.ref.ask('watch', ref)
    ref.tell('hold')
    await stage.gate.entered

    await stage.there.stop(home)
    await watching.until('the end', (log) => log.length > 0)

    t.deepEqual(watching.log, ['killed'])
  },

  'a restart keeps the ref, mailbox and watchers, and sends no notice': async (t, stage) => {
    const { home, ref } = await stage.place({ supervise: oneForOne({ backoff: { minMs: 0, maxMs: 0 } }) })
    const watching = stage.watcher()
    await watching.ref.ask('watch', ref)
    await ref.ask('keep', 'before')

    ref.tell('reject')
    const counts = [ref.ask('keep', 'after'), ref.ask('keep', 'after too')]

    t.deepEqual(await Promise.all(counts), [1, 2])
    t.deepEqual(await ref.ask('kept'), ['after', 'after too'])
    await watching.ref.ask('barrier')
    t.deepEqual(watching.log, [])
    await stage.there.stop(home)
    await watching.until('the end', (log) => log.length > 0)
    t.deepEqual(watching.log, ['stopped'])
  },

  'tells and offers of one sender are handled in the order they were made, and an offer resolves': async (t, stage) => {
    const { ref } = await stage.place()

    for (let n = 0; n < 1_000; n++) {
      if (n % 3 === 0) await ref.offer('keep', n)
      else if (n % 3 === 1) void ref.offer('keep', n)
      else ref.tell('keep', n)
    }

    t.deepEqual(
      await ref.ask('kept'),
      Array.from({ length: 1_000 }, (_, n) => n),
    )
  },

  'drop-newest fails an ask to a full mailbox as not-sent at once, and handles the queued messages': async (
    t,
    stage,
  ) => {
    const { ref } = await stage.place({ mailbox: bounded({ capacity: 2, overflow: 'drop-newest' }) })
    ref.tell('hold')
    await stage.gate.entered
    ref.tell('keep', 'first')
    const kept = ref.ask('kept')

    const error = await refusal(ref.ask('keep', 'too many', PATIENT))
    stage.gate.open()

    t.deepEqual([error.outcome, error.reason, error.retryable], ['not-sent', 'mailbox-full', true])
    t.deepEqual(await kept, ['first'])
  },

  'drop-oldest drops the oldest message, and fails it at once if it is an ask': async (t, stage) => {
    const { ref } = await stage.place({ mailbox: bounded({ capacity: 2, overflow: 'drop-oldest' }) })
    ref.tell('hold')
    await stage.gate.entered
    const letter = stage.event(stage.there, (event) => event.type === 'dead-letter' && event.payload === 'older')
    const asked = refusal(ref.ask('keep', 'oldest', PATIENT))
    for (const what of ['older', 'newest']) ref.tell('keep', what)
    const kept = ref.ask('kept')

    t.deepEqual([(await asked).outcome, (await asked).reason], ['not-sent', 'mailbox-full'])
    t.is(((await letter) as { readonly reason: string }).reason, 'mailbox-full')
    stage.gate.open()
    t.deepEqual(await kept, ['newest'])
  },

  'reject makes a tell to a full mailbox return false on one node, and a dead letter from another': async (
    t,
    stage,
  ) => {
    const { ref } = await stage.place({ mailbox: bounded({ capacity: 2, overflow: 'reject' }) })
    ref.tell('hold')
    await stage.gate.entered
    const letters: unknown[] = []
    stage.there.events.subscribe((event) => event.type === 'dead-letter' && letters.push(event.payload))
    ref.tell('keep', 'first')
    const kept = ref.ask('kept')

    const told = ref.tell('keep', 'too many')
    await refusal(ref.ask('keep', 'barrier', PATIENT))
    stage.gate.open()

    const near = stage.here === stage.there
    t.deepEqual([told, letters], near ? [false, ['barrier']] : [true, ['too many', 'barrier']])
    t.deepEqual(await kept, ['first'])
  },

  'a stashed ask is answered when it is unstashed, before later messages': async (t, stage) => {
    const token: Protocol<Shop> = protocol('contract.shop')
    const ref = await stage.placed(token, shop(token))

    const bought = ['a', 'b'].map((what) => ref.ask('buy', what))
    ref.tell('open')
    const last = ref.ask('buy', 'c')

    t.deepEqual(await Promise.all([...bought, last]), ['a is sale 1', 'b is sale 2', 'c is sale 3'])
  },

  'an ask that expires in the stash never reaches the handler': async (t, stage) => {
    const token: Protocol<Shop> = protocol('contract.slow-shop')
    const ref = await stage.placed(token, shop(token))
    const early = refusal(ref.ask('buy', 'expired', { timeoutMs: 20 }))

    t.is((await early).reason, 'timeout')
    // Its time starts when it arrives there, which it has when this ask is answered.
    await ref.ask('sales', undefined, PATIENT)
    await refusal(ref.ask('buy', 'expired too, perhaps', { timeoutMs: 200 }))
    ref.tell('open')

    t.true((await ref.ask('sales')) < 2)
  },

  'a message named in interleave is handled while a handler waits, and no other is': async (t, stage) => {
    const token: Protocol<Shop> = protocol('contract.open-shop')
    const ref = await stage.placed(token, shop(token, ['sales', 'finish']))
    ref.tell('open')
    const counted = ref.ask('stocktake')
    const bought = ref.ask('buy', 'a')

    t.is(await ref.ask('sales'), 0)
    ref.tell('finish')

    t.is(await counted, 0)
    t.is(await bought, 'a is sale 1')
    t.is(await ref.ask('sales'), 1)
  },

  'an actor fails with an actor that it has linked, and continues when that one stops': async (t, stage) => {
    for (const [how, expected] of [
      ['throw', 'failed'],
      ['stopSelf', 'alive'],
    ] as const) {
      const { ref } = await stage.place({ supervise: stopOnFailure })
      const watching = stage.watcher()
      const linked = stage.here.spawn(linking)
      await linked.ask('link', ref)
      await watching.ref.ask('watch', ref)
      await watching.ref.ask('watch', linked)
      await ref.ask('echo', 'barrier')

      ref.tell(how)
      await watching.until('the end', (log) => log.length > (expected === 'failed' ? 1 : 0))

      if (expected === 'failed') t.deepEqual(watching.log, ['failed', 'failed'])
      else t.is(await linked.ask('say', 'alive'), 'alive')
    }
  },

  'siblings with one-for-all restart together and keep their refs, and their watchers get no notice': async (
    t,
    stage,
  ) => {
    const Sibling: Protocol<Subject> = protocol('contract.sibling')
    const supervise = oneForAll({ backoff: { minMs: 0, maxMs: 0 } })
    stage.there.spawn(
      actor('contract.parent', (context) => {
        stage.there.register(Subject, context.spawn(stage.subject, { supervise }))
        stage.there.register(Sibling, context.spawn(stage.subject, { supervise }))
        return {}
      }),
    )
    const one = await stage.here.find(Subject)
    const other = await stage.here.find(Sibling)
    const watching = stage.watcher()
    for (const ref of [one, other]) await watching.ref.ask('watch', ref)
    await other.ask('keep', 'before')

    one.tell('reject')

    t.is(await one.ask('keep', 'after'), 1)
    t.deepEqual(await other.ask('kept'), [])
    await watching.ref.ask('barrier')
    t.deepEqual(watching.log, [])
  },

  'childFailed is not a message: an ask for it is unhandled': async (t, stage) => {
    const Parent: Protocol<{ other: () => void }> = protocol('contract.parent')
    let called = 0
    const parent = actor(Parent, () => ({ other: () => {}, childFailed: () => void called++ }))
    stage.there.register(Parent, stage.there.spawn(parent))
    const ref = await stage.here.find(Parent)
    const ask = ref.ask.bind(ref) as (name: string) => Promise<unknown>

    for (let i = 0; i < 2; i++) t.is((await refusal(ask('childFailed'))).reason, 'unhandled')
    t.is(called, 0)
  },

  'find waits until an actor is registered, and rejects with ServiceNotFoundError at its timeout': async (t, stage) => {
    const waiting = stage.here.find(Subject)
    const home = stage.there.spawn(stage.subject)
    const nobody = stage.here.find(protocol('nobody'), { timeoutMs: 20 })

    t.true((await rejection(nobody)) instanceof ServiceNotFoundError)
    stage.there.register(Subject, home)

    t.is((await waiting).id, home.id)
    t.is(await (await waiting).ask('echo', 'found'), 'found')
  },

  'a registered actor is found from both sides, and no more after it has stopped': async (t, stage) => {
    const { home, ref } = await stage.place()
    const near = stage.here.spawn(stage.subject)
    stage.here.register(Near, near)

    t.is(ref.id, home.id)
    t.is((await stage.there.find(Near)).id, near.id)
    t.deepEqual(ids(stage.here.findAll(Subject)), [home.id])
    const log = stage.listings(stage.here, Subject)
    await log.until('the listing', (sizes) => sizes.includes(1))
    await stage.there.stop(home)
    await log.until('the end of it', (sizes) => sizes.at(-1) === 0)

    t.deepEqual(stage.here.findAll(Subject), [])
  },

  'a subscriber gets the present list of actors, and then each change': async (t, stage) => {
    const listings = stage.listings(stage.here, Subject)
    await listings.until('the first listing', (sizes) => sizes.length === 1)

    const { home: first } = await stage.place()
    await listings.until('one', (sizes) => sizes.at(-1) === 1)
    const second = stage.there.spawn(stage.subject)
    stage.there.register(Subject, second)
    await listings.until('two', (sizes) => sizes.at(-1) === 2)
    await stage.there.stop(first)
    await listings.until('one again', (sizes) => sizes.at(-1) === 1)
    await stage.there.stop(second)
    await listings.until('none', (sizes) => sizes.at(-1) === 0)

    t.deepEqual(listings.log, [0, 1, 2, 1, 0])
  },
}

const overLinks: Promises = {
  'payloads and answers are copies, so a change on one side does not show on the other': async (t, stage) => {
    const { ref } = await stage.place()
    const sent = { list: [1], bytes: Uint8Array.of(1) }

    ref.tell('keep', sent)
    sent.list.push(2)
    sent.bytes[0] = 9
    const first = (await ref.ask('kept')) as { list: number[] }[]
    first[0]?.list.push(3)

    t.deepEqual(await ref.ask('kept'), [{ list: [1], bytes: Uint8Array.of(1) }])
  },

  '-0 arrives as 0, and an instance of a class as a plain object of its own fields': async (t, stage) => {
    const { ref } = await stage.place()
    class Point {
      readonly x = 1
      readonly y = [2]
    }

    t.is(await ref.ask('echo', -0), 0)
    t.deepEqual(await ref.ask('echo', new Point()), { x: 1, y: [2] })
  },

  'a tell throws NotSerializableError for a payload without an encoding, and names the message and path': async (
    t,
    stage,
  ) => {
    const { ref } = await stage.place()
    const payload = { items: [0, { onClick: () => {} }] }

    const thrown = attempt(() => ref.tell('keep', payload))
    const refused = await refusal(ref.ask('echo', payload, PATIENT))

    for (const error of [thrown, refused.cause]) {
      t.true(error instanceof NotSerializableError && error.message.includes('payload.items[1].onClick'), String(error))
    }
    t.deepEqual([refused.outcome, refused.reason], ['not-sent', 'not-serializable'])
    t.deepEqual(await ref.ask('kept'), [])
  },

  'an answer without an encoding fails its ask at once, and the link and the actor continue': async (t, stage) => {
    const { ref } = await stage.place()

    const error = await refusal(ref.ask('answerFunction', undefined, PATIENT))

    t.deepEqual([error.outcome, error.reason], ['unknown', 'not-serializable'])
    const cause = stage.isClient ? /internal error/ : /the handler ran, but its answer cannot be sent: .* is a function/
    t.true(cause.test(error.message), error.message)
    t.is(await ref.ask('echo', 'alive'), 'alive')
  },

  'find prefers an actor of its own node': async (t, stage) => {
    const { home } = await stage.place()
    const near = stage.here.spawn(stage.subject)
    stage.here.register(Subject, near)

    t.is((await stage.here.find(Subject)).id, near.id)
    t.deepEqual(ids(stage.here.findAll(Subject)), [near.id, home.id])
  },

  'a link to an actor of another node is one way, unless that actor links this one too': async (t, stage) => {
    for (const mutual of [false, true]) {
      const there = await stage.placed<Linking>({ id: `contract.linking.${mutual}` }, linking)
      const here = stage.here.spawn(linking)
      const watching = stage.watcher()
      await watching.ref.ask('watch', here)
      await here.ask('link', there)
      if (mutual) {
        await watching.ref.ask('watch', there)
        await there.ask('link', here)
      }

      here.tell('fail')
      await watching.until('the end', (log) => log.length >= (mutual ? 2 : 1))

      t.deepEqual(watching.log, mutual ? ['failed', 'failed'] : ['failed'])
      if (!mutual) t.is(await there.ask('say', 'alive'), 'alive')
    }
  },

  'a node that stops in order notifies the watchers of its actors, and asks to them fail at once': async (t, stage) => {
    const { ref } = await stage.place()
    const watching = stage.watcher()
    await watching.ref.ask('watch', ref)
    await ref.ask('echo', 'barrier')

    await stage.there.stop()
    await watching.until('the end', (log) => log.length > 0)

    t.deepEqual(watching.log, ['stopped'])
    const error = await refusal(ref.ask('echo', 'x', PATIENT))
    t.is(error.outcome, 'not-sent')
  },
}

/** Much longer than a test: an error before that did not wait for the timeout. */
const PATIENT = { timeoutMs: 60_000 } as const

/** Whether that is a part of the patient timeout, or all of it, but for rounding of the clock. */
const isShare = (ms: number): boolean => ms > 0 && Math.floor(ms) <= PATIENT.timeoutMs

/** The actor under test. */
interface Subject {
  echo: (value: unknown) => unknown
  echoLater: (value: unknown) => Promise<unknown>
  none: () => void
  defer: (value: unknown) => unknown
  resolve: () => void
  keep: (value: unknown) => number
  kept: () => readonly unknown[]
  throw: () => void
  reject: () => Promise<void>
  refuse: () => void
  refuseLater: () => Promise<void>
  refuseDeferred: () => void
  refuseBusy: () => void
  callBack: (call: { nest: unknown; say: string }) => unknown
  pass: (pass: { to: Ref<Subject>; say: string }) => unknown
  passThrow: (to: Ref<Subject>) => void
  passRemaining: (to: Ref<Subject>) => number | null
  remaining: () => number | null
  askRemaining: (to: Ref<Subject>) => unknown
  askAll: (refs: readonly Ref<Subject>[]) => readonly string[]
  hold: () => Promise<void>
  askToHold: (to: Ref<Subject>) => Promise<void>
  stopSelf: () => void
  burstAndStop: (burst: { to: Ref<Watching>; count: number }) => void
  answerFunction: () => unknown
}
const Subject: Protocol<Subject> = protocol('contract.subject')
const Near: Protocol<Subject> = protocol('contract.near')

function subjectOf(gate: Gate): Actor<Subject> {
  return actor(Subject, (context) => {
    const kept: unknown[] = []
    const owed: (() => void)[] = []
    return {
      echo: (value) => value,
      echoLater: async (value) => {
        await null
        return value
      },
      none: () => {},
      defer: (value) => {
        const reply: Deferred<unknown> = context.reply()
        owed.push(() => reply.resolve(value))
        return reply
      },
      resolve: () => {
        for (const answer of owed.splice(0)) answer()
      },
      keep: (value) => kept.push(value),
      kept: () => kept,
      throw: () => {
        throw boom()
      },
      reject: async () => {
        await null
        throw boom()
      },
      refuse: () => {
        context.replyError(boom())
      },
      refuseLater: async () => {
        await null
        return context.replyError(boom())
      },
      refuseDeferred: () => context.reply<void>().reject(forClients(boom())),
      refuseBusy: () => {
        context.replyError(new MailboxFullError('/busy'))
      },
      callBack: async ({ nest, say }) => {
        const ref = refIn(nest)
        ref.tell('keep', `told ${say}`)
        return ref.ask('echo', `asked ${say}`)
      },
      pass: ({ to, say }) => context.forward(to, 'echo', say),
      passThrow: (to) => context.forward(to, 'throw'),
      passRemaining: (to) => context.forward(to, 'remaining'),
      remaining: () => context.remainingMs,
      askRemaining: async (to) => {
        const patient = { timeoutMs: 10 * PATIENT.timeoutMs }
        return [await to.ask('remaining', undefined, patient), await context.ask(to, 'remaining', undefined, patient)]
      },
      askAll: async (refs) => {
        const before = refs.map((ref) => ending(ref.ask('none')))
        await null
        const after = refs.map((ref) => ending(context.ask(ref, 'none')))
        return Promise.all([...before, ...after])
      },
      hold: () => gate.pass(),
      askToHold: (to) => to.ask('hold'),
      stopSelf: () => context.stop(),
      burstAndStop: ({ to, count }) => {
        for (let i = 0; i < count; i++) to.tell('hear', `heard ${i}`)
        context.stop()
      },
      answerFunction: () => () => 'nobody can call this',
    }
  })
}

/** Resolves with the outcome and reason of an ask. */
function ending(ask: Promise<unknown>): Promise<string> {
  return ask.then(
    () => 'answered',
    (error: AskError) => `${error.outcome} ${error.reason}`,
  )
}

function boom(): Error {
  return Object.assign(new RangeError('boom'), { code: 'E_BOOM' })
}

/** The first ref in a value, at any depth. */
function refIn(value: unknown): Ref<Subject> {
  if (typeof value !== 'object' || value === null) throw new TypeError('no ref in there')
  if ('tell' in value) return value as Ref<Subject>
  const inner = value instanceof Map ? [...value.values()] : Object.values(value)
  return refIn(inner.find((item) => typeof item === 'object'))
}

interface Linking {
  link: (ref: AnyRef) => void
  fail: () => void
  say: (what: string) => string
}

const linking: Actor<Linking> = actor(
  protocol<Linking>('contract.linking'),
  (context) => ({
    link: (ref) => context.link(ref),
    fail: () => {
      throw boom()
    },
    say: (what) => what,
  }),
  { supervise: stopOnFailure },
)

interface Shop {
  /** Stashes messages until it opens. */
  buy: (what: string) => string
  open: () => void
  sales: () => number
  /** Pending until `finish`. */
  stocktake: () => Promise<number>
  finish: () => void
}

function shop(token: Protocol<Shop>, interleave: readonly (keyof Shop)[] = []): Actor<Shop> {
  return actor(
    token,
    (context) => {
      let open = false
      let sales = 0
      const gate = new Gate()
      return {
        buy: (what) => (open ? `${what} is sale ${++sales}` : context.stash()),
        open: () => {
          open = true
          context.unstash()
        },
        sales: () => sales,
        stocktake: async () => {
          await gate.pass()
          return sales
        },
        finish: () => gate.open(),
      }
    },
    { interleave },
  )
}

interface Watching {
  watch: (ref: AnyRef) => void
  unwatch: (ref: AnyRef) => void
  hear: (what: string) => void
  gone: (notice: Terminated) => void
  barrier: () => void
}
const Watching: Protocol<Watching> = protocol('contract.watching')

/** Blocks handlers until it is opened. */
class Gate {
  readonly #entered = Promise.withResolvers<void>()
  readonly #opened = Promise.withResolvers<void>()
  readonly entered: Promise<void> = this.#entered.promise

  pass(): Promise<void> {
    this.#entered.resolve()
    return this.#opened.promise
  }

  open(): void {
    this.#opened.resolve()
  }
}

/** A log that a test can wait for. */
class Log<T> {
  readonly log: T[] = []
  #wake: (() => void)[] = []

  add(entry: T): void {
    this.log.push(entry)
    for (const wake of this.#wake.splice(0)) wake()
  }

  /** Resolves once `condition` holds. Checks it after each entry, and rejects after 50 s. */
  async until(what: string, condition: (log: readonly T[]) => boolean): Promise<void> {
    while (!condition(this.log)) {
      const more = new Promise<void>((resolve) => this.#wake.push(resolve))
      await within(scheduler, more, () => `${what}; the log is ${JSON.stringify(this.log)}`)
    }
  }
}

interface Watcher extends Pick<Log<string>, 'log' | 'until'> {
  readonly ref: Ref<Watching>
}

/** The two nodes, with steps that many tests share. */
class Stage {
  readonly here: ClientSystem
  readonly there: ClientSystem
  readonly encoded: boolean
  /** Whether `here` is a client, which reads no thrown error. */
  readonly isClient: boolean
  readonly gate = new Gate()
  readonly subject: Actor<Subject> = subjectOf(this.gate)

  constructor(world: BehaviourWorld, isClient: boolean) {
    this.isClient = isClient
    this.here = world.here
    this.there = world.there
    this.encoded = world.encoded ?? false
  }

  /** Starts a subject on `there`, and finds it from `here`. */
  async place(options: SpawnOptions = {}): Promise<{ home: Ref<Subject>; ref: Ref<Subject> }> {
    const home = this.there.spawn(this.subject, options)
    this.there.register(Subject, home)
    // By its id: the subject of an earlier call may still be listed.
    const listed = (): Ref<Subject> | undefined => this.here.findAll(Subject).find(({ id }) => id === home.id)
    if (listed() === undefined) await this.listings(this.here, Subject).until('listing', () => listed() !== undefined)
    return { home, ref: listed()! }
  }

  /** Starts an actor on `there`, and finds it from `here`. */
  async placed<P>(token: Protocol<P>, definition: Actor<P>): Promise<Ref<P>> {
    this.there.register(token, this.there.spawn<P, void>(definition))
    return this.here.find(token)
  }

  /** Starts an actor on `here` that watches refs and logs its notices. */
  watcher(): Watcher {
    const log = new Log<string>()
    const ref = this.here.spawn(
      actor(Watching, (context) => ({
        watch: (target) => context.watch(target, 'gone'),
        unwatch: (target) => context.unwatch(target),
        hear: (what) => log.add(what),
        gone: ({ reason }) => log.add(reason),
        barrier: () => {},
      })),
    )
    return { ref, log: log.log, until: (what, condition) => log.until(what, condition) }
  }

  /** Logs the sizes of the listings that a subscriber on `system` gets. */
  listings(system: ClientSystem, token: Protocol<Subject>): Log<number> {
    const log = new Log<number>()
    const Listening: Protocol<{ listed: (refs: readonly Ref<Subject>[]) => void }> = protocol('contract.listening')
    system.spawn(
      actor(Listening, (context) => {
        context.subscribe(token, 'listed')
        return { listed: (refs) => log.add(refs.length) }
      }),
    )
    return log
  }

  /** Resolves with the next event of `system` for which `meant` returns true. */
  event(system: ClientSystem, meant: (event: SystemEvent) => boolean): Promise<SystemEvent> {
    const happened = new Promise<SystemEvent>((resolve) => {
      const end = system.events.subscribe((event) => {
        if (!meant(event)) return
        end()
        resolve(event)
      })
    })
    return within(scheduler, happened, () => 'an event')
  }
}

const { scheduler } = realRuntime()

function ids(refs: readonly AnyRef[]): string[] {
  return refs.map((ref) => ref.id)
}

/** Resolves with the error of an ask. Call it at once, so that the rejection is handled. */
async function refusal(ask: Promise<unknown>): Promise<AskError> {
  const error = await rejection(ask)
  if (error instanceof AskError) return error
  throw new Error('expected an AskError', { cause: error })
}

async function rejection(promise: Promise<unknown>): Promise<unknown> {
  return within(
    scheduler,
    promise.then(
      (value) => {
        throw new Error(`expected a rejection, got ${JSON.stringify(value)}`)
      },
      (error: unknown) => error,
    ),
    () => 'a rejection',
  )
}

function attempt(action: () => void): unknown {
  try {
    action()
  } catch (error) {
    return error
  }
  return null
}
