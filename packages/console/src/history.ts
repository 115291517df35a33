import type { SystemEvent } from '@troupe/core'
import { textsOf } from '@troupe/core/internal/kernel'
import type { EventRow, Problem } from './report.ts'

/** The number of events that are kept for later readers. */
const MAX_EVENTS = 500
const OF_CLUSTER = /^(?:member|peer|link|singleton|system)-/
/** The number of distinct problems that are kept. The least recent one is dropped first. */
const MAX_PROBLEMS = 100
/** Characters of a text. Names and messages may come from strangers. */
const TEXT_LENGTH = 300
/** Room for the path of an entity with the longest key: the dashboard links to it. */
const SUBJECT_LENGTH = 700
/** Frames of each error in a stack, and errors in a chain of causes. */
const MAX_FRAMES = 10
const MAX_CAUSES = 3

/** The fields that tell problems apart. */
type ProblemKind = Pick<Problem, 'type' | 'code' | 'subject' | 'label' | 'text' | 'message'>
type LabelAt = (path: string) => Pick<Problem, 'label'>

/** The error is kept, not its stack: V8 formats a stack at the first read, and there may never be a viewer. */
interface KeptProblem {
  readonly problem: Problem
  readonly error: Error | undefined
}

/** The recent history of a node. */
export class History {
  readonly #wall: () => number
  readonly #labelAt: LabelAt
  readonly #events: EventRow[] = []
  readonly #problems = new Map<string, KeptProblem>()
  readonly #restarts = new Map<string, number>()
  readonly #listeners = new Set<() => void>()
  /** Ids start at the wall clock in µs. So a reader's last id from an earlier run is below all ids of this one. */
  readonly #firstId: number
  #lastId: number

  /** @param wall the time of the wall clock in ms */
  constructor(wall: () => number, labelAt: LabelAt = () => ({})) {
    this.#wall = wall
    this.#labelAt = labelAt
    this.#lastId = Math.floor(wall()) * 1_000
    this.#firstId = this.#lastId + 1
  }

