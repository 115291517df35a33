/** Hooks that show entities in React. They subscribe after a component has mounted, so a server renders their initial values. */

import { InvalidOptionError, type MessageName, type Payload, type Reply, type ReplyError } from '@troupe/core'
import type { ClientSystem } from '@troupe/core/client'
import { checkSystem } from '@troupe/core/internal/operations'
import { useEffect, useMemo, useState, useSyncExternalStore } from 'react'
import type { FollowedRef, Live, StreamName, StreamRow } from './entities/live/live.ts'

/** The part of an `HttpEntity` of `troupe/http-client` that the hooks use. */
export interface HttpRef<P> {
  /** Only for the inference of `P`. */
  readonly '~protocol'?: P
  /** Refs with the same owner and path are interchangeable. A ref without them equals only itself. @internal */
  readonly owner?: object
  /** @internal */
  readonly path?: string
  follow(name: never, ...rest: never): AsyncGenerator<unknown, void, undefined>
  stream(name: never, ...rest: never): AsyncGenerator<unknown, void, undefined>
}

/** The result of {@link useFollow}. */
export interface Followed<T> {
  /** The latest reply; undefined until the first one arrives. */
  readonly value: T | undefined
  /** The reason why no replies arrive. A lost connection is not an error. The hook tries again when a sign-in may have helped. */
  readonly error: Error | undefined
}

/**
 * Follows a query, and renders the component again when its reply changes. The ref and the payload are compared by value, so both
 * can be inline expressions. If either changes, `value` is undefined until the new reply arrives.
 *
 * ```tsx
 * const { value: members } = useFollow(rooms.get(key), 'members')
 * ```
 * @param ref an entity of a system or of `httpClient`. Null follows nothing
 */
export function useFollow<P, K extends MessageName<P>>(
  ref: FollowedRef<P> | HttpRef<P> | null,
  name: K,
  ...payload: Payload<P, K>
): Followed<Reply<P, K>> {
  const store = useStable(ref, [name, payload[0]], () =>
    latestOf(ref && valuesOf<Reply<P, K>>(ref, 'follow', name, payload[0]), ref),
  )
  return useSyncExternalStore(store.subscribe, store.current, store.initial)
}

/** The result of {@link useStream}. */
export interface Streamed<Row> {
  /** The rows that have arrived, in order. New rows make a new array. */
  readonly items: readonly Row[]
  /** The reason why no rows arrive. A lost connection is not an error. The hook tries again when a sign-in may have helped. */
  readonly error: Error | undefined
}

/**
 * Collects the rows of a stream. Rows that arrive together cause one render. If the ref or `after` changes, the hook starts over
 * without items. If the entity is forgotten, the hook drops its items and streams from 0.
 *
 * ```tsx
 * const { items } = useStream(rooms.get(key), 'lines')
 * ```
 * @param ref an entity of a system or of `httpClient`. Null streams nothing
 * @param after the last key that the component already has. Default 0
 */
export function useStream<P, K extends StreamName<P>>(
  ref: FollowedRef<P> | HttpRef<P> | null,
  name: K,
  after = 0,
): Streamed<StreamRow<P, K>> {
  const stream = useStable(ref, [name, after], () => ({
    open: (cursor: number) => ref && valuesOf<StreamRow<P, K>>(ref, 'stream', name, cursor),
    ref,
    cursor: after,
    rows: [] as StreamRow<P, K>[],
  }))
  // Not `useSyncExternalStore`, which would render after each row. Rows are only appended, so a count is a snapshot.
  const [shown, show] = useState<{ readonly of: object; readonly count: number; readonly error?: Error }>()
  useEffect(() => {
    const resume = (): void => {
      show({ of: stream.rows, count: stream.rows.length })
      subscription = subscribe()
    }
    const subscribe = (): Subscription | undefined =>
      stream.open(stream.cursor)?.subscribe({
        next(row) {
          stream.cursor = (row as { readonly key: number }).key
          show({ of: stream.rows, count: stream.rows.push(row) })
        },
        error(error) {
          if (isReset(error)) {
            Object.assign(stream, { cursor: 0, rows: [] })
            return resume()
          }
          show({ of: stream.rows, count: stream.rows.length, error: error as Error })
          subscription?.unsubscribe()
          subscription = atNextChance(stream.ref!, resume)
        },
      })
    let subscription = subscribe()
    return () => subscription?.unsubscribe()
  }, [stream])
  const { rows } = stream
  const { count = 0, error } = shown?.of === rows ? shown : {}
  const items = useMemo(() => rows.slice(0, count), [rows, count])
  return useMemo(() => ({ items, error }), [items, error])
}

/**
 * - `connecting`: no server has answered yet.
 * - `offline`: the connection is lost, and the page is reconnecting.
 * - `denied`: `admit` has refused the page, so the user must sign in.
 * - `ended`: the system has stopped, or the page is out of date and should reload: its servers were redeployed with incompatible
 *   settings, or another user has signed in.
 *
 * A running system returns to `online` from each of these states.
 */
export type ConnectionState = 'connecting' | 'online' | 'offline' | 'denied' | 'ended'

/** Returns the state of a page's connection, and renders the component again when it changes. @param system null is `connecting` */
export function useConnection(system: ClientSystem | null): ConnectionState {
  if (system) checkSystem('useConnection', system)
  const store = useMemo(() => connectionOf(system), [system])
  return useSyncExternalStore(store.subscribe, store.current, store.initial)
}

/** The arguments of `useSyncExternalStore`. */
interface Store<T> {
  readonly subscribe: (changed: () => void) => () => void
  readonly current: () => T
  readonly initial: () => T
}

