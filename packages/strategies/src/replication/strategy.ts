import { checkOptions, InvalidOptionError, is } from '@troupe/core'
import type { Guarantee } from './guarantee.ts'

/** Decides how many backups must have a write before it is acknowledged, and states the resulting guarantee. */
export interface ReplicationStrategy {
  readonly name: string
  readonly guarantee: Guarantee
  /** @param backups the number of backups, reachable or not */
  acknowledgements(backups: number): number
}

const READS =
  'A read from the primary reflects every acknowledged write, unless another primary has since been appointed.'

/**
 * The primary waits for `acks` backups. The write fails if too few acknowledge it.
 *
 * For `replicaGroup` and `replica`. For a keyspace, use `primaryBackup()` from `@troupe/data`.
 */
export class PrimaryBackup implements ReplicationStrategy {
  readonly name = 'primary-backup'
  readonly guarantee: Guarantee
  readonly #acks: number

  /**
   * @param options `acks`: the number of backups that must have a write, at least 1. With the default 1, it survives
   *   the loss of any one replica.
   * @throws {InvalidOptionError | UnknownOptionError}
   */
  constructor(options: { readonly acks?: number } = {}) {
    checkOptions('PrimaryBackup', options, { acks: is.integer(1) })
    this.#acks = options.acks ?? 1
    const some = this.#acks === 1 ? 'one backup' : `${this.#acks} backups`
    this.guarantee = {
      acknowledged: `The primary and ${some} have it in memory.`,
      reads: READS,
      losesWhen:
        'The primary and every backup that has the write are lost, or a backup without the write is appointed primary.',
    }
  }

  acknowledgements(): number {
    return this.#acks
  }
}

/**
 * The primary waits for all current backups. A `replicaGroup` continues without a backup that is silent or lags, while it has a
 * majority. With `replica`, such a backup blocks writes until it returns or is removed.
 *
 * For `replicaGroup` and `replica`. For a keyspace, use `synchronous()` from `@troupe/data`.
 */
export class Synchronous implements ReplicationStrategy {
  readonly name = 'synchronous'
  readonly guarantee: Guarantee = {
    acknowledged: 'Every replica of the view has it in memory.',
    reads: READS,
    losesWhen:
      'All replicas of the view that had the write are lost. A replica group leaves silent or lagging backups out of the view, so a survivor that was cut off may lack it.',
  }

  acknowledgements(backups: number): number {
    return backups
  }
}

/**
 * The primary acknowledges a write immediately, and replicates it afterwards.
 *
 * For `replicaGroup` and `replica`. For a keyspace, use `asynchronous()` from `@troupe/data`.
 */
export class Asynchronous implements ReplicationStrategy {
  readonly name = 'asynchronous'
  readonly guarantee: Guarantee = {
    acknowledged: 'The primary has it in memory, nobody else need have it yet.',
    reads: READS,
    losesWhen: 'The primary is lost before it has sent the write to a backup.',
  }

  acknowledgements(): number {
    return 0
  }
}

/**
 * A majority of the replicas must have a write.
 *
 * For `replicaGroup` and `replica`. For a keyspace, use `consensus()` from `@troupe/data`.
 */
export class Majority implements ReplicationStrategy {
  readonly name = 'majority'
  readonly guarantee: Guarantee = {
    acknowledged: 'A majority of the replicas has it.',
    reads: READS,
    losesWhen: 'A majority of the replicas is lost.',
  }

  acknowledgements(backups: number): number {
    return Math.ceil(backups / 2)
  }
}

/** The strategies of replicas and of keyspaces that users confuse, with the `name`s of both. */
const COUNTERPARTS = [
  { names: ['primary-backup'], ofReplicas: 'new PrimaryBackup()', ofKeyspaces: 'primaryBackup()' },
  { names: ['synchronous'], ofReplicas: 'new Synchronous()', ofKeyspaces: 'synchronous()' },
  { names: ['asynchronous'], ofReplicas: 'new Asynchronous()', ofKeyspaces: 'asynchronous()' },
  { names: ['majority', 'consensus', 'voting'], ofReplicas: 'new Majority()', ofKeyspaces: 'consensus()' },
]

/** Names the right strategy for one that was passed in the wrong place. */
export function counterpartOf(given: unknown): { readonly ofReplicas: string; readonly ofKeyspaces: string } {
  const { name } = Object(given)
  return COUNTERPARTS.find(({ names }) => names.includes(name)) ?? COUNTERPARTS[0]!
}

/** @throws {InvalidOptionError} */
export function checkStrategy(where: string, given: ReplicationStrategy): void {
  if (typeof given?.acknowledgements === 'function') return
  const { ofReplicas, ofKeyspaces } = counterpartOf(given)
  const expected = `a ReplicationStrategy, such as ${ofReplicas} of troupe/strategies/replication (${ofKeyspaces} is for keyspaces)`
  throw new InvalidOptionError(where, 'strategy', expected, given)
}
