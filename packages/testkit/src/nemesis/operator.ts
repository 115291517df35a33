import { type Random, SeededRandom } from '@troupe/core'
import type { DiskAtlas } from '../simulation/disk/disk-atlas.ts'
import type { Files } from '../simulation/disk/simulated-disk.ts'
import type { World } from '../simulation/world.ts'
import type { Mistake } from './fault-options.ts'
import type { NemesisAction } from './nemesis.ts'

type Action<Op> = Extract<NemesisAction, { readonly op: Op }>

/** An earlier copy of a node's folder. */
interface Copy {
  readonly files: Files
  /** The outages that have lasted or begun since then. */
  readonly outages: Set<string>
}

/** The name of the outage that a partition causes. Other outages have the name of their node. */
const PARTITION = ''

/** Errors of a wrong clock, in ms: a minute, an hour and a day. */
const CLOCK_ERRORS_MS = [60_000, 3_600_000, 86_400_000] as const

/**
 * Makes and undoes the mistakes of a run, and runs the procedures of its scenario.
 *
 * No program could survive every combination. So there is one mistake or procedure at a time, and only a minority of the nodes
 * ever loses data.
 *
 * A node with an old folder and a node that lags have the same files as after a crash of both. Only a third node can tell them that
 * they lack acknowledged writes. So an old folder is combined with one other outage, but never with a second one.
 */
export class Operator {
  /** The folders of another cluster, by node. */
  foreign: ReadonlyMap<string, Files> = new Map()
  /** The running procedure. */
  procedure: string | null = null
  readonly #world: World
  readonly #nodes: readonly string[]
  readonly #atlas: DiskAtlas
  readonly #start: (procedure: string) => Promise<void> | undefined
  readonly #copies = new Map<string, Copy>()
  readonly #outages = new Set<string>()
  /** The only outages that may still occur; null for all. */
  #tolerated: ReadonlySet<string> | null = null
  #current: { readonly node: string; readonly undo: () => void } | null = null

  /** @param start runs a procedure, and never rejects; returns undefined for an unknown name */
  constructor(
    world: World,
    nodes: readonly string[],
    atlas: DiskAtlas,
    start: (name: string) => Promise<void> | undefined,
  ) {
    this.#world = world
    this.#nodes = nodes
    this.#atlas = atlas
    this.#start = start
  }