/** Keeps the result of `create` while the entity and the arguments are equal. */
function useStable<T>(ref: AnyRef | null, args: readonly unknown[], create: () => T): T {
  // biome-ignore lint/correctness/useExhaustiveDependencies: these values identify all that `create` uses
  return useMemo(create, [ref?.owner ?? ref, ref?.path, fingerprintOf(args, 0)])
}

/** The hooks' signatures have checked the name and the payload of the message. */
type AnyRef = Pick<HttpRef<unknown>, 'owner' | 'path'> & Record<'follow' | 'stream', unknown>
type Values<T> = {
  subscribe(observer: { next(value: T): void; error(error: unknown): void }): Subscription
}

function isHttp(ref: AnyRef): boolean {
  return !('tell' in ref)
}

/** Gives the iterators of an HTTP client the form of a {@link Live}. */
function valuesOf<T>(ref: AnyRef, method: 'follow' | 'stream', name: string, argument: unknown): Values<T> {
  const open = (ref[method] as (name: string, argument: unknown, options?: object) => Live<T>).bind(ref, name, argument)
  if (!isHttp(ref)) return open()
  return {
    subscribe(observer) {
      const controller = new AbortController()
      const { signal } = controller
      const read = async (): Promise<void> => {
        for await (const value of open({ signal })) if (!signal.aborted) observer.next(value)
      }
      read().catch((error) => {
        if (!signal.aborted) observer.error(error)
      })
      return { unsubscribe: () => controller.abort() }
    },
  }
}

function latestOf<T>(live: Values<T> | null, ref: AnyRef | null): Store<Followed<T>> {
  const initial: Followed<T> = { value: undefined, error: undefined }
  let current = initial
  return {
    subscribe(changed) {
      const update = (value: T | undefined, error?: Error): void => {
        current = { value, error }
        changed()
      }
      let subscription: Subscription | undefined
      const subscribe = (): void => {
        subscription = live?.subscribe({
          next: update,
          error(error) {
            subscription?.unsubscribe()
            subscription = atNextChance(ref!, subscribe)
            update(current.value, error as Error)
          },
        })
      }
      subscribe()
      return () => subscription?.unsubscribe()
    },
    current: () => current,
    initial: () => initial,
  }
}

type Subscription = { unsubscribe(): void }

/** Calls `task` once, when a sign-in or a deploy may have removed the cause of an error. */
function atNextChance(ref: AnyRef, task: () => void): Subscription | undefined {
  return isHttp(ref) ? atNextFocus(task) : atNextConnection(ref.owner, task)
}

/** An HTTP client has no connection to observe. A user who has signed in elsewhere returns to the page. */
function atNextFocus(task: () => void): Subscription {
  const page: Partial<EventTarget> = globalThis as object
  page.addEventListener?.('focus', task, { once: true })
  return { unsubscribe: () => page.removeEventListener?.('focus', task) }
}

function atNextConnection(owner: object | undefined, task: () => void): Subscription | undefined {
  const stop = (owner as Partial<ClientSystem> | undefined)?.events?.subscribe((event) => {
    if (event.type !== 'peer-up' || event.peer.role === 'client') return
    stop?.()
    task()
  })
  return stop && { unsubscribe: stop }
}

function isReset(error: unknown): boolean {
  const { code, cause } = error as { readonly code?: string; readonly cause?: Partial<ReplyError> }
  return code === 'STREAM_RESET' || cause?.causeCode === 'STREAM_RESET'
}

/** The depth limit of the codec. */
const MAX_DEPTH = 64

/** A string that is equal for equal payloads. JSON would confuse maps, sets, `undefined` and refs. */
function fingerprintOf(value: unknown, depth: number): string {
  if (typeof value === 'string') return JSON.stringify(value)
  if (typeof value !== 'object' || value === null) return `${typeof value} ${String(value)}`
  if (depth > MAX_DEPTH) throw new InvalidOptionError('useFollow', 'payload', 'free of circular references', value)
  let parts: Iterable<unknown>
  if ('tell' in value && typeof value.tell === 'function' && 'id' in value) parts = [value.id]
  else if (value instanceof Date) parts = [value.getTime()]
  else if ('toJSON' in value && typeof value.toJSON === 'function') parts = [value.toJSON()]
  else if (value instanceof ArrayBuffer) parts = new Uint8Array(value)
  else parts = Symbol.iterator in value ? (value as Iterable<unknown>) : Object.entries(value).flat()
  return `${Object.prototype.toString.call(value)}(${Array.from(parts, (part) => fingerprintOf(part, depth + 1))})`
}

/** A system's events are observed from its first hook on, so that components agree whenever they mount. */
const troubles = /* @__PURE__ */ new WeakMap<ClientSystem, ConnectionState>()

function connectionOf(system: ClientSystem | null): Store<ConnectionState> {
  const initial = (): ConnectionState => 'connecting'
  if (system === null) return { subscribe: () => () => {}, current: initial, initial }
  return {
    subscribe(changed) {
      if (!troubles.has(system)) observe(system)
      return system.events.subscribe(changed)
    },
    current() {
      if (system.stopped) return 'ended'
      return system.peers.length > 0 ? 'online' : (troubles.get(system) ?? 'connecting')
    },
    initial,
  }
}

/** Records the state that applies while the system has no server. */
function observe(system: ClientSystem): void {
  troubles.set(system, system.peers.length > 0 ? 'offline' : 'connecting')
  system.events.subscribe((event) => {
    if (event.type === 'peer-up') troubles.set(system, 'offline')
    if (event.type === 'link-refused' && event.code === 'denied') troubles.set(system, 'denied')
    if (event.type === 'link-refused' && event.code === 'quarantined' && system.peers.length === 0)
      troubles.set(system, 'ended')
  })
}
