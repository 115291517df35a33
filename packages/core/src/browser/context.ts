import type { TerminationReason } from '../host/errors.ts'
import {
  InvalidOptionError,
  LinkedActorError,
  NoMessageError,
  StaleContextError,
  StashFullError,
  toError,
} from '../host/errors.ts'
import { checkOptions, delayOf, is, periodOf, timeoutOf } from '../host/options.ts'
import type { Cancellable } from '../host/runtime.ts'
import type { AnyActor, Context, FindOptions } from '../kernel/actor/context.ts'
import { type Deferred, Forwarded, type Protocol } from '../kernel/actor/protocol.ts'
import type { AnyRef, Ref } from '../kernel/actor/ref.ts'
import { checkActor, checkedSpawnOptions, segmentOf } from '../kernel/actor/spawn-options.ts'
import type { KeyedTimer } from '../kernel/actor/timer.ts'
import type { Watcher } from '../kernel/actor/watcher.ts'
import { abortable, sleep } from '../kernel/ask/abort-signals.ts'
import type { AskOptions } from '../kernel/ask/ask.ts'
import { failFor, interruptionOf, refuse } from '../kernel/ask/ask-failure.ts'
import { LateAnswers, lateReply } from '../kernel/ask/late-answers.ts'
import type { Origin } from '../kernel/ask/origin.ts'
import type { SubscribeOptions } from '../kernel/cell/cell-host.ts'
import { drains, type StopOptions } from '../kernel/cell/life.ts'
import { STOPPING } from '../kernel/supervision/states.ts'
import type { Cell, Life } from './cell.ts'
import { survivesErrors } from './finishing.ts'
import { attempt, cleanUp, fail, goOnEnding, notify, putOwn, stop } from './life.ts'
import { unstash } from './messages.ts'
import { type QueuedMessage, queuedMessage } from './queue.ts'
import { goneRef, PageRef } from './ref.ts'

type AnyProtocol = Record<string, (payload: unknown) => unknown>

/** Stands for the current message outside of handlers. */
const NO_MESSAGE = /* @__PURE__ */ queuedMessage('', undefined)

