// The actor of threads.test.ts.
import { isMainThread, type MessagePort, threadId } from 'node:worker_threads'
import { actor, protocol, type Ref, stopOnFailure } from '../../index.ts'
import { MAX_NOTICES, Progress } from '../../threads/progress.ts'
import { threaded, transfer } from '../../threads.ts'

/** The test names a bundle of this file. A thread needs over a second to load the sources. */
const MODULE = new URL(import.meta.url).searchParams.get('bundle') ?? import.meta.url

type Messages = Record<string, (payload?: never) => unknown>

function define(id: string, overdueHandlerMs: number, options: object = {}) {
  return actor(
    protocol<Messages>(id),
    (ctx, args?: { readonly fails?: boolean; readonly hangs?: boolean }) => {
      if (args?.hangs) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0)
      if (args?.fails) throw Object.assign(new Error('no model'), { code: 'E_MODEL' })
      const seen: unknown[] = []
      return {
        where: () => (isMainThread ? 0 : threadId),
        echo: (value) => value,
        args: () => args,
        smallBuffer: () => ({ bytes: Buffer.from('key') }),
        async childSurvives() {
          const child = ctx.spawn(actor('child', () => ({ parse: (text: string): boolean => JSON.parse(text) })))
          child.tell('parse', '{')
          return child.ask('parse', 'true').catch(() => false)
        },
        nest(depth) {
          let value = {}
          for (let i = 0; i < depth!; i++) value = { value }
          return value
        },
        bump: (counter) => ++(counter! as { n: number }).n,
        buffer: () => Buffer.from('a'),
        self: () => ctx.self,
        async report(payload) {
          const { to } = payload! as { to: Ref<Messages> }
          to.tell('progress', 1 as never)
          await to.offer('progress', 2 as never)
          return [await to.ask('progress', 3 as never), await to.ask('other').catch(({ reason }) => reason), to]
        },
        post: (port) => (port! as MessagePort).postMessage('hello'),
        untilAborted(to) {
          ;(to! as Ref<Messages>).tell('progress')
          while (ctx.remainingMs !== 0);
        },
        blockLater: (gate) =>
          void setImmediate(() => {
            Atomics.store(gate!, 0, 1)
            Atomics.wait(gate!, 1, 0)
          }),
        note: (value) => seen.push(value),
        seen: () => seen,
        remaining: () => ctx.remainingMs,
        block: (ms) => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms),
        /** Sets the first integer, and waits until the test sets the second one. */
        hold(gate) {
          Atomics.store(gate!, 0, 1)
          Atomics.wait(gate!, 1, 0)
        },
        spin(gate) {
          Atomics.store(gate!, 0, 1)
          for (;;);
        },
        chatter(gate) {
          Atomics.store(gate!, 0, 1)
          for (;;) ctx.log.debug('retrying')
        },
        reserveLogs(buffer) {
          const progress = new Progress(buffer!)
          for (let i = 0; i <= MAX_NOTICES; i++) progress.reserveNotice()
        },
        exitLater: () => ctx.sleep(200).then(() => process.exit(3)),
        hang: () => new Promise(() => {}),
        never: () => ctx.reply(),
        throw() {
          throw Object.assign(new RangeError('boom', { cause: new TypeError('deep') }), { code: 'E_BOOM' })
        },
        refuse: () => ctx.replyError(new Error('no', { cause: new TypeError('deep') })),
        exit: () => process.exit(3),
        fill() {
          for (;;) seen.push(new Array(100_000).fill(seen.length))
        },
        increment: (bytes) => transfer((bytes as unknown as Uint8Array).fill(1)),
        function: () => () => {},
        log: () => ctx.log.warn('from the thread'),
        stop: () => ctx.stop(),
      }
    },
    { overdueHandlerMs, ...options },
  )
}

export const worker = threaded(MODULE, define('worker', 30_000))
export const impatient = threaded(MODULE, define('impatient', 200))
export const watched = threaded(MODULE, define('watched', 30_000), { maxBlockedMs: 200 })
export const small = threaded(MODULE, define('small', 30_000), {
  maxQueued: 3,
  resourceLimits: { maxOldGenerationSizeMb: 96 },
})
export const fragile = threaded(MODULE, define('fragile', 30_000, { supervise: stopOnFailure, interleave: ['where'] }))
export const twins = [1, 2].map(() => threaded(MODULE, define('twin', 30_000)))
