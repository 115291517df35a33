/**
 * Kinds of faults in a run.
 *
 * - `crash`: a node loses its memory, keeps the durable data on its disk, and starts again
 * - `wipe`: it loses its disk too
 * - `pause`: it does not run for a while, as in a long garbage collection or a suspended machine, and then catches up
 * - `partition`: some nodes or clients cannot reach others, in both directions or in one
 * - `clog`: frames between two machines are delayed
 * - `reset`: connections break
 * - `clock`: wall clocks jump, and clocks run too fast or too slowly
 * - `slow`: each turn of a node takes time
 * - `slow-disk`, `disk-errors`: disk calls take long, or reject
 * - `disk-lies`: a disk reports data as durable that is not, corrupts data, or writes it to the wrong place
 * - `upgrade`: a node crashes and starts again as another version
 * - `fuzz`: a machine outside of the cluster sends malformed frames to a node
 * - `stalled-disk`: no disk call ends for a while
 * - `stop`: several nodes stop gracefully at the same moment, and start again
 * - `lost-files`, `old-folder`, `foreign-folder`: a node starts without some of its files, with an earlier copy of its folder, or
 *   with the folder of another cluster
 * - `wrong-options`: it starts with options that the scenario chooses when it finds this in `node.mistake`
 * - `wrong-clock`: its wall clock is off by a minute, an hour or a day, also after a restart
 * - `procedure`: one of the scenario's `procedures` runs
 * - `narrow-link`: one link between nodes, the links of one node, or all carry only 2 to 50 Mbit/s
 * - `distant`: such links have a round trip of 100 to 600 ms
 * - `broken-link`: one link between two nodes breaks, in both directions or in one, for up to 40 s
 *
 * A partition can isolate the leader, leave one node as a bridge between two sides, or form a ring of overlapping majorities. A clog
 * sometimes affects a random half of the machines, one after another.
 *
 * When a mistake is undone, the node restarts with its own files and options, or its clock is corrected. The node keeps the data that
 * it wrote in the meantime, except after `foreign-folder`.
 */
export type FaultKind = (typeof FAULT_KINDS)[number]

/** Faults that an operator causes on one node, and later undoes. */
export const MISTAKES = ['lost-files', 'old-folder', 'foreign-folder', 'wrong-options', 'wrong-clock'] as const
export type Mistake = (typeof MISTAKES)[number]

/** All kinds. Their order matters, as a seed chooses by index. */
export const FAULT_KINDS = [
  'crash',
  'wipe',
  'pause',
  'partition',
  'clog',
  'reset',
  'clock',
  'slow',
  'slow-disk',
  'disk-errors',
  'disk-lies',
  'upgrade',
  'fuzz',
  'stalled-disk',
  'stop',
  'lost-files',
  'old-folder',
  'foreign-folder',
  'wrong-options',
  'wrong-clock',
  'procedure',
  'narrow-link',
  'distant',
  'broken-link',
] as const

/** Limits the faults that a seed may choose. */
export interface FaultOptions {
  /**
   * Default: `crash`, `pause`, `partition`, `clog`, `reset`, `clock`, `slow`, `slow-disk` and `disk-errors`; `upgrade` where there
   * are `versions`, and `procedure` where there are `procedures`.
   */
  readonly kinds?: readonly FaultKind[]
  /**
   * Maximum number of nodes that are down at a time. Default: a minority, which for one or two nodes is none, so that a
   * majority keeps its memory.
   */
  readonly maxDown?: number
  /** Mean time between two faults, in ms. Default: drawn for each run, 100 to 5,000. */
  readonly meanGapMs?: number
  /** Time before the first fault, in ms, in which the cluster can form and the clients begin to work. Default 0. */
  readonly afterMs?: number
  /** Versions to which a node may be upgraded. */
  readonly versions?: readonly string[]
  /** Names of messages that `fuzz` also sends, with any payload: those that untrusted programs may send. */
  readonly messages?: readonly string[]
}
