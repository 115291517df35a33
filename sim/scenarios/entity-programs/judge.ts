import { BROKEN_SET_UP } from './interpreter.ts'
import { type Journal, type Message, type Outcome, recoveryOf, type Subscription, type Turn } from './journal.ts'
import { type Complaint, hasEffects, historyOf, replay, type Snapshot, viewOf } from './model.ts'
import { FAULTS, has, keysOf, type Op, RETRY, ROUNDABOUT } from './program.ts'
import { judgeSubscriptions } from './subscriptions.ts'

/** Calls of a node that take effect in their order. */
const CALLS: readonly Op[] = ['ask', 'query', 'hasty ask', 'ask with id', 'burst', 'stream', 'tell', 'tell and stop']
/** Messages that leave only after the commit of their turn. */
const GATED: readonly Op[] = ['ctx.tell', 'tell plain', 'forward']
/** Steps whose message no eviction may lose. */
const KEEPING: readonly Op[] = ['self', 'after', 'timer', 'pipe', 'self in answer', ...ROUNDABOUT]
/** Steps that change something each time. The others may find nothing to do, and then may run again. */
const CHANGING: readonly Op[] = [
  'write',
  'reshape',
  'append row',
  'put row',
  'ctx.tell',
  'tell plain',
  'alarm',
  'alarm with id',
  'job',
]
const MAX_KEPT_ANSWER_BYTES = 16 * 1024
/** Longer than a message travels on a healthy network, in ms. */
const TRAVEL_MS = 250
/** A follower may wait this long behind slow handlers, in ms. */
const FOLLOWER_LAG_MS = 5_000

/** Compares a journal with the model and the laws. It may be called while the run continues. */
export function judge(journal: Journal): Complaint[] {
  const seen = seenTurns(journal)
  const possible = new Map<string, readonly Snapshot[]>()
  for (const key of keysOf(journal.program)) {
    const replayed = replay(journal, key, seen)
    // Without a history of commits the other laws cannot be judged.
    if ('rule' in replayed) return [replayed]
    possible.set(key, replayed)
  }
  return [...new Judge(journal, possible, seen).complaints()]
}

/** The turns whose output has arrived somewhere. They must be committed. */
function seenTurns({ messages }: Journal): ReadonlySet<Turn> {
  const seen = new Set<Turn>()
  for (const { outcome, part, from, turns, received } of messages) {
    if (outcome?.turn !== undefined) seen.add(outcome.turn)
    if (typeof from !== 'string' && GATED.includes(part.op) && turns.length + received > 0) seen.add(from)
  }
  return seen
}

class Judge {
  readonly #journal: Journal
  readonly #possible: ReadonlyMap<string, readonly Snapshot[]>
  readonly #seen: ReadonlySet<Turn>
  /** Turns with effects that are committed in all possible histories, and in at least one. */
  readonly #committed = new Set<Turn | null>()
  readonly #perhapsCommitted = new Set<Turn | null>()
  readonly #faults: number

  constructor(journal: Journal, possible: ReadonlyMap<string, readonly Snapshot[]>, seen: ReadonlySet<Turn>) {
    this.#journal = journal
    this.#possible = possible
    this.#seen = seen
    this.#faults = journal.program.filter((line) => has([line], ...FAULTS)).length + Math.min(1, journal.aborts)
    if (has(journal.program, 'complete update')) this.#faults += 2
    for (const snapshots of possible.values()) {
      const histories = snapshots.map((last) => new Set(historyOf(last).map(({ turn }) => turn)))
      for (const turn of histories.flatMap((history) => [...history])) this.#perhapsCommitted.add(turn)
      for (const turn of histories[0]!) if (histories.every((history) => history.has(turn))) this.#committed.add(turn)
    }
  }

