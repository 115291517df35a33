import { FrameWords } from '@troupe/core/testing/internal'
import type { NetworkEvent } from '@troupe/transport-memory/simulated'
import type { HistoryEvent } from '../checkers/history.ts'
import type { DiskEvent } from './disk/disk-event.ts'

/** Kinds of events of a run. */
export type TraceKind =
  | 'sent'
  | 'received'
  | 'dropped'
  | 'duplicated'
  | 'corrupted'
  | 'dialled'
  | 'linked'
  | 'unlinked'
  | 'crashed'
  | 'started'
  | 'paused'
  | 'resumed'
  | 'wiped'
  | 'nemesis'
  | HistoryEvent['type']
  | 'log'
  | 'disk'

/** An event of a run, for timelines and space-time diagrams. */
export interface TraceEvent {
  readonly atMs: number
  /** The machine that caused it; empty if none did. */
  readonly node: string
  readonly kind: TraceKind
  /** The other machine, for events between two. */
  readonly peer?: string
  readonly link?: number
  /** Number of the frame on its link, per direction. */
  readonly n?: number
  readonly sizeBytes?: number
  /** Names of the messages in a frame, the nemesis operation, or the log line. */
  readonly text?: string
  /** Process, for events of a history. */
  readonly process?: string | number
}

/** Number of events between two checkpoints. */
export const CHECKPOINT_EVENTS = 1_024

/**
 * Hashes all events of a run into 64 bits. The two lanes of 32 bits use integers only, so that the hash is the same on
 * every engine. About 10 ns per number. Two runs that differ have different checkpoints from the first difference on.
 */
export class Trace {
  /** The events, if they are recorded. */
  readonly events: TraceEvent[] = []
  /** The hash after each 1,024 events. */
  readonly checkpoints: string[] = []
  readonly #keeps: boolean
  /** Decodes the names of messages, per link and sender, for the text of events. */
  readonly #words = new Map<string, FrameWords>()
  #a = 0x243f6a88
  #b = 0x85a308d3 | 0
  #count = 0
  /** The state of the trace at the beginning of the current instant. */
  #markedA = 0
  #markedB = 0
  #markedCount = 0
  #markedEvents = 0

  /** @param keeps whether to record the events, at about 100 bytes each */
  constructor(keeps: boolean) {
    this.#keeps = keeps
  }

  /** Whether events are recorded. If not, callers need not create them. */
  get keeps(): boolean {
    return this.#keeps
  }

  /** Number of events so far, including turns of nodes. */
  get count(): number {
    return this.#count
  }

