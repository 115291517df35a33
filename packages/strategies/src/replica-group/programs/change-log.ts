/*
 * Format 2 of a replicated actor: a handler runs once, on the primary, and the log holds its changes and its result.
 *
 * The primary runs ahead of the commit. Before a write it applies its proposed entries tentatively, and before anything else reads the state it
 * undoes them. So queries and snapshots see only what is committed, and the entries of a lost term leave no trace.
 */
import { toError } from '@troupe/core/internal/kernel'
import { errorOf, type Failure, failureOf } from '../../consensus/raft/failure.ts'
import type { Publication } from '../outputs/feeds.ts'
import { applyChanges, type Changes } from '../state/changes.ts'
import { Containers, Layer } from '../state/containers.ts'
import { copyOf } from '../state/copies.ts'
import { chunksOf, type Flattening, tokensOf, valueOfTokens } from '../state/graph.ts'
import { Tracker } from '../state/tracker.ts'
import { Alarms, type SavedAlarms } from './alarms.ts'
import { type Answer, type Behaviour, type Fields, type Message, resultOf, type Turn } from './behaviour.ts'
import { DueAlarms, type FailedAlarm } from './due-alarms.ts'
import type { ChangeSnapshot } from './program.ts'
import { answerOnce, expireIds, type Generation, type Identified, WITH_ID } from './request-ids.ts'

/** All that changes can reach. */
export interface Root {
  state: Fields
  /** The fields of an initial state that were filled in once. A handler may have deleted them since. */
  readonly declared: Set<string>
  alarms?: SavedAlarms
  requests?: Generation[]
  /** The outputs that have ended. */
  ended?: Set<string>
}

/** A write in the log. @param term that of its entry */
export type Effect = readonly [
  term: number,
  wallMs: number,
  changes: readonly Changes[],
  result: unknown,
  failure?: Failure | undefined,
  published?: readonly Publication[],
]

/** The surroundings of a write. */
export interface Occasion {
  readonly term: number
  readonly nowMs: number
  readonly seedOf: () => number
}

/** An effect that this replica has proposed, and has not applied yet. */
interface Proposed {
  readonly effect: Effect
  /** The error behind its failure, which a local caller gets as it is. */
  readonly error: Error | null
  /** Set while it is applied tentatively. */
  layer: Layer | null
}

const NO_RESULT: Answer = { result: undefined }

export class ChangeLog {
  /** The time of the last committed write. */
  wallMs: number
  readonly #behaviour: Behaviour
  readonly #root: Root
  readonly #containers = new Containers()
  readonly #due: DueAlarms<Effect>
  readonly #flattening: Flattening = { itemsOf: (array) => this.#containers.itemsOf(array) }
  /** Null until the setup has run on this state. */
  #tracker: Tracker | null = null
  /** Those with a layer come first. */
  #proposed: Proposed[] = []
  #layers = 0
  /** The error of the latest `run`. */
  #error: Error | null = null
  /** The argument of `ctx.state`, until the committed state has all its fields. */
  #initial: Fields | null = null
  /** The fields that the state lacks, in a layer above all others. The next write logs them. */
  #defaults: { readonly changes: Changes; readonly layer: Layer } | null = null

  constructor(behaviour: Behaviour, root: Root, wallMs: number) {
    this.#behaviour = behaviour
    this.#root = root
    this.#due = new DueAlarms(behaviour, root, this.#containers)
    this.wallMs = wallMs
    this.#enter()
  }

