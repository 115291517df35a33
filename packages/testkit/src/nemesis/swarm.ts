import type { Random } from '@troupe/core'
import type { LinkShape } from '../simulation/world-options.ts'
import { type DiskFaultKind, defaultsOf, diskFault } from './disk-faults.ts'
import { FAULT_KINDS, type FaultKind, type FaultOptions, MISTAKES, type Mistake } from './fault-options.ts'
import type { NemesisAction, NemesisOperation } from './nemesis.ts'
import { drawPartition } from './partitions.ts'
import { shuffled } from './shuffle.ts'

/** The machines and the time available to a nemesis. */
export interface Targets {
  readonly nodes: readonly string[]
  /** Clients may be cut off, but do not crash. */
  readonly clients: readonly string[]
  /** End of the phase with faults, in virtual ms. No operation comes later. */
  readonly durationMs: number
  /** Whether the scenario can name a leader, which may then be isolated. */
  readonly hasLeader: boolean
  /** Names of the scenario's procedures. */
  readonly procedures?: readonly string[]
}

const LINK_FAULTS: readonly FaultKind[] = ['narrow-link', 'distant', 'broken-link']
const ON_REQUEST: ReadonlySet<FaultKind> = new Set([
  'wipe',
  'disk-lies',
  'fuzz',
  'stalled-disk',
  'stop',
  ...MISTAKES,
  ...LINK_FAULTS,
])
const MAX_WEIGHT = 100
/** Default mean gaps between faults, in ms. Some runs have many faults, others have time to recover. */
const MEAN_GAPS_MS = [100, 200, 500, 1_000, 2_000, 5_000] as const
/**
 * Minimum and maximum duration of a fault, in ms. One fault in eight lasts five times as long, to exceed long timeouts.
 */
const DURATION_MS = [50, 5_000] as const
/** A mistake lasts this much longer, so that its node has time to start and to join, in ms. */
const MISTAKE_MS = 2_000
/** Maximum duration of a slow or broken link, in ms. Such a fault is harmless only while it is shorter than all timeouts. */
const MAX_LINK_FAULT_MS = 40_000
const MEGABITS = [2, 10, 50] as const
const ROUND_TRIPS_MS = [100, 280, 600] as const
const MAX_DRIFT_PPM = 1_000
const MAX_STEP_MS = 60_000
const MAX_FRAMES = 100
/** Stands for the operator among the names of nodes. */
const OPERATOR = ' '

/**
 * Draws the nemesis operations of a run: a random subset of the kinds of faults, each with a weight, and then faults of
 * these kinds until time is up. Each fault ends, at the latest when everything is healed. A run with few kinds of
 * faults tests each of them more deeply than a run with all of them.
 *
 * @param random provides a separate stream for each fault
 * @see Groce et al. 2012, "Swarm Testing"
 */
export function drawNemesis(random: Random, targets: Targets, options: FaultOptions = {}): NemesisOperation[] {
  return new Swarm(random, targets, options).draw()
}

class Swarm {
  readonly #random: Random
  readonly #targets: Targets
  readonly #options: FaultOptions
  readonly #maxDown: number
  readonly #operations: NemesisOperation[] = []
  /** End of the current fault of each node; an empty name stands for the network. */
  readonly #until = new Map<string, number>()
  /** Times at which the nodes that are down start again. */
  #downUntil: number[] = []

  constructor(random: Random, targets: Targets, options: FaultOptions) {
    this.#random = random
    this.#targets = targets
    this.#options = options
    this.#maxDown = options.maxDown ?? (targets.nodes.length - 1) >> 1
  }

