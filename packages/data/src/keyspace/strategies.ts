// The strategies of a keyspace as users make them: `new Name(options)`.
import { is, requireOptions } from '@troupe/core/internal/kernel'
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

/**
 * Partitions rows by the value of a column, so that `list({ column: 'Berlin' })` queries only the shard with these rows. A row
 * moves when its value changes. The values are strings, numbers, booleans or null.
 *
 * A directory maps each key to its location. So `get` and `put` take two steps, and a `put` that inserts or moves a row takes six.
 * Such a `put` makes five writes.
 */
export class ByColumn extends BuiltInPartition {
  /** @throws {InvalidOptionError | UnknownOptionError} */
  constructor(options: { readonly column: string }) {
    requireOptions('ByColumn', options, { column: is.string })
    super(byColumn(options.column))
  }
}

/**
 * Stores each group of columns in its own shards, so that a request touches only the groups that it needs. `put` writes the groups
 * in its value; `get` and `list` read the groups in their option `columns`. Ungrouped columns form one more group.
 *
 * Each group of a row has its own revision. A change to several groups is not atomic, and a read of several returns the revision -1.
 * Group by access pattern: separate frequently changed columns from large ones. A column may be in only one group.
 */
export class ColumnGroups extends BuiltInPartition {
  /** @throws {InvalidOptionError | UnknownOptionError} */
  constructor(options: { readonly groups: Readonly<Record<string, readonly string[]>> }) {
    requireOptions('ColumnGroups', options, { groups: is.object })
    super(columnGroups(options.groups))
  }
}