  /** Runs a write after those that are proposed, and leaves the state as it was. @param onThrow gets the error of the handler */
  run(operation: Message, occasion: Occasion, onThrow: (name: string, error: Error) => void): Effect {
    const behaviour = this.#behaviour
    const wallMs = this.#advance(occasion.term, occasion.nowMs)
    const [id, [name, payload]] = operation[0] === WITH_ID ? (operation[1] as Identified) : [null, operation]
    // A local caller still has the payload, and may send it again.
    const message = [name, copyOf(payload)] as const
    const tracker = this.#enter()
    behaviour.handlerOf(name)
    try {
      return this.#write(tracker, occasion, wallMs, (turn, root) => {
        const handle = (): Answer => behaviour.call(message, turn)
        return id === null ? handle() : answerOnce(root, [id, message], wallMs, handle)
      })
    } catch (thrown) {
      const refusal = toError(thrown)
      onThrow(name, refusal)
      // A failure is logged too, because it may depend on writes that are not committed.
      return this.#write(tracker, occasion, wallMs, () => ({ refusal }))
    }
  }

  /** The time at which `runAlarm` has work. It may be outdated while entries are proposed. */
  get dueMs(): number {
    return this.#due.atMs(this.wallMs > 0)
  }

  /** Like `run`, for the earliest alarm. @param maxBytes the limit of the effect @returns undefined if none is due */
  runAlarm(occasion: Occasion, maxBytes: number, onFailure: (failed: FailedAlarm) => void): Effect | undefined {
    const wallMs = this.#advance(occasion.term, occasion.nowMs)
    const tracker = this.#enter()
    if (this.dueMs > wallMs || this.#proposed.some(({ effect }) => effect === this.#due.announcement)) return undefined
    const write = (change: (alarms: Alarms, turn: Turn) => void): Effect =>
      this.#write(tracker, occasion, wallMs, (turn) => {
        change(turn.alarms!, turn)
        return NO_RESULT
      })
    return this.#due.step({ term: occasion.term, wallMs, maxBytes, write, onFailure })
  }

  /** @throws what `handle` throws */
  #write(
    tracker: Tracker,
    { term, seedOf }: Occasion,
    wallMs: number,
    handle: (turn: Turn, root: Root) => Answer,
  ): Effect {
    const root = tracker.root as Root
    const turn = { wallMs, seedOf, alarms: new Alarms(root), published: [], root, tracker }
    let answer = NO_RESULT
    const changes = tracker.write(() => {
      if (this.#due.isUndeclared) turn.alarms.declare(this.#behaviour.declarations, this.wallMs > 0 ? wallMs : null)
      if (this.#root.requests !== undefined) expireIds(root.requests!, wallMs)
      answer = handle(turn, root)
    })
    const all = [this.#defaults?.changes ?? null, changes].filter((one) => one !== null)
    this.#error = 'refusal' in answer ? answer.refusal : null
    const result = 'result' in answer ? answer.result : undefined
    const failure = this.#error === null ? undefined : failureOf(this.#error)
    if (turn.published.length > 0) return [term, wallMs, all, result, failure, turn.published]
    return failure === undefined ? [term, wallMs, all, result] : [term, wallMs, all, result, failure]
  }

  /** Like `run`, for a conversion of the whole state. */
  runConversion(term: number, nowMs: number, convert: (state: Fields) => Fields): Effect {
    const wallMs = this.#advance(term, nowMs)
    this.#error = null
    return [term, wallMs, [this.#conversion(convert)], undefined]
  }

  /** The latest effect has entered the log. */
  proposed(effect: Effect): void {
    this.#proposed.push({ effect, error: this.#error, layer: null })
  }

  isNext(effect: Effect): boolean {
    return this.#proposed[0]?.effect === effect
  }

  apply([term, wallMs, changes, result, failure]: Effect): unknown {
    // The entries of a term are committed in their order, until another leader replaces the rest.
    if (this.#proposed[0]?.effect[0] !== term) this.#abandon()
    const own = this.#proposed[0]
    if (own?.layer?.isShadowed === false) this.#layers--
    else {
      this.#rewind()
      this.#dropDefaults()
      for (const one of changes) applyChanges(this.#containers, this.#root, one)
    }
    this.#proposed.shift()
    this.wallMs = wallMs
    if (failure !== undefined) throw own?.error ?? errorOf(failure)
    return result
  }

  /** Converts the committed state on this replica. */
  convert(convert: (state: Fields) => Fields): void {
    this.#abandon()
    applyChanges(this.#containers, this.#root, this.#conversion(convert))
  }

  /** Runs the setup again, which may have read the version. */
  setUpAgain(): void {
    this.#rewind()
    this.#tracker = null
    this.#enter()
  }

  /** @param isEncoded see `SessionMachine.query` */
  query(message: Message, wallMs: number, seedOf: () => number, isEncoded = false): unknown {
    this.#rewind()
    const tracker = this.#enter()
    this.#behaviour.checkQuery(message[0])
    const turn = { wallMs, seedOf, alarms: new Alarms(tracker.root as Root), published: null, tracker, isEncoded }
    return resultOf(tracker.read('query', () => this.#behaviour.call(message, turn)))
  }

  snapshot(): ChangeSnapshot {
    this.#rewind()
    this.#dropDefaults()
    return { format: 2, chunks: chunksOf(this.#root, this.#flattening), wallMs: this.wallMs }
  }

  #conversion(convert: (state: Fields) => Fields): Changes {
    // Only a tracker sees the state through its shadows.
    const tracker = new Tracker(this.#containers, this.#root, this.#behaviour.title)
    const root = tracker.root as Root
    this.#fillInDefaults()
    const saved = tracker.read('query', () => valueOfTokens(tokensOf(root.state)) as Fields)
    this.#dropDefaults()
    return tracker.write(() => {
      const converted = convert(saved)
      // The initial state fills in the fields that the conversion has left out.
      for (const field of Object.keys(root.state)) root.declared.delete(field)
      root.state = converted
    })!
  }

  /** Applies all proposed entries tentatively. @returns the time for the next one, which never goes back */
  #advance(term: number, nowMs: number): number {
    if (this.#proposed[0]?.effect[0] !== term) this.#abandon()
    if (this.#layers < this.#proposed.length) this.#dropDefaults()
    for (; this.#layers < this.#proposed.length; this.#layers++) {
      const proposed = this.#proposed[this.#layers]!
      proposed.layer = this.#applyTentatively(proposed.effect[2])
    }
    return Math.max(nowMs, this.#proposed.at(-1)?.effect[1] ?? this.wallMs)
  }

  #applyTentatively(changes: readonly Changes[]): Layer {
    const containers = this.#containers
    const layer = new Layer()
    containers.layer = layer
    for (const one of changes) applyChanges(containers, this.#root, one)
    containers.layer = null
    return layer
  }

  /** Returns to the committed state. */
  #rewind(): void {
    if (this.#layers > 0) this.#dropDefaults()
    while (this.#layers > 0) {
      const proposed = this.#proposed[--this.#layers]!
      this.#containers.undo(proposed.layer!)
      proposed.layer = null
    }
  }

  #abandon(): void {
    this.#rewind()
    if (this.#proposed.length > 0) this.#proposed = []
  }

  /** Makes the handlers ready for the present state. */
  #enter(): Tracker {
    this.#fillInDefaults()
    return this.#tracker?.isCurrent === true ? this.#tracker : this.#setUp()
  }

  #setUp(): Tracker {
    this.#tracker = null
    const tracker = new Tracker(this.#containers, this.#root, this.#behaviour.title)
    const stateOf = (initial: Fields): object => {
      this.#initial ??= initial
      this.#fillInDefaults()
      return (tracker.root as Root).state
    }
    tracker.read('setup', () => this.#behaviour.setUp(stateOf, true))
    this.#tracker = tracker
    return tracker
  }

  #fillInDefaults(): void {
    if (this.#initial !== null && this.#defaults === null) this.#addDefaults(this.#initial)
  }

  #addDefaults(initial: Fields): void {
    const tracker = new Tracker(this.#containers, this.#root, this.#behaviour.title)
    const root = tracker.root as Root
    const changes = tracker.write(() => {
      for (const [field, value] of Object.entries(initial)) {
        if (root.declared.has(field)) continue
        root.declared.add(field)
        if (!Object.hasOwn(root.state, field)) root.state[field] = value
      }
    })
    // Trees become part of the state, but these are still to be logged.
    if (changes !== null)
      this.#defaults = { changes, layer: this.#applyTentatively([changes[2] ? (copyOf(changes) as Changes) : changes]) }
    else if (this.#layers === 0) this.#initial = null
  }

  #dropDefaults(): void {
    if (this.#defaults !== null) this.#containers.undo(this.#defaults.layer)
    this.#defaults = null
  }
}