  draw(): NemesisOperation[] {
    const { durationMs } = this.#targets
    const choice = this.#random.stream('choice')
    const kinds = chosen(choice, this.#possible())
    const gapMs = this.#options.meanGapMs ?? MEAN_GAPS_MS[choice.below(MEAN_GAPS_MS.length)]!
    if (kinds.length === 0) return []
    const times = this.#random.stream('times')
    const { afterMs = 0 } = this.#options
    for (let atMs = afterMs + times.below(2 * gapMs); atMs < durationMs; atMs += 1 + times.below(2 * gapMs)) {
      const kind = pickWeighted(times, kinds)
      this.#fault(kind, atMs, this.#random.stream(`${kind}:${atMs}`))
    }
    // The sort is stable: operations of the same time keep the order in which they were drawn.
    return this.#operations.sort((a, b) => a.atMs - b.atMs)
  }

  #possible(): readonly FaultKind[] {
    const { kinds = FAULT_KINDS.filter((kind) => !ON_REQUEST.has(kind)), versions = [] } = this.#options
    return kinds.filter((kind) => (kind !== 'upgrade' || versions.length > 0) && this.#hasRoomFor(kind))
  }

  #hasRoomFor(kind: FaultKind): boolean {
    if (kind === 'crash' || kind === 'wipe' || kind === 'upgrade' || kind === 'stop') return this.#maxDown > 0
    const { nodes, clients, procedures = [] } = this.#targets
    if (kind === 'procedure') return procedures.length > 0
    if (LINK_FAULTS.includes(kind)) return nodes.length > 1
    return nodes.length + clients.length > 1 || !(kind === 'partition' || kind === 'clog' || kind === 'reset')
  }

