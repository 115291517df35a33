/** One request on the network: its time limits, its failures, and the delay before the next one. */
import type { AskOutcome } from '@troupe/core'

/** A request over HTTP has failed. */
export class HttpError extends Error {
  override readonly name = 'HttpError'
  /** 0 if no response has arrived. */
  declare readonly status: number
  /** The code of the server's problem details. `UNAVAILABLE` for any other failure, such as that of the network or of a proxy. */
  declare readonly code: string
  declare readonly outcome: AskOutcome
  /** The server's log has the error under this id. */
  declare readonly errorId: string | undefined

  /** @internal */
  constructor(status: number, problem: Problem, options?: ErrorOptions) {
    const { detail, code = 'UNAVAILABLE', outcome = 'unknown', errorId } = problem
    super(detail, options)
    Object.assign(this, { status, code, outcome, errorId })
  }
}

export interface Problem {
  readonly detail: string
  readonly code?: string
  readonly outcome?: AskOutcome
  readonly errorId?: string
}

/** The fields of a server-sent event. A comment has none. */
export type Fields = Readonly<Record<string, string | undefined>>

/** One request. It is aborted by its signal, or when its time is over. */
export class Attempt {
  readonly #controller = new AbortController()
  /** Aborts when the attempt ends, unless it is complete. */
  readonly signal: AbortSignal = this.#controller.signal
  /** The `Retry-After` of its response. */
  waitMs = 0
  /** Whether its response has arrived whole. Its end then aborts nothing, which would cost a tenth of a small request. */
  isComplete = false
  readonly #outer: AbortSignal | undefined
  readonly #unlisten: (() => void) | undefined

  constructor(outer?: AbortSignal) {
    outer?.throwIfAborted()
    this.#outer = outer
    this.#unlisten = outer && onAbort(outer, this.end)
  }

  /** Waits for the network. @returns rejects with an {@link HttpError}, or with the reason of the signal */
  async within<T>(ms: number, work: () => Promise<T>): Promise<T> {
    const timer = setTimeout(() => this.#controller.abort(new Error('the time is over')), Math.min(ms, 2 ** 31 - 1))
    try {
      return await work()
    } catch (cause) {
      this.#outer?.throwIfAborted()
      throw new HttpError(0, { detail: `no response from the server: ${reasonOf(cause)}` }, { cause })
    } finally {
      clearTimeout(timer)
    }
  }

  /** Yields the events of a response. It reads the form that the handler writes: one line for each field, and LF. */
  async *events(response: Response, silenceMs: number): AsyncGenerator<Fields> {
    const reader = response.body!.getReader()
    const utf8 = new TextDecoder()
    let fields: Record<string, string> = {}
    let rest = ''
    for (;;) {
      const { done, value } = await this.within(silenceMs, () => reader.read())
      if (done) return
      const lines = utf8.decode(value, { stream: true }).split('\n')
      lines[0] = rest + lines[0]
      rest = lines.pop()!
      for (const line of lines) {
        const colon = line.indexOf(':')
        if (colon > 0) fields[line.slice(0, colon)] = line.slice(colon + 2)
        if (line !== '') continue
        yield fields
        fields = {}
      }
    }
  }

  /** Doubles from 0.1 to 5 s, with jitter, and is at least what the server has asked for. */
  delayMs(failures: number): number {
    return this.waitMs + Math.min(5_000, 100 * 2 ** failures) * (0.5 + Math.random() / 2)
  }

  readonly end = (): void => {
    this.#unlisten?.()
    if (!this.isComplete) this.#controller.abort()
  }
}

const tasksOf = new WeakMap<AbortSignal, Set<() => void>>()

/**
 * All requests share one listener of a signal, because Node takes more than ten for a leak. Core has such a function too, but this
 * client imports nothing.
 *
 * @returns stops listening
 */
export function onAbort(signal: AbortSignal, task: () => void): () => void {
  const tasks = tasksOf.get(signal) ?? new Set()
  tasksOf.set(signal, tasks.add(task))
  signal.addEventListener('abort', aborted)
  return () => {
    tasks.delete(task)
    if (tasks.size === 0) signal.removeEventListener('abort', aborted)
  }
}

function aborted(this: AbortSignal): void {
  for (const task of tasksOf.get(this)!) task()
}

/** The `fetch` of Node says only "fetch failed". Its cause has the reason, or a code if several addresses have failed. */
function reasonOf(error: unknown): string {
  const { message, cause } = (error ?? {}) as { message?: string; cause?: { message?: string; code?: string } }
  const reason = cause?.message || cause?.code
  return reason ? `${message} (${reason})` : String(message)
}

/** @returns undefined for a text that is no JSON */
export function jsonOf(text: string): unknown {
  try {
    // An error costs microseconds, and the status 204 has no text.
    return text === '' ? undefined : JSON.parse(text)
  } catch {
    return undefined
  }
}

/** Describes a response that is a failure, or is not the handler's. @param json its problem details, which may be those of a proxy */
export function errorOf(
  { status, url, redirected }: Pick<Response, 'status'> & Partial<Response>,
  json?: unknown,
): HttpError {
  const problem = (json ?? {}) as Partial<Problem> & { readonly title?: unknown }
  // The query may contain a credential.
  const address = url?.split('?')[0] || 'the server'
  const redirect = redirected ? ` (after a redirect to ${address})` : ''
  if (problem.outcome && typeof problem.detail === 'string')
    return new HttpError(status, { ...problem, detail: problem.detail + redirect })
  const text = problem.detail || problem.title
  const answer = `${redirected ? 'the server' : address} answered with ${status}${text ? ` ${JSON.stringify(text)}` : ''}${redirect}`
  const detail = `${answer}, and not as Troupe; check the address, and any proxy or middleware`
  return new HttpError(status, { detail, ...(typeof problem.code === 'string' && { code: problem.code }) })
}

/** Whether a failure may pass. A proxy reports a missing server with any 5xx, whereas the handler's own 500 is final. */
export function isTransient(error: unknown): error is HttpError {
  if (!(error instanceof HttpError) || error.outcome === 'failed') return false
  const { status, code } = error
  return [0, 408, 429].includes(status) || status > 500 || (status === 500 && code === 'UNAVAILABLE')
}

/** 128 random bits. `randomUUID` is missing on pages without TLS. */
export function randomId(): string {
  return Array.from(crypto.getRandomValues(new Uint32Array(4)), (part) => part.toString(36)).join('-')
}
