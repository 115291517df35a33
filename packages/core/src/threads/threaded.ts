import { realpathSync } from 'node:fs'
import { isAbsolute } from 'node:path'
import { pathToFileURL } from 'node:url'
import { isMainThread, type ResourceLimits } from 'node:worker_threads'
import { InvalidOptionError } from '../host/errors.ts'
import { checkOptions, is } from '../host/options.ts'
import { actor, hosted } from '../kernel/actor/actor.ts'
import type { Actor, AnyActor, Context } from '../kernel/actor/context.ts'
import { Forwarded, type Handlers } from '../kernel/actor/protocol.ts'
import type { AnyRef } from '../kernel/actor/ref.ts'
import { checkActor } from '../kernel/actor/spawn-options.ts'
import type { Threading } from '../kernel/actor/threading.ts'
import type { Cell } from '../kernel/cell/cell.ts'
import type { LocalRef } from '../kernel/cell/local-ref.ts'
import { alwaysRestart } from '../kernel/supervision/strategies.ts'
import type { OpenTelemetryApi } from '../operations/open-telemetry.ts'
import type { StartLink } from './link.ts'
import { PoolQueue } from './pool-queue.ts'
import { ProxyRef, RouterRef } from './proxy-ref.ts'
import { warningsAbout } from './resource-limits.ts'
import { simulatedLink } from './simulated-link.ts'
import { Thread, type ThreadSettings } from './thread.ts'
import { ownThread, serve, workerLink } from './worker-link.ts'

const MAX_TELLS = 1_000_000

/** The limits of each thread. */
export interface ThreadOptions {
  /**
   * Maximum number of messages that wait for a thread. Further ones are rejected with `mailbox-full`. Default: 10,000 asks or offers, and
   * 1,000,000 tells.
   */
  readonly maxQueued?: number
  /**
   * A thread is replaced if a tell, a callback, or its module and setup block it for this long, in ms. An ask whose caller waits may
   * take longer. Default: no limit.
   */
  readonly maxBlockedMs?: number
  /** Node's limits for a worker, such as `{ maxOldGenerationSizeMb: 512 }`. A thread that exceeds them is restarted. */
  readonly resourceLimits?: ResourceLimits
  /** The module `@opentelemetry/api`, to continue traces in the thread as `traceWith` does. The thread must start an SDK of its own. */
  readonly traceWith?: OpenTelemetryApi
}

/**
 * Makes an actor run in a worker thread. Each actor that is spawned from the result has a thread of its own, which imports the module
 * again. On virtual time the thread is simulated.
 *
 * ```ts
 * // hasher.ts
 * export const hasher = threaded(import.meta.url, actor('hasher', () => ({ hash: (text: string) => slowHash(text) })))
 * // main.ts
 * const hashers = system.spawn(pool(hasher, { size: 4, strategy: new LeastConnections() }))
 * ```
 * @param module `import.meta.url` or `__filename` of the calling module, which must call this function at its top level
 * @param definition its `args` are cloned for each thread
 * @throws {InvalidOptionError | UnknownOptionError}
 */
export function threaded<P, A = void>(module: string, definition: Actor<P, A>, options?: ThreadOptions): Actor<P, A>
export function threaded(file: string, definition: AnyActor, options: ThreadOptions = {}): AnyActor {
  const module = urlOf(file)
  checkActor('threaded', definition)
  checkOptions('threaded', options, {
    maxQueued: is.integer(1, 1_000_000),
    maxBlockedMs: is.number(1, Infinity),
    resourceLimits: is.object,
    traceWith: is.object,
  })
  const { id } = definition
  const { overdueHandlerMs, interleave } = hosted(definition).options!
  const { maxQueued = 10_000, maxBlockedMs = Infinity, resourceLimits = {} } = options
  const maxTells = options.maxQueued ?? MAX_TELLS
  const settings = { maxQueued, maxTells, maxBlockedMs, interleave, overdueHandlerMs: overdueHandlerMs! }
  const own = ownThread?.module === module && ownThread.id === id ? ownThread : null
  if (own?.serve !== undefined) throw new InvalidOptionError('threaded', 'actor', EXPECTED_ACTOR, id)
  if (own !== null) own.serve = () => serve(definition, own, options.traceWith)
  const warnedSystems = new WeakSet<object>()
  const setUp = (ctx: Context<object>): Handlers<object> => {
    // Each new thread would start another one.
    if (own !== null) throw new InvalidOptionError('threaded', 'module', EXPECTED_MODULE, module)
    const proxy = refAs(ProxyRef, ctx.self, settings)
    const { host } = proxy.cell
    if (!warnedSystems.has(host)) for (const warning of warningsAbout(resourceLimits)) ctx.log.warn(warning)
    warnedSystems.add(host)
    const link = host.runtime.hasThreads
      ? workerLink(module, id, resourceLimits)
      : simulatedLink(proxy.cell, definition, options.traceWith)
    return proxyHandlers(ctx, proxy, settings, link)
  }
  return { ...actor<object>({ id }, setUp, { supervise: alwaysRestart }), threading: threadingWith(settings) }
}

function threadingWith(settings: ThreadSettings): Threading {
  const ofRouter: Threading = {
    refTo: (cell) => new RouterRef(cell, settings),
    get ofRouter() {
      return ofRouter
    },
  }
  return {
    refTo: (cell) => new ProxyRef(cell, settings),
    ofRouter,
    queueFor: (pool) => new PoolQueue(refAs(RouterRef, pool, settings), settings),
  }
}

/** An actor that calls the setup of another one as its own has a plain ref. */
function refAs<R>(Class: new (cell: Cell, settings: ThreadSettings) => R, ref: AnyRef, settings: ThreadSettings): R {
  return ref instanceof Class ? ref : new Class((ref as LocalRef<object>).target as Cell, settings)
}

const EXPECTED_ACTOR = 'the only threaded actor of its protocol in its module'
const EXPECTED_MODULE =
  'a module that only defines actors, because each thread runs it again; move the actor to a file of its own'

function urlOf(file: string): string {
  const module = typeof file === 'string' && isAbsolute(file) ? pathToFileURL(file).href : file
  if (typeof module !== 'string' || !URL.canParse(module))
    throw new InvalidOptionError('threaded', 'module', 'import.meta.url or __filename', module)
  if (isMainThread && module === programUrl())
    throw new InvalidOptionError('threaded', 'module', EXPECTED_MODULE, module)
  return module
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
function proxyHandlers(
  ctx: Context<object>,
  proxy: ProxyRef,
  settings: ThreadSettings,
  link: StartLink,
): Handlers<object> {
  const { cell } = proxy
  let onEnd: (() => void) | null = null
  const running = (): Thread => {
    proxy.thread ??= new Thread(proxy, settings, link, (failure) => {
      proxy.thread = null
      proxy.resume()
      if (onEnd !== null) onEnd()
      else if (failure !== null) cell.fail(failure)
      else if (!cell.isEnding) ctx.stop()
    })
    return proxy.thread
  }
  proxy.wake = running
  running()
  ctx.onStop(
    () =>
      new Promise((resolve) => {
        onEnd = resolve
        if (proxy.thread === null) resolve()
        else proxy.thread.stop(cell.ending?.draining === true)
      }),
  )
  cell.incarnation!.atEnd(() => proxy.thread?.end())
  return {
    unhandled(name, payload) {
      const thread = running()
      const task = { name, payload, origin: cell.takeOrigin(), trace: cell.host.tracing?.save() }
      if (thread.delays(task)) proxy.pauseAt(task)
      else thread.send(task)
      proxy.changed()
      return Forwarded.instance
    },
  }
}