  #fault(kind: FaultKind, atMs: number, random: Random): void {
    switch (kind) {
      case 'crash':
      case 'wipe':
        return void this.#down(kind, atMs, random)
      case 'upgrade':
        return void this.#upgrade(atMs, random)
      case 'pause':
        return void this.#onNode(atMs, random, (node) => [
          { op: 'pause', node },
          { op: 'resume', node },
        ])
      case 'slow':
        return void this.#onNode(atMs, random, (node) => [
          { op: 'slow', node, turnMs: 1 + random.below(20) },
          { op: 'slow', node, turnMs: 0 },
        ])
      case 'slow-disk':
      case 'stalled-disk':
      case 'disk-errors':
      case 'disk-lies':
        return void this.#disk(kind, atMs, random)
      case 'clock':
        return void this.#clock(atMs, random)
      case 'partition':
        return void this.#partition(atMs, random)
      case 'clog':
        return void this.#clog(atMs, random)
      case 'narrow-link':
        return void this.#shape(atMs, random, { bytesPerSecond: MEGABITS[random.below(MEGABITS.length)]! * 125_000 })
      case 'distant':
        return void this.#shape(atMs, random, { delayMs: ROUND_TRIPS_MS[random.below(ROUND_TRIPS_MS.length)]! / 2 })
      case 'broken-link':
        return void this.#breakLink(atMs, random)
      case 'fuzz':
        return void this.#fuzz(atMs, random)
      case 'reset': {
        const [from, to] = this.#pair(random)
        return void this.#add(atMs, { op: 'reset', from, to })
      }
      case 'stop':
        return void this.#stop(atMs, random)
      case 'procedure': {
        const { procedures = [] } = this.#targets
        return void this.#add(atMs, { op: 'procedure', name: procedures[random.below(procedures.length)]! })
      }
      default:
        return void this.#mistake(kind, atMs, random)
    }
  }

  #stop(atMs: number, random: Random): void {
    const free = shuffled(random, this.#targets.nodes).filter((node) => this.#isFree(node, atMs))
    for (const node of free.slice(0, 1 + random.below(this.#maxDown))) {
      if (!this.#mayGoDown(atMs)) return
      const endMs = atMs + drawDurationMs(random)
      this.#until.set(node, endMs)
      this.#downUntil.push(endMs)
      this.#add(atMs, { op: 'stop', node })
      this.#add(endMs, { op: 'start', node })
    }
  }

  /** A node with a mistake counts as down, unless only its clock is wrong. */
  #mistake(kind: Mistake, atMs: number, random: Random): void {
    const node = this.#node(random)
    if (!this.#isFree(node, atMs) || !this.#isFree(OPERATOR, atMs)) return
    if (kind !== 'wrong-clock' && !this.#mayGoDown(atMs)) return
    const endMs = atMs + MISTAKE_MS + drawDurationMs(random)
    this.#until.set(OPERATOR, endMs)
    if (kind !== 'wrong-clock') {
      this.#until.set(node, endMs)
      this.#downUntil.push(endMs)
    }
    const { afterMs = 0 } = this.#options
    if (kind === 'old-folder') this.#add(afterMs + random.below(atMs - afterMs + 1), { op: 'copy-folder', node })
    this.#add(atMs, { op: 'mistake', node, kind, seed: random.below(2 ** 32) })
    this.#add(endMs, { op: 'undo', node })
  }

  #down(op: 'crash' | 'wipe', atMs: number, random: Random): void {
    if (!this.#mayGoDown(atMs)) return
    this.#onNode(atMs, random, (node, endMs) => {
      this.#downUntil.push(endMs)
      return [
        { op, node },
        { op: 'start', node },
      ]
    })
  }

  #upgrade(atMs: number, random: Random): void {
    const versions = this.#options.versions ?? []
    const node = this.#node(random)
    const version = versions[random.below(versions.length)]!
    // The node is not down for any time, but loses its memory as in a crash.
    if (this.#mayGoDown(atMs) && this.#isFree(node, atMs)) this.#add(atMs, { op: 'upgrade', node, version })
  }

  #mayGoDown(atMs: number): boolean {
    this.#downUntil = this.#downUntil.filter((until) => until > atMs)
    return this.#downUntil.length < this.#maxDown
  }

  #disk(kind: DiskFaultKind, atMs: number, random: Random): void {
    const node = this.#node(random)
    const name = `${kind} ${node}`
    if (!this.#isFree(name, atMs)) return
    const endMs = atMs + drawDurationMs(random)
    this.#until.set(name, endMs)
    const changes = diskFault(random, kind)
    this.#add(atMs, { op: 'disk', node, changes })
    this.#add(endMs, { op: 'disk', node, changes: defaultsOf(changes) })
  }

  #clock(atMs: number, random: Random): void {
    const node = this.#node(random)
    if (random.below(2) === 0) {
      this.#add(atMs, { op: 'clock', node, stepMs: random.below(2 * MAX_STEP_MS + 1) - MAX_STEP_MS })
    } else {
      const driftPpm = random.below(2 * MAX_DRIFT_PPM + 1) - MAX_DRIFT_PPM
      this.#add(atMs, { op: 'clock', node, driftPpm })
      this.#add(atMs + drawDurationMs(random), { op: 'clock', node, driftPpm: 0 })
    }
  }

  #fuzz(atMs: number, random: Random): void {
    const { messages } = this.#options
    const about = { seed: random.below(2 ** 32), frames: 1 + random.below(MAX_FRAMES) }
    this.#add(atMs, { op: 'fuzz', node: this.#node(random), ...about, ...(messages !== undefined && { messages }) })
  }

  /** Only one partition at a time, as `heal` would end all of them. */
  #partition(atMs: number, random: Random): void {
    if (!this.#isFree('', atMs)) return
    const endMs = atMs + drawDurationMs(random)
    this.#until.set('', endMs)
    for (const action of drawPartition(random, this.#targets)) this.#add(atMs, action)
    this.#add(endMs, { op: 'heal' })
  }

  /** Slows down one link, the links of one node, or all links between nodes, in both directions. */
  #shape(atMs: number, random: Random, shape: LinkShape): void {
    const nodes = shuffled(random, this.#targets.nodes)
    const all = nodes.flatMap((a, i) => nodes.slice(i + 1).map((b) => [a, b].sort() as [string, string]))
    const count = [1, nodes.length - 1, all.length][random.below(3)]!
    const endMs = atMs + 1 + random.below(MAX_LINK_FAULT_MS)
    for (const [a, b] of all.slice(0, count)) {
      if (!this.#isFree(`shape ${a} ${b}`, atMs)) continue
      this.#until.set(`shape ${a} ${b}`, endMs)
      for (const [from, to] of [
        [a, b],
        [b, a],
      ] as const) {
        this.#add(atMs, { op: 'shape', from, to, ...shape })
        this.#add(endMs, { op: 'shape', from, to })
      }
    }
  }

  /** Only one link is broken at a time. The end of a partition repairs it too. */
  #breakLink(atMs: number, random: Random): void {
    if (!this.#isFree('broken link', atMs)) return
    const [a, b] = shuffled(random, this.#targets.nodes) as [string, string]
    const endMs = atMs + 1 + random.below(MAX_LINK_FAULT_MS)
    this.#until.set('broken link', endMs)
    for (const [from, to] of (
      [
        [a, b],
        [b, a],
      ] as const
    ).slice(0, 1 + random.below(2))) {
      this.#add(atMs, { op: 'cut', from, to })
      this.#add(endMs, { op: 'restore', from, to })
    }
  }

  /**
   * Clogs one direction of a link. In one case of four, clogs a random half of the machines one by one, and releases
   * them in another order.
   */
  #clog(atMs: number, random: Random): void {
    const [from, to] = this.#pair(random)
    const [begin, end] = random.below(2) === 0 ? (['clog', 'unclog'] as const) : (['hold', 'release'] as const)
    if (random.below(4) !== 0) {
      this.#add(atMs, { op: begin, from, to })
      this.#add(atMs + drawDurationMs(random), { op: end, from, to })
      return
    }
    const all = [...this.#targets.nodes, ...this.#targets.clients]
    const half = shuffled(random, all).slice(0, Math.max(1, all.length >> 1))
    const order = shuffled(random, half)
    const stepMs = 1 + random.below(1_000)
    const openMs = atMs + half.length * stepMs + drawDurationMs(random)
    for (const [i, name] of half.entries()) {
      const endMs = openMs + order.indexOf(name) * stepMs
      for (const other of all) {
        if (other === name) continue
        this.#add(atMs + i * stepMs, { op: begin, from: name, to: other })
        this.#add(endMs, { op: end, from: name, to: other })
      }
    }
  }

  /** Adds a fault of a node, unless the node has another one at that time. */
  #onNode(
    atMs: number,
    random: Random,
    actions: (node: string, endMs: number) => [NemesisAction, NemesisAction],
  ): void {
    const node = this.#node(random)
    if (!this.#isFree(node, atMs)) return
    const endMs = atMs + drawDurationMs(random)
    this.#until.set(node, endMs)
    const [begin, end] = actions(node, endMs)
    this.#add(atMs, begin)
    this.#add(endMs, end)
  }

  #isFree(name: string, atMs: number): boolean {
    return (this.#until.get(name) ?? 0) <= atMs
  }

  /** Leaves out operations after the end, as everything is healed then. */
  #add(atMs: number, action: NemesisAction): void {
    if (atMs < this.#targets.durationMs) this.#operations.push({ atMs, ...action })
  }

  #node(random: Random): string {
    const { nodes } = this.#targets
    return nodes[random.below(nodes.length)]!
  }

  #pair(random: Random): readonly [string, string] {
    const [from, to] = shuffled(random, [...this.#targets.nodes, ...this.#targets.clients])
    return [from!, to!]
  }
}

/** Chooses each kind with a probability of one half, but at least one, and gives each a weight from 1 to 100. */
function chosen(random: Random, kinds: readonly FaultKind[]): { kind: FaultKind; weight: number }[] {
  const sure = random.below(Math.max(1, kinds.length))
  const weighted = kinds.map((kind) => ({ kind, weight: 1 + random.below(MAX_WEIGHT), isIn: random.below(2) === 0 }))
  return weighted.filter(({ isIn }, i) => isIn || i === sure)
}

function pickWeighted(random: Random, kinds: readonly { kind: FaultKind; weight: number }[]): FaultKind {
  let left = random.below(kinds.reduce((sum, { weight }) => sum + weight, 0))
  for (const { kind, weight } of kinds) {
    if (left < weight) return kind
    left -= weight
  }
  throw new RangeError('internal error: cannot choose a fault from the given weights')
}

function drawDurationMs(random: Random): number {
  const [least, most] = DURATION_MS
  const ms = least + random.below(most - least + 1)
  return random.below(8) === 0 ? ms * 5 : ms
}
