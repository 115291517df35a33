import {
  type Actor,
  type AnyRef,
  type AskError,
  actor,
  alwaysResume,
  type Context,
  type Deferred,
  type Handlers,
  InvalidOptionError,
  oneForOne,
  type Protocol,
  type Ref,
  type Supervision,
  type Terminated,
} from '@troupe/core'
import {
  asRouter,
  defined,
  hosted,
  inFrontOf,
  is,
  requireOptions,
  retire,
  type SharedQueue,
  threadingOf,
} from '@troupe/core/internal/kernel'
import { checkActor, supervisionOf } from '../../check-actor.ts'
import { type AnyProtocol, refuse, withRole } from '../../relay.ts'
import { isStrategy, tiesKeys } from '../strategy.ts'
import { Router, type RouterControl, type RouterNotices, type RouterOptions, routerChecks } from './router.ts'

/** How a pool chooses, how many routees it has, and what happens when one ends. */
export interface PoolOptions extends RouterOptions {
  /**
   * Number of routees. They are identified by position, from 1 to `size`. The pool holds its first message until the routees are
   * known, and later messages do not overtake that message.
   */
  readonly size: number
  /** Supervises the routees. Default: their own, or a failed routee resumes, and keeps its queue. */
  readonly supervise?: Supervision
  /**
   * How long after the end of a routee it is replaced, in ms; false: never. Default 100. The new one gets the keys of the
   * old one, and none of its queued messages. With routing by key, the next message ends this delay, so that no key moves.
   */
  readonly replaceAfterMs?: number | false
  /**
   * How the pool goes on when the last routee has ended. `refuse`: asks fail with NO_ROUTEES and tells become dead letters
   * until there is another one. `stop`: the pool stops. Default `refuse`.
   */
  readonly whenEmpty?: 'refuse' | 'stop'
  /**
   * How long the routees may take to handle the messages they have when the pool stops, in ms; 0: a plain stop does not
   * wait. Keep it below the pool's own `stopTimeoutMs`. Default 4,000.
   */
  readonly drainTimeoutMs?: number
}

// biome-ignore lint/suspicious/noConfusingVoidType: a setup without arguments has `void`
type ArgsOption<A> = [A] extends [void] ? unknown : undefined extends A ? { readonly args?: A } : { readonly args: A }

/**
 * 100 ms keep a routee that cannot start from being started in a loop; 4 s leave the rest of the 5 that an actor
 * has to stop for those that overrun them.
 */
const DEFAULTS = { replaceAfterMs: 100, whenEmpty: 'refuse', drainTimeoutMs: 4_000 } as const

/** The messages of a pool besides its routees' protocol. */
export interface PoolControl<P> extends RouterControl<P> {
  /**
   * Starts routees, or retires some: those finish the messages they have, then stop. Replaces ended ones at once.
   */
  $resize: (size: number) => void
}

interface Inner extends PoolControl<AnyProtocol>, RouterNotices {
  $joined: (routee: Routee) => void
  $empty: () => void
}

/**
 * A router over routees of its own: it starts and supervises them, and replaces those that end. It speaks their protocol,
 * and forwards each message to one of them, with its asker.
 *
 * It sends nothing again: messages of a routee that ends are lost with it. Use `balancer` where that matters. With
 * `LeastConnections`, threaded routees take their messages from one queue. Otherwise the pool queues nothing.
 *
 * When the pool stops, the routees first handle the messages that were sent before.
 *
 * @param options with `args` if the actor takes any. All routees get the same ones
 * @throws {InvalidOptionError | UnknownOptionError}
 */
export function pool<P, A = void>(
  definition: Actor<P, A>,
  options: PoolOptions & ArgsOption<NoInfer<A>>,
): Actor<P & PoolControl<P>>
export function pool(definition: Actor<AnyProtocol, unknown>, options: PoolOptions): Actor<PoolControl<AnyProtocol>> {
  requireOptions(
    'pool',
    options,
    { size: is.integer(1), strategy: isStrategy },
    {
      ...routerChecks,
      args: is.anything,
      supervise: is.objectWith('a strategy, such as oneForOne()', 'supervise'),
      replaceAfterMs: (value) => (value === false || is.number(1)(value) === null ? null : 'false or at least 1'),
      whenEmpty: is.oneOf('refuse', 'stop'),
      drainTimeoutMs: is.number(0),
    },
  )
  checkActor('pool', 'definition', definition)
  const token: Protocol<Inner> = { id: definition.id }
  const router = actor(
    token,
    (ctx) =>
      new Pool(ctx, withRole('routee', hosted(definition)), {
        ...DEFAULTS,
        ...defined(options),
        supervise: supervisionOf(definition, options.supervise),
      }).handlers,
    { supervise: alwaysResume },
  )
  return withRole('pool', asRouter(inFrontOf([definition], router)))
}

