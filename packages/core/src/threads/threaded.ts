import { realpathSync } from 'node:fs'
import { pathToFileURL } from 'node:url'
import { isMainThread, type ResourceLimits } from 'node:worker_threads'
import { actor, hosted } from '../actor/actor.ts'
import type { Cell } from '../actor/cell/cell.ts'
import type { LocalRef } from '../actor/cell/local-ref.ts'
import type { Actor, Context } from '../actor/context.ts'
import { Forwarded, type Handlers } from '../actor/protocol.ts'
import type { Ref } from '../actor/ref.ts'
import { checkActor } from '../actor/spawn-options.ts'
import { InvalidOptionError } from '../errors.ts'
import { bounded } from '../mailbox/bounded.ts'
import { checkOptions, is } from '../options.ts'
import { alwaysRestart } from '../supervision/strategies.ts'
import type { Supervision } from '../supervision/supervision.ts'
import { buffersOf } from './payloads.ts'
import { serve } from './serve.ts'
import { ownThread } from './start-worker.ts'
import { Thread, type ThreadSettings } from './thread.ts'

/** The limits of each thread. */
export interface ThreadOptions {
  /** Maximum number of messages that a thread holds. Further ones are rejected with `mailbox-full`. Default 10,000. */
  readonly maxQueued?: number
  /** Node's limits for a worker, such as `{ maxOldGenerationSizeMb: 512 }`. A thread that exceeds them is restarted. */
  readonly resourceLimits?: ResourceLimits
}

type AnyProtocol = Record<string, (payload: unknown) => unknown>

/**
 * Makes an actor run in a worker thread. Each actor that is spawned from the result has a thread of its own, which imports the module
 * again. On virtual time it runs without a thread.
 *
 * ```ts
 * // hasher.ts
 * export const hasher = threaded(import.meta.url, actor('hasher', () => ({ hash: (text: string) => slowHash(text) })))
 * // main.ts
 * const hashers = system.spawn(pool(hasher, { size: 4, strategy: new LeastConnections() }))
 * ```
 * @param module `import.meta.url` of the calling module, which must call this function at its top level
 * @param definition an actor without `args`
 * @throws {InvalidOptionError | UnknownOptionError}
 */
export function threaded<P>(module: string, definition: Actor<P>, options?: ThreadOptions): Actor<P>
export function threaded(module: string, definition: Actor<AnyProtocol>, options: ThreadOptions = {}): Actor<object> {
  checkModule(module)
  checkActor('threaded', definition)
  checkOptions('threaded', options, { maxQueued: is.integer(1, 1_000_000), resourceLimits: is.object })
  const service = hosted(definition)
  const { id } = service
  const { supervise = alwaysRestart, overdueHandlerMs } = service.options!
  const { maxQueued = 10_000, resourceLimits } = options
  const settings = { module, id, maxQueued, resourceLimits, overdueHandlerMs: overdueHandlerMs! }
  const own = ownThread?.module === module && ownThread.id === id ? ownThread : null
  if (own?.serve !== undefined) throw new InvalidOptionError('threaded', 'actor', EXPECTED_ACTOR, id)
  if (own !== null) own.serve = () => serve(definition as Actor<unknown>, supervise, own)
  const setUp = (ctx: Context<object>): Handlers<object> => {
    // Each new thread would start another one.
    if (own !== null) throw new InvalidOptionError('threaded', 'module', EXPECTED_MODULE, module)
    const cell = (ctx.self as LocalRef<object>).target as Cell
    if (cell.host.runtime.hasThreads === true) return inThread(ctx, cell, settings)
    return inPlace(ctx, cell, service, supervise, maxQueued)
  }
  return actor<object>({ id }, setUp, { supervise: alwaysRestart })
}

const EXPECTED_ACTOR = 'the only threaded actor of its protocol in its module'
const EXPECTED_MODULE =
  'a module that only defines actors, because each thread runs it again; move the actor to a file of its own'

function checkModule(module: string): void {
  if (typeof module !== 'string' || !URL.canParse(module))
    throw new InvalidOptionError('threaded', 'module', 'import.meta.url', module)
  if (isMainThread && module === programUrl())
    throw new InvalidOptionError('threaded', 'module', EXPECTED_MODULE, module)
}

/** Null if the program is not a file, as with `node --eval`. */
function programUrl(): string | null {
  try {
    return pathToFileURL(realpathSync(process.argv[1] ?? '')).href
  } catch {
    return null
  }
}

/** The handlers of a proxy, which passes each message to its thread. The proxy fails when the thread does. */
function inThread(ctx: Context<object>, cell: Cell, settings: ThreadSettings): Handlers<object> {
  let onEnd: (() => void) | null = null
  const start = (): Thread =>
    new Thread(cell, settings, (failure) => {
      thread = null
      if (onEnd !== null) onEnd()
      else if (failure !== null) cell.fail(failure)
      else if (!cell.isEnding) ctx.stop()
    })
  /** Null after its end, until a proxy that has resumed gets the next message. */
  let thread: Thread | null = start()
  ctx.onStop(
    () =>
      new Promise((resolve) => {
        onEnd = resolve
        if (thread === null) resolve()
        else thread.stop(cell.ending?.draining === true)
      }),
  )
  cell.incarnation!.atEnd(() => thread?.end())
  return {
    unhandled(name, payload) {
      thread ??= start()
      thread.send(name, payload, cell.takeOrigin())
      return Forwarded.instance
    },
  }
}

/** The handlers of a proxy without a thread. Payloads are cloned as for a thread, so that a simulation rejects the same ones. */
function inPlace(
  ctx: Context<object>,
  cell: Cell,
  service: Actor<AnyProtocol>,
  supervise: Supervision,
  capacity: number,
): Handlers<object> {
  const mailbox = bounded({ capacity, overflow: 'drop-newest' })
  const ref = ctx.spawn(service, { name: 'thread', supervise, mailbox }) as LocalRef<AnyProtocol>
  ref.addWatcher({
    terminated(reason) {
      if (reason === 'stopped' && !cell.isEnding) ctx.stop()
    },
  })
  return {
    childFailed({ error }) {
      throw error
    },
    unhandled(name, payload) {
      let clone: unknown
      try {
        clone = structuredClone(payload, { transfer: [...buffersOf(payload)] })
      } catch {
        return void cell.undelivered('not-serializable', cell.takeOrigin() ?? name, payload)
      }
      return ctx.forward(ref as Ref<AnyProtocol>, name, clone)
    },
  }
}
