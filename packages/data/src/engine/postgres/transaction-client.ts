/*
 * The outbox needs one thing from a driver or an ORM: the rows of a statement. All parameters and results are strings, which no tool
 * converts or rejects. Troupe imports none of these packages.
 */

/** The transaction of a driver or an ORM, by its method for raw SQL. */
export type SqlTransaction =
  | { query(text: string, values: string[]): PromiseLike<unknown> }
  | { [Name in Method]: Record<Name, (...values: never) => unknown> }[Exclude<Method, 'query'>]

/** A statement as in a tagged template: each value stands between two parts. */
export interface Statement {
  readonly parts: readonly string[]
  readonly values: readonly string[]
}

type Method = '$queryRawUnsafe' | 'query' | 'unsafe' | 'raw' | 'executeQuery' | 'execute'

/** The arguments of each method. The first method that an object has is used, so `query` comes before other names of a wrapper. */
const ARGUMENTS: Readonly<Record<Method, (statement: Statement) => unknown[]>> = {
  // Prisma, where a model may be named `query`
  $queryRawUnsafe: (statement) => [numbered(statement), ...statement.values],
  // pg and TypeORM
  query: (statement) => [numbered(statement), [...statement.values]],
  // postgres.js
  unsafe: (statement) => [numbered(statement), [...statement.values]],
  // Knex
  raw: ({ parts, values }) => [parts.map((part) => part.replaceAll('?', '\\?')).join('?'), values],
  // Kysely takes a `CompiledQuery`.
  executeQuery(statement) {
    const sql = numbered(statement)
    const query = { kind: 'RawNode', sqlFragments: [sql], parameters: [] }
    return [{ sql, parameters: statement.values, query, queryId: { queryId: 'troupe' } }]
  },
  // Drizzle takes parameters only from its own `sql` tag.
  execute: (statement) => [textOf(statement, literalOf)],
}

/** @returns undefined if `client` has no method for raw SQL */
export function methodOf(client: unknown): Method | undefined {
  const methods = Object.keys(ARGUMENTS) as Method[]
  return methods.find((name) => typeof (client as Partial<Record<Method, unknown>> | null)?.[name] === 'function')
}

export async function send(client: SqlTransaction, statement: Statement): Promise<unknown> {
  const method = methodOf(client)!
  return (client as Record<Method, (...values: unknown[]) => unknown>)[method](...ARGUMENTS[method](statement))
}

/**
 * Reads the only column of the first row by its position, because a tool may rename columns.
 *
 * @param result the rows, or an object with `rows` @returns undefined without a row
 */
export function valueIn(result: unknown): unknown {
  const rows = Array.isArray(result) ? result : (result as { readonly rows?: unknown } | null)?.rows
  return Array.isArray(rows) ? Object.values(rows[0] ?? {})[0] : undefined
}

/** The SQLSTATE code of a failed statement. Drizzle has it in the `cause`, and Prisma in the message. */
export function sqlStateOf(error: unknown): unknown {
  if (!(error instanceof Error)) return undefined
  const { code, cause, message }: Error & { readonly code?: unknown } = error
  if (code === 'P2010') return /Code: `(\w{5})`/.exec(message)?.[1]
  return code ?? (cause as { readonly code?: unknown } | null)?.code
}

function numbered(statement: Statement): string {
  return textOf(statement, (_, i) => `$${i + 1}`)
}

function textOf({ parts, values }: Statement, write: (value: string, index: number) => string): string {
  return parts[0] + values.map((value, i) => write(value, i) + parts[i + 1]).join('')
}

/** An escape string means the same with any `standard_conforming_strings`. */
function literalOf(value: string): string {
  return `E'${value.replace(/['\\]/g, '$&$&')}'`
}
