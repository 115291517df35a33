// The strategies of a keyspace as users make them: `new Name(options)`.
import { is, requireOptions } from '@troupe/core'
import { type BuiltInReplication, isBuiltIn } from '@troupe/strategies/internal'
import { consensus } from '../embedded/replication/consensus.ts'
import { asynchronous, primaryBackup, synchronous } from '../embedded/replication/primary-backup.ts'
import type { Replication } from '../embedded/replication/replication.ts'
import { byHash, byRange, type Partition } from '../rows/partition.ts'
import { byColumn } from './columns/by-column.ts'
import { columnGroups } from './columns/column-groups.ts'

/** Checks the option `replicate`. */
export function isReplication(value: unknown): string | null {
  const expected = 'a Majority, PrimaryBackup, Synchronous, Asynchronous, MultiWriter or Voting, such as new Majority()'
  return isBuiltIn(value) ? null : is.objectWith(expected, 'client')(value)
}

/** @param copies the store's default, which applies to `Majority` @throws {InvalidOptionError} */
export function replicationOf(strategy: Replication | BuiltInReplication | undefined, copies = 3): Replication {
  if (strategy === undefined) return consensus({ copies })
  if (!isBuiltIn(strategy)) return strategy
  if (strategy.name === 'primary-backup') return primaryBackup(strategy.options)
  if (strategy.name === 'synchronous') return synchronous(strategy.options)
  if (strategy.name === 'asynchronous') return asynchronous(strategy.options)
  return consensus({ ...strategy.options, copies: strategy.options.copies ?? copies })
}

/** Has the members of the partition that it is given. */
export class BuiltInPartition implements Partition {
  declare readonly name: string
  declare readonly isOrdered: boolean
  declare readonly positionOf: Partition['positionOf']
  declare readonly starts: Partition['starts']

  constructor(partition: Partition) {
    Object.assign(this, partition)
  }
}

/** Spreads keys evenly. A listing queries all shards. */
export class ByHash extends BuiltInPartition {
  constructor() {
    super(byHash())
  }
}

/** Keeps adjacent keys together, so that a listing queries few shards. Starts with one shard, which is split as it grows. */
export class ByRange extends BuiltInPartition {
  constructor() {
    super(byRange())
  }
}

/** Partitions rows by the value of a column, so that a listing of one value queries one shard. See {@link byColumn} for its costs. */
export class ByColumn extends BuiltInPartition {
  /** @throws {InvalidOptionError | UnknownOptionError} */
  constructor(options: { readonly column: string }) {
    requireOptions('ByColumn', options, { column: is.string })
    super(byColumn(options.column))
  }
}

/** Stores each group of columns in its own shards. See {@link columnGroups} for its rules. */
export class ColumnGroups extends BuiltInPartition {
  /** @throws {InvalidOptionError | UnknownOptionError} */
  constructor(options: { readonly groups: Readonly<Record<string, readonly string[]>> }) {
    requireOptions('ColumnGroups', options, { groups: is.object })
    super(columnGroups(options.groups))
  }
}