/** A failure that escalates to the crew fails the pool with the same error. */
const escalate = oneForOne({ decide: () => 'escalate' })

class Pool {
  readonly #ctx: Context<Inner>
  readonly #crew: Ref<Crew>
  readonly #router: Router
  readonly #replaces: boolean
  readonly #tiesKeys: boolean
  #size: number

  constructor(
    ctx: Context<Inner>,
    definition: Actor<AnyProtocol, unknown>,
    settings: Omit<CrewSettings, 'queue'> & RouterOptions & { readonly drainTimeoutMs: number },
  ) {
    const { drainTimeoutMs } = settings
    this.#ctx = ctx
    this.#size = settings.size
    this.#replaces = settings.replaceAfterMs !== false
    this.#tiesKeys = tiesKeys(settings.strategy)
    const open = async (): Promise<void> => {
      for (const routee of await gate.ask('routees')) this.#join(routee)
    }
    this.#router = new Router(ctx, settings, open, threadingOf(definition)?.queueFor)
    this.#crew = ctx.spawn(crew(definition, { ...settings, queue: this.#router.queue }, ctx.self), {
      name: 'routees',
      supervise: escalate,
    })
    // The child started last is stopped first: while the gate waits, the routees go on.
    const gate = ctx.spawn(drainGate(this.#crew, drainTimeoutMs), {
      name: 'drain',
      stopTimeoutMs: drainTimeoutMs + 1_000,
    })
  }

  get handlers(): Handlers<Inner> {
    return {
      ...this.#router.handlers,
      $resize: (size) => {
        const expected = is.integer(1)(size)
        if (expected === null) return this.#router.whenOpen(() => this.#resize(size))
        return refuse(this.#ctx, '$resize', new InvalidOptionError('$resize', 'size', expected, size))
      },
      $joined: (routee) => this.#join(routee),
      $ended: ({ ref }) => this.#ended(ref),
      $empty: () => this.#ctx.stop(),
    }
  }

  #join({ ref, slot }: Routee): void {
    const { targets } = this.#router
    if (targets.get(ref.id) !== undefined) return
    // The crew started it before it heard of a smaller size.
    if (targets.size >= this.#size) this.#crew.tell('resize', { size: this.#size, retire: [ref] })
    else targets.add({ ref }, String(slot))
    this.#routeesChanged()
  }

  #ended(ref: AnyRef): void {
    const { targets, queue } = this.#router
    targets.drop(ref)
    this.#routeesChanged()
    if (targets.size === 0 && !this.#replaces) queue?.rejectWaiting()
    if (this.#replaces && this.#tiesKeys) this.#router.reopen(() => this.#replaceNow())
  }

  async #replaceNow(): Promise<void> {
    for (const routee of await this.#crew.ask('replace')) this.#join(routee)
  }

  #routeesChanged(): void {
    const { targets, queue } = this.#router
    queue?.setRoutees(targets.all.map(({ ref }) => ref))
  }

  #resize(size: number): void {
    const { targets } = this.#router
    // By slot, so that the keys of the other routees stay.
    const bySlot = targets.all.toSorted((a, b) => Number(a.id) - Number(b.id))
    const retire = bySlot.slice(size).map(({ ref }) => ref)
    // Removed here before they are drained there: no message can follow the ones they have.
    for (const ref of retire) targets.remove(ref)
    this.#routeesChanged()
    this.#size = size
    this.#crew.tell('resize', { size, retire })
  }
}

interface DrainGate {
  routees: () => readonly Routee[]
}

/** Holds up the stop of a pool until its routees have handled what they were given. */
function drainGate(crew: Ref<Crew>, timeoutMs: number): Actor<DrainGate> {
  const token: Protocol<DrainGate> = { id: 'drain' }
  return actor(token, (ctx) => {
    if (timeoutMs > 0) {
      // A routee that takes longer is stopped like any other child.
      const { log } = ctx
      const over = ({ reason }: AskError): void => {
        if (reason !== 'timeout') return
        log.warn(
          `the pool stops routees that are still busy after ${timeoutMs} ms; raise drainTimeoutMs and stopTimeoutMs`,
        )
      }
      ctx.onStop(() => crew.ask('drain', undefined, { timeoutMs }).catch(over))
    }
    // Asked of the gate and not of the crew: the answer proves that the gate has started.
    return { routees: () => ctx.forward(crew, 'routees') }
  })
}

/** One of the routees of a pool. */
interface Routee {
  readonly ref: Ref<AnyProtocol>
  /** Its place in the pool, from 1; a successor has the same. */
  readonly slot: number
}

interface CrewSettings {
  readonly args?: unknown
  readonly queue: SharedQueue | null
  readonly size: number
  readonly supervise: Supervision
  readonly replaceAfterMs: number | false
  readonly whenEmpty: 'refuse' | 'stop'
}