  *complaints(): Generator<Complaint> {
    const { messages, noticed, subscriptions } = this.#journal
    for (const [rule, { id, key }] of noticed) yield { rule, detail: `turn ${id} of ${key}` }
    for (const message of messages) {
      const detail = describe(message)
      const broken = this.#wrongTurns(message) ?? (message.outcome && this.#wrongOutcome(message, message.outcome))
      if (broken !== null) yield { rule: broken, detail }
      const awaited = this.#awaited(message)
      if (awaited !== null) yield { rule: awaited, detail, isPending: true }
    }
    yield* this.#order()
    yield* this.#tasks()
    yield* this.#defaults()
    yield* this.#alarms()
    yield* this.#listings()
    yield* judgeSubscriptions(this.#journal, this.#possible)
    for (const follower of subscriptions.filter(({ op }) => op === 'follow')) {
      const complaints = this.#possible.get(follower.key)!.map((last) => this.#follower(follower, historyOf(last)))
      if (!complaints.includes(null)) yield complaints.find((complaint) => complaint?.isPending) ?? complaints[0]!
    }
  }

  /** The turns in which a message took effect. A turn that changes nothing counts if the asker got its outcome. */
  #effective({ turns, part }: Message): Turn[] {
    const changes = has(part.body ?? [], ...CHANGING)
    return turns.filter((turn) => {
      if (turn.end === 'stash' || turn.end === 'failure') return false
      return (changes && this.#committed.has(turn)) || (this.#seen.has(turn) && turn.end !== 'later')
    })
  }

  /** The messages that count as the same request. The page, as a caller, has ids of its own. */
  #repetitions(message: Message): readonly Message[] {
    const { part, to } = message
    if (part.op !== 'ask with id') return [message]
    return this.#journal.messages.filter(
      (other) =>
        other.to === to && other.part.op === part.op && other.part.n === part.n && other.isOfPage === message.isOfPage,
    )
  }

  #hasMoved(key: string, since: Turn | undefined = this.#journal.turns.find((turn) => turn.key === key)): boolean {
    return this.#journal.turns.some((turn) => turn.key === key && turn.fence !== since?.fence)
  }

  /** Whether nothing can have kept a message from its entity, or its answer from the asker. */
  #isCalm(key: string): boolean {
    return this.#faults === 0 && !this.#hasMoved(key)
  }

  /** Whether the set-up of a turn may have ended for another reason than eviction. */
  #isInterrupted(turn: Turn, until?: Turn): boolean {
    const ends = (other: Turn): boolean => other.end === 'failure' || hasStep(other, 'forget', 'stop')
    const later = this.#journal.turns.slice(turn.id, until?.id).filter(({ key }) => key === turn.key)
    return this.#faults > 0 || later.some((other) => other.fence !== turn.fence || ends(other))
  }

  #wrongTurns(message: Message): string | null {
    const { part, from, turns, received, deadlineMs, to } = message
    const times = this.#repetitions(message).flatMap((each) => this.#effective(each)).length + received
    if (times > 1 && part.op !== 'cron')
      return GATED.includes(part.op)
        ? 'E5 Outbox: a message takes effect twice'
        : 'E3 Once: a message takes effect twice'
    if (typeof from !== 'string' && GATED.includes(part.op) && turns.length + received > 0 && from.end === 'failure')
      return 'E2 Atomic: a message of a failed turn arrives'
    if (part.op === 'watch' && turns.length > 0 && this.#hasStateSince(message))
      return 'E12 An entity is an actor: a watch reports an entity that has a state'
    if (!this.#isCalm(to)) return null
    if (has([part], 'alarm with id', 'job')) {
      const failed = turns.filter(({ end }) => end === 'failure')
      if (failed.length > RETRY.attempts) return 'E7 Alarms: an alarm or a job has too many attempts'
      const isEarly = (turn: Turn, i: number): boolean =>
        turns.some(({ id, atMs }) => id > turn.id && atMs + 1 < turn.atMs + RETRY.backoff.minMs * 2 ** i)
      if (failed.some(isEarly)) return 'E7 Alarms: an attempt ignores the backoff'
    }
    if (part.op.startsWith('tell') && turns.slice(0, -1).some(({ end }) => end === 'failure'))
      return 'E6 Tells: a tell is repeated after its failure'
    // One turn answers all askers with the same id.
    const lastDeadlineMs = Math.max(...this.#repetitions(message).map((each) => each.deadlineMs ?? 0))
    if (deadlineMs !== null && turns.some((turn) => (turn.deadlineMs ?? 0) > lastDeadlineMs + TRAVEL_MS))
      return 'E12 An entity is an actor: a handler has more time than its asker'
    return null
  }

  /** Whether the entity of a watch had acknowledged a write before it began, and no turn since has called `forget`. */
  #hasStateSince({ part, atMs }: Message): boolean {
    const turns = this.#journal.turns.filter(({ key }) => key === part.to)
    const since = turns.slice(turns.findLastIndex((turn) => hasStep(turn, 'forget')) + 1)
    const isSaved = (turn: Turn): boolean => turn.end === 'answer' && turn.message?.outcome?.turn === turn
    return since.some((turn) => hasStep(turn, 'write') && isSaved(turn) && turn.message!.outcome!.atMs < atMs)
  }

  /** Whether the entity of a watch has never started, or was forgotten while it was watched. */
  #isNoticeDue({ part, atMs }: Message): boolean {
    const { turns, owners } = this.#journal
    const hasState = (snapshot: Snapshot | null): boolean => (snapshot?.writes.length ?? 0) > 0
    const ends = ({ turn, before }: Snapshot): boolean =>
      turn !== null && turn.atMs > atMs + TRAVEL_MS && hasStep(turn, 'forget') && hasState(before)
    if (!owners.has(part.to!) && !turns.some(({ key }) => key === part.to)) return true
    return this.#isCalm(part.to!) && this.#possible.get(part.to!)!.every((last) => historyOf(last).some(ends))
  }

  #wrongOutcome(message: Message, outcome: Outcome): string | null {
    const { kind, turn, error, atMs } = outcome
    const { part, from, to } = message
    if (typeof from !== 'string' && from.key === to)
      return kind === 'not-sent' ? null : 'E12 An entity is an actor: a self-ask is sent'
    const chain = this.#repetitions(message).flatMap(forwardsOf)
    const turns = chain.flatMap((each) => each.turns)
    if (turn !== undefined) {
      const isSettled = chain.some((each) => turn.settled.includes(each))
      const isOfOther = chain.some(
        (each) => each.turns.includes(turn) && each.part.op === 'ask with id' && each !== (message.retryOf ?? message),
      )
      if (!isSettled && (isOfOther || !turns.includes(turn)))
        return 'E3 Once: an asker gets the outcome of another request'
      const ends =
        kind === 'answer' ? (isSettled ? ['answer', 'refusal', 'later'] : ['answer']) : ['refusal', 'failure']
      if (!(ends.includes(turn.end) || (isSettled && turn.end === 'stash')))
        return 'E2 Atomic: an outcome differs from the end of its turn'
      if (turn.end !== 'failure' || turn.message !== message) return null
    } else if (kind === 'answer') return 'E3 Once: an asker gets an answer that no turn gave'
    if (this.#journal.textOf(error).includes('this id was already used') && this.#repetitions(message).length > 1)
      return message.retryOf?.outcome?.kind === 'answer' ? 'E3 Once: a retry is refused' : null
    const isToStopped = chain.some((each) => has(each.part.body ?? [], 'forward to stopped') && each.turns.length > 0)
    const isForwarded = chain.length > this.#repetitions(message).length || isToStopped
    if (kind !== 'unknown' && this.#effective(message).length > 0 && !(kind === 'failed' && isForwarded))
      return `E3 Once: a committed request is reported as ${kind}`
    const hasFailed = turns.some(({ end }) => end === 'failure')
    if (isToStopped || (kind === 'failed' && hasFailed)) return null
    if (this.#journal.textOf(error).includes(BROKEN_SET_UP)) return null
    // These askers do not wait long enough for every fault and every slow handler.
    if (part.op === 'hasty ask' || typeof from !== 'string' || this.#journal.ended.has(from)) return null
    if (this.#mayLoseServer(from) && kind !== 'failed') return null
    // A reply that is settled beside a hanging handler is part of that turn. Only a waiting message ends it.
    const hangs = this.#journal.turns.some((each) => hasStep(each, 'hang'))
    if (hangs && kind === 'unknown' && turns.some(({ end }) => end === 'later')) return null
    if (kind === 'unknown' && chain.some((each) => this.#isBehindFailingTell(each, atMs))) return null
    if (atMs >= message.deadlineMs!) return 'E12 An entity is an actor: an ask waits until its time is over'
    if (kind === 'unknown' && turns.some((each) => this.#mayLoseOutcome(each))) return null
    if (error!.reason === 'unhandled' && this.#faults > 1) return null
    if (turns.at(-1)?.end === 'failure') return 'E9 One key’s fault: the asker does not learn of a failure'
    return `E3 Once: a request ends as ${kind} without a cause`
  }

  /** Whether a forward has waited until `untilMs`, because it must not overtake a durable message of its sender. */
  #isBehindFailingTell({ id, part, from, to, turns }: Message, untilMs: number): boolean {
    if (part.op !== 'forward' || typeof from === 'string' || turns.some(({ atMs }) => atMs < untilMs)) return false
    return this.#journal.messages.some((tell) => {
      const isAhead = tell.part.op === 'ctx.tell' && tell.id < id && tell.to === to
      const attempts = tell.turns.filter(({ atMs }) => atMs < untilMs)
      return isAhead && (tell.from as Turn).key === from.key && attempts.at(-1)?.end === 'failure'
    })
  }

  /** Whether a sender is the page, and a fault may have ended its connection. */
  #mayLoseServer(from: Turn | string): boolean {
    return from === this.#journal.page && this.#faults > 0
  }

  /** Whether the outcome of a turn is one that an entity need not keep. */
  #mayLoseOutcome(turn: Turn): boolean {
    if (turn.isAborted) return true
    if (turn.end === 'later') return this.#isInterrupted(turn)
    const isLarge = turn.steps.some(({ part }) => part.op === 'pad answer' && part.n! > MAX_KEPT_ANSWER_BYTES)
    return isLarge && (!this.#isCalm(turn.key) || turn.message?.part.op === 'ask with id')
  }

  /** The rule that is broken if the message stays as it is. */
  #awaited(message: Message): string | null {
    const { part, from, to, turns, outcome, isDeadLetter } = message
    const isHandled = turns.some((turn) => {
      if (turn.end === 'failure') return part.op !== 'ctx.tell'
      return turn.end !== 'running' && turn.end !== 'stash' && (!hasEffects(turn) || this.#perhapsCommitted.has(turn))
    })
    if (typeof from === 'string') {
      const end = this.#journal.ended.get(from)
      if (end === 'crashed' || has([part], 'schedules', 'onFollow')) return null
      if (message.deadlineMs !== null) return outcome === null ? 'E12 An entity is an actor: an ask never ends' : null
      // A failing set-up, or a node that stops during another fault, may give a tell up.
      const isExcused = this.#journal.failedSetUps.some(({ key }) => key === to) || (end && this.#faults > 1)
      return isHandled || isExcused || this.#mayLoseServer(from) ? null : 'E6 Tells: a tell is lost'
    }
    const isDue = has([part], ...KEEPING) && !message.isCancelled && (part.op !== 'watch' || this.#isNoticeDue(message))
    // A client can use an actor's ref only if the actor's own node has sent it, and the answer may have come through another.
    const mayBeRelayed = part.op === 'self in answer' && message.isOfPage && this.#journal.servers > 1
    if (isDue && !isHandled && !mayBeRelayed && !this.#isInterrupted(from))
      return `E10 Invisible eviction: the message of ${part.op} is lost`
    const isExhausted = turns.filter(({ end }) => end === 'failure').length >= RETRY.attempts
    if (has([part], 'alarm with id', 'job') && isExhausted && !message.isGivenUp && this.#isCalm(to))
      return 'E7 Alarms: the handler for giving up does not run'
    if (!this.#committed.has(from)) return null
    if (part.op === 'tell plain')
      return message.received === 0 && this.#isCalm(to) ? 'E5 Outbox: a message to a plain actor is lost' : null
    if (part.op !== 'ctx.tell') return null
    const isGivenUp =
      isDeadLetter && recoveryOf(message) === null && this.#journal.discardedTypes.has(to.split('/')[0]!)
    if (!isHandled && !isGivenUp) return 'E5 Outbox: a message is lost'
    const isUndelivered = !isHandled || turns.at(-1)?.end === 'refusal'
    return isUndelivered && !isDeadLetter && this.#isCalm(to) ? 'E5 Outbox: a dead letter is not reported' : null
  }

  *#order(): Generator<Complaint> {
    const latest = new Map<string, Turn>()
    for (const message of this.#journal.messages) {
      const { part, from, to, turns } = message
      const [turn] = this.#effective(message)
      const isOrdered = (CALLS.includes(part.op) && !this.#mayLoseServer(from)) || part.op === 'ctx.tell'
      if (turn === undefined || !isOrdered || turns.some(({ end }) => end === 'stash')) continue
      const pair = `${typeof from === 'string' ? from : from.key} ${to}`
      const before = latest.get(pair)
      latest.set(pair, turn)
      if (before === undefined || (before.fence - turn.fence || before.id - turn.id) < 0) continue
      const law = part.op === 'ctx.tell' ? 'E5 Outbox' : 'E4 Order'
      yield {
        rule: `${law}: a message overtakes another`,
        detail: `${describe(message)}\n${describe(before.message!)}`,
      }
    }
  }

  *#tasks(): Generator<Complaint> {
    for (const { turn, hasRun } of this.#journal.tasks) {
      if (hasRun || this.#isInterrupted(turn)) continue
      const detail = `a task of turn ${turn.id} of ${turn.key}`
      yield { rule: 'E10 Invisible eviction: a task is lost', detail, isPending: true }
    }
  }

  /** The model knows a default once it is saved. Before that, only an interruption may change it. */
  *#defaults(): Generator<Complaint> {
    const latest = new Map<string, Turn>()
    for (const turn of this.#journal.turns) {
      const before = latest.get(turn.key) ?? turn
      latest.set(turn.key, turn)
      if (before.seen.token === turn.seen.token || before.fence !== turn.fence || this.#isInterrupted(before, turn))
        continue
      const detail = `turns ${before.id} and ${turn.id} of ${turn.key}`
      yield { rule: 'E10 Invisible eviction: a default of the state has changed', detail }
    }
  }

  /** A cron alarm has to ring once more after the end of the program. */
  *#alarms(): Generator<Complaint> {
    const overdue = ({ alarms }: Snapshot): string[] =>
      Object.keys(alarms).filter((name) => !alarms[name]!.periodMs || alarms[name]!.dueMs <= this.#journal.healedMs)
    for (const [key, snapshots] of this.#possible) {
      if (snapshots.some((snapshot) => overdue(snapshot).length === 0)) continue
      yield { rule: 'E7 Alarms: an alarm is lost', detail: `${overdue(snapshots.at(-1)!)} of ${key}`, isPending: true }
    }
  }

  /** A listing shows each entity as it was after the last turn that had been answered before, or after a later one. */
  *#listings(): Generator<Complaint> {
    for (const { type, parity, atMs, found } of this.#journal.listings) {
      const detail = `a listing of ${type} with the parity ${parity} at ${Math.round(atMs)} ms has ${JSON.stringify(found)}`
      if (found.some(({ key }, i) => i > 0 && key <= found[i - 1]!.key))
        yield { rule: 'E2 Atomic: a listing is out of order', detail }
      const isAnswered = ({ turn }: Snapshot): boolean =>
        turn?.message?.outcome?.turn === turn && turn!.message!.outcome!.atMs < atMs
      for (const [key, snapshots] of this.#possible) {
        if (!key.startsWith(`${type}/`)) continue
        const listed = found.find((one) => one.key === key)
        const fits = ({ writes }: Snapshot): boolean => {
          const isIncluded = writes.length > 0 && (parity === null || writes.length % 2 === parity)
          return listed === undefined
            ? !isIncluded
            : (isIncluded || parity === null) && String(writes) === String(listed.writes)
        }
        const histories = snapshots.map(historyOf)
        if (!histories.some((history) => history.slice(Math.max(0, history.findLastIndex(isAnswered))).some(fits)))
          yield { rule: 'E2 Atomic: a listing differs from the committed turns', detail: `${key} in ${detail}` }
      }
    }
  }

  #follower(follower: Subscription, history: readonly Snapshot[]): Complaint | null {
    const { key, from, values: views, error, atMs, isUnsubscribed } = follower
    const journal = this.#journal
    const detail = `a follower of ${key} saw ${views.map(({ value }) => `[${value}]`).join(' ')}`
    if (error !== null) {
      const isExcused = journal.ended.has(from) || journal.textOf(error).includes(BROKEN_SET_UP)
      return isExcused ? null : { rule: 'E11 Followers: a follower fails', detail: `${detail}, then ${error}` }
    }
    const committed = history.map((snapshot) => String(viewOf(journal, key, snapshot)))
    let position = 0
    for (const { value: view } of views) {
      position = committed.indexOf(String(view), position)
      if (position < 0) return { rule: 'E11 Followers: a view is not committed, or out of order', detail }
    }
    if (journal.ended.has(from) || isUnsubscribed) return null
    const reached = (untilMs: number): number =>
      committed.lastIndexOf(String(views.findLast((each) => each.atMs <= untilMs)?.value))
    if (reached(Number.POSITIVE_INFINITY) < history.findLastIndex(({ turn }) => this.#committed.has(turn)))
      return { rule: 'E11 Followers: a change is not shown', detail, isPending: true }
    const isLate = history.some(({ turn }, i) => {
      const dueMs = Math.max(atMs, turn?.message?.outcome?.atMs ?? Number.POSITIVE_INFINITY) + FOLLOWER_LAG_MS
      return dueMs < journal.clock.now() && reached(dueMs) < i
    })
    return isLate && this.#isCalm(key) ? { rule: 'E11 Followers: a change is shown late', detail } : null
  }
}

function hasStep({ steps }: Turn, ...ops: readonly Op[]): boolean {
  return steps.some(({ part }) => ops.includes(part.op))
}

/** A message, and those that its turns have forwarded it as. */
function forwardsOf(message: Message): Message[] {
  const forwards = message.turns.flatMap(({ steps }) =>
    steps.flatMap(({ part, sent }) => (part.op === 'forward' && sent) || []),
  )
  return [message, ...forwards.flatMap(forwardsOf)]
}

function describe({ id, part, to, atMs, turns, outcome }: Message): string {
  const runs = turns.map((turn) => `turn ${turn.id} (fence ${turn.fence}, ${Math.round(turn.atMs)} ms): ${turn.end}`)
  const got = outcome && `${outcome.kind} at ${Math.round(outcome.atMs)} ms ${outcome.error?.message ?? ''}`
  return [`message ${id}, ${part.op} to ${to} at ${Math.round(atMs)} ms`, ...runs.slice(0, 9), got ?? []]
    .flat()
    .join('; ')
}
