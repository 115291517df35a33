import type { Discovery } from './cluster/discovery/discovery.ts'
import {
  checkMembershipOptions,
  HAS_STATED_SEEDS,
  type MembershipSettings,
  majorityOfSeeds,
  type TableMembershipOptions,
} from './cluster/membership/options.ts'
import { describe, InvalidOptionError } from './host/errors.ts'
import { realRuntime } from './host/host.ts'
import { checkOptions, defined, is, type OptionCheck, requireOptions } from './host/options.ts'
import type { Runtime } from './host/runtime.ts'
import { isSupervision } from './kernel/actor/actor.ts'
import type { FieldLogger, LogSink } from './kernel/actor/logger.ts'
import { resumeAfterWork } from './kernel/supervision/strategies.ts'
import type { Supervision } from './kernel/supervision/supervision.ts'
import type { Admit } from './network/clients/admission.ts'
import { type Exposure, type Rules, rulesOf } from './network/clients/exposure.ts'
import type { ClientRate } from './network/clients/rate-limit.ts'
import { MIN_SECRET_BYTES } from './network/handshake/proofs.ts'
import { OpenListenerError } from './network/transport/link-errors.ts'
import type { Transport } from './network/transport/transport.ts'
import { MIN_LIMIT_BYTES } from './network/wire/dialect.ts'
import { MAX_MESSAGE_BYTES } from './network/wire/envelopes.ts'
import type { Interceptor } from './system/interceptor.ts'
import type { MessagePassing } from './system/message-hooks.ts'

