import { type AskOptions, type MessageName, type Payload, type Ref, type Reply, UnknownOptionError } from '@troupe/core'
import type { ClientSystem } from '@troupe/core/client'

/** Options of an ask to an entity. */
export interface EntityAskOptions extends AskOptions {
  /**
   * Makes the request idempotent, from any process or page. For 24 hours a request with this id and caller to the same entity gets
   * the first answer or error, and has no effect. 1 to 128 characters.
   */
  readonly id?: string
}

const ASK_OPTIONS: readonly string[] = ['timeoutMs', 'signal', 'id']

/** An ignored option such as `idempotencyKey` would let a retry run twice. */
export function wrongOption(options: EntityAskOptions | undefined): Error | null {
  for (const name in options)
    if (!ASK_OPTIONS.includes(name) && options[name as keyof EntityAskOptions] !== undefined)
      return new UnknownOptionError('ask', name, ASK_OPTIONS, null)
  return null
}

/** A ref to an entity, on a node or in a page. */
export interface FollowedRef<P> extends Ref<P> {
  readonly key: string
  /** The system that made this ref. Refs with the same owner and path are interchangeable. @internal */
  readonly owner?: object
  /** Sends a message and waits for the answer. @returns rejects with {@link AskError} */
  ask<K extends MessageName<P>>(
    name: K,
    ...payloadAndOptions: [...payload: Payload<P, K>, options?: EntityAskOptions]
  ): Promise<Reply<P, K>>
  /**
   * Streams the answer to a message: the current one, and each later one that differs. The message must be read-only. The entity
   * stays in memory while it is followed.
   *
   * If the handler has an effect, the turn fails, and that caller cannot follow the message again until the entity is evicted.
   * While a task runs, effects during an `await` are attributed to the task. After 100 such turns in a row, the caller's
   * subscription ends, unless the handler is a `query`.
   *
   * ```ts
   * boards.get('ada').follow('notes').subscribe((notes) => render(notes))
   * ```
   */
  follow<K extends MessageName<P>>(name: K, ...payload: Payload<P, K>): Live<Reply<P, K>>
  /**
   * Yields the rows after a key, each once and in order, and waits for new ones. The message is a query that gets the last key,
   * and returns the next rows. A slow consumer skips nothing.
   *
   * Rows that were deleted before the stream reached them are omitted. Consumers at the same cursor on a node share one
   * evaluation, unless the query reads `ctx.caller`.
   *
   * ```ts
   * // In the entity: lines: query((after: number) => lines.list({ start: after + 1, limit: 100 }))
   * for await (const { key, value } of rooms.get('tea').stream('lines')) show(key, value)
   * ```
   * @param after the last key that the consumer has. Default 0
   */
  stream<K extends StreamName<P>>(name: K, after?: number): Live<StreamRow<P, K>>
}

/** The messages that take a number, and return rows with numbers as keys. */
export type StreamName<P> = {
  [K in MessageName<P>]: [number] extends Payload<P, K>
    ? Reply<P, K> extends readonly { readonly key: number; readonly value: unknown }[]
      ? K
      : never
    : never
}[MessageName<P>]

/** One row of the stream of a message. */
export type StreamRow<P, K extends keyof P> = Reply<P, K> extends readonly (infer Row)[] ? Row : never

/** Gets the values of a {@link Live}. */
export interface LiveObserver<T> {
  /** A stream waits for a promise that this function returns. */
  readonly next?: (value: T) => unknown
  /** The entity or the server rejected the message, the handler failed, or servers refuse the client. No more values follow. */
  readonly error?: (error: unknown) => void
  /** The system has stopped. */
  readonly complete?: () => void
}

/** Passes a value to a consumer. Resolves when the consumer is ready for the next one, and never rejects. */
export type Next<T> = (value: T) => Promise<void>

/** Produces the values of one subscription until the signal aborts. @returns rejects if no more values can follow */
export type Source<T> = (next: Next<T>, signal: AbortSignal) => Promise<void>

/** Passes an answer to a consumer. Only a stream waits for the consumer, so a slow follower skips values. */
export async function deliver(answer: unknown, isStream: boolean, next: Next<unknown>): Promise<void> {
  if (isStream) for (const row of answer as readonly unknown[]) await next(row)
  else void next(answer)
}

/**
 * The values of `follow` or `stream`. Each subscription starts from the beginning. It works as an Observable with `from(live)` of
 * rxjs, and with `for await`.
 */
export class Live<T> implements AsyncIterable<T> {
  readonly #system: Pick<ClientSystem, 'events' | 'log' | 'stopped'>
  readonly #source: Source<T>

  /** @internal */
  constructor(system: Pick<ClientSystem, 'events' | 'log' | 'stopped'>, source: Source<T>) {
    this.#system = system
    this.#source = source
  }

  /**
   * @param observer a function that gets each value, or an object with `next`, `error` and `complete`
   * @returns the subscription, which `unsubscribe` or `using` ends
   */
  subscribe(observer: LiveObserver<T> | ((value: T) => unknown)): { unsubscribe(): void } & Disposable {
    const { log, events, stopped } = this.#system
    const listener = typeof observer === 'function' ? { next: observer } : observer
    const abort = new AbortController()
    // Listeners are called as methods, because an observer may be a class instance. Their errors do not end the subscription.
    const call = async (tell: () => unknown): Promise<void> => {
      try {
        if (!abort.signal.aborted) await tell()
      } catch (thrown) {
        log.error('the callback passed to follow() threw an error', thrown)
      }
    }
    const end = (tell?: () => unknown): Promise<void> =>
      call(() => {
        abort.abort()
        stopListening()
        return tell?.()
      })
    const complete = (): Promise<void> => end(() => listener.complete?.())
    const stopListening = events.subscribe(({ type }) => type === 'system-stopped' && void complete())
    if (stopped) void complete()
    else
      this.#source((value) => call(() => listener.next?.(value)), abort.signal).catch((error) =>
        end(() => (listener.error ? listener.error(error) : log.error('an entity can no longer be followed', error))),
      )
    const unsubscribe = (): void => void end()
    return { unsubscribe, [Symbol.dispose]: unsubscribe }
  }

  /** A stream waits while the loop body runs. A follower gets only the last of the values that arrive meanwhile. */
  async *[Symbol.asyncIterator](): AsyncGenerator<T, void, undefined> {
    const state: { latest?: readonly [value: T, taken: () => void] | undefined; end?: readonly [error?: unknown] } = {}
    let wake = (): void => {}
    const set = (change: typeof state): void => {
      Object.assign(state, change)
      wake()
    }
    const subscription = this.subscribe({
      next: (value) => new Promise<void>((taken) => set({ latest: [value, taken] })),
      error: (error) => set({ end: [error] }),
      complete: () => set({ end: [] }),
    })
    try {
      for (;;) {
        const { latest, end } = state
        state.latest = undefined
        if (latest) {
          const [value, taken] = latest
          taken()
          yield value
        } else if (!end)
          await new Promise<void>((resolve) => {
            wake = resolve
          })
        else if (end.length > 0) throw end[0]
        else return
      }
    } finally {
      subscription.unsubscribe()
    }
  }

  /** The rxjs interop method for foreign Observables. */
  '@@observable'(): this {
    return this
  }
}
