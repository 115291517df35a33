import {
  type Actor,
  AskError,
  type AskOptions,
  actor,
  alwaysResume,
  type Context,
  type Deferred,
  type Protocol,
  protocol,
  type Ref,
  relayed,
} from '@troupe/core'
import { patiently } from '@troupe/core/internal/network'
import type { RowsClient } from '../../../shards/group-client.ts'
import { timeLeftMs } from '../../../shards/replies.ts'
import { completeWriterProtocol, type Writer, writerProtocol } from './replica.ts'

type Kind = 'write' | 'read' | 'staleRead'

interface Inner extends RowsClient {
  $writers: (refs: readonly Ref<Writer>[]) => void
  $complete: (refs: readonly Ref<Writer>[]) => void
  $again: () => void
}

interface Request {
  readonly kind: Kind
  readonly payload: unknown
  readonly reply: Deferred<unknown>
  /** The deadline of the caller, in ms of the system's clock. */
  readonly untilMs: number
}

/** After this time a read is retried on another replica. */
const ANSWER_MS = 1_000
const RETRY_MS = 50

/** An actor that uses one replica at a time, and prefers the local one. It uses a joining replica only if it reaches no other. */
export function writerClient(group: string): Actor<RowsClient> {
  const token: Protocol<Inner> = protocol<Inner>('keyspace-writer-client')
  return actor(
    token,
    (ctx) => {
      const client = new Client(ctx)
      let all: readonly Ref<Writer>[] = []
      let complete: readonly Ref<Writer>[] = []
      const update = (): void => client.update(complete.length > 0 ? complete : all)
      ctx.subscribe(completeWriterProtocol(group), '$complete', { reachable: true })
      ctx.subscribe(writerProtocol(group), '$writers', { reachable: true })
      return {
        write: (operation) => client.add('write', operation),
        read: (query) => client.add('read', query),
        staleRead: (query) => client.add('staleRead', query),
        $writers: (refs) => {
          all = refs
          update()
        },
        $complete: (refs) => {
          complete = refs
          update()
        },
        $again: () => client.again(),
      }
    },
    { supervise: alwaysResume },
  )
}

class Client {
  readonly #ctx: Context<Inner>
  #writers: readonly Ref<Writer>[] = []
  #chosen: Ref<Writer> | null = null
  /** Requests that wait for a replica. */
  #waiting: Request[] = []

  constructor(ctx: Context<Inner>) {
    this.#ctx = ctx
  }

  update(refs: readonly Ref<Writer>[]): void {
    this.#writers = refs
    const near = refs.find(({ address }) => address === this.#ctx.self.address)
    const isHere = refs.some(({ id }) => id === this.#chosen?.id)
    if (near !== undefined) this.#chosen = near
    else if (!isHere) this.#chosen = this.#other(null)
    this.again()
  }

  /** Picks a replica other than the unresponsive one, if possible. */
  #other(silent: Ref<Writer> | null): Ref<Writer> | null {
    const others = this.#writers.filter(({ id }) => id !== silent?.id)
    return others[this.#ctx.random.below(Math.max(1, others.length))] ?? silent
  }

  add<R>(kind: Kind, payload: unknown): Deferred<R> {
    const untilMs = this.#ctx.clock.now() + timeLeftMs(this.#ctx)
    const reply = this.#ctx.reply<R>()
    this.#send({ kind, payload, reply, untilMs })
    return reply
  }

  again(): void {
    for (const request of this.#waiting.splice(0)) this.#send(request)
  }

  #send(request: Request): void {
    const { kind, payload, reply, untilMs } = request
    const leftMs = untilMs - this.#ctx.clock.now()
    // The ask of the caller has timed out.
    if (leftMs <= 0) return
    const writer = this.#chosen
    if (writer === null) return void this.#waiting.push(request)
    // Never resend a write that may have arrived: both would be applied, and the later one could overwrite newer values.
    const ask = (options: AskOptions): Promise<unknown> => writer.ask(kind, payload as never, options)
    const answer = kind === 'write' ? ask({ timeoutMs: leftMs }) : patiently(writer, Math.min(leftMs, ANSWER_MS), ask)
    answer.then(reply.resolve, (error) => {
      if (this.#ctx.signal.aborted) return
      const isFinal = !(error instanceof AskError) || (error.reason === 'refused' && !error.retryable)
      if (isFinal || (kind === 'write' && error.outcome !== 'not-sent')) return reply.reject(relayed(error))
      if (this.#chosen?.id === writer.id) this.#chosen = this.#other(writer)
      if (this.#waiting.push(request) === 1) this.#ctx.after(RETRY_MS, '$again')
    })
  }
}
