import { checkOptions, is } from '@troupe/core/internal/kernel'
import type { LinkModel, MessageFault, NetworkEvent } from '@troupe/transport-memory/simulated'
import type { DiskAtlas } from './disk/disk-atlas.ts'
import type { DiskModel } from './disk/disk-model.ts'
import type { RunLimitError } from './simulation-error.ts'

/** Options of {@link World}. */
export interface WorldOptions {
  /** Determines the run: equal seeds give equal runs. A text is hashed, unless it consists of digits. Default 1. */
  readonly seed?: number | string
  /**
   * `explore`: events at one instant and turns of actors have a random order, and clocks start at random values.
   * `fifo`: all happens in the order in which it became due. Default `explore`.
   */
  readonly mode?: 'fifo' | 'explore'
  /** Model of the links. */
  readonly network?: LinkModel
  /** Returns the fault of the n-th frame from one machine to another. */
  readonly messageFaults?: (from: string, to: string, n: number) => MessageFault | null
  /** Called for each network event. It must not throw or call the network. */
  readonly observe?: (event: NetworkEvent) => void
  /** Model of the disks. Default: without faults. */
  readonly disk?: Partial<DiskModel>
  /** Limits silent damage of disks. Default: no limit. */
  readonly atlas?: DiskAtlas
  /** Delay before a process that has exited is started again, in ms. Default: never. */
  readonly restartMs?: number
  /** Whether to record events, for diagrams, at about 100 bytes each. Default false: only their hash. */
  readonly record?: boolean
  /** Whether calls whose results do not depend on the seed, such as `Date.now()`, throw. Default true. */
  readonly trap?: boolean
  /** Maximum CPU time of one turn, in ms. A longer turn is cut off, and counts as a livelock. Default 10,000. */
  readonly turnLimitMs?: number
  /**
   * Time limit of the run, in ms of real time. Then methods that advance time reject with a {@link RunLimitError}.
   * Default: none.
   */
  readonly runLimitMs?: number
}

/** Changes of the model of a link. */
export interface LinkShape {
  readonly bytesPerSecond?: number
  /** Added to the latency, in ms. */
  readonly delayMs?: number
}

/** @throws {UnknownOptionError | InvalidOptionError} */
export function checkWorldOptions(options: WorldOptions): void {
  checkOptions('World', options, {
    seed: (value) => (typeof value === 'number' ? is.integer(0)(value) : is.string(value)),
    mode: is.oneOf('fifo', 'explore'),
    network: is.object,
    messageFaults: is.function,
    observe: is.function,
    disk: is.object,
    atlas: is.object,
    restartMs: is.integer(0),
    record: is.boolean,
    trap: is.boolean,
    turnLimitMs: is.number(1),
    runLimitMs: is.number(0, Number.POSITIVE_INFINITY),
  })
}
