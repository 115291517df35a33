import { InvalidOptionError, SystemStoppedError } from '../host/errors.ts'
import { pageRuntime } from '../host/host.ts'
import { checkOptions, defined, delayOf, is, timeoutOf } from '../host/options.ts'
import { type Cancellable, runDue } from '../host/runtime.ts'
import { isSupervision } from '../kernel/actor/actor.ts'
import type { FindOptions } from '../kernel/actor/context.ts'
import { lossWarning } from '../kernel/actor/dead-letter.ts'
import { type LogSink, loggerFor } from '../kernel/actor/logger.ts'
import type { Protocol } from '../kernel/actor/protocol.ts'
import type { AnyRef } from '../kernel/actor/ref.ts'
import { checkActor, checkedSpawnOptions } from '../kernel/actor/spawn-options.ts'
import { clockOf, describeUnawaited, UnawaitedAsks } from '../kernel/ask/answer.ts'
import { CHECK_REQUESTS_MS, COMMON_TIME_SHARE, drains, type StopOptions } from '../kernel/cell/life.ts'
import { STOPPED } from '../kernel/supervision/states.ts'
import { resumeAfterWork } from '../kernel/supervision/strategies.ts'
import { clientUid } from '../network/handshake/proofs.ts'
import { ActorLog, Mistakes } from '../system/actor-log.ts'
import type { ActorSystem, ConnectOptions } from '../system/actor-system.ts'
import { SystemEvents } from '../system/events.ts'
import type { CreateSystemOptions } from '../system-options.ts'
import { type Cell, spawn } from './cell.ts'
import { hasOpenWork } from './finishing.ts'
import type { Prover } from './greeting.ts'
import { attempt, stop } from './life.ts'
import { type Page, turns } from './page.ts'
import { PageRef } from './ref.ts'
import { registryOf } from './registry.ts'
import { type Servers, serversOf } from './servers.ts'

/** The system of a page. It has the members of a node's system that a client needs. */
export type ClientSystem = Pick<
  ActorSystem,
  | 'name'
  | 'uid'
  | 'address'
  | 'clock'
  | 'events'
  | 'log'
  | 'peers'
  | 'stopped'
  | 'spawn'
  | 'register'
  | 'find'
  | 'findAll'
  | 'connect'
  | 'after'
  | 'stop'
  | typeof Symbol.asyncDispose
>

/** Options of {@link createSystem} for a page. Only `name` is required. */
export interface ClientOptions
  extends Pick<
    CreateSystemOptions,
    | 'name'
    | 'transport'
    | 'cluster'
    | 'runtime'
    | 'log'
    | 'askTimeoutMs'
    | 'stopTimeoutMs'
    | 'supervise'
    | 'heartbeatMs'
    | 'handshakeTimeoutMs'
    | 'reconnectMinMs'
    | 'token'
  > {
  /** How other nodes treat this one. A page is always a `client`. */
  readonly role?: 'client'
  /** Proves a shared secret to servers, and requires their proof: `proofs('...')`. Default none. */
  readonly secret?: Prover
  /**
   * Addresses of servers. The page connects to them in the background, again after each lost connection. Default none.
   */
  readonly seeds?: readonly string[]
  /**
   * How long a lost connection may take to come back, in ms; then the server counts as down. Default 60,000, as on
   * servers.
   */
  readonly disconnectGraceMs?: number
}

/** Defaults, in ms. */
const TIMES = {
  askTimeoutMs: 5_000,
  stopTimeoutMs: 5_000,
  // Servers wait as long for a page.
  disconnectGraceMs: 60_000,
  heartbeatMs: 1_000,
  handshakeTimeoutMs: 5_000,
  reconnectMinMs: 100,
}

/**
 * Creates the runtime of a page. It is made to be small, the one of nodes to be fast: it uses arrays and closures
 * instead of rings and classes, and options import what not every page needs. The tests of actors and supervision run
 * on both.
 *
 * A page's system differs from a node's system in these ways:
 * - It has no `inspect`, `snapshot`, `suspend`, `resume`, `stats`, `extension`, `onStop` or `members`.
 * - It does not support the options `interceptors`, `messages`, `diagnostics`, `membership`, `expose` and `stopOnSignals`.
 * - `seeds` must be a list of addresses.
 * - `secret` must be `proofs('...')`, so that pages without a secret do not bundle the authentication code.
 * - It does not emit the events `high-water`, `slow-turn`, `stuck-handler`, `ask-cycle` and `system-backlog`.
 * - Actors yield after each message, and large messages are sent one at a time.
 * - `AskError` and `OfferError` give only a one-word reason.
 * - `disconnectGraceMs` defaults to 60,000, to match the server's `clientGraceMs`.
 *
 * Browsers throttle timers in background tabs to once a second, and later to once a minute. Such tabs still answer pings.
 */