/** Options of {@link createSystem}. Only `name` is needed. */
export interface CreateSystemOptions {
  /** The name in logs, events and refusals. It need not be unique. */
  readonly name: string
  /** Connects the system with other nodes. Default: none, and no other nodes. */
  readonly transport?: Transport
  /** Nodes of different clusters refuse each other. Default `default`. */
  readonly cluster?: string
  /**
   * The shared secret of the nodes of a cluster: text or bytes, at least 16 bytes, preferably random. Two nodes prove that they
   * know it before they accept anything else from each other. Without a secret, anybody who can connect is accepted. To change
   * it node by node, give several: this node proves the first when it dials, and accepts each of them. It authenticates, and
   * does not encrypt. A node with a secret and a node without one reject each other. Default none.
   */
  readonly secret?: string | Uint8Array | readonly (string | Uint8Array)[]
  /**
   * The secret for clients, which give it as their own `secret`. A node that proves it is refused, so it may be in the source of
   * a page. Each of several is accepted. It requires `secret`. Default: none, and clients prove the `secret` unless
   * there is `admit`.
   */
  readonly clientSecret?: string | Uint8Array | readonly (string | Uint8Array)[]
  /**
   * The role of this system. A `client`, such as a browser tab, reaches only actors that nodes `expose`, and refs that it gets in
   * messages. It can host actors, but others cannot find them. The role alone protects from mistakes; a `clientSecret` protects
   * from strangers. Default `node`.
   */
  readonly role?: 'node' | 'client'
  /**
   * The protocols whose registered actors clients can find. `exposed` and `entitiesOf` add rules. With `admit`, each entry needs
   * rules, and a client reaches only what they list, also through a ref that it has received. Default none.
   */
  readonly expose?: readonly Exposure[]
  /**
   * Decides on each connection of a client, and returns its `ctx.caller`; null refuses it. Clients then need no secret, unless there
   * is a `clientSecret`. Default: none, and clients have no caller.
   */
  readonly admit?: Admit
  /**
   * The credential of a client, for `admit`. A function is called before each connection. If the function fails or takes over 30 s,
   * the client retries. Default none.
   */
  readonly token?: string | (() => string | undefined | Promise<string | undefined>)
  /**
   * The rate limit of each caller on this node, or without `admit` of each client. Default: 100 messages per second and bursts of
   * 500 with `admit`, and otherwise false.
   */
  readonly clientRate?: ClientRate | false
  /**
   * The errors whose texts reach clients. With `replied` a client gets only what a handler has replied on purpose, as with
   * `ctx.replyError`. Any other error reaches it as the code `INTERNAL` and an id that the log has too. Default `replied`.
   */
  readonly clientErrors?: 'replied' | 'all'
  /**
   * Addresses to connect to, in the background, until each answers. Or a discovery that looks them up repeatedly: `staticSeeds`,
   * `memorySeeds`, those of `@troupe/core/node-cluster`, or your own. With `membership` the lowest address found begins the
   * cluster. Without it, this node dials these addresses only. Default none.
   */
  readonly seeds?: readonly string[] | Discovery
  /**
   * The period of lookups by a discovery, in ms. It is ten times as long once this node is up or, without `membership`,
   * connected. Default 1,000.
   */
  readonly lookupPeriodMs?: number
  /**
   * Connects to all nodes that can be reached from the seeds, and keeps a list of members. A member is down when many nodes have
   * lost it, and not this one alone. Use the same value on all nodes of a cluster. Default false.
   */
  readonly membership?: boolean | TableMembershipOptions
  /** Provides time, random numbers and ids. Default: those of the host. */
  readonly runtime?: Runtime
  /**
   * Gets the log lines: a function, or a logger of pino. Default, and with `true`: warnings and errors go to standard error.
   * `false`: no log.
   */
  readonly log?: LogSink | FieldLogger | boolean
  /**
   * Supervises actors that are spawned without `supervise`, for example with `alwaysRestart`. Actors of this library have their
   * own. Default: an actor resumes with its state after a failed handler, timer, pipe or task, and restarts after any other failure.
   */
  readonly supervise?: Supervision
  /**
   * Detects actors that wait for one another (event `ask-cycle`), for a few ns per ask of a handler. Default true. An ask is
   * tracked only if it uses `ctx.ask` or precedes the handler's first await. False positives are possible if a handler does not
   * await its ask, or if an interleaved handler asks after its first await.
   */
  readonly diagnostics?: boolean
  /** The timeout of an ask, in ms. Default 5,000, which is longer than any pause of a healthy node. */
  readonly askTimeoutMs?: number
  /** The time limit for an actor to stop in order, in ms. The whole system has five times as long, beside its waits for open work. Default 5,000. */
  readonly stopTimeoutMs?: number
  /** How long a connection can be lost before its node counts as down, in ms. Default 10,000. */
  readonly disconnectGraceMs?: number
  /**
   * The same for a client, in ms. Browsers delay hidden tabs, and phones suspend them. Default 60,000.
   */
  readonly clientGraceMs?: number
  /**
   * The maximum size of a client's message, in bytes, 256 KiB to 16 MiB. Decoding blocks the node, for seconds with 16 MiB.
   * Default 1 MiB.
   */
  readonly clientMessageBytes?: number
  /**
   * The maximum memory of this node for all clients together, in bytes: messages and answers that they have not received, pieces
   * of large messages, watches at 200 bytes each, and 10 KiB for each client with a lost connection. Above it, the clients that
   * use most count as down. The same limit applies to messages of clients that wait for actors; more become dead letters.
   * Default 256 MiB.
   */
  readonly clientMemoryBytes?: number
  /** The period of heartbeats on a silent connection, in ms. After four silent periods it counts as lost. Default 1,000. */
  readonly heartbeatMs?: number
  /** The time limit of a handshake between two nodes, in ms. Default 5,000. */
  readonly handshakeTimeoutMs?: number
  /**
   * The maximum number of accepted links with an incomplete handshake. One more closes the oldest link of the address that has
   * most of them. Default 256.
   */
  readonly maxPendingHandshakes?: number
  /**
   * The first wait between attempts to reconnect, in ms. It doubles up to 10,000, with jitter, and starts again once a link has
   * lasted for 10 s. Default 100.
   */
  readonly reconnectMinMs?: number
  /**
   * How payloads and answers pass between actors of this node. `frozen`, for development, freezes them. `encoded`, for tests,
   * encodes them, so that a message that works here works between nodes. Messages that an actor sends itself through its context
   * (timers, notices, results of pipes) pass unchanged. Default `by-reference`.
   */
  readonly messages?: MessagePassing
  /** Interceptors for the messages of this node, in this order. Default none, which costs nothing. */
  readonly interceptors?: readonly Interceptor[]
  /**
   * Lets setups, handlers, jobs, steps and timers see the asynchronous context around this call, such as the values of an
   * `AsyncLocalStorage`. Use it for msw's `boundary`, MikroORM and test runners, and never for a system that a request starts.
   * Default false: they start in an empty context.
   */
  readonly inheritContext?: boolean
  /** A turn that blocks the process for longer is reported as `slow-turn`, in ms. Default 50. */
  readonly slowTurnMs?: number
  /**
   * A handler whose promise is pending for longer is reported as `stuck-handler`, in ms. Default 20,000. The event can be up to
   * 25 % late. Stashed messages do not count as pending.
   */
  readonly stuckHandlerMs?: number
  /** The time limit for the tasks of each phase of the stop, in ms. Default 5,000. */
  readonly stopPhaseTimeoutMs?: number
  /**
   * Stops the system at SIGTERM and SIGINT, or at the given signals, and then ends the process. The status is 0 if all ended in
   * order, and 1 if an actor was killed or a task failed. Another signal after half a second ends the process immediately with status 1. With several
   * such systems the process ends after all have stopped.
   *
   * By default, a SIGTERM that nobody else handles stops the system, and then ends the process by that signal. False turns that off.
   */
  readonly stopOnSignals?: boolean | readonly string[]
  /**
   * Stops this node and ends the process when the node is marked as down in its cluster. The status is 1, so that a process
   * manager starts it again. Other systems of the process stop first. Used with `membership`. Default false:
   * the node then rejoins as a new member.
   */
  readonly exitWhenDown?: boolean
}

