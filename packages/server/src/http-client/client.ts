/** A client of `httpHandler` for scripts and edge functions. It needs only `fetch`, and imports only types from the other packages. */
import type { MessageName, Payload, Protocol, Reply } from '@troupe/core'
import type { StreamName, StreamRow } from '@troupe/data'
import { Endpoint, type HttpClientOptions, type HttpRequestOptions, type HttpWaitOptions } from './endpoint.ts'
import { toJson } from './tagged-json.ts'

export { HttpError } from './attempt.ts'
export type { HttpClientOptions, HttpRequestOptions, HttpWaitOptions } from './endpoint.ts'

/** The exposed parts of a cluster. Requests reject with an {@link HttpError}, or with the reason of their signal. */
export interface HttpClient {
  /** @param type the protocol of the entities, or the name of their type */
  entities<P>(type: Protocol<P> | string): { get(key: string): HttpEntity<P> }
  /** @param workflow its protocol, or its name */
  workflows<P extends Flow>(workflow: Protocol<P> | string): HttpWorkflows<P>
  queue<T>(name: string): HttpQueue<T>
}

export interface HttpQueue<T> {
  /** Adds a job, and resolves once it is saved. */
  add(payload: T, options?: HttpRequestOptions & HttpJobOptions): Promise<HttpJob>
  /** Adds up to 1,000 jobs in one request. The `id` of a job replaces the key that it would get from the request. */
  addMany(
    jobs: readonly (HttpJobOptions & { readonly payload: T; readonly id?: string | undefined })[],
    options?: HttpRequestOptions,
  ): Promise<readonly HttpJob[]>
  /**
   * Waits until a job of this caller has ended, also through outages.
   *
   * @param job the result of `add`, or `{ key }` with the `id` that `add` was given
   * @returns rejects with `JOB_FAILED`, `JOB_CANCELLED` or `JOB_NOT_FOUND`
   */
  result<R = unknown>(job: Pick<HttpJob, 'key' | 'group'>, options?: HttpWaitOptions): Promise<R>
}

/** The options of a member's `add` that the rule `options` of `queueOf` may allow. */
export interface HttpJobOptions {
  readonly delayMs?: number | undefined
  readonly at?: Date | number | undefined
  readonly priority?: number | undefined
  readonly group?: string | undefined
}

export interface HttpJob {
  /** The id in the queue. */
  readonly id: string
  /** False if an earlier request with the same key has added it. */
  readonly isNew: boolean
  /** Names the job for `result`. Present if the queue has the rule `result`. */
  readonly key?: string
  readonly group?: string
}

/** Its followers and streams reconnect until their loop or their signal ends them, or the server rejects them. */
export interface HttpEntity<P> {
  /** Lets the React hooks infer `P`. It has no value. */
  readonly '~protocol'?: P
  ask<K extends MessageName<P>>(
    name: K,
    ...payloadAndOptions: [...payload: Payload<P, K>, options?: HttpRequestOptions]
  ): Promise<Reply<P, K>>
  /** Yields the answer to a read-only message: the current one, and each later one that differs. */
  follow<K extends MessageName<P>>(
    name: K,
    ...payloadAndOptions: [...payload: Payload<P, K>, options?: HttpWaitOptions]
  ): AsyncGenerator<Reply<P, K>, void, undefined>
  /** Yields the rows after a key, each once and in order, and waits for new ones. */
  stream<K extends StreamName<P>>(
    name: K,
    after?: number,
    options?: HttpWaitOptions,
  ): AsyncGenerator<StreamRow<P, K>, void, undefined>
}

/** The protocol of a workflow. */
export interface Flow {
  run: (input: never) => unknown
}

export interface HttpWorkflows<P extends Flow> {
  /** Starts a run, unless one with that id exists. @returns whether the run is new, once it is saved */
  start(id: string, ...start: [...input: Payload<P, 'run'>, options?: HttpRequestOptions]): Promise<boolean>
  /** The run with an id, which need not exist. */
  get(id: string): HttpRun<P>
}

export interface HttpRun<P extends Flow> {
  /** @returns null if no run has this id */
  status(options?: HttpRequestOptions): Promise<HttpRunInfo | null>
  /** Yields the `status`: the current one, and each later one, until the run has ended. */
  follow(options?: HttpWaitOptions): AsyncGenerator<HttpRunInfo | null, void, undefined>
  /** Yields the published values after a key, each once and in order, until the run has ended. */
  output(
    after?: number,
    options?: HttpWaitOptions,
  ): AsyncGenerator<{ readonly key: number; readonly value: unknown }, void, undefined>
  /** Waits until the run has ended, also through outages. @returns rejects with `RUN_FAILED`, `RUN_CANCELLED` or `RUN_NOT_FOUND` */
  result(options?: HttpWaitOptions): Promise<Reply<P, 'run'>>
  signal<K extends Exclude<MessageName<P>, 'run'>>(
    name: K,
    ...payloadAndOptions: [...payload: Payload<P, K>, options?: HttpRequestOptions]
  ): Promise<void>
  /** Stops the run, and undoes its steps. @returns false if it does not exist, has ended or is already undoing */
  cancel(options?: HttpRequestOptions): Promise<boolean>
}

/** The `RunInfo` of `troupe/workflows`. */
export interface HttpRunInfo {
  readonly id: string
  readonly status: 'running' | 'undoing' | 'blocked' | 'completed' | 'failed' | 'cancelled'
  readonly startedMs: number
  readonly endedMs: number | null
  readonly steps: number
  readonly pending: readonly string[]
  readonly error: { readonly reason: string; readonly message: string; readonly step: string | null } | null
  readonly version: number
  readonly progress?: unknown
}

