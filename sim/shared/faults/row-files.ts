import type { ActorSystem, Clock, Random } from '@troupe/core'
import type { RowStore } from '@troupe/data'
import type { SimulatedNode } from '@troupe/testkit'
import { rowStores } from '../../../packages/data/src/embedded/replicas/row-stores.ts'
import { SimulatedRows } from '../../../packages/data/src/testing/simulated-rows.ts'

/** From a checkpoint after nearly each write, to one after a few dozen. */
const BUDGETS = [2_000, 8_000, 64_000] as const
/** The longest phases of a full drive, in ms. */
const MAX_FULL_MS = 2_000
const MAX_FREE_MS = 40_000
/** How often the files of a process rot within `MAX_FREE_MS`. */
const ROTS = 3

interface Machine {
  readonly rows: SimulatedRows
  /** Its files at an earlier start. */
  earlier: ReturnType<SimulatedRows['copy']>
}

interface Run {
  readonly clock: Clock
  readonly machines: Map<string, Machine>
  hasFiles: boolean | null
  lastFaultMs: number
  isHealed: boolean
}

const newRun = (clock: Clock): Run => ({ clock, machines: new Map(), hasFiles: null, lastFaultMs: 0, isHealed: false })

/** The time of the latest fault of a row file. These faults continue after those of the nemesis have ended. */
export function lastRowFaultMs(node: SimulatedNode): number {
  return node.outside(newRun).lastFaultMs
}

/** Ends the faults of all row files, also for later processes. */
export function healRowFiles(node: SimulatedNode): void {
  const run = node.outside(newRun)
  run.isHealed = true
  for (const { rows } of run.machines.values()) {
    rows.isFull = false
    rows.failsSyncs = false
  }
}

/**
 * The option `rows` of a process. In half of the runs, the rows are in files under a tiny memory budget. Before a process starts,
 * its files may be deleted, unsealed, outdated, mixed up with those of another node, or corrupt without a trace. While it runs,
 * their rows rot, and their syncs fail for a while.
 */
export function rowFilesOf(node: SimulatedNode, system: ActorSystem): { readonly rows?: RowStore | 'memory' } {
  const dice = node.random.stream('row files')
  const run = node.outside(newRun)
  run.hasFiles ??= dice.below(2) === 0
  if (!run.hasFiles) return {}
  const machine = run.machines.getOrInsertComputed(node.name, () => ({ rows: new SimulatedRows(), earlier: [] }))
  const { rows } = machine
  if (!run.isHealed) harm(machine, [...run.machines.values()], dice)
  if (dice.below(12) === 0) return { rows: 'memory' }
  rows.lacksEngine = dice.below(12) === 0
  const inject = (delayMs: number, fault: () => void): void =>
    void system.after(delayMs, () => {
      if (run.isHealed) return
      run.lastFaultMs = run.clock.now()
      fault()
    })
  rows.isFull = false
  inject(dice.below(MAX_FREE_MS), () => {
    rows.isFull = true
    inject(dice.below(MAX_FULL_MS), () => (rows.isFull = false))
  })
  rows.failsSyncs = false
  inject(dice.below(MAX_FREE_MS), () => {
    rows.failsSyncs = true
    inject(dice.below(MAX_FULL_MS), () => (rows.failsSyncs = false))
  })
  for (let i = 0; i < ROTS; i++) inject(dice.below(MAX_FREE_MS), () => rows.rot(dice))
  system.extension(rowStores).memoryBytes = BUDGETS[dice.below(BUDGETS.length)]
  return { rows: rows.mount(system) }
}

function harm(machine: Machine, all: readonly Machine[], dice: Random): void {
  const { rows, earlier } = machine
  if (dice.below(2) === 0) machine.earlier = rows.copy()
  const harms = [
    () => (rows.files = []),
    () => (rows.files = rows.files.map((file) => ({ ...file, note: null }))),
    () => (rows.files = earlier.map((file) => ({ ...file, entries: file.entries.clone() }))),
    () => rows.replaceBy(all[dice.below(all.length)]!.rows.files, dice),
    () => rows.rot(dice),
  ]
  harms[dice.below(2 * harms.length)]?.()
}