  /** Takes an event of the system. */
  add(event: SystemEvent): void {
    const line = describe(event)
    if (line === null) return
    const { subject, text, problem, problemText } = line
    if (event.type === 'actor-restarted') this.#countRestart(subject)
    if (problem !== null) {
      const message = event.type === 'actor-failed' && event.message ? { message: cut(event.message) } : {}
      const label = event.type === 'dead-letter' ? {} : this.#labelAt(subject)
      const kind = { type: event.type, code: problem, subject, ...label, text: problemText, ...message }
      this.addProblem(kind, 'error' in event ? event.error : undefined)
    }
    // A node may lose thousands of messages at once: they are counted as problems.
    if (event.type === 'dead-letter') return
    const row = { id: ++this.#lastId, atMs: this.#wall(), type: event.type, subject, text }
    this.#events.push(row)
    if (this.#events.length > MAX_EVENTS) this.#events.shift()
    for (const listener of this.#listeners) listener()
  }

  /** Counts one occurrence of a problem. */
  addProblem(kind: ProblemKind, error?: Error): void {
    const key = JSON.stringify(kind)
    const count = (this.#problems.get(key)?.problem.count ?? 0) + 1
    keepLast(this.#problems, key, { problem: { ...kind, count, lastMs: this.#wall() }, error })
  }

  /** Whether an event of this run has had that id. */
  isOwn(id: number): boolean {
    return Number.isInteger(id) && id >= this.#firstId && id <= this.#lastId
  }

  /** The events after `id`, the oldest first. */
  after(id: number): readonly EventRow[] {
    return this.#events.slice(Math.max(0, this.#events.length - (this.#lastId - id)))
  }

  /** @returns the newest events of nodes and connections, the newest first. Those of actors may be many. */
  latest(count: number): readonly EventRow[] {
    return this.#events
      .filter(({ type }) => OF_CLUSTER.test(type))
      .slice(-count)
      .reverse()
  }

  /** The latest first. */
  get problems(): readonly Problem[] {
    const seen = new Set<string>()
    return [...this.#problems.values()].reverse().map(({ problem, error }) => {
      if (error === undefined) return problem
      // A hundred entities that fail in one place need one stack.
      const stack = stackOf(error)
      const key = JSON.stringify([problem.type, problem.code, problem.text, problem.message, stack])
      if (seen.has(key)) return problem
      seen.add(key)
      return { ...problem, stack }
    })
  }

  /** Paths of the actors that were restarted most often. */
  mostRestarted(count: number): readonly string[] {
    return [...this.#restarts]
      .sort(([, a], [, b]) => b - a)
      .slice(0, count)
      .map(([path]) => path)
  }

  /** Calls the listener after each event. @returns a function that ends the subscription */
  subscribe(listener: () => void): () => void {
    this.#listeners.add(listener)
    return () => this.#listeners.delete(listener)
  }

  #countRestart(path: string): void {
    keepLast(this.#restarts, path, (this.#restarts.get(path) ?? 0) + 1)
  }
}

/** Puts an entry at the end of a map, and removes the first one if there are too many. */
function keepLast<V>(map: Map<string, V>, key: string, value: V): void {
  map.delete(key)
  map.set(key, value)
  if (map.size > MAX_PROBLEMS) map.delete(map.keys().next().value!)
}

interface Line {
  readonly subject: string
  readonly text: string
  /** A code for what went wrong; null if nothing did. */
  readonly problem: string | null
  /** The same text each time that it goes wrong. */
  readonly problemText: string
}

/** @returns null for events that are not shown */
function describe(event: SystemEvent): Line | null {
  switch (event.type) {
    case 'dead-letter':
      return line(event.target, `"${event.message}" was not handled: ${event.reason}`, event.reason)
    case 'actor-failed':
      return line(
        event.path,
        `failed (${event.directive}): ${textsOf(event.error).message}`,
        codeOf(event.error),
        textsOf(event.error).message,
      )
    case 'actor-restarted':
      return line(event.path, 'was restarted')
    case 'restart-limit':
      return line(event.path, 'reached its restart limit and is stopping', '')
    case 'actor-killed':
      return line(event.path, `was killed: ${event.why}`, '')
    case 'slow-turn':
      return line(
        event.path,
        `blocked the event loop for ${Math.round(event.tookMs)} ms`,
        event.type,
        'blocked the event loop',
      )
    case 'stuck-handler':
      return line(
        event.path,
        `"${event.message}" has been pending for ${Math.round(event.pendingMs)} ms`,
        event.type,
        `"${event.message}" has been pending for a long time`,
      )
    case 'high-water':
      return line(event.path, 'mailbox is growing: messages arrive faster than they are handled', event.type)
    case 'ask-cycle':
      return line(event.paths[0] ?? '', `deadlock: ${event.paths.join(' → ')}`, event.type)
    case 'unawaited-ask':
      return line(event.target, `an ask of "${event.message}" failed and was not awaited`, codeOf(event.error))
    case 'link-refused':
      // A visitor who has not signed in is no problem of the node.
      if (event.code === 'denied') return line(event.peer, `was not admitted: ${event.message}`)
      return line(event.peer, `connection refused (${event.code}): ${event.message}`, event.code)
    case 'link-broken':
      return line(event.peer, event.message, '')
    case 'peer-up':
      return line(event.peer.name, 'connected')
    case 'peer-lost':
      return line(event.peer.name, `disconnected: ${event.why}`)
    case 'peer-down':
      return line(event.peer.name, `disconnected permanently: ${event.reason}`)
    case 'system-backlog':
      return line(event.peer.name, `${event.messages} system messages are queued for this node`, '')
    case 'stop-task-failed':
      return line(event.task, textsOf(event.error).message, codeOf(event.error))
    case 'interceptor-failed':
      return line(event.interceptor, `threw in ${event.step}: ${textsOf(event.error).message}`, codeOf(event.error))
    case 'peer-idle':
    case 'system-stopped':
    case 'late-reply':
      return null
    default:
      if ('member' in event) return line(event.member.name, event.type.slice('member-'.length))
      return line('path' in event ? event.path : '', event.type.replaceAll('-', ' '))
  }
}

function line(subject: string, text: string, problem: string | null = null, problemText: string = text): Line {
  return { subject: subject.slice(0, SUBJECT_LENGTH), text: cut(text), problem, problemText: cut(problemText) }
}

function cut(text: string): string {
  return text.slice(0, TEXT_LENGTH)
}

function codeOf(error: Error): string {
  return cut(textsOf(error).code ?? '')
}

/** The frames of an error and of its causes. Each message is cut, so that a long one leaves room for the frames. */
function stackOf(error: Error, depth = 1): string {
  const { name, message } = textsOf(error)
  const head = cut(`${name}: ${message}`)
  try {
    const { stack = '', cause } = error
    const frames = stack
      .replace(message, '')
      .split('\n', 2 * MAX_FRAMES)
      .filter((line) => line.startsWith('    at '))
    const causes = cause instanceof Error && depth < MAX_CAUSES ? [`Caused by ${stackOf(cause, depth + 1)}`] : []
    return [head, ...frames.slice(0, MAX_FRAMES).map(cut), ...causes].join('\n')
  } catch {
    // The error has a getter that throws, or a stack that is no string.
    return head
  }
}
