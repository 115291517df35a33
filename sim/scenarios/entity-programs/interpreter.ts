import { type ActorSystem, type Deferred, type Handlers, type Protocol, protocol, type Ref } from '@troupe/core'
import {
  type Entity,
  type EntityContext,
  type EntityEvents,
  entity,
  type GivenUp,
  type JobContext,
  job,
  query,
} from '@troupe/data'
import { type Answer, failuresOf, type Journal, type Message, type Row, recoveryOf, type Turn } from './journal.ts'
import { Neighbours } from './neighbours.ts'
import { ADDED, FAILURES, has, hasSchedules, type Op, type Part, partsOf, RETRY, settingOf } from './program.ts'
import { isSample, newRich, type Rich, reshape, sample, shapeOf } from './twin.ts'

/** Names a message of the journal, which has the steps to run. */
export interface Payload {
  readonly id: number
  /** The sender sets it after the call. The receiver has a copy, and so never sees it. */
  isReused?: boolean
  readonly extra?: unknown
  /** A `sample`, in the stored payloads of a program with `rich payloads`. */
  readonly rich?: Rich
}

export interface Interpreted {
  run: (payload: Payload) => Answer
  /** Only version 2 of the program has this handler. */
  runNew: (payload: Payload) => Answer
  /** The same two for the page, which cannot send the message of an alarm. */
  call: (payload: Payload) => Answer
  callNew: (payload: Payload) => Answer
  /** The same as a query. */
  peek: (payload: Payload) => Answer
  work: (payload: Payload) => void
  gaveUp: (failure: GivenUp<Payload>) => void
  cron: (payload: Payload) => Answer
  everySecond: () => Answer
  everyOtherSecond: () => Answer
  /** For `ctx.subscribe`. The name of a listed actor has the id of a message. */
  listed: (refs: readonly Ref<Interpreted>[]) => void
  /** For followers: the turns of the writes of a `cell`, or of the events of a `log`. */
  view: () => readonly number[]
  /** The sorted callers of the followers, with an empty string for a node. */
  online: () => readonly string[]
  /** For streams. */
  rows: (after: number) => readonly Row[]
}

export const PROTOCOLS: Readonly<Record<string, Protocol<Interpreted>>> = {
  cell: protocol<Interpreted>('cell'),
  log: protocol<Interpreted>('log'),
  added: protocol<Interpreted>('added'),
}

/** The parts of a node that its entities use. */
export interface Surroundings {
  readonly system: ActorSystem
  readonly journal: Journal
  /** Version 2 adds the type `added` and the message and alarm `runNew`, and stores the ids of turns negated. */
  readonly version: number
  /** Whether its types have `maxInFlight`. Each node draws this, as during an update that adds the option. */
  readonly isLimited: boolean
  readonly plain: Ref<Interpreted>
  readonly stopped: Ref<Interpreted>
  /** Reports the busy time of a handler. */
  readonly work: () => void
}

interface State {
  writes: number[]
  /** Bytes, or a value that cannot be stored. */
  pad: { readonly length?: number } | null
  readonly rich: Rich
  field?: boolean
  readonly token: number
}

interface Event {
  readonly turn: number
  readonly isSilent?: boolean
  readonly pad?: State['pad']
  readonly deletesField?: boolean
  readonly reshapes?: number
  readonly rich?: Rich
}

/** Periods of the cron alarms, in ms. */
export const PERIODS = { cron: 1_000, everySecond: 1_000, everyOtherSecond: 2_000 } as const
export const BROKEN_SET_UP = 'the set-up is broken'
/** The id of the page as a caller. */
export const PAGE = 'page'
const NESTED_ASK_MS = 1_000
const OVERDUE_MS = 100
const HUGE_BYTES = 16_100_000
const PAYLOAD_DIFFERS = 'E10 Invisible eviction: an event or a payload differs from its twin'
const WRITE: readonly Part[] = [{ op: 'write' }]

