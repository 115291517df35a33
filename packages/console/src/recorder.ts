import { AsyncLocalStorage } from 'node:async_hooks'
import type { ActorSystem } from '@troupe/core'
import { ContextKey, isInternal, type TracedMessage } from '@troupe/core/internal/kernel'
import { internalsOf } from '@troupe/core/internal/operations'
import { labelledAt } from './labels.ts'

/** A recording ends when no console has asked for it for so long, in ms. */
const IDLE_MS = 3_000
/** Steps that a node keeps of one request. */
const MAX_STEPS = 1_000
/** Requests that are followed at once on a node. One more ends the oldest. */
const MAX_RECORDINGS = 16
/** Characters of a name or path. */
const TEXT_LENGTH = 300

/** The record of a message on a node. */
export interface Step {
  readonly what: 'sent' | 'begun' | 'ended' | 'lost'
  /** Names the message, on all nodes. */
  readonly message: string
  /** Time on the clock of the node, in ms. */
  readonly atMs: number
  /** The actor that sends or handles it; empty for code outside of actors. */
  readonly actor: string
  /** That of the actor that begins to handle it; see `ActorRow`. */
  readonly label?: string
  /** Its receiver. */
  readonly to: string
  /** Its name when it is sent; why it is lost; why its handler has failed, if it has. */
  readonly text: string
  /** Whether somebody waits for the answer. */
  readonly isAsk: boolean
}

/** The recorded part of a request. */
export interface Recording {
  /** Time on the clock of the node, in ms. */
  readonly nowMs: number
  readonly steps: readonly Step[]
}

/** The handler that runs. */
interface Place {
  readonly request: string
  readonly actor: string
}

class Request {
  readonly steps: Step[] = []
  /** The actor whose next message begins it; null on other nodes, and from then on. */
  awaited: string | null
  idle: { cancel(): void } | null = null

  constructor(awaited: string | null) {
    this.awaited = awaited
  }
}

/**
 * Records the way of single requests through the actors of this node. Messages are traced only while a console asks for
 * such a request.
 */
export class Recorder {
  readonly key: number = ContextKey.recorder
  readonly #system: ActorSystem
  readonly #requests = new Map<string, Request>()
  readonly #place = new AsyncLocalStorage<Place | undefined>()
  #stop: (() => void) | null = null
  #lastMessage = 0

  constructor(system: ActorSystem) {
    this.#system = system
  }

  /**
   * The steps of a request so far. The first call begins to record it, and each one keeps that going.
   *
   * @param awaited the actor whose next message is the request; null if it is on another node, or has got that message
   */
  read(request: string, awaited: string | null): Recording {
    const recorded = this.#requests.get(request) ?? this.#begin(request, awaited)
    // It may have begun on another node.
    if (awaited === null) recorded.awaited = null
    recorded.idle?.cancel()
    recorded.idle = this.#system.after(IDLE_MS, () => this.end(request))
    return { nowMs: this.#system.clock.now(), steps: recorded.steps }
  }

  end(request: string): void {
    this.#requests.get(request)?.idle?.cancel()
    this.#requests.delete(request)
    if (this.#requests.size > 0 || this.#stop === null) return
    this.#stop()
    this.#stop = null
    // While it is in use, each promise of the process costs more.
    this.#place.disable()
  }

  #begin(request: string, awaited: string | null): Request {
    if (this.#requests.size >= MAX_RECORDINGS) this.end(this.#requests.keys().next().value!)
    const begun = new Request(awaited)
    this.#requests.set(request, begun)
    this.#stop ??= internalsOf(this.#system).trace(this)
    return begun
  }

  sent(message: TracedMessage): Uint8Array | null {
    const place = this.#place.getStore()
    const request = place?.request ?? this.#awaiting(message)
    if (request === null || isInternal(message.to.path)) return null
    const id = `${++this.#lastMessage}@${this.#system.uid}`
    this.#add(request, 'sent', id, place?.actor ?? '', message.name, message)
    return encode({ request, id })
  }

  handle(message: TracedMessage, context: Uint8Array, call: (onEnd: (error: Error | null) => void) => void): void {
    const { request, id } = decode(context)
    const actor = message.to.path
    this.#add(request, 'begun', id, actor, '', message)
    const onEnd = (error: Error | null): void => this.#add(request, 'ended', id, actor, error?.message ?? '', message)
    this.#place.run({ request, actor }, () => call(onEnd))
  }

  lost(message: TracedMessage, context: Uint8Array, reason: string): void {
    const { request, id } = decode(context)
    this.#add(request, 'lost', id, '', reason, message)
  }

  outside(task: () => void): void {
    this.#place.run(undefined, task)
  }

  bound(task: () => void): () => void {
    const place = this.#place.getStore()
    return () => this.#place.run(place, task)
  }

  /** The request that a message begins; null for none. */
  #awaiting({ kind, to, isRemote }: TracedMessage): string | null {
    // A request to an entity begins where it is sent: the runtime brings it to the node of the entity.
    if (kind === 'own' || (isRemote && !isEntity(to.path))) return null
    for (const [id, request] of this.#requests) {
      if (request.awaited === null || request.awaited !== to.path) continue
      request.awaited = null
      return id
    }
    return null
  }

  #add(
    request: string,
    what: Step['what'],
    message: string,
    actor: string,
    text: string,
    { kind, to }: TracedMessage,
  ): void {
    const steps = this.#requests.get(request)?.steps
    if (steps === undefined || steps.length >= MAX_STEPS) return
    steps.push({
      what,
      message,
      atMs: this.#system.clock.now(),
      actor: actor.slice(0, TEXT_LENGTH),
      ...(what === 'begun' && labelledAt(this.#system, actor)),
      to: to.path.slice(0, TEXT_LENGTH),
      text: text.slice(0, TEXT_LENGTH),
      isAsk: kind === 'ask',
    })
  }
}

/** Whether a path names an entity, which may be on any node. */
export function isEntity(path: string): boolean {
  return path.startsWith('/entities/')
}

/** The context of a message: the request that it belongs to, and its own id. */
interface Ticket {
  readonly request: string
  readonly id: string
}

function encode(ticket: Ticket): Uint8Array {
  return new TextEncoder().encode(JSON.stringify(ticket))
}

function decode(context: Uint8Array): Ticket {
  return JSON.parse(new TextDecoder().decode(context)) as Ticket
}
