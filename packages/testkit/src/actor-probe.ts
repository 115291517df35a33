import {
  type Actor,
  type ActorSystem,
  type AnyRef,
  actor,
  type Context,
  type Deferred,
  oneForOne,
  protocol,
  type Ref,
  type Supervision,
  type Terminated,
} from '@troupe/core'
import { checkSystem } from '@troupe/core/internal/operations'
import { toJson } from './json.ts'
import {
  type Anything,
  type NameOf,
  type Probe,
  type ProbeAnswer,
  ProbeError,
  type Received,
  type ReplyTo,
  type Stepper,
} from './probe.ts'

/**
 * Starts a probe.
 *
 * @param system a node, or a web page
 * @param time advanced while the probe waits: the manual runtime of the system
 * @param answer answers requests. Default: they wait for {@link Probe.reply}
 */
export function probe<P = Anything>(system: Pick<ActorSystem, 'spawn'>, time: Stepper, answer?: ProbeAnswer): Probe<P> {
  checkSystem('probe', system)
  const started = new ActorProbe<P>(time, answer ?? null)
  started.startedAs(system.spawn(started.behaviour('probe')))
  return started
}

/** The messages that a probe handles itself. All others arrive as unhandled. */
interface Own {
  'probe:terminated': (terminated: Terminated) => void
}

/** A received message of any protocol. */
interface AnyReceived {
  readonly name: string
  readonly payload: unknown
}

/** A probe whose actor is started by the caller, for example in place of a child. */
export class ActorProbe<P> implements Probe<P> {
  readonly #time: Stepper
  readonly #answer: ProbeAnswer | null
  readonly #pending: AnyReceived[] = []
  readonly #ignored = new Set<string>()
  readonly #owed = new Map<AnyReceived, Deferred<unknown>>()
  readonly #watched = new Set<string>()
  readonly #terminated = new Map<string, Terminated>()
  #context: Context<Own> | null = null
  #ref: unknown = null
  /** The error of the latest call of `fail`. */
  #failure: Error | null = null

  /** @param answer null: requests wait for `reply` */
  constructor(time: Stepper, answer: ProbeAnswer | null) {
    this.#time = time
    this.#answer = answer
  }

  /** The actor to start for this probe, with protocol `id`. @param supervise that of the actor that it replaces */
  behaviour(id: string, supervise: Supervision = this.#supervision()): Actor<Own> {
    return actor(
      protocol<Own>(id),
      (context) => {
        this.#context = context
        return {
          'probe:terminated': (terminated) => void this.#terminated.set(terminated.ref.id, terminated),
          unhandled: (name: string, payload: unknown) => this.#receive(context, { name, payload }),
        }
      },
      { supervise },
    )
  }

