import { type Clock, hash32, InvalidOptionError, type Random, SeededRandom } from '@troupe/core'
import { checkOptions, type Handler, handlerOf, lostClassIn, roleOf } from '@troupe/core/internal'
import type { RaftMachine } from '../../consensus/raft/raft.ts'
import { VERSIONS } from '../../consensus/raft/state-version.ts'
import { type ActorSnapshot, copyOf, isActorSnapshot, type Program } from './program.ts'
import type { Replicated, ReplicatedContext } from './replicated.ts'
import { VERSION_CHECKS, type VersionOptions, Versions } from './versions.ts'

type Message = readonly [name: string, payload: unknown]
/** A write in the log. */
type Stamped = readonly [name: string, payload: unknown, wallMs: number]
type Fields = Record<string, unknown>

/** A state with more fields is a dictionary, and is compared as a whole. */
const MAX_FIELDS = 64
const SYNCHRONOUS =
  'synchronous, because each replica runs it; do I/O in the actor that asks the group, and send the result in the payload'

/** @param group the name of the group @throws {InvalidOptionError | NotSerializableError} and what the setup throws */
export function actorProgram(
  definition: Replicated<unknown>,
  group: string,
  clock: Clock,
  warn: (text: string) => void,
): Program {
  const machine = (): ActorMachine => new ActorMachine(definition, group, clock)
  const probe = machine()
  const kinds = new Map<string, 'write' | 'read' | 'status'>([['$status', 'status']])
  for (const [name, handler] of probe.handlers) kinds.set(name, roleOf(handler) === 'query' ? 'read' : 'write')
  if (!probe.hasState && [...kinds.values()].includes('write'))
    warn(`replica group "${group}" does not call ctx.state, so a restart loses its writes; keep the state in ctx.state`)
  const warnOfClass = classWarningOf(group, warn)
  return {
    facade: { id: definition.id, kinds, wrap: (name, payload): Message => [name, payload] },
    version: probe.options.version ?? 1,
    canDowngrade: probe.options.downgrade !== undefined,
    machine,
    prepare(operation): Stamped {
      const [name, payload] = operation as Message
      probe.handlerOf(name)
      return [name, payload, Math.floor(clock.wall())]
    },
    describe: (operation) => `the message "${(operation as Stamped)[0]}"`,
    partsOf(machine) {
      const { state } = machine.snapshot() as ActorSnapshot
      // The comparison reads only small states, and within a budget, which also bounds the cost of this check.
      warnOfClass(state)
      const fields = Object.entries(state)
      return fields.length > MAX_FIELDS ? [['state', state]] : fields.map(([name, value]) => [`field "${name}"`, value])
    },
  }
}

/** Makes a function that warns of the first instance of a class that it finds in a state. */
function classWarningOf(group: string, warn: (text: string) => void): (state: Fields) => void {
  let hasWarned = false
  return (state) => {
    const name = hasWarned ? null : lostClassIn(state)
    if (name === null) return
    hasWarned = true
    warn(
      `the state of replica group "${group}" contains an instance of ${name}, which loses its methods in a restart or on a new replica; store plain data only`,
    )
  }
}

/** Runs the handlers of a replicated actor as a state machine. */
class ActorMachine implements RaftMachine<Stamped, unknown, Message, unknown> {
  handlers: ReadonlyMap<string, Handler> = new Map()
  options: VersionOptions<unknown> = {}
  /** Whether the setup calls `ctx.state`. */
  hasState = false
  readonly #versions: Versions | null = null
  readonly #definition: Replicated<unknown>
  readonly #title: string
  readonly #group: string
  readonly #clock: Clock
  /** The object that the setup has returned, for handlers that use `this`. */
  #self: object = {}
  #state: Fields = {}
  #initialFields: readonly string[] = []
  /** The time of the last write; 0 before the first. */
  #wallMs = 0
  /** Rises with each write, so that no two writes draw the same numbers. */
  #seed = 0
  /** The generator of the running handler, from its first draw. */
  #random: Random | null = null
  #isQuerying = false

