import { describe, read, textsOf } from '../host/errors.ts'
import type { Clock } from '../host/runtime.ts'
import type { Context } from '../kernel/actor/context.ts'
import type { LogLevel, LogSink } from '../kernel/actor/logger.ts'
import type { SupervisionEvent } from '../kernel/supervision/supervision.ts'

/** At most so many different mistakes of one kind are logged: another node may send any number of wrong names. */
const MAX_MISTAKES = 100

export type MistakeKind = 'connection' | 'unawaited' | 'unhandled'

/** The mistakes of a program that were logged: each is logged once, because a loop would fill the log. */
export class Mistakes {
  readonly #known = new Map<MistakeKind, Set<string>>()

  /** Whether a mistake is to be logged. Remembers it. */
  isNew(kind: MistakeKind, mistake: string): boolean {
    const known = this.#known.get(kind) ?? new Set()
    this.#known.set(kind, known)
    return known.size < MAX_MISTAKES && !known.has(mistake) && known.add(mistake).size > 0
  }
}

/** After so long without another line the next one begins a new row, in ms. Actors usually wait less for their next restart. */
const ROW_MS = 60_000
/** At most so many actors have rows of their own for each kind. The lines of all others are one row. */
const MAX_ACTORS = 100
/** So often a row begins anew with another text. Then any text continues it: each request may have one of its own. */
const MAX_TEXTS = 10
/** Longer texts all count as equal, because they are kept: they may have in them what a stranger has sent. */
const LONGEST_TEXT = 256
/** At most so many new places are logged in `ROW_MS`, because the text of a stranger can pass for one. */
const MAX_SITES = 1_000

interface Row {
  readonly text: string
  readonly texts: number
  readonly count: number
  readonly atMs: number
}

/**
 * Writes what happens to actors to the log: the 1st, 2nd, 4th, 8th line of a kind in a row, and so on. Bad requests, a full disk
 * or a lost database can cause thousands a second, of one actor or of many. The first error from each place in the code is always logged.
 */
export class ActorLog {
  readonly #clock: Clock
  readonly #sink: LogSink
  /** By kind and path, the latest one last. */
  readonly #rows = new Map<string, Map<string, Row>>()
  readonly #sites = new Set<string>()
  #sitesSinceMs = 0

  constructor(clock: Clock, sink: LogSink) {
    this.#clock = clock
    this.#sink = sink
  }

  /** Failures that end actors are a kind of their own, so that they are not lost among those that restart them. */
  failed(event: Extract<SupervisionEvent, { type: 'actor-failed' }>): void {
    const { path, protocol, message, directive, error, inSetup } = event
    const kind = directive === 'stop' || directive === 'escalate' ? 'actor-ended' : 'actor-failed'
    const subject = message === undefined ? protocol : `${protocol}, message ${describe(message)}`
    const loss = directive === 'restart' && !inSetup ? ', so its state in memory was reset' : ''
    // A thrown value may throw itself when it is read.
    this.write(kind, 'error', path, `(${subject}) failed, directive ${directive}${loss}`, textsOf(error).message, error)
  }

  /** Logs that a function of the user threw: one that the system calls, perhaps for each message. */
  threw(line: string, error: unknown): void {
    this.write(line, 'error', '/', line, textsOf(error).message, error)
  }

  /** @param text what makes it another line than the one before, such as the message of an error */
  write(kind: string, level: LogLevel, path: string, line: string, text: string, error?: unknown): void {
    const rows = this.#rows.get(kind) ?? new Map<string, Row>()
    this.#rows.set(kind, rows)
    const atMs = this.#clock.now()
    const place = placeFor(path, rows, atMs)
    const row = nextRow(rows.get(place), text.length > LONGEST_TEXT ? '' : text, atMs)
    rows.delete(place)
    rows.set(place, row)
    const { count } = row
    if (this.#isFromNewSite(error, atMs)) return void this.#sink(level, path, line, error)
    if ((count & (count - 1)) !== 0) return
    const who = place === path ? '' : ' across several actors'
    this.#sink(level, path, count === 1 ? line : `${line}, ${count} times in a row${who}`, error)
  }

  #isFromNewSite(error: unknown, atMs: number): boolean {
    const site = siteOf(error)
    if (site === undefined || this.#sites.has(site)) return false
    if (this.#sites.size >= MAX_SITES) {
      if (atMs - this.#sitesSinceMs < ROW_MS) return false
      this.#sites.clear()
    }
    if (this.#sites.size === 0) this.#sitesSinceMs = atMs
    this.#sites.add(site)
    return true
  }
}

const logs = new WeakMap<object, ActorLog>()

/**
 * Logs a warning that each request may cause: the 1st, 2nd, 4th, 8th of a kind in a row, and so on. For actors that the library
 * hosts.
 *
 * @param kind the same for all lines of a kind. Default: the line
 */
export function warnLimited(
  ctx: Pick<Context<never>, 'clock' | 'log'>,
  line: string,
  error?: unknown,
  kind: string = line,
): void {
  let log = logs.get(ctx)
  if (log === undefined) {
    log = new ActorLog(ctx.clock, (level, _path, message, data) => ctx.log[level](message, data))
    logs.set(ctx, log)
  }
  log.write(kind, 'warn', '', line, error === undefined ? '' : textsOf(error).message, error)
}

/** The first stack frame of the program's own code, or else the first one. The message is skipped, because a stranger may have chosen it. */
function siteOf(error: unknown): string | undefined {
  const stack = read(error, 'stack')
  if (typeof stack !== 'string') return undefined
  const frames = stack.replace(`: ${textsOf(error).message}\n`, '\n').match(/^ +at .*:\d+:\d+/gm)
  return frames?.find((frame) => !/node:|node_modules/.test(frame)) ?? frames?.[0]
}

function nextRow(last: Row | undefined, text: string, atMs: number): Row {
  if (last === undefined || atMs - last.atMs >= ROW_MS) return { text, texts: 1, count: 1, atMs }
  const { texts, count } = last
  if (text !== last.text && texts < MAX_TEXTS) return { text, texts: texts + 1, count: 1, atMs }
  return { text, texts, count: count + 1, atMs }
}

function placeFor(path: string, rows: Map<string, Row>, nowMs: number): string {
  if (rows.has(path) || rows.size < MAX_ACTORS) return path
  const [oldest, { atMs }] = rows.entries().next().value!
  if (nowMs - atMs < ROW_MS) return ''
  rows.delete(oldest)
  return path
}
