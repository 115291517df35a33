import { randomUUID } from 'node:crypto'
import type { ActorSystem, Ref } from '@troupe/core'
import { nodeOf } from '@troupe/core/internal/kernel'
import { ConsoleAgent, type NodeAgent } from './agent.ts'
import { isEntity, type Recording, type Step } from './recorder.ts'

/** How often the nodes are asked what they have recorded, in ms. */
const PERIOD_MS = 250
/** How long a node may take for that, in ms. */
const READ_MS = 1_000
/** A request whose handlers have all ended is over after this time without a new message, in ms. */
const QUIET_MS = 500
/** The same if a message has no end: its node is gone, or it waits for long. */
const STUCK_MS = 10_000
/** Longer than that nothing is followed: an actor may send itself one message after the other, in ms. */
const MAX_MS = 60_000

/** The way of a request through the actors of a cluster. */
export interface FollowedRequest {
  /** `waiting`: the actor has not got a message yet. */
  readonly state: 'waiting' | 'running' | 'over'
  /** In the order in which they were sent. */
  readonly messages: readonly FollowedMessage[]
}

/** Times are in ms since the request was sent. */
export interface FollowedMessage {
  readonly name: string
  readonly isAsk: boolean
  readonly from: Station
  readonly to: Station
  readonly sentMs: number
  /** When its handler was called; null if it was not, or not yet. */
  readonly begunMs: number | null
  readonly endedMs: number | null
  /** Why its handler has failed; empty if it has not. */
  readonly error: string
  /** Why no handler gets it, as in a dead letter; empty otherwise. */
  readonly lost: string
}

/** An actor on a node. */
export interface Station {
  /** The uid of the node; empty if that is not known, as the message has not arrived. */
  readonly node: string
  /** Its path; empty for code outside of actors. */
  readonly actor: string
  /** See `ActorRow`. */
  readonly label?: string
}

/**
 * Waits for the next message to an actor or entity, and follows it and all that its handler causes.
 *
 * @param send called at each change, up to the one with the state `over`
 * @returns ends it
 */
export function followRequest(
  system: ActorSystem,
  agent: NodeAgent,
  target: { readonly node: string; readonly path: string },
  send: (request: FollowedRequest) => void,
): () => void {
  const request = randomUUID()
  const records = new Records()
  let isOpen = true
  let hasBegun = false
  const others = (): readonly Ref<ConsoleAgent>[] =>
    system.findAll(ConsoleAgent).filter((ref) => nodeOf(ref) !== system.uid)
  const awaitedOn = (node: string): string | null =>
    !hasBegun && (node === target.node || isEntity(target.path)) ? target.path : null
  const readFrom = async (ref: Ref<ConsoleAgent>): Promise<void> => {
    const askedMs = system.clock.now()
    const recording = await ref.ask('follow', { request, awaited: awaitedOn(nodeOf(ref)) }, { timeoutMs: READ_MS })
    records.add(nodeOf(ref), recording, askedMs, system.clock.now())
  }
  const readHere = (): void => {
    const nowMs = system.clock.now()
    records.add(system.uid, agent.recorder.read(request, awaitedOn(system.uid)), nowMs, nowMs)
  }
  const end = (): void => {
    if (!isOpen) return
    isOpen = false
    agent.recorder.end(request)
    for (const ref of others()) ref.tell('unfollow', request)
  }
  const run = async (): Promise<void> => {
    // All nodes record before the actor may get the message.
    const isTarget = (ref: Ref<ConsoleAgent>): boolean => nodeOf(ref) === target.node
    if (system.uid !== target.node) readHere()
    await Promise.allSettled(
      others()
        .filter((ref) => !isTarget(ref))
        .map(readFrom),
    )
    let last = ''
    let changedMs = system.clock.now()
    let begunMs: number | null = null
    while (isOpen) {
      readHere()
      await Promise.allSettled(others().map(readFrom))
      if (!isOpen) return
      const messages = records.messages()
      const text = JSON.stringify(messages)
      const nowMs = system.clock.now()
      if (text !== last) changedMs = nowMs
      const isDone = messages.every(({ endedMs, lost }) => endedMs !== null || lost !== '')
      hasBegun = messages.length > 0
      if (hasBegun) begunMs ??= nowMs
      const isQuiet = nowMs - changedMs >= (isDone ? QUIET_MS : STUCK_MS)
      const isOver = begunMs !== null && (isQuiet || nowMs - begunMs >= MAX_MS)
      if (text !== last || isOver)
        send({ state: isOver ? 'over' : messages.length > 0 ? 'running' : 'waiting', messages })
      last = text
      if (isOver) return end()
      await new Promise<void>((resolve) => system.after(PERIOD_MS, resolve))
    }
  }
  run().catch((error: unknown) => {
    system.log.warn('console: stopped tracing a request', error)
    end()
  })
  return end
}

/** Joins what the nodes have recorded. Their clocks have nothing in common, so times are moved to the clock of this node. */
class Records {
  readonly #nodes = new Map<string, { steps: readonly Step[]; offsetMs: number; errorMs: number }>()

  /** @param askedMs when the node was asked for it, and @param answeredMs when the answer came, on the clock of this node */
  add(node: string, { nowMs, steps }: Recording, askedMs: number, answeredMs: number): void {
    const errorMs = (answeredMs - askedMs) / 2
    const before = this.#nodes.get(node)
    // The quickest answer says most about the other clock.
    if (before !== undefined && before.errorMs <= errorMs) before.steps = steps
    else this.#nodes.set(node, { steps, offsetMs: askedMs + errorMs - nowMs, errorMs })
  }

  messages(): FollowedMessage[] {
    const found = new Map<string, { sent?: Found; begun?: Found; ended?: Found; lost?: Found }>()
    const labels = new Map<string, string>()
    const stationOf = (node: string, actor: string): Station => {
      const label = labels.get(node + actor)
      return label === undefined ? { node, actor } : { node, actor, label }
    }
    for (const [node, { steps, offsetMs }] of this.#nodes) {
      for (const step of steps) {
        if (step.label !== undefined) labels.set(node + step.actor, step.label)
        const message = found.getOrInsert(step.message, {})
        message[step.what] = { ...step, node, atMs: step.atMs + offsetMs }
      }
    }
    const sent = [...found.values()].flatMap(({ sent, ...rest }) => (sent === undefined ? [] : [{ sent, ...rest }]))
    sent.sort((a, b) => a.sent.atMs - b.sent.atMs)
    const startMs = sent[0]?.sent.atMs ?? 0
    return sent.map(({ sent, begun, ended, lost }) => {
      // The clocks are known to a fraction of a ms, and a message may take less.
      const begunMs = begun === undefined ? null : Math.max(begun.atMs, sent.atMs)
      const endedMs = ended === undefined || begunMs === null ? null : Math.max(ended.atMs, begunMs)
      const since = (atMs: number | null): number | null => (atMs === null ? null : rounded(atMs - startMs))
      return {
        name: sent.text,
        isAsk: sent.isAsk,
        from: stationOf(sent.node, sent.actor),
        to: stationOf((begun ?? lost)?.node ?? '', sent.to),
        sentMs: rounded(sent.atMs - startMs),
        begunMs: since(begunMs),
        endedMs: since(endedMs),
        error: ended?.text ?? '',
        lost: lost?.text ?? '',
      }
    })
  }
}

interface Found extends Step {
  readonly node: string
}

/** In whole us. */
function rounded(ms: number): number {
  return Math.round(ms * 1_000) / 1_000
}
