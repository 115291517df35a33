import type { DiskModel } from '../simulation/disk/disk-model.ts'
import type { LinkShape } from '../simulation/world-options.ts'
import type { Mistake } from './fault-options.ts'

/**
 * An external fault or repair at a point in time. It is plain data, so that a failed run can be saved in a file and
 * reduced by leaving some out. An operation that does not fit the current state, such as a crash of a node that is
 * down, has no effect.
 */
export type NemesisOperation = {
  /** Virtual time in ms since the start of the run. */
  readonly atMs: number
} & NemesisAction

/** A nemesis operation without its time. Names are those of nodes and clients. */
export type NemesisAction =
  | {
      /**
       * `crash`: the node loses its memory; its disk keeps durable data. `wipe`: a crash and an empty disk. `start`:
       * starts a node that is down. `pause`: nothing runs there until `resume`; then all overdue tasks run in order.
       * `stop`: the node stops its system gracefully, and its process ends.
       */
      readonly op: 'crash' | 'wipe' | 'start' | 'pause' | 'resume' | 'stop'
      readonly node: string
    }
  /** Makes a mistake, whose details `seed` determines. All but `wrong-clock` restart the node. */
  | { readonly op: 'mistake'; readonly node: string; readonly kind: Mistake; readonly seed: number }
  /** `undo`: ends the mistake of the node. `copy-folder`: keeps its files for a later `old-folder`. */
  | { readonly op: 'undo' | 'copy-folder'; readonly node: string }
  /** Begins one of the scenario's `procedures`. */
  | { readonly op: 'procedure'; readonly name: string }
  /** Crashes the node and starts it as another version. */
  | { readonly op: 'upgrade'; readonly node: string; readonly version: string }
  /**
   * Nodes of different groups cannot reach each other. A node in no group reaches all others, and so bridges them.
   * Earlier cuts remain. With `oneWay`, frames from a later group to an earlier one still arrive.
   */
  | { readonly op: 'partition'; readonly groups: readonly (readonly string[])[]; readonly oneWay?: boolean }
  /** Repairs all links: ends partitions and cuts, and delivers clogged and held frames. */
  | { readonly op: 'heal' }
  /** Blocks or restores one direction of a link. */
  | { readonly op: 'cut' | 'restore'; readonly from: string; readonly to: string }
  /**
   * Delays frames in one direction: with `clog` until `unclog`, each then with its own latency; with `hold` until
   * `release`, then all at once.
   */
  | { readonly op: 'clog' | 'unclog' | 'hold' | 'release'; readonly from: string; readonly to: string }
  /** Gives one direction of a link that bandwidth, and that much more latency. Without both it is as at the start. */
  | ({ readonly op: 'shape'; readonly from: string; readonly to: string } & LinkShape)
  /** Breaks the connections between the two. */
  | { readonly op: 'reset'; readonly from: string; readonly to: string }
  /** Moves the wall clock by `stepMs`. From then on, both clocks run faster by `driftPpm`. */
  | { readonly op: 'clock'; readonly node: string; readonly stepMs?: number; readonly driftPpm?: number }
  /** From now on each turn of the node takes `turnMs`; 0 ends it. */
  | { readonly op: 'slow'; readonly node: string; readonly turnMs: number }
  /**
   * A machine outside of the cluster dials the node, and sends `frames` malformed frames, which `seed` determines. Some
   * contain the given `messages` with any payload.
   */
  | {
      readonly op: 'fuzz'
      readonly node: string
      readonly seed: number
      readonly frames: number
      readonly messages?: readonly string[]
    }
  /** Changes the given settings of the node's disk. */
  | { readonly op: 'disk'; readonly node: string; readonly changes: Partial<DiskModel> }