/** An entity that runs the steps of each message on its real context, and records them in the journal. */
export function interpreter(type: string, node: Surroundings): Entity<Interpreted> {
  const { journal } = node
  const { program } = journal
  const fresh = (token: number): State => ({ writes: [], pad: null, rich: newRich(), field: true, token })
  const constant = fresh(0)
  const setup = (ctx: EntityContext<Interpreted>): Handlers<Interpreted> => {
    const key = `${type}/${ctx.key}`
    if (journal.clock.now() < (journal.brokenUntilMs.get(key) ?? 0)) {
      journal.failedSetUps.push({ key, atMs: journal.clock.now() })
      throw new Error(BROKEN_SET_UP)
    }
    journal.owners.set(key, node.system.name)
    const token = has(program, 'random initial') ? ctx.random.below(2 ** 30) : 0
    return new Life(ctx, node, key, has(program, 'constant initial') ? constant : fresh(token)).handlers()
  }
  return entity(PROTOCOLS[type]!, setup, {
    ...(has(partsOf(program), 'hang') && { overdueHandlerMs: OVERDUE_MS }),
    ...(node.isLimited && { maxInFlight: 2 }),
    index: {
      ...(has(program, 'list') && { parity, sorted: { sortBy: parity } }),
      ...(has(program, 'new indexes') &&
        (node.version === 1 ? { changed: () => 0 } : { changed: parity, added: { sortBy: parity } })),
    },
  })
}

function parity({ writes }: State): number | null {
  return writes.length === 0 ? null : writes.length % 2
}

/** Sends a message, and then changes its payload if the program reuses payloads. */
export function withPayload<T>({ program }: Journal, { id }: Message, send: (payload: Payload) => T): T {
  const payload: Payload = { id }
  const result = send(payload)
  if (has(program, 'reuse payloads')) payload.isReused = true
  return result
}

/** One run of the set-up of an entity. */
class Life {
  readonly #ctx: EntityContext<Interpreted>
  readonly #node: Surroundings
  readonly #journal: Journal
  readonly #key: string
  readonly #number: number
  readonly #state: State
  readonly #events: EntityEvents<State, Event> | null = null
  /** Sign of the stored ids. A migration that is skipped or repeated leaves the wrong one. */
  readonly #sign: number
  readonly #neighbours: Neighbours
  readonly #deferred = new Map<Message, Deferred<Answer>>()
  readonly #intervals = new Map<Message, { cancel(): void }>()
  #running: Turn | null = null
  /** When an asynchronous handler last returned. Its turn ends a few promise jobs later. */
  #returnedMs = -1
  /** Number of calls of `ctx.become`. */
  #behaviour = 0
  /** Whether a turn has failed, or called `forget` or `stop`. */
  #isOver = false

