import type { MembershipEffect } from '../cluster/membership/dissemination.ts'
import type { Gossip } from '../cluster/membership/gossip.ts'
import { Membership } from '../cluster/membership/membership.ts'
import { checkMembershipOptions, type MembershipOptions } from '../cluster/membership/options.ts'
import { Cbor } from '../codec/cbor.ts'
import { SeededRandom } from '../host/random.ts'
import type { MemberEvent } from '../system/members.ts'

/** A node of the loop. */
export interface LoopNode {
  readonly uid: string
  readonly machine: Membership
  /** Whether it has crashed, and does nothing any more. */
  crashed: boolean
  /** Until when it is paused. */
  pausedUntilMs: number
  readonly events: { readonly atMs: number; readonly event: MemberEvent }[]
}

interface LoopOptions {
  readonly seed: number
  /** Delay of a message, in ms: 1 to this. Default 20. */
  readonly delayMs?: number
  readonly membership?: MembershipOptions
}

/** How long a node tries to take a lease that another one has: the nodes of one side do not decide at the same instant. */
const CLAIM_MS = 500

/** Runs the membership cores alone, with lost and delayed messages, and without systems and connections. */
export class GossipLoop {
  readonly nodes: Map<string, LoopNode> = new Map()
  readonly #options: LoopOptions
  readonly #random: SeededRandom
  /** Tasks by the ms when they are due. */
  readonly #due = new Map<number, (() => void)[]>()
  readonly #ticks = new Map<string, number>()
  nowMs = 0
  /** How many of a thousand messages are lost. */
  lossPerMille = 0
  /** Whether to measure the size of each message, which takes most of the time. */
  weigh = false
  /** Called with each event. If set, nodes keep no events. */
  onEvent: ((node: LoopNode, event: MemberEvent) => void) | null = null
  messages = 0
  /** Records in all messages. */
  records = 0
  bytes = 0
  readonly #cbor = new Cbor()
  /** Whether a message arrives. */
  passes: (from: string, to: string, message: Gossip) => boolean = () => true

  constructor(options: LoopOptions) {
    this.#options = options
    this.#random = new SeededRandom(options.seed)
  }