  /** The hash so far, as 16 hexadecimal digits. */
  get hash(): string {
    return hex(this.#a) + hex(this.#b)
  }

  /** Marks the beginning of an instant. */
  mark(): void {
    this.#markedA = this.#a
    this.#markedB = this.#b
    this.#markedCount = this.#count
    this.#markedEvents = this.events.length
  }

  /** Discards all events since the last {@link mark}. */
  rewind(): void {
    this.#a = this.#markedA
    this.#b = this.#markedB
    this.#count = this.#markedCount
    this.events.length = this.#markedEvents
    this.checkpoints.length = Math.floor(this.#count / CHECKPOINT_EVENTS)
  }

  /** Adds a turn of `node` at `atUs` to the hash. Turns are never recorded. */
  turn(atUs: number, node: number): void {
    this.#mix(atUs | 0)
    this.#mix(node ^ ((atUs / 0x1_0000_0000) << 16))
    this.#end()
  }

  /** Adds an event to the hash, and records it if events are kept. */
  add(event: TraceEvent): void {
    this.#mix(Math.round(event.atMs * 1000) | 0)
    this.#text(event.node)
    this.#text(event.kind)
    this.#text(event.peer ?? '')
    this.#mix(event.n ?? -1)
    this.#mix(event.sizeBytes ?? -1)
    this.#text(event.text ?? '')
    this.#end()
    if (this.#keeps) this.events.push(event)
  }

  /** Adds a network event at `atUs`. The bytes of frames cost 1 ns each. */
  network(atUs: number, event: NetworkEvent): void {
    const { kind, from, to, link, n, sizeBytes, bytes, reason } = event
    this.#mix(atUs | 0)
    this.#text(kind)
    this.#text(from)
    this.#text(to)
    this.#mix(link)
    this.#mix(n)
    // Treat a fault from a list like the random one that it replays.
    this.#text(reason === 'fault' ? 'loss' : reason)
    // Hash the bytes once. The receiver gets what was sent or corrupted.
    if (bytes !== null && (kind === 'sent' || kind === 'corrupted')) this.#bytes(bytes)
    this.#end()
    if (!this.#keeps) return
    // `node` is the machine on which the event occurs.
    const [node, peer] = kind === 'received' || kind === 'dropped' ? [to, from] : [from, to]
    const text = kind === 'sent' && bytes !== null ? this.#wordsOf(link, from).next(bytes) : reason
    const frame = n === 0 ? {} : { n, sizeBytes }
    this.events.push({
      atMs: atUs / 1000,
      node,
      kind,
      peer,
      link,
      ...frame,
      ...(text === '' ? {} : { text }),
    })
  }

  /** Adds the beginning or the end of a client operation. */
  operation(atUs: number, client: string, { process, type, f, key, value, error }: HistoryEvent): void {
    this.#mix(atUs | 0)
    this.#text(client)
    this.#text(String(process))
    this.#text(type)
    this.#text(f)
    if (key !== undefined) this.#text(key)
    if (error !== undefined) this.#text(error)
    this.#value(value, MAX_DEPTH)
    this.#end()
    if (!this.#keeps) return
    const text = key === undefined ? f : `${f} ${key}`
    this.events.push({ atMs: atUs / 1000, node: client, kind: type, text, process })
  }

  /** Adds a disk event at `atUs`. */
  disk(atUs: number, node: string, { kind, file, sizeBytes, fault, bytes }: DiskEvent): void {
    if (bytes !== undefined) this.#bytes(bytes)
    const name = file === null ? kind : `${kind} ${file}`
    this.add({ atMs: atUs / 1000, node, kind: 'disk', sizeBytes, text: fault === null ? name : `${name}: ${fault}` })
  }

  #wordsOf(link: number, from: string): FrameWords {
    const side = `${link} ${from}`
    return this.#words.getOrInsertComputed(side, () => new FrameWords())
  }

  #bytes(bytes: Uint8Array): void {
    let hash = 0x811c9dc5
    for (let i = 0; i < bytes.length; i++) hash = Math.imul(hash ^ bytes[i]!, 0x01000193)
    this.#mix(hash)
  }

  /**
   * Hashes any value of a client. For objects that are not plain data only the class counts, as their fields may not be
   * deterministic.
   */
  #value(value: unknown, depth: number): void {
    this.#text(typeof value)
    if (typeof value === 'string') this.#text(value)
    else if (typeof value !== 'object' || value === null) this.#text(String(value))
    else if (value instanceof Uint8Array) this.#bytes(value)
    else if (depth > 0) this.#members(value, depth - 1)
  }

  #members(value: object, depth: number): void {
    const members = membersOf(value)
    this.#text(value.constructor?.name ?? '')
    if (members === null) return
    this.#mix(members.length)
    for (const member of members) this.#value(member, depth)
  }

  #text(text: string): void {
    let hash = text.length
    for (let i = 0; i < text.length; i++) hash = Math.imul(hash ^ text.charCodeAt(i), 0x01000193)
    this.#mix(hash)
  }

  #end(): void {
    if (++this.#count % CHECKPOINT_EVENTS === 0) this.checkpoints.push(this.hash)
  }

  #mix(value: number): void {
    const a = Math.imul(this.#a ^ value, 0x9e3779b1)
    this.#a = a ^ (a >>> 15)
    const b = Math.imul((this.#b + value) | 0, 0x85ebca6b)
    this.#b = (b ^ (b >>> 13)) + this.#a
    this.#b |= 0
  }
}

/** Maximum depth at which values are hashed. They may refer to themselves. */
const MAX_DEPTH = 8

function membersOf(value: object): readonly unknown[] | null {
  if (Array.isArray(value)) return value
  if (value instanceof Map || value instanceof Set) return [...value]
  const prototype: unknown = Object.getPrototypeOf(value)
  return prototype === Object.prototype || prototype === null ? Object.entries(value).flat() : null
}

function hex(word: number): string {
  return (word >>> 0).toString(16).padStart(8, '0')
}