/** Options without a default. */
type Optional = 'transport' | 'log' | 'admit' | 'token'

/** The options with all defaults. */
export type Settings = Required<
  Omit<CreateSystemOptions, Optional | 'secret' | 'clientSecret' | 'stopOnSignals' | 'membership' | 'seeds'>
> &
  Pick<CreateSystemOptions, Optional> & {
    readonly exposeRules: ReadonlyMap<string, Rules | null>
    /** The listed addresses. */
    readonly seeds: readonly string[]
    /** Looks up addresses, if they are not listed. */
    readonly discovery: Discovery | null
    readonly secrets: readonly Uint8Array[]
    readonly clientSecrets: readonly Uint8Array[]
    /** Null for the default. */
    readonly stopOnSignals: readonly string[] | null
    readonly membership: MembershipSettings | null
  }

/** The signals of process supervisors and of Ctrl-C. */
const STOP_SIGNALS: readonly string[] = ['SIGTERM', 'SIGINT']
/** All signals that ask a process to end. A process cannot listen to SIGKILL and SIGSTOP. */
const ENDING_SIGNALS = [...STOP_SIGNALS, 'SIGHUP', 'SIGQUIT', 'SIGBREAK', 'SIGUSR1', 'SIGUSR2', 'SIGABRT', 'SIGPWR']

function seedsOrDiscovery(value: unknown): string | null {
  if (Array.isArray(value) && value.every((seed) => typeof seed === 'string' && seed !== '')) return null
  const discovery = is.objectWith('a discovery object with a lookup method', 'lookup')(value)
  if (discovery === null) return null
  return `an array of non-empty addresses (a node that does not listen has no address), or ${discovery}`
}

/** Checks the option `log`. */
function isLog(value: unknown): string | null {
  if (typeof value === 'boolean' || typeof value === 'function') return null
  if (is.objectWith('', 'debug', 'info', 'warn', 'error')(value) === null) return null
  return 'true, false, a function (level, path, message, data), or a logger such as pino'
}