export async function createSystem(options: ClientOptions): Promise<ClientSystem> {
  checkOptions('createSystem', options, {
    name: is.string,
    transport: is.objectWith('a transport', 'listen', 'dial', 'close'),
    cluster: is.string,
    runtime: is.object,
    supervise: isSupervision,
    log: (value) => (typeof value === 'boolean' ? null : is.function(value) && 'true, false, or a function'),
    secret: is.function,
    token: (value) => (typeof value === 'string' ? null : is.function(value) && 'a string or a function'),
    seeds: (value) =>
      Array.isArray(value) && value.every((seed) => !is.string(seed)) ? null : 'an array of non-empty addresses',
    role: is.oneOf('client'),
    ...Object.fromEntries(Object.keys(TIMES).map((option) => [option, is.number(1)])),
    stopTimeoutMs: is.number(0),
    disconnectGraceMs: is.number(0),
  })
  const settings = { cluster: 'default', ...TIMES, ...defined(options) }
  const { name, transport, askTimeoutMs, stopTimeoutMs, runtime = pageRuntime() } = settings
  if (name === undefined) throw new InvalidOptionError('createSystem', 'name', 'given', name)
  const { clock, scheduler, ids } = runtime
  const key = ids.next()
  const uid = clientUid(key)
  const sink: LogSink = (level, path, message, data) => {
    try {
      if (typeof settings.log === 'function') settings.log(level, path, message, data)
      // A browser shows the data itself, which is better than a text.
      else if (settings.log !== false && (level === 'warn' || level === 'error'))
        console[level](name, path, message, data ?? '')
    } catch (thrown) {
      // A log function that throws must not stop the system.
      console.error(thrown)
    }
  }
  const log = loggerFor(sink, '/')
  const actors = new ActorLog(clock, sink)
  const events = new SystemEvents((error) => actors.threw('a system event listener failed', error))
  const timers = new Set<Cancellable>()
  const mistakes = new Mistakes()
  let lastUid = 0
  let stopping: Promise<void> | null = null
  let isStopped = false

  const after = (delayMs: number, task: () => void): Cancellable => {
    if (delayMs === Infinity || isStopped) return { cancel() {} }
    const dueMs = clock.now() + delayMs
    const timer = scheduler.after(delayMs, () => {
      runDue(runtime, clock.now() - dueMs, () => {
        // Otherwise it was cancelled meanwhile.
        if (timers.delete(timer)) task()
      })
    })
    timers.add(timer)
    return {
      cancel() {
        timers.delete(timer)
        timer.cancel()
      },
    }
  }
  let servers: Servers | null = null
  const page: Page = {
    ...turns(runtime),
    uid,
    runtime,
    askTimeoutMs,
    stopTimeoutMs,
    supervise: settings.supervise ?? resumeAfterWork,
    after,
    registry: registryOf(uid, after, {
      isReachable: (node) => node === uid || (servers?.peers ?? []).some((peer) => peer.uid === node),
      get isolation() {
        if (servers === null) return 'register one on this page, or set `transport`'
        return servers.peers.length > 0 ? null : `this page is not connected to a server: ${servers.failure()}`
      },
    }),
    known: new Map(),
    unawaited: new UnawaitedAsks(after, (failure) => page.report(failure)),
    running: null,
    nextUid: () => ++lastUid,
    now: () => clock.now(),
    log: (path) => loggerFor(sink, path),
    warnOnce(kind, path, message, mistake = message) {
      if (mistakes.isNew(kind, path + mistake)) sink('warn', path, message)
    },
    report(event) {
      const { type } = event
      if (type === 'actor-failed') actors.failed(event)
      if (type === 'restart-limit')
        actors.write(type, 'error', event.path, 'exceeded its restart limit and will stop', '')
      if (type === 'actor-killed') actors.write(type, 'warn', event.path, `was killed: ${event.why}`, event.why)
      if (type === 'peer-up' || type === 'peer-lost') page.registry.reachChanged()
      if (type === 'unawaited-ask') {
        const { asker, target, message } = event
        page.warnOnce('unawaited', asker ?? '/', describeUnawaited(event), message + target)
      }
      // Listeners are not part of the running actor: their asks must not get its deadline.
      const { running } = page
      page.running = null
      events.emit(event)
      page.running = running
    },
    dropped(reason, target, queued) {
      if (queued.origin === null) actors.write(reason, 'warn', '/', lossWarning(reason, target, queued.message), '')
      page.undelivered(reason, target, queued)
    },
    undelivered(reason, target, { message, payload, own, origin, taken }) {
      taken?.()
      if (own) return
      origin?.undelivered(reason, isStopped ? new SystemStoppedError(name, 'deliver the message') : undefined)
      if (reason === 'unhandled' && origin === null)
        page.warnOnce('unhandled', target, `has no handler for "${message}": the message is a dead letter`)
      page.report({ type: 'dead-letter', reason, target, message, payload })
    },
  }
  const user = spawn(page, null, { id: 'user', setup: () => ({}) }, { stopTimeoutMs: 5 * stopTimeoutMs })
  const ownRef = (where: string, ref: AnyRef): PageRef<never> => {
    if (ref instanceof PageRef && ref.nodeUid === uid) return ref as PageRef<never>
    throw new InvalidOptionError(where, 'ref', 'a ref to a local actor', ref)
  }
  const ended = (ref: PageRef<never>, isDraining = false): Promise<void> =>
    new Promise((resolve) => {
      ref.addWatcher({ terminated: () => resolve() })
      if ('state' in ref.target) stop(ref.target as never, isDraining)
    })
  if (transport !== undefined) {
    await transport.listen((link) => link.close('normal', `${name} accepts no connections`), runtime)
    servers = serversOf(page, transport, { ...settings, key })
  }
  const system = {
    name,
    uid,
    address: '',
    clock: clockOf(clock, page.unawaited),
    events,
    log,
    get peers() {
      return servers?.peers ?? []
    },
    get stopped() {
      return isStopped
    },
    spawn(definition: never, given?: object) {
      checkActor('system.spawn', definition)
      if (stopping !== null) throw new SystemStoppedError(name, 'spawn')
      const checked = checkedSpawnOptions('system.spawn', given, definition, page)
      if (checked.significant)
        throw new InvalidOptionError('system.spawn', 'significant', 'false for a top-level actor', true)
      return spawn(page, user, definition, checked).ref
    },
    register({ id }: Protocol<unknown>, ref: AnyRef) {
      // An actor that has stopped would never be unregistered.
      if ((ownRef('system.register', ref).target as Cell).state < STOPPED) page.registry.register(id, ref)
    },
    find: (protocol: Protocol<unknown>, wait?: FindOptions) =>
      page.unawaited.work('system.find', protocol?.id, async () => {
        if (isStopped) throw new SystemStoppedError(name, 'find')
        return page.registry.find(protocol.id, timeoutOf('system.find', wait, askTimeoutMs))
      }),
    findAll: ({ id }: Protocol<unknown>) => page.registry.all(id),
    connect: (address: string, wait?: ConnectOptions) =>
      page.unawaited.work('system.connect', address, async () => {
        const timeoutMs = timeoutOf('system.connect', wait, askTimeoutMs)
        if (stopping !== null) throw new SystemStoppedError(name, 'connect')
        if (servers === null) throw new InvalidOptionError('createSystem', 'transport', 'set to connect', transport)
        return servers.connect(address, timeoutMs)
      }),
    after: (delayMs: number, task: () => void) =>
      after(
        delayOf('system.after', delayMs),
        () => void attempt(task, (error) => actors.threw('a system.after callback failed', error)),
      ),
    async stop(ref?: AnyRef, given?: StopOptions) {
      if (ref !== undefined) return ended(ownRef('system.stop', ref), drains('system.stop', given))
      stopping ??= (async () => {
        // The caller has seen the stop begin.
        await undefined
        page.stoppingSinceMs = page.now()
        const dueMs = page.now() + COMMON_TIME_SHARE * stopTimeoutMs
        while (hasOpenWork(user) && page.now() < dueMs)
          await new Promise<void>((resolve) => {
            page.onProgress = resolve
            page.after(Math.min(CHECK_REQUESTS_MS, dueMs - page.now()), resolve)
          })
        await ended(user.ref)
        await servers?.close()
        for (const end of page.registry.waiting) end(new SystemStoppedError(name, 'wait'))
        page.unawaited.close(scheduler)
        isStopped = true
        for (const timer of timers) timer.cancel()
        timers.clear()
        events.emit({ type: 'system-stopped' })
      })()
      return stopping
    },
    [Symbol.asyncDispose]: (): Promise<void> => scheduler.advanceUntil?.(system.stop()) ?? system.stop(),
  }
  return system as unknown as ClientSystem
}
