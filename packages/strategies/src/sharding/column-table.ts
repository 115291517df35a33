import {
  type Actor,
  AskError,
  type AskOptions,
  actor,
  alwaysResume,
  InvalidOptionError,
  type Protocol,
  protocol,
  type Ref,
  ReplyError,
} from '@troupe/core'
import { builtIn } from '@troupe/core/internal/kernel'
import { checkKey } from '../check-key.ts'
import { answerLater } from '../relay.ts'
import { refsOf } from './sharded.ts'
import { deadline } from './sharded-store.ts'
import { checked } from './strategy.ts'

/** A table of rows by key, whose columns are split into groups. */
export interface ColumnTable {
  /** Sets the given columns, and leaves the others unchanged. */
  put: (row: ColumnRow) => void
  /** Returns the requested columns, null for those without a value. Returns null if no requested group has the row. */
  project: (request: Projection) => Columns | null
  /** Deletes the row from all groups. */
  delete: (key: string) => void
}

export interface ColumnRow {
  readonly key: string
  readonly columns: Columns
}

export interface Projection {
  readonly key: string
  /** The requested columns. */
  readonly columns: readonly string[]
}

export const ColumnTable: Protocol<ColumnTable> = protocol<ColumnTable>('column-table')

/**
 * A router in front of one {@link ColumnGroup} actor for each group. A projection asks only the groups that have a
 * requested column, all at the same time.
 *
 * A row is written group by group. So a reader may see the new part of one group and the old part of another, and a
 * failed put may have written some parts.
 *
 * @param groups one ref for each group of the strategy, by name
 * @throws {InvalidOptionError} when a group has no ref, or a ref no group
 */
export function columnTable(
  strategy: ColumnSharding,
  groups: Readonly<Record<string, Ref<ColumnGroup>>>,
): Actor<ColumnTable> {
  const refs = refsOf('columnTable', strategy?.groups, groups)
  // Async, so that a malformed row rejects its request and does not fail this actor.
  const put = async ({ key, columns }: ColumnRow, options: () => AskOptions): Promise<void> => {
    const parts = [...strategy.project(Object.keys(columns))].map(([group, names]) => {
      const part = Object.fromEntries(names.map((name) => [name, columns[name]]))
      return refs.get(group)!.ask('merge', { key, columns: part }, options())
    })
    await allWritten(parts)
  }
  const project = async ({ key, columns }: Projection, options: () => AskOptions): Promise<Columns | null> => {
    const parts = [...strategy.project(columns).keys()].map((group) => refs.get(group)!.ask('get', key, options()))
    return join(await Promise.all(parts), columns)
  }
  const definition = actor(
    ColumnTable,
    (ctx) => ({
      put: (row) => answerLater(ctx, put(row, deadline(ctx))),
      project: (request) => answerLater(ctx, project(request, deadline(ctx))),
      delete: (key) => {
        const options = deadline(ctx)
        const parts = [...refs.values()].map((ref) => ref.ask('delete', key, options()))
        return answerLater(ctx, allWritten(parts))
      },
    }),
    { supervise: alwaysResume },
  )
  return builtIn(definition)
}

/**
 * Waits for all parts. If one fails, others may be written. So the table answers with an error of its own, because the
 * original one may say `not-sent`.
 */
async function allWritten(parts: readonly Promise<unknown>[]): Promise<void> {
  try {
    await Promise.all(parts)
  } catch (error) {
    if (parts.length === 1 || !(error instanceof AskError)) throw error
    throw new ReplyError(error.message, error.name, error.code, { cause: error })
  }
}

function join(parts: readonly (Columns | null)[], columns: readonly string[]): Columns | null {
  if (parts.every((part) => part === null)) return null
  // A map, because a plain object inherits `toString`.
  const all = new Map(parts.flatMap((part) => Object.entries(part ?? {})))
  return Object.fromEntries(columns.map((column) => [column, all.get(column) ?? null]))
}

/** The columns of a row, or of a part of it. */
export type Columns = Readonly<Record<string, unknown>>

/** The columns of one group, for all rows. */
export interface ColumnGroup {
  /** Returns null if the group does not have the row. */
  get: (key: string) => Columns | null
  /** Sets the given columns, and leaves the others unchanged. */
  merge: (part: { readonly key: string; readonly columns: Columns }) => void
  /** @returns whether the group had the row */
  delete: (key: string) => boolean
}

export const ColumnGroup: Protocol<ColumnGroup> = protocol<ColumnGroup>('column-group')

/** A group of columns in memory. A restart loses them. */
export function columnGroup(): Actor<ColumnGroup> {
  return actor(
    ColumnGroup,
    () => {
      const rows = new Map<string, Columns>()
      return {
        get: (key) => rows.get(key) ?? null,
        merge: ({ key, columns }) => {
          checkKey('merge', key)
          rows.set(key, { ...rows.get(key), ...columns })
        },
        delete: (key) => rows.delete(key),
      }
    },
    { supervise: alwaysResume },
  )
}

export interface ColumnShardingOptions {
  /** The columns of each group. */
  readonly groups: Readonly<Record<string, readonly string[]>>
  /** The group of all other columns: one of `groups`, or another one. */
  readonly defaultGroup: string
}

/**
 * Assigns columns to groups. Put columns that are read together into one group, because a read only touches the groups
 * of the requested columns. Columns without a group belong to the default group.
 */
export class ColumnSharding {
  readonly name = 'column'
  /** Names of all groups, in the order given. */
  readonly groups: readonly string[]
  readonly defaultGroup: string
  readonly #groupOf = new Map<string, string>()

  /** @throws {InvalidOptionError} when a column is in two groups */
  constructor(options: ColumnShardingOptions) {
    const { groups, defaultGroup } = checked('ColumnSharding', options, 'groups', 'defaultGroup')
    if (typeof groups !== 'object' || groups === null || Array.isArray(groups))
      throw new InvalidOptionError('ColumnSharding', 'groups', "columns by group, such as { login: ['email'] }", groups)
    if (typeof defaultGroup !== 'string')
      throw new InvalidOptionError('ColumnSharding', 'defaultGroup', 'the name of a group', defaultGroup)
    for (const [group, columns] of Object.entries(groups)) {
      for (const column of columns) {
        const other = this.#groupOf.get(column)
        if (other !== undefined)
          throw new InvalidOptionError(
            'ColumnSharding',
            'groups',
            `disjoint, but "${column}" is also in "${other}"`,
            group,
          )
        this.#groupOf.set(column, group)
      }
    }
    this.defaultGroup = defaultGroup
    this.groups = [...new Set([...Object.keys(groups), defaultGroup])]
  }

  groupOf(column: string): string {
    return this.#groupOf.get(column) ?? this.defaultGroup
  }

  /** Returns the requested columns by group. */
  project(columns: readonly string[]): Map<string, string[]> {
    const byGroup = new Map<string, string[]>()
    for (const column of columns) {
      const group = this.groupOf(column)
      byGroup.getOrInsert(group, []).push(column)
    }
    return byGroup
  }
}