/**
 * Makes a client. It opens no connection, and needs no stop.
 *
 * ```ts
 * const troupe = httpClient('https://app.example.org/troupe', { token })
 * await troupe.queue<Mail>('mails').add(mail, { id: 'welcome-ada' })
 * ```
 * @param url the address of the handler. A page may pass a path
 * @throws {TypeError} for an address that can never work
 */
export function httpClient(url: string | URL, options: HttpClientOptions = {}): HttpClient {
  const endpoint = new Endpoint(String(url), options)
  const client = {
    entities: (type: Named) => ({ get: (key: string) => entityAt(endpoint, pathOf('entities', nameOf(type), key)) }),
    workflows: (type: Named) => ({
      async start(id: string, input: unknown, options?: HttpRequestOptions) {
        const answer = await endpoint.post(
          pathOf('workflows', nameOf(type), id) + queryOf(options),
          input,
          options,
          hasIsNew,
          QUERY_OPTIONS,
        )
        return (answer as { readonly isNew: boolean }).isNew
      },
      get: (id: string) => runAt(endpoint, pathOf('workflows', nameOf(type), id)),
    }),
    queue: (name: string) => queueAt(endpoint, pathOf('queues', name)),
  }
  // The interfaces give the messages their types.
  return client as unknown as HttpClient
}

type Named = string | { readonly id: string }

function nameOf(type: Named): string {
  return typeof type === 'string' ? type : type.id
}

function entityAt(endpoint: Endpoint, path: string): object {
  return {
    // The React hooks compare entities by these two.
    owner: endpoint,
    path,
    ask: (name: string, payload: unknown, options?: HttpRequestOptions) =>
      endpoint.post(path + pathOf(name), payload, options),
    follow(name: string, payload: unknown, options?: HttpWaitOptions) {
      const query = payload === undefined ? '' : `?payload=${encodeURIComponent(toJson(payload))}`
      return endpoint.events(path + pathOf(name, 'follow') + query, options)
    },
    stream: (name: string, after = 0, options?: HttpWaitOptions) =>
      endpoint.events(`${path + pathOf(name)}/stream?after=${after}`, options),
  }
}

function runAt(endpoint: Endpoint, path: string): object {
  return {
    status: (options?: HttpRequestOptions) =>
      endpoint
        .get(path, options, hasStatus)
        .catch((error) => (error?.code === 'RUN_NOT_FOUND' ? null : Promise.reject(error))),
    follow: (options?: HttpWaitOptions) => endpoint.events(`${path}/follow`, options),
    output: (after = 0, options?: HttpWaitOptions) => endpoint.events(`${path}/output?after=${after}`, options),
    result: (options?: HttpWaitOptions) => endpoint.result(`${path}/result`, options),
    signal: (name: string, payload: unknown, options?: HttpRequestOptions) =>
      endpoint.post(path + pathOf('signals', name), payload, options, (answer) => answer === undefined),
    cancel: (options?: HttpRequestOptions) =>
      endpoint.post(`${path}/cancel`, undefined, options, (answer) => typeof answer === 'boolean'),
  }
}

function queueAt(endpoint: Endpoint, path: string): object {
  return {
    add: (payload: unknown, options?: HttpRequestOptions & HttpJobOptions) =>
      endpoint.post(path + queryOf(options, true), payload, options, hasIsNew, QUERY_OPTIONS),
    addMany(jobs: readonly { readonly id?: string }[], options?: HttpRequestOptions) {
      const keyed = jobs.map(({ id, ...job }) => ({ ...job, key: id }))
      return endpoint.post(
        `${path}/batch${queryOf(options)}`,
        keyed,
        options,
        (added) => Array.isArray(added) && added.length === jobs.length,
        QUERY_OPTIONS,
      )
    },
    async result(job: HttpJob, options?: HttpWaitOptions) {
      const { isNew, key, group } = job ?? {}
      if (key === undefined && isNew === undefined)
        throw new TypeError('result takes the job that add has returned, or { key: id }')
      if (key === undefined) throw new TypeError('the job has no "key"; set the rule "result" in queueOf')
      return endpoint.result(path + pathOf(key, 'result') + queryOf({ group }), options)
    },
  }
}

function hasIsNew(answer: unknown): boolean {
  return typeof (answer as Partial<HttpJob> | undefined)?.isNew === 'boolean'
}

function hasStatus(answer: unknown): boolean {
  return typeof (answer as Partial<HttpRunInfo> | undefined)?.status === 'string'
}

const QUERY_OPTIONS: readonly string[] = [
  'delayMs',
  'debounceMs',
  'deadlineMs',
  'maxWaitMs',
  'at',
  'attempts',
  'priority',
  'group',
  'replace',
  'backoff',
]

/**
 * The server refuses each option that it cannot apply, so one that asks for nothing is left out.
 *
 * @param isJob keeps values such as 0, which the server checks, and compares with those of a repeated key
 */
function queryOf(options?: object, isJob?: boolean): string {
  const query = new URLSearchParams()
  for (const name of QUERY_OPTIONS) {
    const value = (options as Readonly<Record<string, unknown>> | undefined)?.[name] ?? false
    if (isJob ? value !== false : value) query.set(name, `${value && name === 'at' ? Number(value) : value}`)
  }
  return `${query}` && `?${query}`
}

/** @throws {TypeError} for a segment that would lead to another route, because `fetch` resolves dots even if they are encoded */
function pathOf(...segments: readonly string[]): string {
  for (const segment of segments)
    if (typeof segment !== 'string' || /^\.{0,2}$/.test(segment))
      throw new TypeError(`${JSON.stringify(segment)} cannot be a key or a name over HTTP`)
  return segments.map((segment) => `/${encodeURIComponent(segment)}`).join('')
}
