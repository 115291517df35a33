import { type Clock, hash32, InvalidOptionError, type Logger } from '@troupe/core'
import { isReplied, NewerFormatError, roleOf } from '@troupe/core/internal/kernel'
import type { RaftMachine } from '../../consensus/raft/raft.ts'
import { RUNNER, type Runner } from '../../consensus/raft/runner.ts'
import { PEEK } from '../../consensus/raft/sessions.ts'
import { VERSIONS, type VersionChange } from '../../consensus/raft/state-version.ts'
import { Feeds, type Publication } from '../outputs/feeds.ts'
import { copyOf } from '../state/copies.ts'
import { valueOfChunks } from '../state/graph.ts'
import { type Activation, activationOf, rootOf } from './activation.ts'
import { Behaviour, type Fields, type Message } from './behaviour.ts'
import { type Call, CallLog } from './call-log.ts'
import { ChangeLog, type Effect, type Occasion, type Root } from './change-log.ts'
import type { FailedAlarm } from './due-alarms.ts'
import { GroupTime } from './group-time.ts'
import { type ActorSnapshot, type CallSnapshot, isActorSnapshot, type Program } from './program.ts'
import type { Replicated } from './replicated.ts'
import { WITH_ID } from './request-ids.ts'
import { Versions } from './versions.ts'

/** A state with more fields is a dictionary, and is compared as a whole. */
const MAX_FIELDS = 64
const FORMAT = 2

/** @param group the name of the group @throws {InvalidOptionError | InvalidStateError} and what the setup throws */
export function actorProgram(definition: Replicated<unknown>, group: string, clock: Clock, log: Logger): Program {
  const probe = new Behaviour(definition, () => clock.wall())
  probe.version = () => probe.options.version ?? 1
  // Refuses the mistakes of a setup before the group starts.
  new ChangeLog(probe, { state: {}, declared: new Set() }, 0)
  const kinds = new Map<string, 'write' | 'read' | 'status'>([['$status', 'status']])
  // Only alarms call the handlers whose names begin with `$`.
  for (const [name, handler] of probe.handlers)
    if (!name.startsWith('$')) kinds.set(name, roleOf(handler) === 'query' ? 'read' : 'write')
  if (!probe.hasState && [...kinds.values()].includes('write'))
    throw new InvalidOptionError(
      probe.title,
      'setup',
      'a function that calls ctx.state, because nothing else is saved',
      definition.replicate,
    )
  return {
    facade: { id: definition.id, kinds, outputs: probe.outputs, wrap },
    version: probe.options.version ?? 1,
    canDowngrade: probe.options.downgrade !== undefined,
    replays: false,
    machine: () => new ActorMachine(definition, group, clock, log, probe.version()),
    prepare(operation): Call {
      const [name, payload] = operation as Message
      probe.handlerOf(name)
      return [name, payload, Math.floor(clock.wall())]
    },
    describe: (operation) => `the message "${(operation as Call)[0]}"`,
    partsOf: (machine) => (machine as ActorMachine).parts,
    feedsOf: (machine) => (machine as ActorMachine).feeds,
  }
}

function wrap(name: string, payload: unknown, id?: string): Message {
  return id === undefined ? [name, payload] : [WITH_ID, [id, [name, payload]]]
}

/** A replicated actor as a state machine. Its log holds calls until an entry says that all replicas can read changes. */
class ActorMachine implements RaftMachine<Call | Effect, unknown, Message, unknown>, Runner {
  readonly feeds = new Feeds(() => this.#time.now())
  readonly #versions: Versions
  readonly #behaviour: Behaviour
  readonly #group: string
  readonly #clock: Clock
  readonly #log: Logger
  readonly #seedOfQuery = (): number => hash32(`${this.#clock.now()}`)
  #time: GroupTime
  #format: CallLog | ChangeLog
  /** The snapshot of a group that has had no write. Its queries use a `ChangeLog`, but its first write may still be a call. */
  #unused: CallSnapshot | null = null

  constructor(definition: Replicated<unknown>, group: string, clock: Clock, log: Logger, version: number) {
    this.#time = new GroupTime(clock)
    const behaviour = new Behaviour(definition, () => this.#time.now())
    this.#behaviour = behaviour
    this.#group = group
    this.#clock = clock
    this.#log = log
    behaviour.version = () => version
    const first = new CallLog(behaviour, group, null)
    this.#format = first
    this.restore({ ...first.snapshot(), initial: first.initial })
    this.#versions = new Versions({
      options: () => behaviour.options,
      relabel: () => this.#setUpAgain(),
      convert: (convert) => this.#convert((state) => behaviour.fieldsOf(convert(state), 'the converted state')),
    })
    behaviour.version = () => this.#versions.current
  }

  get [VERSIONS](): Versions {
    return this.#versions
  }

  get [RUNNER](): Runner {
    return this
  }

  /** The parts of the state that replicas compare; null if they only apply changes. */
  get parts(): readonly (readonly [string, unknown])[] | null {
    if (this.#format instanceof ChangeLog) return null
    const { state } = this.#format
    const fields = Object.entries(state)
    return fields.length > MAX_FIELDS ? [['state', state]] : fields.map(([name, value]) => [`field "${name}"`, value])
  }

  apply(entry: Call | Effect): unknown {
    const format = this.#inUse()
    return format instanceof ChangeLog
      ? this.#applyEffect(format, entry as Effect)
      : this.#applyCall(format, entry as Call)
  }

  #applyEffect(format: ChangeLog, effect: Effect): unknown {
    const [term, wallMs, , , , published] = effect
    this.#time.reached(wallMs)
    if (published !== undefined) this.feeds.add(published, term, wallMs)
    return format.apply(effect)
  }