const REQUIRED = { name: is.string }
/** Made once, because a process may have thousands of systems. */
const KNOWN = {
  ...REQUIRED,
  transport: is.objectWith('a transport', 'listen', 'dial', 'close'),
  cluster: is.string,
  // Checked in `secretsOf`: a message of `checkOptions` would show the value.
  secret: is.anything,
  clientSecret: is.anything,
  role: is.oneOf('node', 'client'),
  expose: listOf('protocols', (value) =>
    typeof (value as { id?: unknown } | null)?.id === 'string' ? null : 'a protocol',
  ),
  admit: is.function,
  token: (value: unknown) =>
    typeof value === 'string' || typeof value === 'function' ? null : 'a string or a function',
  clientRate: (value: unknown) =>
    value === false || is.object(value) === null ? null : '{ perSecond, burst } or false',
  clientErrors: is.oneOf('replied', 'all'),
  seeds: seedsOrDiscovery,
  lookupPeriodMs: is.number(1),
  membership: (value: unknown) =>
    typeof value === 'boolean' || is.object(value) === null ? null : 'true, false or an options object',
  runtime: is.object,
  log: isLog,
  diagnostics: is.boolean,
  askTimeoutMs: is.number(1),
  stopTimeoutMs: is.number(0),
  supervise: isSupervision,
  disconnectGraceMs: is.number(0),
  clientGraceMs: is.number(0),
  clientMemoryBytes: is.integer(1),
  clientMessageBytes: is.integer(MIN_LIMIT_BYTES, MAX_MESSAGE_BYTES),
  heartbeatMs: is.number(1),
  handshakeTimeoutMs: is.number(1),
  maxPendingHandshakes: is.integer(1),
  reconnectMinMs: is.number(1),
  messages: is.oneOf('by-reference', 'frozen', 'encoded'),
  interceptors: listOf('interceptors', is.object),
  inheritContext: is.boolean,
  slowTurnMs: is.number(1, Number.POSITIVE_INFINITY),
  stuckHandlerMs: is.number(1, Number.POSITIVE_INFINITY),
  stopPhaseTimeoutMs: is.number(0),
  stopOnSignals: (value: unknown) =>
    typeof value === 'boolean'
      ? null
      : listOf(`signals (${ENDING_SIGNALS.join(', ')})`, is.oneOf(...ENDING_SIGNALS))(value),
  exitWhenDown: is.boolean,
}

/** @throws {UnknownOptionError | InvalidOptionError} */
export function checkSystemOptions(options: CreateSystemOptions): Settings {
  checkOptions('createSystem', options, KNOWN)
  requireOptions('createSystem', { name: options?.name }, REQUIRED)
  const runtime = options.runtime ?? realRuntime()
  const { stopOnSignals = null, exitWhenDown = false, membership = false } = options
  if (stopOnSignals && runtime.signals === undefined) {
    const where = 'omitted in a browser, which has no signals'
    throw new InvalidOptionError('createSystem', 'stopOnSignals', where, stopOnSignals)
  }
  if (exitWhenDown && membership === false)
    throw new InvalidOptionError('createSystem', 'exitWhenDown', 'used together with "membership"', exitWhenDown)
  if (exitWhenDown && runtime.signals?.exit === undefined) {
    const where = 'omitted when the runtime cannot exit the process'
    throw new InvalidOptionError('createSystem', 'exitWhenDown', where, exitWhenDown)
  }
  const { secret, clientSecret: _clientSecret, seeds = [], ...rest } = options
  if (membership !== false && options.role === 'client')
    throw new InvalidOptionError(
      'createSystem',
      'membership',
      'omitted on a client, which cannot be a cluster member',
      membership,
    )
  const { admit, token, clientRate, expose = [] } = options
  if (token !== undefined && options.role !== 'client')
    throw new InvalidOptionError('createSystem', 'token', "used together with role: 'client'", '...')
  if (clientRate) requireOptions('clientRate', clientRate, { perSecond: is.number(0.001), burst: is.integer(1) })
  const listed = 'lookup' in seeds ? [] : seeds
  const seedMajority = listed.length > 0 ? majorityOfSeeds(listed) : null
  const foundingSeeds = HAS_STATED_SEEDS in options ? [...new Set(listed)] : undefined
  return {
    supervise: resumeAfterWork,
    clientErrors: 'replied',
    cluster: 'default',
    role: 'node',
    expose,
    exposeRules: rulesOf(expose, admit !== undefined),
    clientRate: admit !== undefined && { perSecond: 100, burst: 500 },
    lookupPeriodMs: 1_000,
    diagnostics: true,
    askTimeoutMs: 5_000,
    stopTimeoutMs: 5_000,
    disconnectGraceMs: 10_000,
    clientGraceMs: 60_000,
    clientMessageBytes: 1024 * 1024,
    clientMemoryBytes: 256 * 1024 * 1024,
    heartbeatMs: 1_000,
    handshakeTimeoutMs: 5_000,
    maxPendingHandshakes: 256,
    reconnectMinMs: 100,
    messages: 'by-reference',
    interceptors: [],
    inheritContext: false,
    slowTurnMs: 50,
    stuckHandlerMs: 20_000,
    stopPhaseTimeoutMs: 5_000,
    ...defined(rest),
    seeds: listed,
    discovery: 'lookup' in seeds ? seeds : null,
    ...secretsOf(options),
    name: options.name,
    runtime,
    membership: membership === false ? null : checkMembershipOptions(membership, seedMajority, foundingSeeds),
    exitWhenDown,
    stopOnSignals: stopOnSignals === true ? STOP_SIGNALS : stopOnSignals === false ? [] : stopOnSignals,
  }
}