  constructor(definition: Replicated<unknown>, group: string, clock: Clock) {
    this.#definition = definition
    this.#title = `replicated "${definition.id}"`
    this.#group = group
    this.#clock = clock
    this.#setUp({}, [])
    this.#versions = new Versions({
      options: () => this.options,
      relabel: () => this.restore(this.snapshot()),
      read: () => this.#state,
      write: (state) => this.restore({ ...this.snapshot(), state: this.#fieldsOf(state, 'the converted state') }),
    })
    // The first setup has read `ctx.version` before it was known.
    if (this.#versions.code > 1) this.#setUp({}, [])
  }

  get [VERSIONS](): Versions {
    return this.#versions!
  }

  apply([name, payload, wallMs]: Stamped): unknown {
    this.#seed = this.#wallMs === 0 ? hash32(`${this.#group} ${wallMs}`) : (this.#seed + 1) >>> 0
    this.#wallMs = Math.max(this.#wallMs, wallMs, 1)
    return this.#run(name, payload)
  }

  query([name, payload]: Message): unknown {
    // A node with other code may take a write for a query.
    if (roleOf(this.handlerOf(name)) !== 'query')
      throw new InvalidOptionError(this.#title, name, 'a query on all nodes, or on none', name)
    this.#isQuerying = true
    try {
      return this.#run(name, payload)
    } finally {
      this.#isQuerying = false
    }
  }

  /** A write that throws has the checksum 0, so this finds a replica on which a handler alone throws. */
  checksum(): number {
    return 1
  }

  /** Raft encodes it before the next write, so it needs no copy. */
  snapshot(): ActorSnapshot {
    const state = this.#state
    const deleted = this.#initialFields.filter((field) => !Object.hasOwn(state, field))
    return { state, deleted, wallMs: this.#wallMs, seed: this.#seed }
  }

  restore(snapshot: unknown): void {
    if (!isActorSnapshot(snapshot))
      throw new InvalidOptionError(
        'replicaGroup',
        'name',
        'new, because a state machine has stored this group',
        this.#group,
      )
    const { state, deleted, wallMs, seed } = snapshot
    try {
      this.#setUp(state, deleted)
    } finally {
      this.#wallMs = wallMs
      this.#seed = seed
      this.#random = null
    }
  }

  /** @throws {InvalidOptionError} */
  handlerOf(name: string): Handler {
    const handler = this.handlers.get(name)
    if (handler !== undefined) return handler
    throw new InvalidOptionError(
      this.#title,
      'message',
      'handled by all replicas, so update them before you send it',
      name,
    )
  }

  #run(name: string, payload: unknown): unknown {
    try {
      const result = this.handlerOf(name).call(this.#self, payload)
      if (!(result instanceof Promise)) return copyOf(result)
      // The error below reports the mistake. An unhandled rejection would end the process of each replica.
      result.catch(() => {})
      throw new InvalidOptionError(this.#title, name, SYNCHRONOUS, result)
    } finally {
      this.#random = null
    }
  }

  /** Runs the setup again for each loaded state, because handlers may hold parts of the state that they were made for. */
  #setUp(saved: Fields, deleted: readonly string[]): void {
    // The defaults of new fields must be the same on all replicas, whenever each one loads.
    this.#wallMs = 0
    this.#seed = 0
    this.#state = saved
    let mayDeclare = true
    const state = <S extends object>(initial: S, options: VersionOptions<S> = {}): S => {
      if (!mayDeclare) throw new InvalidOptionError(this.#title, 'ctx.state', 'called once, in the setup', initial)
      mayDeclare = false
      this.hasState = true
      checkOptions(`ctx.state of ${this.#title}`, options, VERSION_CHECKS)
      this.options = options as VersionOptions<unknown>
      const defaults = copyOf(this.#fieldsOf(initial, 'initial')) as Fields
      this.#initialFields = Object.keys(defaults)
      for (const field of deleted) delete defaults[field]
      this.#state = { ...defaults, ...saved }
      return this.#state as S
    }
    this.#self = this.#definition.replicate(this.#contextWith(state))
    mayDeclare = false
    this.#random = null
    this.handlers = handlersOf(this.#self, this.#title)
  }

  #fieldsOf(state: unknown, option: string): Fields {
    const isPlain = typeof state === 'object' && state !== null && !(Symbol.iterator in state)
    const name = lostClassIn(state)
    if (isPlain && name === null) return state as Fields
    const expected = `an object of plain data, ${name === null ? 'such as { items: [] }' : `without an instance of ${name}`}`
    throw new InvalidOptionError(`ctx.state of ${this.#title}`, option, expected, state)
  }

  #contextWith(state: ReplicatedContext['state']): ReplicatedContext {
    const time = (): number =>
      this.#isQuerying ? Math.max(this.#wallMs, Math.floor(this.#clock.wall())) : this.#wallMs
    const random = (): Random => {
      this.#random ??= new SeededRandom(this.#isQuerying ? hash32(`${this.#clock.now()}`, this.#seed) : this.#seed)
      return this.#random
    }
    const version = (): number => this.#versions?.current ?? 1
    return {
      state,
      get version() {
        return version()
      },
      clock: { now: time, wall: time },
      random: {
        next: () => random().next(),
        below: (bound) => random().below(bound),
        stream: (name) => random().stream(name),
      },
    }
  }
}

/** Lists the messages of an object, with those of its class. @throws {InvalidOptionError} */
function handlersOf(self: object, title: string): ReadonlyMap<string, Handler> {
  if (typeof self !== 'object' || self === null || self instanceof Promise)
    throw new InvalidOptionError(title, 'setup', 'a synchronous function that returns the handlers', self)
  const handlers = new Map<string, Handler>()
  for (let owner: object | null = self; owner !== null; owner = Object.getPrototypeOf(owner))
    for (const name of Object.getOwnPropertyNames(owner)) {
      const handler = handlerOf(self, name)
      if (handler === undefined) continue
      if (name.startsWith('$')) throw new InvalidOptionError(title, name, 'named without a leading "$"', name)
      if (handler.constructor.name === 'AsyncFunction' || roleOf(handler) === 'job')
        throw new InvalidOptionError(title, name, SYNCHRONOUS, handler)
      handlers.set(name, handler)
    }
  return handlers
}