  #applyCall(format: CallLog, call: Call): unknown {
    const published: Publication[] = []
    try {
      return format.apply(call, published)
    } finally {
      this.#time.reached(format.wallMs)
      this.feeds.add(published, null, format.wallMs)
    }
  }

  #inUse(): CallLog | ChangeLog {
    if (this.#unused !== null) this.#format = new CallLog(this.#behaviour, this.#group, this.#unused)
    this.#unused = null
    return this.#format
  }

  query(message: Message, isEncoded = false): unknown {
    const format = this.#format
    const wallMs = Math.max(format.wallMs, this.#time.now())
    return format instanceof ChangeLog
      ? format.query(message, wallMs, this.#seedOfQuery, isEncoded)
      : format.query(message, wallMs, this.#seedOfQuery)
  }

  [PEEK](message: Message): unknown {
    return this.query(message, true)
  }

  /** A write that throws has the checksum 0, so this finds a replica that alone cannot apply one. */
  checksum(): number {
    return 1
  }

  snapshot(): ActorSnapshot {
    const snapshot = this.#unused ?? this.#format.snapshot()
    return 'format' in snapshot ? { ...snapshot, feeds: this.feeds.saved(this.#behaviour.outputs) } : snapshot
  }

  restore(snapshot: unknown): void {
    if (!isActorSnapshot(snapshot))
      throw new InvalidOptionError(
        'replicaGroup',
        'name',
        'new, because a state machine has stored this group',
        this.#group,
      )
    const behaviour = this.#behaviour
    this.#unused = null
    this.#time = new GroupTime(this.#clock)
    if (snapshot.wallMs > 0) this.#time.reached(snapshot.wallMs)
    if ('format' in snapshot) {
      this.feeds.restore(snapshot.feeds)
      if (snapshot.format > FORMAT) throw new NewerFormatError(behaviour.title, snapshot.format, FORMAT)
      this.#format = new ChangeLog(behaviour, valueOfChunks(snapshot.chunks) as Root, snapshot.wallMs)
    } else if (snapshot.initial !== undefined) {
      this.#unused = snapshot
      this.#format = new ChangeLog(
        behaviour,
        { state: valueOfChunks(snapshot.initial) as Fields, declared: new Set() },
        0,
      )
    } else this.#format = new CallLog(behaviour, this.#group, snapshot)
  }

  // The runner

  get isActive(): boolean {
    return this.#format instanceof ChangeLog && this.#unused === null
  }

  activation(maxBytes: number): Activation {
    return activationOf(this.snapshot() as CallSnapshot, maxBytes)
  }

  activate(activation: Activation): void {
    if (this.isActive) return
    const own = this.snapshot() as CallSnapshot
    this.#unused = null
    this.feeds.restore()
    this.#format = new ChangeLog(this.#behaviour, rootOf(activation, own), own.wallMs)
  }

  run(message: Message, term: number, index: number): Effect {
    return (this.#format as ChangeLog).run(message, this.#occasionOf(term, index), (name, error) => {
      if (!isReplied(error))
        this.#log.error(`replica group "${this.#group}" has failed at "${name}", which has no effect`, error)
    })
  }

  get idleMs(): number {
    const format = this.#format
    const isDeclaring = this.#behaviour.declarations.size > 0
    if (format instanceof CallLog) return isDeclaring ? 0 : Number.POSITIVE_INFINITY
    const { dueMs } = format
    return dueMs === Number.POSITIVE_INFINITY ? dueMs : dueMs - this.#time.now()
  }

  runDue(term: number, index: number, maxBytes: number): Effect | undefined {
    const occasion = this.#occasionOf(term, index)
    return (this.#format as ChangeLog).runAlarm(occasion, maxBytes, (failed) => this.#logAlarm(failed))
  }

  #occasionOf(term: number, index: number): Occasion {
    const nowMs = this.#time.now()
    this.#time.warnIfAhead(nowMs, this.#group, this.#log)
    return { term, nowMs, seedOf: () => hash32(`${this.#group} ${nowMs} ${index}`) }
  }

  /** An alarm may fail each second until its code is fixed, so only attempts 1, 2, 4 and so on are logged. */
  #logAlarm({ name, error, failures, isRetried }: FailedAlarm): void {
    if (isRetried && !Number.isInteger(Math.log2(failures))) return
    const outlook = isRetried ? 'retrying' : 'giving up'
    this.#log.error(
      `the alarm "${name}" of replica group "${this.#group}" has failed (attempt ${failures}); ${outlook}`,
      error,
    )
  }

  runConversion(change: VersionChange, term: number): Effect | undefined {
    const convert = this.#versions.conversionOf(change)
    if (convert === undefined) return undefined
    const checked = (state: Fields): Fields => this.#behaviour.fieldsOf(convert(state), 'the converted state')
    return (this.#format as ChangeLog).runConversion(term, this.#time.now(), checked)
  }

  proposed(effect: Effect): void {
    ;(this.#format as ChangeLog).proposed(effect)
  }

  isNext(effect: Effect): boolean {
    return this.#format instanceof ChangeLog && this.#format.isNext(effect)
  }

  // Versions

  #convert(convert: (state: Fields) => Fields): void {
    const format = this.#inUse()
    if (format instanceof ChangeLog) return void format.convert(convert)
    const snapshot = format.snapshot()
    this.restore({ ...snapshot, state: copyOf(convert(copyOf(snapshot.state) as Fields)) })
  }

  #setUpAgain(): void {
    const format = this.#format
    if (format instanceof ChangeLog) format.setUpAgain()
    else this.restore(format.snapshot())
  }
}