  constructor(ctx: EntityContext<Interpreted>, node: Surroundings, key: string, initial: State) {
    const { journal, version } = node
    this.#ctx = ctx
    this.#node = node
    this.#journal = journal
    this.#key = key
    this.#number = ++journal.lives
    this.#neighbours = new Neighbours(ctx, node.system, journal)
    ctx.signal.addEventListener('abort', () => this.#aborted())
    this.#sign = version === 1 ? 1 : -1
    const migrate = (saved: unknown): State => {
      const old = saved as State
      // A field that a migration leaves out would get its default.
      return { ...old, field: old.field === true, writes: old.writes.map((id) => -id) }
    }
    const keep = settingOf(journal.program, 'keep')
    if (key.startsWith('log'))
      this.#events = ctx.events(initial, this.#apply, { version, migrate, ...(keep && { keep }) })
    this.#state = this.#events?.state ?? ctx.state(initial, { version, migrate })
    if (has(journal.program, 'onFollow')) ctx.onFollow(({ id }, isPresent) => this.#followed(id, isPresent))
    if (!hasSchedules(journal.program, key)) return
    ctx.alarm('everySecond', { cron: '* * * * * *' })
    ctx.alarm('everyOtherSecond', { cron: '*/2 * * * * *' })
  }

  handlers(): Handlers<Interpreted> {
    const behaviour = this.#behaviour
    const run = ({ id, isReused, rich }: Payload): Promise<Answer> | Answer => {
      const message = this.#journal.messages[id]!
      const turn = this.#begin(message)
      const notice = (rule: string): unknown => this.#journal.noticed.push([rule, turn])
      if (isReused) notice('E1 Isolation: a payload is not a copy')
      if (rich !== undefined && !isSample(rich)) notice(PAYLOAD_DIFFERS)
      if (this.#ctx.caller?.id !== (message.isOfPage ? PAGE : undefined)) notice('Callers: ctx.caller is wrong')
      if (behaviour !== this.#behaviour) notice('E12 An entity is an actor: become has no effect')
      if (this.#running !== null) notice('E12 An entity is an actor: handlers overlap')
      if (this.#isOver) notice('E2 Atomic: a set-up outlives a failure, forget or stop')
      if (turn.atMs > this.#neighbours.failedMs) notice('E12 An entity is an actor: a set-up outlives a linked actor')
      if (!this.#neighbours.areChildrenListed) notice('E12 An entity is an actor: the list of children is wrong')
      if (message.isCancelled && message.turns.length === 1)
        notice('E12 An entity is an actor: a notice follows unwatch')
      this.#node.work()
      return this.#handle(turn)
    }
    const tick = (name: keyof typeof PERIODS) => () =>
      run(this.#journal.send({ op: 'schedules', n: PERIODS[name], body: WRITE }, this.#key, 'set-up'))
    const handlers = {
      run,
      call: run,
      ...(this.#node.version > 1 && { runNew: run, callNew: run }),
      peek: query(run),
      work: job<[Payload]>((payload, context) => this.#work(payload, context)),
      gaveUp: ({ payload }: GivenUp<Payload>) => {
        const message = this.#journal.messages[payload.id]!
        message.isGivenUp = true
        if (payload.rich !== undefined && !isSample(payload.rich))
          this.#journal.noticed.push([PAYLOAD_DIFFERS, message.from as Turn])
        if (failuresOf(message) < RETRY.attempts)
          this.#journal.noticed.push(['E7 Alarms: an entity gives up early', message.from as Turn])
      },
      cron: run,
      listed: ([ref]: readonly Ref<Interpreted>[]) => ref && run({ id: Number(/\d+$/.exec(ref.path)) }),
      everySecond: tick('everySecond'),
      everyOtherSecond: tick('everyOtherSecond'),
      view: () => this.#events?.read().then((all) => all.map(({ event }) => event.turn)) ?? this.#writes(),
      online: query(() => this.#ctx.followers.map(({ caller }) => caller?.id ?? '').sort()),
      rows: query((after: number) => this.#ctx.rows('rows').list({ start: after + 1, limit: 2 })),
    }
    return handlers as Handlers<Interpreted>
  }

  #followed(id: string, isPresent: boolean): void {
    const journal = this.#journal
    journal.notices.push({ key: this.#key, fence: this.#ctx.fence, id, isPresent })
    // The turn of a follower does not set the alarms of a forgotten entity again, but the model does so with each write.
    if (!has(journal.program, 'schedules'))
      void this.handlers().run(journal.send({ op: 'onFollow', body: WRITE }, this.#key, 'set-up'))
  }

  /** A job with a short delay fails in its first attempt. */
  async #work(payload: Payload, { commit, attempt }: JobContext): Promise<unknown> {
    // `ctx.become` may replace the handlers while the job runs.
    const run = (sent: Payload): unknown => this.handlers().run(sent)
    const message = this.#journal.messages[payload.id]!
    const { n = 0 } = message.part
    await commit(() => run(this.#journal.send({ op: 'job step', n: message.id, body: WRITE }, this.#key, message.from)))
    await new Promise<void>((resolve) => this.#node.system.after(n, resolve))
    if (n !== 5 || attempt > 1) return () => run(payload)
    message.thrown++
    throw new Error('the first attempt fails')
  }

  /** A link or `overdueHandlerMs` fails the running turn. The model needs no notice of a move. */
  #aborted(): void {
    const turn = this.#running
    const isLinked = this.#neighbours.failedMs <= this.#journal.clock.now()
    const isOverdue = (turn?.deadlineMs ?? Number.POSITIVE_INFINITY) + OVERDUE_MS <= this.#journal.clock.now() + 1
    if (!isLinked && !(isOverdue && has(partsOf(this.#journal.program), 'hang'))) return
    this.#isOver = true
    this.#journal.aborts++
    if (turn !== null) Object.assign(turn, { end: 'failure', isAborted: true })
    const last = this.#journal.turns.findLast(({ life }) => life === this.#number)
    if (turn === null && last?.message === null) last.precedesFailure = true
  }

  readonly #apply = (state: State, { turn, isSilent, pad, deletesField, reshapes }: Event): void => {
    if (reshapes !== undefined) reshape(state.rich, reshapes)
    if (deletesField) delete state.field
    if (pad !== undefined) state.pad = pad
    if (!isSilent) state.writes.push(turn * this.#sign)
  }

  #refOf(path: string): Ref<Interpreted> {
    const [type, key] = path.split('/')
    return this.#ctx.entity(PROTOCOLS[type!]!, key!)
  }

  #change(event: Event): void {
    if (this.#events === null) this.#apply(this.#state, event)
    else this.#events.add(this.#enriched(event))
  }

  #enriched<T extends Event | Payload>(value: T): T {
    return has(this.#journal.program, 'rich payloads') ? Object.assign(value, { rich: sample() }) : value
  }

  /** Version 1 returns a part of the state itself, which the entity has to copy. */
  #writes(): readonly number[] {
    return this.#sign === 1 ? this.#state.writes : this.#state.writes.map((id) => -id)
  }

  #begin(message: Message | null): Turn {
    const { turns, clock } = this.#journal
    const { pad, field, token } = this.#state
    const remainingMs = message === null ? null : this.#ctx.remainingMs
    const turn: Turn = {
      id: turns.length,
      key: this.#key,
      fence: this.#ctx.fence,
      life: this.#number,
      message,
      atMs: clock.now(),
      deadlineMs: remainingMs === null ? null : clock.now() + remainingMs,
      seen: { writes: [...this.#writes()], padBytes: pad?.length ?? 0, hasField: field === true, token },
      shape: shapeOf(this.#state.rich),
      steps: [],
      settled: [],
      end: 'running',
    }
    turns.push(turn)
    message?.turns.push(turn)
    return turn
  }

  /** Stays synchronous until a step waits, because an entity treats the two kinds of handlers differently. */
  #handle(turn: Turn, from = 0, answer: Answer = { turn: turn.id }): Promise<Answer> | Answer {
    if (turn.isAborted) throw new Error('the handler was aborted')
    const message = turn.message!
    const steps = message.part.body ?? []
    this.#running = turn
    this.#intervals.get(message)?.cancel()
    for (let i = from; i < steps.length; i++) {
      const waiting = this.#step(turn, steps[i]!, answer)
      if (waiting instanceof Promise) return waiting.then(() => this.#handle(turn, i + 1, answer))
    }
    this.#running = null
    if (from > 0) this.#returnedMs = this.#journal.clock.now()
    this.#isOver ||= has(steps, 'forget', 'stop')
    turn.end = 'answer'
    const result = this.#end(turn, message, steps.at(-1))
    return (result ?? { ...answer, writes: this.#writes(), shape: shapeOf(this.#state.rich) }) as Answer
  }

  /** @returns a promise if the handler has to wait */
  #step(turn: Turn, part: Part, answer: Answer): unknown {
    const ctx = this.#ctx
    const { op, n = 0, to = this.#key } = part
    if (to === ADDED && this.#node.version === 1) return
    const isSending =
      op === 'tell plain' ||
      op === 'cron' ||
      (part.body !== undefined && !['task', 'forward', 'self in answer'].includes(op))
    const timeoutMs = op === 'ctx.ask' ? Math.min(NESTED_ASK_MS, ctx.remainingMs ?? NESTED_ASK_MS) : null
    const receiver = op === 'watch' ? this.#key : to
    const sent = isSending
      ? this.#journal.send(op === 'cron' ? { op, body: WRITE } : part, receiver, turn, timeoutMs)
      : null
    const send = <T>(call: (payload: Payload) => T): T => withPayload(this.#journal, sent!, call)
    const own = { id: sent?.id ?? -1 }
    const name = this.#node.version > 1 ? 'runNew' : 'run'
    const step: Turn['steps'][number] = { part, sent }
    const rows = ctx.rows<number, number>('rows')
    turn.steps.push(step)
    switch (op) {
      case 'append row':
        return rows.append(turn.id)
      case 'put row':
        return rows.put(n, turn.id)
      case 'delete row':
        return rows.delete(n)
      case 'read rows':
        return Promise.all([rows.get(n), rows.list({ start: n }), rows.list({ reverse: true, limit: n })]).then(
          (found) => Object.assign(step, { found }),
        )
      case 'write':
        return this.#change({ turn: turn.id })
      case 'reshape':
        this.#change({ turn: turn.id, isSilent: true, reshapes: n })
        return ctx.rows('rich').put(0, this.#state.rich)
      case 'read rich row':
        return ctx
          .rows('rich')
          .get(0)
          .then((row) => Object.assign(step, { found: shapeOf(row) }))
      case 'silent event':
        return this.#change({ turn: turn.id, isSilent: true })
      case 'pad':
        return this.#change({ turn: turn.id, isSilent: true, pad: new Uint8Array(n) })
      case 'delete field':
        return this.#change({ turn: turn.id, isSilent: true, deletesField: true })
      case 'read events':
        return this.#events?.read().then((all) => {
          if (all.some(({ event }) => event.rich !== undefined && !isSample(event.rich)))
            this.#journal.noticed.push([PAYLOAD_DIFFERS, turn])
          Object.assign(answer, { events: all.map(({ number, event }) => [number, event.turn]) })
        })
      case 'pad answer':
        return Object.assign(answer, { pad: new Uint8Array(n) })
      case 'ref in answer':
        return Object.assign(answer, { ref: this.#refOf(this.#key) })
      case 'self in answer':
        return Object.assign(answer, { self: [ctx.self, turn.steps.length - 1] })
      case 'forget':
      case 'stop':
      case 'unstash':
        return ctx[op]()
      case 'become':
        this.#behaviour++
        return ctx.become(this.handlers())
      case 'sleep':
        // No answer depends on it, so it must disturb nothing.
        ctx.notifyFollowers()
        return ctx.sleep(n)
      case 'hang':
        return new Promise(() => {})
      case 'settle':
        for (const message of this.#deferred.keys()) this.#settle(message, turn)
        return
      case 'ctx.tell':
        return send((payload) => ctx.tell(this.#refOf(to), name, payload))
      case 'tell plain':
        return send((payload) => ctx.tell(this.#node.plain, 'run', payload))
      case 'ctx.ask':
        return this.#journal.await(sent!, ctx.ask(this.#refOf(to), 'run', own, { timeoutMs: NESTED_ASK_MS }))
      case 'alarm':
        return send((payload) => ctx.alarm('run', { afterMs: n }, this.#enriched(payload)))
      case 'new alarm':
        if (name === 'run') return turn.steps.pop()
        return ctx.alarm(name, { at: ctx.clock.wall() + n }, own)
      case 'alarm with id':
        return send((payload) =>
          ctx.alarm('run', { afterMs: n, id: `${own.id % 2}`, ...RETRY }, this.#enriched(payload)),
        )
      case 'job':
        return send((payload) => ctx.job('work', this.#enriched(payload), { id: `${own.id % 2}`, ...RETRY }))
      case 'list alarms':
        return Object.assign(step, {
          found: ctx.alarms().flatMap(({ payload }) => (payload as Payload | undefined)?.id ?? []),
        })
      case 'cron':
        return ctx.alarm('cron', { cron: '* * * * * *' }, own)
      case 'delete alarms':
        for (const alarm of ['run', 'runNew', 'cron'] as const) ctx.alarm(alarm, null)
        for (const alarm of ctx.alarms()) if (alarm.id !== null) ctx.cancel(alarm.name, alarm.id)
        return
      case 'self':
        return ctx.self.tell('run', own)
      case 'after':
        return ctx.after(n, 'run', own)
      case 'timer':
        return ctx.timer(`timer ${own.id}`).after(n, 'run', own)
      case 'every':
        return this.#intervals.set(sent!, ctx.every(n, 'run', own))
      case 'pipe':
        // The handler of the result has the caller of the request.
        sent!.isOfPage = turn.message!.isOfPage
        return ctx.pipe(
          ctx.sleep(n).then(() => own),
          'run',
        )
      case 'task':
        return this.#later(turn, n, () => this.#task(part))
      default:
        return this.#neighbours.step(turn, part, sent, () => this.#refOf(to))
    }
  }

  #later(turn: Turn, delayMs: number, work: () => void): void {
    const task = { turn, hasRun: false }
    this.#journal.tasks.push(task)
    this.#ctx.task(async () => {
      await this.#ctx.sleep(delayMs)
      // In that gap the journal could not tell which turn the work belongs to.
      while (this.#returnedMs === this.#journal.clock.now()) await this.#ctx.sleep(1)
      task.hasRun = true
      if (!this.#isOver) work()
    })
  }

  /** The steps of a task belong to the handler that is waiting meanwhile, or else to a turn of their own. */
  #task({ body = [] }: Part): void {
    const turn = this.#running ?? Object.assign(this.#begin(null), { end: 'answer' })
    for (const step of body) this.#step(turn, step, { turn: turn.id })
  }

  #settle(message: Message, turn: Turn): void {
    const reply = this.#deferred.get(message)
    if (reply === undefined) return
    this.#deferred.delete(message)
    turn.settled.push(message)
    reply.resolve({ turn: turn.id })
  }

  /** Runs the last step if it ends the handler. @returns the result of the handler; undefined for the usual answer */
  #end(turn: Turn, message: Message, part: Part | undefined): unknown {
    if (part === undefined || (part.to === ADDED && this.#node.version === 1)) return
    const ctx = this.#ctx
    const { op, n = 0 } = part
    const count = (end: Turn['end']): number => message.turns.filter((other) => other.end === end).length
    const after = (step: 'settle' | 'unstash'): unknown =>
      ctx.after(n, 'run', { id: this.#journal.send({ op: 'after', body: [{ op: step }] }, this.#key, turn).id })
    if (has([part], ...FAILURES)) return count('failure') < n ? this.#fail(turn, part) : undefined
    switch (op) {
      case 'outage':
        return this.#journal.clock.now() < recoveryOf(message)! ? this.#fail(turn, { op: 'throw' }) : undefined
      case 'query write':
        return this.#fail(turn, part) ?? { turn: turn.id }
      case 'refuse':
        turn.end = 'refusal'
        return ctx.replyError(new Error(`refused in turn ${turn.id}`))
      case 'stash':
        if (count('stash') > 0) return
        turn.end = 'stash'
        after('unstash')
        return ctx.stash()
      case 'forward':
      case 'forward to stopped': {
        turn.end = 'later'
        if (part.to === undefined) return ctx.forward(this.#node.stopped)
        const sent = this.#journal.send(part, part.to, turn, ctx.remainingMs)
        sent.isOfPage = message.isOfPage
        turn.steps.push({ part, sent })
        return ctx.forward(this.#refOf(part.to), 'run', { id: sent.id })
      }
      case 'reply by timer':
      case 'reply by task': {
        turn.end = 'later'
        const reply = ctx.reply<Answer>()
        this.#deferred.set(message, reply)
        if (op === 'reply by timer') after('settle')
        else this.#later(turn, n, () => this.#settle(message, turn))
        return reply
      }
      default:
        return
    }
  }

  /** Throws, or has an effect that the entity cannot save. */
  #fail(turn: Turn, { op }: Part): unknown {
    const ctx = this.#ctx
    const bad = badValueOf(op)
    const extra = op.startsWith('plain ref') ? this.#node.plain : bad
    const id = turn.message!.id
    turn.end = 'failure'
    this.#isOver = true
    // After `forget` there is nothing to save. An answer needs no encoding without an asker, or for one on this node.
    const { from, part } = turn.message!
    const isRemote = ctx.remainingMs !== null && typeof from === 'string' && from !== this.#node.system.uid
    const isHarmless = op.endsWith('answer') ? !isRemote : has(part.body!, 'forget')
    if (op === 'throw' || isHarmless) throw new Error(`thrown in turn ${turn.id}`)
    if (op.endsWith('answer')) return { turn: turn.id, bad }
    if (op === 'query write') this.#apply(this.#state, { turn: turn.id })
    else if (op.endsWith('state')) this.#change({ turn: turn.id, pad: bad })
    else if (op.endsWith('row')) ctx.rows('rich').put(0, { bad })
    else if (op.endsWith('alarm')) ctx.alarm('run', { afterMs: 60_000 }, { id, extra })
    else ctx.tell(this.#refOf(this.#key), 'run', { id, extra })
    return undefined
  }
}

class Money {
  cents = 1
}

function badValueOf(op: Op): object {
  if (op.startsWith('huge')) return new Uint8Array(HUGE_BYTES)
  if (op.startsWith('instance')) return new Money()
  if (op.startsWith('getter')) return Object.defineProperty({}, 'total', { enumerable: true, get: () => 1 })
  return (): void => {}
}
