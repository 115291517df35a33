import type { Run } from '../simulation/run.ts'
import type { TraceEvent } from '../simulation/trace.ts'
import { absences, storyOperations, troubles } from './story.ts'
import { msWords, nemesisWords } from './wording.ts'

/**
 * The data that the page of a space-time diagram draws. Rows are short tuples, as there may be tens of thousands. A
 * lane is an index in `lanes`.
 */
export interface Diagram {
  readonly scenario: string
  readonly seed: string
  readonly hash: string
  readonly events: number
  readonly endMs: number
  /** Nodes first, then clients and other participants. */
  readonly lanes: readonly string[]
  readonly nodeCount: number
  readonly messages: readonly DiagramMessage[]
  readonly absences: readonly (readonly [lane: number, fromMs: number, toMs: number, state: 'down' | 'paused'])[]
  readonly troubles: readonly (readonly [fromMs: number, toMs: number, words: string])[]
  readonly operations: readonly DiagramOperation[]
  /** Points on a lane: starts, log lines, dials, disk faults. */
  readonly marks: readonly (readonly [lane: number, atMs: number, kind: string, words: string])[]
  readonly nemesis: readonly (readonly [atMs: number, words: string])[]
  readonly violations: readonly (readonly [atMs: number, words: string])[]
}

/** For a message that never arrived, `toMs` is the time of its loss, or the end of the run. */
export type DiagramMessage = readonly [
  from: number,
  to: number,
  fromMs: number,
  toMs: number,
  fate: 'received' | 'dropped' | 'open',
  /** Number of the frame, size, `duplicated`, `corrupted`, reason of a loss. */
  note: string,
  /** Names of the messages in the frame. */
  words: string,
]

export type DiagramOperation = readonly [
  lane: number,
  fromMs: number,
  toMs: number,
  outcome: 'ok' | 'fail' | 'info',
  words: string,
  isConflict: 0 | 1,
  /** Why it failed, or why its outcome is unknown. */
  reason: string,
]

/** @param run a run with `record: true`; otherwise the diagram has no messages */
export function diagramOf(run: Run): Diagram {
  const lanes = new Lanes(run)
  const nemesis = run.nemesis.map((each) => [each.atMs, nemesisWords(each)] as const)
  return {
    scenario: run.scenario,
    seed: run.seed,
    hash: run.hash,
    events: run.events,
    endMs: run.simulatedMs,
    lanes: lanes.names,
    nodeCount: run.nodes.length,
    messages: messagesOf(run, lanes),
    absences: absences(run).map(({ node, fromMs, toMs, state }) => [lanes.of(node), fromMs, toMs, state]),
    troubles: troubles(run).map(({ fromMs, toMs, words }) => [fromMs, toMs, words]),
    operations: storyOperations(run).map(({ process, fromMs, toMs, outcome, words, reason, isConflict }) => [
      lanes.ofProcess(process),
      fromMs,
      toMs,
      outcome,
      words,
      isConflict ? 1 : 0,
      reason,
    ]),
    marks: run.trace
      .filter(({ kind }) => MARKS.has(kind))
      .map(({ atMs, node, kind, peer, text }) => [
        lanes.of(node),
        atMs,
        kind,
        [kind, peer, text].filter((part) => part !== undefined && part !== '').join(' '),
      ]),
    nemesis,
    violations: run.violations.map(({ atMs, kind, name, message }) => [atMs, `${kind} ${name}: ${message}`]),
  }
}

const MARKS: ReadonlySet<string> = new Set<TraceEvent['kind']>([
  'dialled',
  'linked',
  'unlinked',
  'crashed',
  'started',
  'paused',
  'resumed',
  'wiped',
  'log',
  'disk',
])

/** Names of the lanes in the order in which they are drawn. */
class Lanes {
  readonly names: string[]
  readonly #index = new Map<string, number>()
  readonly #homes = new Map<string, string>()

  constructor(run: Run) {
    this.names = []
    for (const name of run.nodes) this.of(name)
    const others = new Set<string>()
    for (const { node, peer, process } of run.trace) {
      if (node !== '') others.add(node)
      if (peer !== undefined && peer !== '') others.add(peer)
      if (process !== undefined && node !== '') this.#homes.set(String(process), node)
    }
    for (const name of [...others].sort(byNumber)) this.of(name)
  }

  of(name: string): number {
    return this.#index.getOrInsertComputed(name, () => this.names.push(name) - 1)
  }

  /** Operations of a process are drawn on the lane of the node it runs on. */
  ofProcess(process: string): number {
    return this.of(this.#homes.get(process) ?? process)
  }
}

/** Sorts c2 before c10. */
function byNumber(a: string, b: string): number {
  const stemOf = (name: string): string => name.replace(/\d+$/, '')
  const numberOf = (name: string): number => Number(/\d+$/.exec(name)?.[0] ?? 0)
  if (stemOf(a) === stemOf(b)) return numberOf(a) - numberOf(b)
  return stemOf(a) < stemOf(b) ? -1 : 1
}

function messagesOf(run: Run, lanes: Lanes): DiagramMessage[] {
  const found: DiagramMessage[] = []
  /** Frames in flight, by direction and number. A duplicated frame arrives twice. */
  const inFlight = new Map<string, { event: TraceEvent; notes: string[]; copies: number }>()
  const end = (event: TraceEvent, fate: DiagramMessage[4], reason: string): void => {
    const key = frameOf(event)
    const frame = inFlight.get(key)
    if (frame === undefined) return
    const { node, peer = '', atMs, n, sizeBytes, text = '' } = frame.event
    const notes = [`frame ${n ?? 0}`, `${sizeBytes ?? 0} bytes`, ...frame.notes, reason].filter((part) => part !== '')
    found.push([lanes.of(node), lanes.of(peer), atMs, event.atMs, fate, notes.join(', '), text])
    if (--frame.copies === 0) inFlight.delete(key)
  }
  for (const event of run.trace) {
    switch (event.kind) {
      case 'sent':
        inFlight.set(frameOf(event), { event, notes: [], copies: 1 })
        break
      case 'duplicated':
      case 'corrupted': {
        const frame = inFlight.get(frameOf(event))
        frame?.notes.push(event.kind)
        if (frame !== undefined && event.kind === 'duplicated') frame.copies++
        break
      }
      case 'received':
        end(event, 'received', '')
        break
      case 'dropped':
        end(event, 'dropped', `dropped ${event.text ?? ''} at ${msWords(event.atMs)} ms`)
        break
    }
  }
  for (const { event, copies } of [...inFlight.values()]) {
    for (let i = 0; i < copies; i++) end({ ...event, atMs: run.simulatedMs }, 'open', 'still in flight')
  }
  return found.sort((a, b) => a[2] - b[2])
}

/** Identifies a frame. `received` and `dropped` are events of the receiver, the others of the sender. */
function frameOf({ kind, node, peer = '', n = 0 }: TraceEvent): string {
  return kind === 'received' || kind === 'dropped' ? `${peer}>${node} ${n}` : `${node}>${peer} ${n}`
}