/** Messages of the pool to its crew. */
interface Crew {
  /** The present routees. The crew tells the pool of later ones. */
  routees: () => readonly Routee[]
  /** Starts the missing routees. Answers with all routees. */
  replace: () => readonly Routee[]
  /** The pool sends nothing to the retired ones any more. */
  resize: (to: { readonly size: number; readonly retire: readonly AnyRef[] }) => void
  /** Answers when all routees have handled the messages they have, and have ended. */
  drain: () => void
}

interface CrewMessages extends Crew {
  ended: (notice: Terminated) => void
}

/** Messages of the crew to its pool. */
interface PoolNotices {
  $joined: (routee: Routee) => void
  $empty: () => void
}

/** Starts the routees of a pool, replaces those that end, and drains them. */
function crew(definition: Actor<AnyProtocol, unknown>, settings: CrewSettings, pool: Ref<PoolNotices>): Actor<Crew> {
  const token: Protocol<CrewMessages> = { id: 'crew' }
  return actor(token, (ctx) => new RouteeCrew(ctx, definition, settings, pool))
}

class RouteeCrew {
  readonly #ctx: Context<CrewMessages>
  readonly #definition: Actor<AnyProtocol, unknown>
  readonly #settings: CrewSettings
  readonly #pool: Ref<PoolNotices>
  readonly #slots = new Map<number, Ref<AnyProtocol>>()
  /** By id: those in a slot, and retired ones that have not ended yet. */
  readonly #living = new Map<string, AnyRef>()
  #size: number
  #poolKnows = false
  /** Askers that wait for the end of draining; null before it begins. */
  #drained: Deferred<void>[] | null = null

  constructor(
    ctx: Context<CrewMessages>,
    definition: Actor<AnyProtocol, unknown>,
    settings: CrewSettings,
    pool: Ref<PoolNotices>,
  ) {
    this.#ctx = ctx
    this.#definition = definition
    this.#settings = settings
    this.#pool = pool
    this.#size = settings.size
    // All at once: children stop one after the other, and those that still drain would begin more than they can finish.
    ctx.signal.addEventListener('abort', () => {
      // After a kill the context is stale, and has no children.
      if (this.#drained !== null) for (const ref of ctx.children) ctx.stop(ref)
    })
    this.#fill()
  }

  routees(): readonly Routee[] {
    this.#poolKnows = true
    return [...this.#slots].map(([slot, ref]) => ({ slot, ref }))
  }

  resize({ size, retire: retired }: { readonly size: number; readonly retire: readonly AnyRef[] }): void {
    this.#size = size
    for (const ref of retired) {
      this.#vacate(ref)
      if (!retire(ref)) this.#ctx.stop(ref, { drain: true })
    }
    this.#fill()
  }

  drain(): Deferred<void> {
    const reply = this.#ctx.reply<void>()
    this.#drained ??= []
    this.#drained.push(reply)
    // A drain alone would give a thread only its stop timeout.
    const isThreaded = threadingOf(this.#definition)?.queueFor !== undefined
    const drainAll = (): void => {
      for (const ref of this.#ctx.children) {
        if (isThreaded) retire(ref)
        else this.#ctx.stop(ref, { drain: true })
      }
    }
    const { queue } = this.#settings
    if (queue === null) drainAll()
    else queue.afterWaiting(drainAll)
    this.#endIfDrained()
    return reply
  }

  ended({ ref }: Terminated): void {
    const { replaceAfterMs, whenEmpty } = this.#settings
    this.#living.delete(ref.id)
    this.#endIfDrained()
    if (!this.#vacate(ref)) return
    if (whenEmpty === 'stop' && this.#slots.size === 0) this.#pool.tell('$empty')
    else if (replaceAfterMs !== false) this.#ctx.after(replaceAfterMs, 'replace')
  }

  replace(): readonly Routee[] {
    this.#fill()
    return this.routees()
  }

  /** Starts the missing routees, each in the first free slot. */
  #fill(): void {
    if (this.#drained !== null) return
    for (let slot = 1; this.#slots.size < this.#size; slot++) {
      if (this.#slots.has(slot)) continue
      const { supervise, args } = this.#settings
      const ref = this.#ctx.spawn(this.#definition, { supervise, args })
      this.#ctx.watch(ref, 'ended')
      this.#slots.set(slot, ref)
      this.#living.set(ref.id, ref)
      if (this.#poolKnows) this.#pool.tell('$joined', { ref, slot })
    }
  }

  #vacate(ref: AnyRef): boolean {
    for (const [slot, other] of this.#slots) if (other.id === ref.id) return this.#slots.delete(slot)
    return false
  }

  #endIfDrained(): void {
    if (this.#drained === null || this.#living.size > 0) return
    for (const reply of this.#drained) reply.resolve()
    this.#drained = []
  }
}