  /** By default an actor resumes after a failed task, so nobody would notice `fail`. An `answer` that throws fails only its request. */
  #supervision(): Supervision {
    return oneForOne({ decide: (error) => (error === this.#failure ? 'stop' : 'resume') })
  }

  /** Sets the ref of the started actor. */
  startedAs(ref: AnyRef): void {
    this.#ref = ref
  }

  get ref(): Ref<P> {
    return this.#ref as Ref<P>
  }

  get pending(): readonly Received<P>[] {
    const pending: readonly unknown[] = this.#pending
    return pending as readonly Received<P>[]
  }

  expect(): Promise<Received<P>>
  expect<K extends NameOf<P>>(name: K, withinMs?: number): Promise<Received<P, K>>
  async expect(name?: string, withinMs = 1_000): Promise<unknown> {
    const pending = this.#pending
    if (!(await this.#until(withinMs, () => pending.length > 0)))
      throw new ProbeError(`no ${name === undefined ? 'message' : show(name)} within ${withinMs} ms: nothing came`)
    const received = pending.shift()!
    if (name !== undefined && received.name !== name)
      throw new ProbeError(`got ${shown([received])} instead of ${show(name)}; ${after(pending)}`)
    return received
  }

  async expectAll<const N extends readonly NameOf<P>[]>(
    names: N,
    withinMs = 1_000,
  ): Promise<{ -readonly [I in keyof N]: Received<P, N[I]> }> {
    const found = new Array<unknown>(names.length)
    const missing = new Set(names.keys())
    const take = (): boolean => {
      while (missing.size > 0 && this.#pending.length > 0) {
        const received = this.#pending.shift()!
        const at = [...missing].find((index) => names[index] === received.name)
        if (at === undefined) {
          const wanted = [...missing].map((index) => show(names[index])).join(', ')
          throw new ProbeError(`got ${shown([received])}, expected ${wanted}; ${after(this.#pending)}`)
        }
        missing.delete(at)
        found[at] = received
      }
      return missing.size === 0
    }
    if (!(await this.#until(withinMs, take))) {
      const wanted = [...missing].map((index) => show(names[index])).join(', ')
      const came = found.filter((received): received is AnyReceived => received !== undefined)
      throw new ProbeError(
        `no ${wanted} within ${withinMs} ms; ${came.length === 0 ? 'nothing came' : `got ${shown(came)}`}`,
      )
    }
    const inOrder: unknown = found
    return inOrder as { -readonly [I in keyof N]: Received<P, N[I]> }
  }

  async expectNone(forMs = 100): Promise<void> {
    await this.#time.advance(forMs)
    if (this.#pending.length > 0) throw new ProbeError(`got ${shown(this.#pending)}, expected nothing`)
  }

  ignore(...names: readonly NameOf<P>[]): void {
    for (const name of names) this.#ignored.add(name)
    const left = this.#pending.filter((received) => !this.#ignored.has(received.name))
    this.#pending.splice(0, this.#pending.length, ...left)
  }

  reply<R extends Received<P>>(received: R, value: ReplyTo<P, R['name']>): void {
    this.#take(received).resolve(value)
  }

  replyError(received: Received<P>, error: unknown): void {
    this.#take(received).reject(error)
  }

  #take(received: unknown): Deferred<unknown> {
    const owed = this.#owed.get(received as AnyReceived)
    if (owed === undefined)
      throw new ProbeError(
        'there is nothing to answer: the message was already answered, the probe answers automatically, or the ' +
          'probe did not receive it',
      )
    this.#owed.delete(received as AnyReceived)
    return owed
  }

  async watch(ref: AnyRef): Promise<void> {
    if (this.#watched.has(ref.id)) return
    this.#watched.add(ref.id)
    const context = await this.#started()
    context.watch(ref, 'probe:terminated')
  }

  async expectTerminated(ref: AnyRef, withinMs = 1_000): Promise<Terminated> {
    await this.watch(ref)
    if (!(await this.#until(withinMs, () => this.#terminated.has(ref.id))))
      throw new ProbeError(`${ref.path} did not terminate within ${withinMs} ms`)
    return this.#terminated.get(ref.id)!
  }

  async stop(): Promise<void> {
    const context = await this.#started()
    context.stop()
    await this.#time.advance(0)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#time.advance(0)
    if (this.#context?.signal.aborted === false) await this.stop()
  }

  async fail(error: Error): Promise<void> {
    const context = await this.#started()
    this.#failure = error
    context.task(() => Promise.reject(error))
    await this.#time.advance(0)
  }

  #receive(context: Context<Own>, received: AnyReceived): unknown {
    if (!this.#ignored.has(received.name)) this.#pending.push(received)
    if (this.#answer !== null) return this.#answer(received.name, received.payload)
    if (this.#ignored.has(received.name)) return undefined
    const owed = context.reply<unknown>()
    this.#owed.set(received, owed)
    return owed
  }

  /** The set-up of an actor runs in a turn of its own, so the context may not exist yet. */
  async #started(): Promise<Context<Own>> {
    if (this.#context === null) await this.#time.advance(0)
    if (this.#context === null) throw new ProbeError('the probe was not started, or its system has stopped')
    return this.#context
  }

  /** Advances time until `done` returns true, at most by `withinMs`. @returns whether it did */
  async #until(withinMs: number, done: () => boolean): Promise<boolean> {
    await this.#time.advance(0)
    for (let waitedMs = 0; waitedMs < withinMs && !done(); waitedMs++) await this.#time.advance(1)
    return done()
  }
}

function after(pending: readonly AnyReceived[]): string {
  return pending.length === 0 ? 'no other messages are queued' : `it was followed by ${shown(pending)}`
}

/** Formats the first messages of a list. */
function shown(received: readonly AnyReceived[]): string {
  const first = received.slice(0, 5).map(({ name, payload }) => {
    return payload === undefined ? show(name) : `${show(name)} ${show(payload)}`
  })
  return received.length > 5 ? `${first.join(', ')} and ${received.length - 5} more` : first.join(', ')
}

/** Formats a value in at most 80 characters. */
function show(value: unknown): string {
  let text: string
  try {
    text = toJson(value) ?? String(value)
  } catch {
    // The value refers to itself.
    text = String(value)
  }
  return text.length > 80 ? `${text.slice(0, 77)}...` : text
}