  /** Whether an operation leaves the cluster a chance. */
  permits(action: NemesisAction): boolean {
    const outage = this.#outageOf(action)
    if (outage !== null && this.#tolerated?.has(outage) === false) return false
    const isIdle = this.#current === null && this.procedure === null
    if (action.op === 'procedure') return isIdle
    if (action.op === 'wipe') return !this.#nodes.includes(action.node) || (isIdle && this.#atlas.mayLose(action.node))
    if (action.op !== 'mistake') return true
    const { kind, node } = action
    if (!isIdle || !this.#nodes.includes(node)) return false
    if (kind === 'wrong-options') return true
    // A node can notice lost files by itself. It needs a majority of others to notice the rest.
    if (this.#nodes.length < 3) return kind === 'lost-files'
    if (kind === 'old-folder' && (!this.#copies.has(node) || this.#outagesSinceCopy(node).length > 1)) return false
    return kind === 'wrong-clock' || this.#atlas.mayLose(node)
  }

  /** Call it for each operation that is applied. */
  observe(action: NemesisAction): void {
    if (action.op === 'start' || action.op === 'undo') this.#outages.delete(action.node)
    if (action.op === 'heal') this.#outages.delete(PARTITION)
    const outage = this.#outageOf(action)
    if (outage === null) return
    this.#outages.add(outage)
    for (const { outages } of this.#copies.values()) outages.add(outage)
  }

  #outageOf(action: NemesisAction): string | null {
    if (action.op === 'partition') return PARTITION
    const endsNode =
      action.op === 'mistake' ? action.kind !== 'wrong-clock' : ['crash', 'stop', 'wipe'].includes(action.op)
    return endsNode && 'node' in action && this.#nodes.includes(action.node) ? action.node : null
  }

  #outagesSinceCopy(node: string): readonly string[] {
    return [...this.#copies.get(node)!.outages].filter((outage) => outage !== node)
  }

  copyFolder(node: string): void {
    // The copy would keep that mistake, which the undo of a later `old-folder` does not correct.
    if (this.#current?.node === node) return
    this.#copies.set(node, { files: this.#world.files(node), outages: new Set(this.#outages) })
  }

  makeMistake({ node, kind, seed }: Action<'mistake'>): void {
    const world = this.#world
    const random = new SeededRandom(seed)
    if (kind === 'wrong-clock') {
      const errorMs = CLOCK_ERRORS_MS[random.below(CLOCK_ERRORS_MS.length)]! * (random.below(2) === 0 ? 1 : -1)
      this.#note(node, `the clock is off by ${errorMs} ms`)
      world.setClockError(node, errorMs)
      this.#current = { node, undo: () => world.setClockError(node, 0) }
      return
    }
    const lagging = kind === 'old-folder' ? this.#outagesSinceCopy(node) : []
    if (lagging.length > 0) this.#tolerated = new Set([node, ...lagging.filter((outage) => outage !== PARTITION)])
    world.crash(node)
    const right = world.files(node)
    const wrong = this.#wrongFolder(node, kind, right, random)
    if (kind !== 'wrong-options') this.#atlas.lose(node)
    this.#restart(node, wrong, kind)
    const undo = (): void => {
      world.crash(node)
      this.#restart(node, corrected(kind, right, wrong, world.files(node)), null)
    }
    this.#current = { node, undo }
  }

  /** Undoes the current mistake. @param node only if it is that of this node */
  undo(node?: string): void {
    const current = this.#current
    if (current === null || (node ?? current.node) !== current.node) return
    this.#current = null
    current.undo()
  }

  run({ name }: Action<'procedure'>): void {
    const running = this.#start(name)
    if (running === undefined) return
    this.procedure = name
    // After a restore they would be foreign folders.
    this.#copies.clear()
    void running.then(() => (this.procedure = null))
  }

  #wrongFolder(node: string, kind: Mistake, right: Files, random: Random): Files {
    if (kind === 'old-folder') return this.#copies.get(node)!.files
    if (kind === 'foreign-folder') return this.foreign.get(node) ?? new Map()
    if (kind !== 'lost-files') return right
    const lost = drawLost([...right.keys()], random)
    this.#note(node, `lost files: ${lost.join(', ') || 'none'}`)
    return new Map([...right].filter(([name]) => !lost.includes(name)))
  }

  #restart(node: string, files: Files, mistake: Mistake | null): void {
    this.#world.setFiles(node, files)
    this.#world.setMistake(node, mistake)
    void this.#world.boot(node)
  }

  #note(node: string, text: string): void {
    this.#world.trace.add({ atMs: this.#world.nowMs, node, kind: 'log', text })
  }
}

/** One file, or all that share a part of their name between dots, such as `snapshot`. Never all files: that is a wipe. */
function drawLost(names: readonly string[], random: Random): readonly string[] {
  if (names.length < 2) return []
  const name = names[random.below(names.length)]!
  const parts = name.split('.')
  const part = parts[random.below(parts.length)]!
  const similar = names.filter((other) => other.split('.').includes(part))
  return random.below(2) === 0 || similar.length === names.length ? [name] : similar
}

/**
 * The folder after a mistake is undone. A node keeps the files that it has written meanwhile: the earlier ones would now be an
 * old folder.
 *
 * @param wrong the folder that the node was started with
 */
function corrected(kind: Mistake, right: Files, wrong: Files, current: Files): Files {
  if (kind === 'foreign-folder') return right
  if (kind === 'lost-files') return new Map([...[...right].filter(([name]) => !wrong.has(name)), ...current])
  const isUntouched = [...wrong].every(([name, bytes]) => areEqual(bytes, current.get(name)))
  return kind === 'old-folder' && isUntouched ? right : current
}

function areEqual(a: Uint8Array, b: Uint8Array | undefined): boolean {
  return a.length === b?.length && a.every((byte, i) => byte === b[i])
}
