import { InvalidOptionError } from '@troupe/core'
import { checkOptions, is } from '@troupe/core/internal/kernel'
import type { Guarantee } from './guarantee.ts'

/** Decides how many backups must have a write before it is acknowledged, and states the resulting guarantee. */
export interface ReplicationStrategy {
  readonly name: string
  readonly guarantee: Guarantee
  /** @param backups the number of backups, reachable or not */
  acknowledgements(backups: number): number
}

/** The options of the built-in strategies. A keyspace reads them, and so does a replica group that lacks the option of that name. */
export interface ReplicationOptions {
  /** The number of replicas, from 1 to 9. Default 3, or 2 for a keyspace with `Synchronous` or `Asynchronous`. */
  readonly copies?: number
}

export interface PrimaryBackupOptions extends ReplicationOptions {
  /** The number of backups that must have a write, at least 1. With the default 1, it survives the loss of any one replica. */
  readonly acks?: number
  /** With `any`, the nearest replica answers reads, and may lack the writes of the last few seconds. Default `primary`. */
  readonly reads?: 'primary' | 'any'
}

export interface MajorityOptions extends ReplicationOptions {
  /**
   * For a keyspace. `index`: a quorum confirms each read. `lease`: the leader reads under a lease. That is faster, but reads may be stale
   * if the clock rates of two nodes differ by more than 10 %. Default `index`.
   */
  readonly reads?: 'index' | 'lease'
}

/** The strategies that both replica groups and keyspaces have. */
export type BuiltInReplication = PrimaryBackup | Synchronous | Asynchronous | Majority

const COPIES = { copies: is.integer(1, 9) }

const READS =
  'A read from the primary reflects every acknowledged write, unless another primary has since been elected.'

/**
 * The primary waits for `acks` backups. The write fails if too few acknowledge it.
 */
export class PrimaryBackup implements ReplicationStrategy {
  readonly name = 'primary-backup'
  readonly guarantee: Guarantee
  readonly options: PrimaryBackupOptions
  readonly #acks: number

  /** @throws {InvalidOptionError | UnknownOptionError} */
  constructor(options: PrimaryBackupOptions = {}) {
    checkOptions('PrimaryBackup', options, { ...COPIES, acks: is.integer(1), reads: is.oneOf('primary', 'any') })
    this.options = options
    this.#acks = options.acks ?? 1
    const some = this.#acks === 1 ? 'one backup' : `${this.#acks} backups`
    this.guarantee = {
      acknowledged: `The primary and ${some} have it in memory.`,
      reads: READS,
      losesWhen:
        'The primary and every backup that has the write are lost, or a backup without the write becomes primary.',
    }
  }

  acknowledgements(): number {
    return this.#acks
  }
}

/**
 * The primary waits for all current backups. A `replicaGroup` continues without a backup that is silent or lags, while it has a
 * majority.
 */
export class Synchronous implements ReplicationStrategy {
  readonly name = 'synchronous'
  readonly guarantee: Guarantee = {
    acknowledged: 'Every replica of the view has it in memory.',
    reads: READS,
    losesWhen:
      'All replicas of the view that had the write are lost. A replica group leaves silent or lagging backups out of the view, so a survivor that was cut off may lack it.',
  }
  readonly options: ReplicationOptions

  /** @throws {InvalidOptionError | UnknownOptionError} */
  constructor(options: ReplicationOptions = {}) {
    checkOptions('Synchronous', options, COPIES)
    this.options = options
  }

  acknowledgements(backups: number): number {
    return backups
  }
}

/**
 * The primary acknowledges a write immediately, and replicates it afterwards.
 */
export class Asynchronous implements ReplicationStrategy {
  readonly name = 'asynchronous'
  readonly guarantee: Guarantee = {
    acknowledged: 'The primary has it in memory, nobody else need have it yet.',
    reads: READS,
    losesWhen: 'The primary is lost before it has sent the write to a backup.',
  }
  readonly options: ReplicationOptions

  /** @throws {InvalidOptionError | UnknownOptionError} */
  constructor(options: ReplicationOptions = {}) {
    checkOptions('Asynchronous', options, COPIES)
    this.options = options
  }

  acknowledgements(): number {
    return 0
  }
}

/**
 * A majority of the replicas must have a write.
 */
export class Majority implements ReplicationStrategy {
  readonly name = 'majority'
  readonly guarantee: Guarantee = {
    acknowledged: 'A majority of the replicas has it.',
    reads: READS,
    losesWhen: 'A majority of the replicas is lost.',
  }
  readonly options: MajorityOptions

  /** @throws {InvalidOptionError | UnknownOptionError} */
  constructor(options: MajorityOptions = {}) {
    checkOptions('Majority', options, { ...COPIES, reads: is.oneOf('index', 'lease') })
    this.options = options
  }

  acknowledgements(backups: number): number {
    return Math.ceil(backups / 2)
  }
}

/** The class for each `name`. */
const CLASSES: ReadonlyMap<unknown, string> = new Map([
  ['primary-backup', 'PrimaryBackup'],
  ['synchronous', 'Synchronous'],
  ['asynchronous', 'Asynchronous'],
  ['majority', 'Majority'],
])

/** It does not use `instanceof`, because a program may have loaded several copies of Troupe. */
export function isBuiltIn(strategy: unknown): strategy is BuiltInReplication {
  const { name, options, acknowledgements } = Object(strategy)
  return CLASSES.has(name) && typeof options === 'object' && typeof acknowledgements === 'function'
}

/** @throws {InvalidOptionError} */
export function checkStrategy(where: string, given: ReplicationStrategy): void {
  if (typeof given?.acknowledgements === 'function') return
  const example = `new ${CLASSES.get(given?.name) ?? 'Majority'}()`
  throw new InvalidOptionError(
    where,
    'strategy',
    `a ReplicationStrategy, such as ${example} of troupe/strategies/replication`,
    given,
  )
}
