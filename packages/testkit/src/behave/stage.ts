import {
  type Actor,
  type ActorSystem,
  type AnyRef,
  type AskError,
  type AskOptions,
  type Context,
  createSystem,
  type Interceptor,
  type MessageName,
  type Payload,
  type Ref,
  type Reply,
  type SpawnArgs,
  type SpawnOptions,
} from '@troupe/core'
import type { ManualRuntime } from '@troupe/core/testing'
import { ActorProbe } from '../actor-probe.ts'
import { type Anything, type Probe, type ProbeAnswer, ProbeError } from '../probe.ts'
import type { Alone, Behaviour, Handled } from './alone.ts'
import type { Effect } from './effect.ts'
import { type AnyDefinition, type AnyProtocol, type Recorder, RecordingContext } from './recording-context.ts'

/** `ref.ask` of any protocol. */
type AnyAsk<R> = (name: string, payload: unknown, options: AskOptions) => Promise<R>

/** The result of one message so far. */
type Settled<R> = Pick<Handled<R>, 'outcome' | 'reply' | 'error'>

/** Runs one actor in a system of its own, and records its effects. */
export class Stage<P> implements Alone<P>, Recorder {
  readonly runtime: ManualRuntime
  readonly #standIns = new Map<string, unknown>()
  readonly #children = new Map<string, unknown>()
  #system: ActorSystem | null = null
  #ref: Ref<P> | null = null
  #effects: Effect[] = []
  #handled: { name: string; payload: unknown }[] = []
  #firstFailure: Error | null = null
  /** True while messages are sent that are not tells or asks of the actor. */
  #quiet = false
  started: Behaviour = { handled: [], effects: [] }

  private constructor(runtime: ManualRuntime) {
    this.runtime = runtime
  }

  static async around<P>(runtime: ManualRuntime, inheritContext: boolean): Promise<Stage<P>> {
    const stage = new Stage<P>(runtime)
    stage.#system = await createSystem({
      name: 'alone',
      inheritContext,
      runtime,
      log: false,
      interceptors: [stage.#interceptor],
    })
    stage.system.events.subscribe((event) => {
      if (event.type !== 'actor-failed' || event.path !== stage.#ref?.path) return
      stage.#firstFailure ??= event.error
      stage.record({ type: 'failed', error: event.error, directive: event.directive })
    })
    return stage
  }

  get system(): ActorSystem {
    return this.#system!
  }

  get ref(): Ref<P> {
    return this.#ref!
  }

  async start<A>(actor: Actor<P, A>, options: SpawnOptions): Promise<void> {
    const recorded = {
      ...actor,
      setup: (context: Context<P>, args: A) => {
        const recording: unknown = new RecordingContext(anyContext(context), this)
        return actor.setup(recording as Context<P>, args)
      },
    }
    // `options` includes the arguments, as the types of `behave` ensure.
    const args: unknown = [options]
    // A value that is not an actor goes to `spawn` as it is, which throws the usual error.
    const started = typeof actor?.setup === 'function' ? recorded : actor
    this.#ref = this.system.spawn(started, ...(args as SpawnArgs<A>))
    await this.runtime.settle()
    this.started = this.#taken()
    if (this.#firstFailure !== null) throw this.#firstFailure
  }

  readonly #interceptor: Interceptor = {
    sent: ({ kind, target, name, payload }) => {
      if (kind !== 'own' && !this.#quiet) this.record({ type: kind, to: target, name, payload })
    },
    handling: ({ target, name, payload }) => {
      if (target === this.#ref?.path) this.#handled.push({ name, payload })
    },
  }

  async handle<K extends MessageName<P>>(name: K, ...payload: Payload<P, K>): Promise<Handled<Reply<P, K>>> {
    const ask: unknown = this.ref.ask
    // No time limit: a missing answer is reported as `waiting`.
    const options = { timeoutMs: Number.POSITIVE_INFINITY }
    const answer = this.quietly(() => (ask as AnyAsk<Reply<P, K>>).call(this.ref, name, payload[0], options))
    let settled: Settled<Reply<P, K>> | null = null
    let notHandled: AskError | null = null
    answer.then(
      (reply) => {
        settled = { outcome: 'replied', reply, error: null }
      },
      (error: AskError) => {
        if (error.outcome === 'not-sent') notHandled = error
        else settled = { reply: undefined, ...failureOf(error) }
      },
    )
    await this.runtime.settle()
    // A message without a handler is a mistake in the test.
    if (notHandled !== null) throw notHandled
    const result: Settled<Reply<P, K>> = settled ?? { outcome: 'waiting', reply: undefined, error: null }
    return { ...this.#taken(), ...result, answer }
  }

  async advance(ms: number): Promise<Behaviour> {
    await this.runtime.advance(ms)
    return this.#taken()
  }

  standIn<Q = Anything>(name: string, answer?: ProbeAnswer): Probe<Q> {
    const existing = this.#standIns.get(name)
    if (existing !== undefined) return existing as Probe<Q>
    const standIn = new ActorProbe<Q>(this.runtime, answer ?? null)
    standIn.startedAs(this.system.spawn(standIn.behaviour(name), { name }))
    this.#standIns.set(name, standIn)
    return standIn
  }

  child<Q = Anything>(name: string): Probe<Q> {
    const child = this.#children.get(name)
    if (child === undefined) {
      const names = [...this.#children.keys()].join(', ')
      throw new ProbeError(
        `no child "${name}" was started; ${names === '' ? 'there are no children' : `the children are ${names}`}`,
      )
    }
    return child as Probe<Q>
  }

  async stop(): Promise<Behaviour> {
    await this.system[Symbol.asyncDispose]()
    return this.#taken()
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.stop()
  }

  // Recorder, used by the recording context.

  record(effect: Effect): void {
    this.#effects.push(effect)
  }

  quietly<T>(work: () => T): T {
    const outer = this.#quiet
    this.#quiet = true
    try {
      return work()
    } finally {
      this.#quiet = outer
    }
  }

  standInFor(context: Context<AnyProtocol>, definition: AnyDefinition, options: SpawnOptions | undefined): AnyRef {
    const standIn = new ActorProbe<Anything>(this.runtime, null)
    const behaviour =
      typeof definition?.setup === 'function'
        ? standIn.behaviour(definition.id, definition.options?.supervise)
        : definition
    const spawn: (behaviour: AnyDefinition, options?: SpawnOptions) => AnyRef = context.spawn
    const ref = spawn.call(context, behaviour, options)
    standIn.startedAs(ref)
    this.#children.set(options?.name ?? ref.path.slice(ref.path.lastIndexOf('/') + 1), standIn)
    return ref
  }

  #taken(): Behaviour {
    const taken = { handled: this.#handled, effects: this.#effects }
    this.#handled = []
    this.#effects = []
    return taken
  }
}

/** Classifies the failure of a message that reached its handler. */
function failureOf(error: AskError): { outcome: 'failed' | 'refused' | 'abandoned'; error: Error | null } {
  if (error.outcome === 'unknown') return { outcome: 'abandoned', error: null }
  // The asker's error wraps the error that was thrown.
  const { cause } = error
  const original = Error.isError(cause) && Error.isError(cause.cause) ? cause.cause : cause
  return {
    outcome: error.reason === 'refused' ? 'refused' : 'failed',
    error: Error.isError(original) ? original : error,
  }
}

function anyContext(context: unknown): Context<AnyProtocol> {
  return context as Context<AnyProtocol>
}