  /**
   * Adds a node.
   *
   * @param seed the node that it connects to; null for the first one
   * @param place names its address: for a restarted node, the uid of its first run
   */
  add(uid: string, seed: string | null, place: string = uid): LoopNode {
    const settings = checkMembershipOptions(this.#options.membership ?? true)
    const info = { uid, name: uid, address: `ws://10.0.0.1:7000/${place}`, roles: [], appVersion: '1' }
    const machine = new Membership(info, settings, this.#random.stream(uid), this.nowMs, seed === null)
    const node: LoopNode = { uid, machine, crashed: false, pausedUntilMs: 0, events: [] }
    this.nodes.set(uid, node)
    if (seed !== null) this.#apply(node, machine.connected(seed, this.nowMs))
    this.#plan(node)
    return node
  }

  /** Ends a node, and starts it again as `next` after `downMs`. The others learn of both. */
  restart(uid: string, next: string, downMs: number): LoopNode {
    this.node(uid).crashed = true
    this.run(downMs)
    const others = this.living
    const node = this.add(next, others[0]!.uid, uid)
    for (const other of others) {
      this.input(other, (machine) => machine.ended(uid, this.nowMs))
      this.input(other, (machine) => machine.connected(next, this.nowMs))
    }
    return node
  }

  node(uid: string): LoopNode {
    return this.nodes.get(uid)!
  }

  /** Advances time. */
  run(ms: number): void {
    for (const endMs = this.nowMs + ms; this.nowMs < endMs;) {
      this.nowMs++
      const due = this.#due.get(this.nowMs)
      this.#due.delete(this.nowMs)
      for (const task of due ?? []) task()
    }
  }

  /** Runs until `isSo` returns true, checked every 10 ms. @returns the time that took; null after `mostMs` */
  until(isSo: () => boolean, mostMs: number): number | null {
    for (const startMs = this.nowMs; this.nowMs - startMs <= mostMs; this.run(10)) {
      if (isSo()) return this.nowMs - startMs
    }
    return null
  }

  /** Gives a node an input. */
  input(node: LoopNode, input: (machine: Membership) => MembershipEffect[]): void {
    this.#apply(node, input(node.machine))
    this.#plan(node)
  }

  /** The nodes that have not crashed. */
  get living(): LoopNode[] {
    return [...this.nodes.values()].filter(({ crashed }) => !crashed)
  }

  /** Whether a node gets the lease of the cluster. */
  grants: (uid: string) => boolean = () => false

  #at(atMs: number, task: () => void): void {
    const at = Math.max(this.nowMs + 1, Math.ceil(atMs))
    const tasks = this.#due.get(at)
    if (tasks === undefined) this.#due.set(at, [task])
    else tasks.push(task)
  }

  #plan(node: LoopNode): void {
    const { nextMs } = node.machine
    if (nextMs === Number.POSITIVE_INFINITY) return
    const at = Math.max(this.nowMs + 1, Math.ceil(nextMs))
    // An earlier tick plans the next one itself.
    if ((this.#ticks.get(node.uid) ?? Number.POSITIVE_INFINITY) <= at) return
    this.#ticks.set(node.uid, at)
    this.#at(at, () => this.#tick(node, at))
  }

  #tick(node: LoopNode, plannedMs: number): void {
    if (node.crashed || this.#ticks.get(node.uid) !== plannedMs) return
    if (node.pausedUntilMs > this.nowMs) {
      this.#ticks.set(node.uid, node.pausedUntilMs)
      return void this.#at(node.pausedUntilMs, () => this.#tick(node, node.pausedUntilMs))
    }
    this.#ticks.delete(node.uid)
    if (node.machine.nextMs <= this.nowMs) this.#apply(node, node.machine.tick(this.nowMs))
    this.#plan(node)
  }

  #apply(node: LoopNode, effects: readonly MembershipEffect[]): void {
    for (const effect of effects) {
      if (effect.type === 'event') this.#happened(node, effect.event)
      else if (effect.type === 'send') this.#send(node.uid, effect.to, effect.message)
      else if (effect.type === 'claim') this.#at(this.nowMs + CLAIM_MS, () => this.#claimed(node))
    }
  }

  #claimed(node: LoopNode): void {
    if (!node.crashed) this.input(node, (machine) => machine.claimed(this.grants(node.uid), this.nowMs))
  }

  #happened(node: LoopNode, event: MemberEvent): void {
    if (this.onEvent === null) node.events.push({ atMs: this.nowMs, event })
    else this.onEvent(node, event)
  }

  #send(from: string, to: string, message: Gossip): void {
    const { delayMs = 20 } = this.#options
    this.messages++
    this.records += message.records.length
    if (this.weigh) this.bytes += this.#cbor.encode(message, 'gossip').length
    if (this.#random.below(1000) < this.lossPerMille || !this.passes(from, to, message)) return
    this.#at(this.nowMs + 1 + this.#random.below(delayMs), () => this.#arrive(to, message))
  }

  #arrive(to: string, message: Gossip): void {
    const node = this.nodes.get(to)
    if (node === undefined || node.crashed) return
    if (node.pausedUntilMs > this.nowMs) return void this.#at(node.pausedUntilMs + 1, () => this.#arrive(to, message))
    this.input(node, (machine) => machine.receive(message, this.nowMs))
  }
}

/** Makes a loop of `count` nodes that are all up and know each other. */
export function settled(count: number, options: LoopOptions): GossipLoop {
  const loop = new GossipLoop(options)
  for (let i = 0; i < count; i++) loop.add(`n${i}`, i === 0 ? null : `n${i >> 1}`)
  const all = (): boolean =>
    loop.living.every(
      ({ machine }) => machine.members.length === count && machine.members.every(({ state }) => state === 'up'),
    )
  if (loop.until(all, 300_000) === null) throw new Error(`${count} members have not found each other`)
  return loop
}
