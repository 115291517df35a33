import type { SystemEvent } from '@troupe/core'
import type { EventRow, Problem } from './report.ts'

/** Events that are kept for those who ask later. */
const MOST_EVENTS = 500
const OF_CLUSTER = /^(?:member|peer|link|singleton|system)-/
/** Kinds of failures that are told apart. Of more, the one that occurred longest ago is forgotten. */
const MOST_PROBLEMS = 100
/** Characters of a text. Names and messages may come from strangers. */
const TEXT_LENGTH = 300

/** The recent history of a node. */
export class History {
  readonly #wall: () => number
  readonly #events: EventRow[] = []
  readonly #problems = new Map<string, Problem>()
  readonly #restarts = new Map<string, number>()
  readonly #listeners = new Set<(event: EventRow) => void>()
  #lastId = 0

  /** @param wall the time of the wall clock in ms */
  constructor(wall: () => number) {
    this.#wall = wall
  }

  /** Takes an event of the system. */
  add(event: SystemEvent): void {
    const line = describe(event)
    if (line === null) return
    const { subject, text, problem, problemText } = line
    if (event.type === 'actor-restarted') this.#countRestart(subject)
    if (problem !== null) this.#addProblem(event.type, problem, subject, problemText)
    // A node may lose thousands of messages at once: they are counted as problems.
    if (event.type === 'dead-letter') return
    const row = { id: ++this.#lastId, atMs: this.#wall(), type: event.type, subject, text }
    this.#events.push(row)
    if (this.#events.length > MOST_EVENTS) this.#events.shift()
    for (const listener of this.#listeners) listener(row)
  }

  /** The events after `id`, the oldest first. */
  after(id: number): readonly EventRow[] {
    return this.#events.filter((event) => event.id > id)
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
    return [...this.#problems.values()].reverse()
  }

  /** Paths of the actors that were restarted most often. */
  mostRestarted(count: number): readonly string[] {
    return [...this.#restarts]
      .sort(([, a], [, b]) => b - a)
      .slice(0, count)
      .map(([path]) => path)
  }

  /** @returns ends the subscription */
  subscribe(listener: (event: EventRow) => void): () => void {
    this.#listeners.add(listener)
    return () => this.#listeners.delete(listener)
  }

  #addProblem(type: string, code: string, subject: string, text: string): void {
    const key = JSON.stringify([type, code, subject, text])
    const count = (this.#problems.get(key)?.count ?? 0) + 1
    keepLast(this.#problems, key, { type, code, subject, text, count, lastMs: this.#wall() })
  }

  #countRestart(path: string): void {
    keepLast(this.#restarts, path, (this.#restarts.get(path) ?? 0) + 1)
  }
}

/** Puts an entry at the end of a map, and removes the first one if there are too many. */
function keepLast<V>(map: Map<string, V>, key: string, value: V): void {
  map.delete(key)
  map.set(key, value)
  if (map.size > MOST_PROBLEMS) map.delete(map.keys().next().value!)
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
        `failed (${event.directive}): ${event.error.message}`,
        codeOf(event.error),
        event.error.message,
      )
    case 'actor-restarted':
      return line(event.path, 'was restarted')
    case 'restart-limit':
      return line(event.path, 'has used up its restarts, and stops', '')
    case 'actor-killed':
      return line(event.path, `was killed: ${event.why}`, '')
    case 'slow-turn':
      return line(
        event.path,
        `blocked the process for ${Math.round(event.tookMs)} ms`,
        event.type,
        'blocked the process',
      )
    case 'stuck-handler':
      return line(
        event.path,
        `"${event.message}" has been pending for ${Math.round(event.pendingMs)} ms`,
        event.type,
        `"${event.message}" is pending for long`,
      )
    case 'high-water':
      return line(event.path, 'does not keep up with its messages', event.type)
    case 'ask-cycle':
      return line(event.paths[0] ?? '', `waits for itself: ${event.paths.join(' → ')}`, event.type)
    case 'unawaited-ask':
      return line(event.target, `nobody awaits a failed ask of "${event.message}"`, codeOf(event.error))
    case 'link-refused':
      return line(event.peer, `connection refused (${event.code}): ${event.message}`, event.code)
    case 'link-broken':
      return line(event.peer, event.message, '')
    case 'peer-up':
      return line(event.peer.name, 'connected')
    case 'peer-lost':
      return line(event.peer.name, `connection lost: ${event.why}`)
    case 'peer-down':
      return line(event.peer.name, `disconnected for good: ${event.reason}`)
    case 'system-backlog':
      return line(event.peer.name, `${event.messages} system messages wait for it`, '')
    case 'stop-task-failed':
      return line(event.task, event.error.message, codeOf(event.error))
    case 'interceptor-failed':
      return line(event.interceptor, `threw in ${event.step}: ${event.error.message}`, codeOf(event.error))
    case 'system-stopped':
    case 'late-reply':
      return null
    default:
      if ('member' in event) return line(event.member.name, event.type.slice('member-'.length))
      return line('path' in event ? event.path : '', event.type.replaceAll('-', ' '))
  }
}

function line(subject: string, text: string, problem: string | null = null, problemText: string = text): Line {
  const [short, ...texts] = [subject, text, problemText].map((value) => value.slice(0, TEXT_LENGTH))
  return { subject: short!, text: texts[0]!, problem, problemText: texts[1]! }
}

function codeOf(error: Error): string {
  return 'code' in error ? String(error.code) : ''
}