function listOf(what: string, check: OptionCheck): OptionCheck {
  return (value) => {
    if (!Array.isArray(value)) return `an array of ${what}`
    const wrong = value.findIndex((item) => check(item) !== null)
    return wrong < 0 ? null : `an array of ${what} (${describe(value[wrong])} is not valid)`
  }
}

/** The options for authentication. */
interface SecretOptions {
  readonly name: string
  readonly transport?: Transport
  readonly secret?: unknown
  readonly clientSecret?: unknown
  readonly admit?: unknown
}

/** The secrets that a node accepts of nodes and of clients. It proves the first of `secrets`. */
interface OwnSecrets {
  readonly secrets: readonly Uint8Array[]
  readonly clientSecrets: readonly Uint8Array[]
}

/**
 * Converts the options `secret` and `clientSecret` to bytes.
 *
 * @throws {InvalidOptionError} whose message does not show them
 * @throws {OpenListenerError} when the transport needs a secret and there is none
 */
function secretsOf({ name, transport, secret, clientSecret, admit }: SecretOptions): OwnSecrets {
  if (secret === undefined && clientSecret !== undefined) {
    const where = 'used together with "secret", because otherwise any client could connect as a node'
    throw new InvalidOptionError('createSystem', 'clientSecret', where, '...')
  }
  // A stranger who connects as a node would bypass `admit`.
  if (secret === undefined && (transport?.needsSecret || (transport?.isUnguarded && admit !== undefined)))
    throw new OpenListenerError(name, transport.name)
  const secrets = bytesOf('secret', secret)
  const clientSecrets = bytesOf('clientSecret', clientSecret)
  const ofNodes = new Set(secrets.map(String))
  if (clientSecrets.some((each) => ofNodes.has(String(each)))) {
    const other = 'different from "secret", which authenticates nodes'
    throw new InvalidOptionError('createSystem', 'clientSecret', other, 'the same value')
  }
  return { secrets, clientSecrets }
}

/** @param value a secret, or an array of them; undefined is none */
function bytesOf(option: string, value: unknown): readonly Uint8Array[] {
  if (value === undefined) return []
  const given = Array.isArray(value) ? (value as readonly unknown[]) : [value]
  if (given.length === 0) throw invalid(option, 'none')
  return given.map((secret) => {
    if (typeof secret !== 'string' && !isBytes(secret)) {
      throw invalid(option, `a value of type ${typeof secret}`)
    }
    // A copy, because the caller may overwrite the bytes.
    const bytes = typeof secret === 'string' ? new TextEncoder().encode(secret) : Uint8Array.from(secret)
    if (bytes.length < MIN_SECRET_BYTES) throw invalid(option, `a secret of ${bytes.length} bytes`)
    return bytes
  })
}

/** Also for a Buffer in a test environment that has a `Uint8Array` of its own. */
function isBytes(value: unknown): value is Uint8Array {
  return Object.prototype.toString.call(value) === '[object Uint8Array]'
}

function invalid(option: string, found: string): InvalidOptionError {
  const expected = `a string or bytes of at least ${MIN_SECRET_BYTES} bytes, or a non-empty array of these`
  return new InvalidOptionError('createSystem', option, expected, found)
}