/** Begins an incarnation, and makes its context. */
export function contextOf(cell: Cell): Context<AnyProtocol> {
  const { page, ref, restarts } = cell
  const { path, uid } = ref
  const { clock, random } = page.runtime
  const log = page.log(path)
  const late = new LateAnswers<QueuedMessage>(ref, (error) => log.error(error.message))
  const life: Life = {
    cleanUps: [],
    ends: new Map(),
    abort: new AbortController(),
    tasks: 0,
    pipes: 0,
    owed: new Set(),
    late,
  }
  cell.life = life
  const isLive = (): boolean => cell.life === life
  const check = (action: string): void => {
    if (isLive()) return
    page.report({ type: 'stale-context', path, action })
    throw new StaleContextError(path, action)
  }
  const signal = (): AbortSignal => {
    life.hasSignal = true
    return life.abort.signal
  }
  let own: ReturnType<typeof random.stream> | undefined

  /** Ends the timer, watch or link with that key. */
  const end = (key: unknown): void => {
    const task = life.ends.get(key)
    life.ends.delete(key)
    task?.()
  }
  /** The message whose deferred reply fails with a pipe or a task that starts now. After an await, other code may be the caller. */
  const currentRequest = (): QueuedMessage | undefined => {
    const hasOtherCode = cell.actor.options?.interleave || life.tasks > 0
    if (hasOtherCode && page.running !== cell) return undefined
    return cell.at?.request ?? cell.at ?? undefined
  }
  const piped = (message: string, payload: unknown, request?: QueuedMessage): void => {
    if (!isLive()) page.report({ type: 'stale-result', path })
    else cell.put({ ...queuedMessage(message, payload), own: true, begin: isLive, request })
  }
  /** Fails the actor, unless the incarnation has ended or its stop has caused the error. */
  const failWith = (error: Error, byWork: boolean): void => {
    if (isLive() && interruptionOf(error, null, life.abort.signal) === null) fail(cell, error, { byWork })
  }
  const workFailed = (error: Error, request: QueuedMessage | undefined): void => {
    failWith(error, true)
    if (!request) return
    const isInterrupted = interruptionOf(error, null, life.abort.signal) === 'stopped'
    if (!isInterrupted && !survivesErrors(cell)) return
    request.earlyEnd = (origin) => (isInterrupted ? origin.abandoned('stopped') : failFor(origin, error))
    request.endReply?.(request.earlyEnd)
  }

  const start = (key: unknown, isRepeated: boolean, ms: number, message: string, payload: unknown): Cancellable => {
    // A timer of `ctx.timer` may be used after the end of its incarnation.
    check('timer')
    const delayMs = (isRepeated ? periodOf : delayOf)('context', ms)
    let isOn = true
    let isQueued = false
    const begin = (): boolean => {
      isQueued = false
      if (isOn && !isRepeated) life.ends.delete(key)
      return isOn && isLive()
    }
    const due = (): void => {
      if (isRepeated) next = page.after(delayMs, due)
      // Ticks do not pile up behind a slow actor.
      if (!isQueued) putOwn(cell, message, payload, begin)
      isQueued = true
    }
    let next = page.after(delayMs, due)
    end(key)
    const cancel = (): void => {
      isOn = false
      next.cancel()
      if (life.ends.get(key) === cancel) life.ends.delete(key)
    }
    life.ends.set(key, cancel)
    return { cancel }
  }

  /** Whether a handler is pending, and the running code is not the start of one. */
  const isAfterAwait = (): boolean => page.running !== cell && cell.pending.size > 0

  /** Whether the handler that the queue waits for is the only known work. */
  const isOnlyWork = (): boolean => cell.busy !== null && cell.pending.size + life.tasks + life.pipes === 1

  /** Applies a call to the current message, or after an await to that of the handler that returns `result`. */
  const answer = <R>(name: string, result: R, apply: (queued: QueuedMessage) => void): R => {
    if (isAfterAwait()) return late.add(name, result, cell.turns, apply)
    apply(cell.at ?? NO_MESSAGE)
    return result
  }

  const refuseTo = (origin: Origin | null, error: unknown): void => {
    origin?.markHandled?.()
    if (origin !== null) refuse(origin, error)
  }

  const owe = (queued: QueuedMessage): Deferred<unknown> => {
    const origin = takeOrigin(queued)
    const endReply = (end: (origin: Origin) => void): void => {
      if (!life.owed.delete(origin!)) return
      end(origin!)
      goOnEnding(cell)
    }
    if (origin) {
      life.owed.add(origin)
      queued.endReply = endReply
      if (queued.earlyEnd && !cell.pending.has(queued)) endReply(queued.earlyEnd)
    }
    return {
      resolve: (value) => endReply((owed) => owed.settle(value)),
      reject: (error) => endReply((owed) => refuseTo(owed, error)),
    }
  }
  let unstashes = 0

  const actions = {
    spawn: (actor: AnyActor, options?: object) => {
      checkActor('spawn', actor)
      return cell.spawn(actor, checkedSpawnOptions('spawn', options, actor, page)).ref
    },
    child: ({ id }: Protocol<unknown>, name: string) => {
      const at = (segment: string) => cell.children.find((child) => child.ref.path === `${path}/${segment}`)
      const child = at(segmentOf(`${name}`)) ?? (name[0] === '$' ? at(name) : undefined)
      return child?.actor.id === id ? child.ref : null
    },
    stop: (target: AnyRef = ref, options?: StopOptions) => {
      const isDraining = drains('ctx.stop', options)
      if (target.id === ref.id) return stop(cell, isDraining, true)
      const child = cell.children.find((child) => child.ref.id === target.id)
      if (child !== undefined) stop(child, isDraining)
      // A child may have stopped by itself, and its parent does not know yet.
      else if (!target.path.startsWith(`${path}/`))
        throw new InvalidOptionError('ctx.stop', 'ref', 'this actor or one of its children', target)
    },

    watch: (target: AnyRef, message: string, ...payload: readonly unknown[]) => {
      const watched = asRef(target)
      const key = `watch ${target.id}`
      let isOn = true
      const begin = (): boolean => {
        if (isOn) life.ends.delete(key)
        return isOn && isLive()
      }
      const watcher: Watcher = {
        uid,
        terminated: (reason) =>
          notify(cell, () =>
            putOwn(cell, message, payload.length > 0 ? payload[0] : { ref: target, reason }, begin, true),
          ),
      }
      end(key)
      life.ends.set(key, () => {
        isOn = false
        watched.removeWatcher(watcher)
      })
      watched.addWatcher(watcher)
    },
    unwatch: (target: AnyRef) => end(`watch ${target.id}`),
    link: (target: AnyRef) => {
      const other = asRef(target)
      const key = `link ${target.id}`
      if (target.id === ref.id || life.ends.has(key)) return
      let gone: TerminationReason | null = null
      let isBegun = false
      const error = (reason: TerminationReason): Error => new LinkedActorError(path, String(target), reason)
      const there: Watcher = {
        uid,
        terminated: (reason) => {
          gone = reason
          if (!isBegun) return
          end(key)
          if (reason !== 'stopped') failWith(error(reason), false)
        },
      }
      // An actor of another node does not fail with this one.
      const back: Watcher = {
        terminated: (reason) => {
          if (reason !== 'stopped') fail(other.target as Cell, new LinkedActorError(other.path, path, reason))
        },
      }
      other.addWatcher(there)
      isBegun = true
      if (gone !== null) throw error(gone)
      if (other.nodeUid === page.uid) cell.watchers.add(back)
      life.ends.set(key, () => {
        other.removeWatcher(there)
        // When the whole actor ends, its watchers still have to be told how.
        if (cell.state !== STOPPING || gone !== null) cell.watchers.delete(back)
      })
    },
    unlink: (target: AnyRef) => end(`link ${target.id}`),

    after: (ms: number, message: string, payload?: unknown) => start({}, false, ms, message, payload),
    every: (ms: number, message: string, payload?: unknown) => start({}, true, ms, message, payload),
    sleep: (ms: number) => sleep(delayOf('ctx.sleep', ms), signal(), page.after),
    timer: (name: string): KeyedTimer<AnyProtocol> => {
      if (typeof name !== 'string') throw new InvalidOptionError('ctx.timer', 'key', 'a string', name)
      const key = `timer ${name}`
      return {
        get active() {
          return life.ends.has(key)
        },
        after: start.bind(null, key, false) as never,
        every: start.bind(null, key, true) as never,
        cancel: () => end(key),
      }
    },

    ask: (target: Ref<AnyProtocol>, message: string, payload?: unknown, options?: AskOptions) => {
      // Balancers have `ask` too, and are not refs of this system.
      if (typeof target?.ask !== 'function') throw new InvalidOptionError('ctx.ask', 'ref', 'a ref', target)
      const { running } = page
      const { at } = cell
      // After an await any pending work may be the caller, and the deadline of one request must not end another.
      if (isAfterAwait() && !isOnlyWork()) cell.at = null
      page.running = cell
      try {
        return target.ask(message, payload, options)
      } finally {
        page.running = running
        cell.at = at
      }
    },
    become: (handlers: object) => {
      if (is.object(handlers)) throw new InvalidOptionError('ctx.become', 'handlers', 'an object of handlers', handlers)
      cell.handlers = handlers as Cell['handlers']
    },
    stash: () => {
      const capacity = cell.actor.options?.stashCapacity ?? 1_000
      if (cell.at === null && !(isAfterAwait() && cell.actor.options?.interleave))
        throw new NoMessageError(path, 'stash')
      // Asks that are over do not count.
      if (cell.stash.length >= capacity) cell.stash = cell.stash.filter(({ origin }) => origin?.remainingMs() !== 0)
      if (cell.stash.length >= capacity) throw new StashFullError(path, capacity)
      const before = unstashes
      return answer('stash', new Forwarded(), (queued) => {
        cell.stash.push({ ...queued, origin: takeHandled(queued) })
        cell.hasForwarded = true
        if (cell.at === queued) cell.at = null
        // An unstash between the call and the end of its handler includes this message.
        if (unstashes !== before) unstash(cell)
      })
    },
    unstash: () => {
      unstashes++
      unstash(cell)
    },
    task: (work: (signal: AbortSignal) => unknown) => {
      const request = currentRequest()
      life.tasks++
      void attempt(
        () => work(signal()),
        (error) => workFailed(error, request),
      ).then(() => life.tasks--)
    },
    pipe: (work: Promise<unknown>, message: string, onError?: string) => {
      const request = currentRequest()
      life.piped = true
      const settled = (): number => life.pipes--
      life.pipes++
      void work.then(settled, settled)
      void work.then(
        (value) => piped(message, value, request),
        (reason) =>
          onError === undefined ? workFailed(toError(reason), request) : piped(onError, toError(reason), request),
      )
    },
    reply: (): Deferred<unknown> => {
      const [reply, bind] = lateReply()
      return answer('reply', reply, (queued) => bind(owe(queued)))
    },
    replyError: (error: unknown) =>
      answer('replyError', new Forwarded(), (queued) => refuseTo(takeOrigin(queued), error)),
    forward: (target: AnyRef, message?: string, payload?: unknown) => {
      const receiver = asRef(target)
      return answer('forward', new Forwarded(), (queued) => {
        const sent = message === undefined ? queued : { message, payload }
        if (sent === NO_MESSAGE) throw new NoMessageError(path, 'forward')
        receiver.deliver(sent.message, sent.payload, takeHandled(queued))
      })
    },

    register: ({ id }: Protocol<unknown>) => page.registry.register(id, ref),
    find: ({ id }: Protocol<unknown>, options?: FindOptions) =>
      abortable(
        page.registry.find(id, timeoutOf('ctx.find', options, page.askTimeoutMs)),
        life.abort.signal,
        () => life.isSettingUp === true,
      ),
    subscribe: ({ id }: Protocol<unknown>, message: string, options?: SubscribeOptions) => {
      checkOptions('ctx.subscribe', options, { reachable: is.boolean })
      life.ends.set(
        {},
        page.registry.subscribe(id, (refs) => piped(message, refs), options),
      )
    },
  }

  const context = {
    get self() {
      // A continuation of an earlier incarnation must not send messages to the present one.
      return isLive() ? ref : goneRef(page, path, uid)
    },
    clock,
    get random() {
      own ??= random.stream(restarts === 0 ? path : `${path}#${restarts}`)
      return own
    },
    log,
    get signal() {
      return signal()
    },
    get remainingMs() {
      // After an await, any pending handler may be reading it.
      const isAmbiguous = page.running !== cell && cell.pending.size > 1
      return isLive() && !isAmbiguous ? (cell.at?.origin?.remainingMs() ?? null) : null
    },
    caller: null,
    // A resource that was opened too late for the stop must be closed all the same.
    onStop: (task: () => unknown) => void (isLive() ? life.cleanUps.push(task) : cleanUp(cell, task)),
    get children() {
      return isLive() ? cell.children.map((child) => child.ref) : []
    },
  }
  for (const [action, act] of Object.entries<(...args: never[]) => unknown>(actions)) {
    Reflect.set(context, action, (...args: never[]) => {
      check(action)
      return act(...args)
    })
  }
  return context as unknown as Context<AnyProtocol>
}

/** Takes over the answer to a message, so that it does not come from the handler's result. */
function takeOrigin(queued: QueuedMessage): Origin | null {
  const { origin } = queued
  queued.origin = null
  return origin
}

/** The same for a message that goes to a further handler. Its ask can no longer end as `not-sent`. */
function takeHandled(queued: QueuedMessage): Origin | null {
  queued.origin?.markHandled?.()
  return takeOrigin(queued)
}

function asRef(ref: AnyRef): PageRef<never> {
  if (ref instanceof PageRef) return ref as PageRef<never>
  throw new InvalidOptionError('context', 'ref', 'a ref of this system', ref)
}
