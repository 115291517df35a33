/*
 * Writes the calls of `outbox(tx)`, through the same functions as applications in other languages.
 *
 * The database reports whether `tx` is in a transaction, so the check works for every tool. A first statement sets a flag that stays set
 * until the end of its transaction, and the statement of the call has an effect only where it finds that flag. The first statement
 * also shows that the client's results can be read, before anything is added.
 */
import { EngineError } from '../../rows/errors.ts'
import type { CallWriter, OutboxJobOptions } from '../outbox.ts'
import { methodOf, type SqlTransaction, type Statement, send, sqlStateOf, valueIn } from './transaction-client.ts'

/** The SQLSTATE codes of a missing schema and of a missing function. */
const MISSING: readonly unknown[] = ['3F000', '42883']

const MARK: Statement = { parts: [`SELECT set_config('troupe.mark', 'set', true) AS result`], values: [] }
const IF_MARKED = ` WHERE current_setting('troupe.mark', true) <> ''`
/** Only a transaction that has written has an id, so a statement that commits by itself has none yet. */
const IF_WRITING = ' WHERE pg_current_xact_id_if_assigned() IS NOT NULL'

/** The SQL around the value of each parameter. */
const PARAMETERS = {
  queue: ['queue => ', '::text'],
  workflow: ['workflow => ', '::text'],
  type: ['type => ', '::text'],
  id: ['id => ', '::text'],
  key: ['key => ', '::text'],
  message: ['message => ', '::text'],
  group: ['job_group => ', '::text'],
  priority: ['priority => ', '::text::integer'],
  atMs: ['run_at => to_timestamp(', '::text::float8 / 1000)'],
  delayMs: ['run_at => clock_timestamp() + ', "::text::float8 * interval '1 ms'"],
  attempts: ['attempts => ', '::text::integer'],
  replace: ['replace => ', '::text::boolean'],
  encoded: ['encoded => decode(', "::text, 'base64')"],
} as const

type Arguments = { readonly [Name in keyof typeof PARAMETERS]?: string | number | boolean | undefined }

export class PostgresCallWriter implements CallWriter {
  readonly #client: SqlTransaction
  readonly #schema: string

  /** @param schema a quoted identifier */
  constructor(client: SqlTransaction, schema: string) {
    this.#client = client
    this.#schema = schema
  }

  async addJob(queue: string, payload: Uint8Array, { at, ...options }: OutboxJobOptions): Promise<string> {
    const atMs = at === undefined ? undefined : Number(at)
    return String(await this.#call('troupe_add_job', { queue, ...options, atMs, encoded: payload.toBase64() }))
  }

  async startRun(workflow: string, id: string, input: Uint8Array): Promise<void> {
    await this.#call('troupe_start_run', { workflow, id, encoded: input.toBase64() })
  }

  async tell(type: string, key: string, message: string, payload: Uint8Array): Promise<void> {
    await this.#call('troupe_tell', { type, key, message, encoded: payload.toBase64() })
  }

  async #call(name: string, values: Arguments): Promise<unknown> {
    const select = (condition: string): Promise<unknown> =>
      this.#select(statementOf(`${this.#schema}.${name}`, values, condition))
    // The usual call takes one statement, and so keeps its place among statements that nobody awaits.
    const early = this.#isPgInTransaction() ? await select(IF_WRITING) : undefined
    if (early !== undefined) return early

    const marked = await send(this.#client, MARK)
    if (typeof valueIn(marked) !== 'string') {
      const what = `${methodOf(this.#client)}() of the client has returned no rows, so nothing was added`
      throw new EngineError('query', `outbox: ${what}; pass a transaction, or a wrapper that returns its rows`)
    }
    const result = await select(IF_MARKED)
    if (result === undefined) throw outsideTransaction()
    return result
  }

  /** The status of a `pg` client is that after its last finished statement. A queued `ROLLBACK` may end the transaction. */
  #isPgInTransaction(): boolean {
    const client = this.#client as { readonly getTransactionStatus?: unknown }
    return typeof client.getTransactionStatus === 'function' && client.getTransactionStatus() === 'T'
  }

  async #select(statement: Statement): Promise<unknown> {
    try {
      return valueIn(await send(this.#client, statement))
    } catch (error) {
      // Other errors stay as they are, because the application may retry its transaction by their code.
      if (!MISSING.includes(sqlStateOf(error))) throw error
      const wayOut = 'start a node with postgres(pool, { outbox: true }), or run the script of "troupe schema --outbox"'
      throw new EngineError('schema', `PostgreSQL schema ${this.#schema} has no outbox; ${wayOut}`, error)
    }
  }
}

/** The result is cast, because Prisma cannot read the type `void`. */
function statementOf(name: string, given: Arguments, condition: string): Statement {
  const parts: string[] = []
  const values: string[] = []
  let sql = `SELECT ${name}(`
  for (const [parameter, [before, after]] of Object.entries(PARAMETERS)) {
    const value = given[parameter as keyof Arguments]
    if (value === undefined) continue
    parts.push(`${sql}${values.length === 0 ? '' : ', '}${before}`)
    values.push(String(value))
    sql = after
  }
  return { parts: [...parts, `${sql})::text AS result${condition}`], values }
}

function outsideTransaction(): EngineError {
  const what = 'the client is a pool, or its transaction has ended or not begun, so nothing was added'
  const wayOut = 'pass the transaction itself, and await each call inside it'
  return new EngineError('query', `outbox: ${what}; ${wayOut}`)
}
