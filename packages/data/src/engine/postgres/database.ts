import type { ActorSystem } from '@troupe/core'
import { NewerFormatError } from '@troupe/core/internal/kernel'
import type { Deferred, MemberChanges, Renewal } from '@troupe/core/internal/network'
import { EngineError } from '../../rows/errors.ts'
import type { BatchResult, Changes, ChangesRequest, Listing, Settlement } from '../../rows/operations.ts'
import type { GroupMark } from '../../shards/group-marks.ts'
import { CURRENT } from '../../shards/versions.ts'
import type {
  Backlog,
  Commit,
  Committed,
  Database,
  Finding,
  Heartbeat,
  KnownSpace,
  Leases,
  Listed,
  Move,
  Read,
  Restored,
  RestoreStep,
  ShardClaim,
  ShardKey,
  ShardListing,
  ShardPart,
  Snapshot,
  Space,
  SpaceCommit,
  Swept,
  Write,
} from '../engine.ts'
import { IS_WATCHED } from '../engine.ts'
import type { Call, CallKind, WaitingCalls } from '../outbox.ts'
import { isLease } from '../scheduler.ts'
import { isRoot, rootOf } from '../splits.ts'
import { diagnose } from './diagnosis.ts'
import {
  boundsOf,
  bytesOf,
  columnsOf,
  END,
  encodeCommit,
  keyOf,
  listedOf,
  type Page,
  pagesOf,
  type Row,
  rowOf,
  settlementColumns,
  valuesOf,
} from './encoding.ts'
import { expireIfDisconnected, extendMember, extendNode, renewMember, renewNode } from './lease-statements.ts'
import { laneCalls, waitingCalls } from './outbox-tables.ts'
import { SchemaOwner } from './owner.ts'
import { codeOf, PROCESS_ID, type Queries, type Runner } from './queries.ts'
import { releaseOfFormat, SchemaRelease } from './release.ts'
import { COMMIT_PARTS, DUPLICATE, type Features, OUTBOX_FORMAT, type Part, partsOf, stepOf } from './schema.ts'
import {
  allSpaces,
  BINDINGS,
  CONNECTION_LIMIT,
  claimAll,
  commitOf,
  eraseSpace,
  expiriesOf,
  guarded,
  markGroups,
  splitShard,
  statesOf,
} from './statements.ts'

/** The name of a function without its prefix. */
type Operation =
  | Exclude<
      keyof Database,
      | 'revisionAt'
      | 'expiries'
      | 'expireIfDisconnected'
      | 'dropSilent'
      | 'keepConnections'
      | 'commitAll'
      | 'split'
      | 'diagnose'
      | 'markGroups'
    >
  | 'revision_at'
  | 'settle_commit'
  | 'commit_parts'

/** The operations of one node, as calls of the functions in `schema.ts`. The first operation migrates the schema. */
export class PostgresDatabase implements Database {
  readonly #queries: Queries
  readonly #schema: string
  readonly #quoted: string
  readonly #title: string
  readonly #log: ActorSystem['log']
  readonly #features: Features
  readonly #parts: readonly Part[]
  readonly #release: SchemaRelease
  readonly #owner: SchemaOwner
  /** A deferral uses up the serial, so a repetition of these renewals may get an answer without having written its changes. */
  readonly #deferred = new WeakSet<Renewal>()
  /** Whether heartbeats take the lock that shows the end of this process. */
  #locks: boolean
  #isMigrated = false
  /** Whether `text` can store every character. Only a node with an outbox finds out. */
  #isUnicode = false
  #connectionLimit = Number.POSITIVE_INFINITY

  constructor(
    queries: Queries,
    options: Features & {
      readonly schema: string
      readonly quoted: string
      readonly locks: boolean
      readonly project: string
    },
    title: string,
    system: ActorSystem,
  ) {
    const { log } = system
    this.#queries = queries
    this.#log = log
    this.#schema = options.schema
    this.#quoted = options.quoted
    this.#title = title
    this.#features = options
    this.#locks = options.locks
    this.#parts = partsOf(options.quoted, options)
    this.#release = new SchemaRelease(queries, options.quoted, log)
    this.#owner = new SchemaOwner(system, queries, options.quoted, title, options.project)
  }

  /** Protocols and paths travel as JSON, because `text` rejects NUL. */
  async members(renewal: Renewal): Promise<MemberChanges | Deferred> {
    if (!this.#isMigrated) await this.#migrate()
    else if (!this.#owner.isRecorded) await this.#owner.check()
    const { uid, name, address, roles, appVersion, state, upNumber, leaseMs, downsExpired, registered } = renewal
    const json = (value: unknown): string => JSON.stringify(value)
    type Answer = Omit<MemberChanges, 'members' | 'registrations'> & {
      readonly format: number
      readonly members: readonly (Pick<Renewal, 'uid' | 'state' | 'upNumber'> & { readonly info: string })[]
      readonly registrations: readonly (readonly [uid: string, protocol: string, actors: string])[]
    }
    const values = [
      ...[
        uid,
        json({ name, address, roles, appVersion, release: CURRENT }),
        state,
        upNumber,
        renewal.serial,
        leaseMs,
        downsExpired,
      ],
      ...[registered.map(({ protocol }) => json(protocol)), registered.map(({ actors }) => json(actors))],
      ...[renewal.replacesAll, renewal.since, renewal.followed?.map(json), renewal.added.map(json)],
    ]
    // A node that has stopped has no lease to lose, and does not retry.
    const answer =
      state === 'down'
        ? await this.#call<Answer>('members', ...values)
        : await this.#select<Answer | null>('members', renewMember(this.#quoted), values)
    if (answer === null || this.#deferred.has(renewal)) {
      this.#deferred.add(renewal)
      return this.#extend(extendMember(this.#quoted), [uid, leaseMs, renewal.serial])
    }
    const { format, members, registrations, ...changes } = answer
    this.#checkFormat(format)
    return {
      ...changes,
      members: members.map(({ info, ...row }) => {
        const { release, ...described } = JSON.parse(info)
        return { ...described, ...row }
      }),
      registrations: registrations.map(([uid, protocol, actors]) => {
        return { uid, protocol: JSON.parse(protocol), actors: JSON.parse(actors) }
      }),
    }
  }

  async #extend(statement: string, values: unknown[]): Promise<Deferred> {
    return (await this.#queries.run(statement, values, true)) === undefined ? 'no-lease' : 'lease-only'
  }

  async open(name: string, shards: number, partition: string, takes?: CallKind): Promise<Space> {
    if (!this.#isMigrated) await this.#migrate()
    if (this.#features.views === true && takes !== undefined)
      await this.#queries.run(
        `INSERT INTO ${this.#quoted}.troupe_types AS t VALUES ($1, $2) ON CONFLICT (name) DO UPDATE SET kind = $2 WHERE t.kind <> $2`,
        [name, takes],
      )
    return this.#call('open', name, shards, partition)
  }

  /** Runs no DDL on a current schema, so that later starts need no privilege to create anything. */
  async #migrate(): Promise<void> {
    const [required, ...optional] = this.#parts
    await this.#migratePart(required!)
    await this.#owner.check()
    for (const part of optional) await this.#migratePart(part)
    // A node that could not settle calls must fail here, before it takes shards whose saves do that.
    if (this.#features.outbox === true) {
      const table = `${this.#quoted}.troupe_outbox`
      await this.#queries.run(`UPDATE ${table} SET error = error WHERE false; DELETE FROM ${table} WHERE false`)
      this.#isUnicode = (await this.#queries.run("SELECT current_setting('server_encoding') AS result")) === 'UTF8'
    } else if ((await this.#tablesNamed(OUTBOX_FORMAT)) === '1' && !this.#isMigrated) {
      const wayOut = 'its calls wait until a node has it, so pass { outbox: true } to postgres(...)'
      this.#log.warn(`${this.#title} has an outbox, but this node lacks that option; ${wayOut}`)
    }
    const limit = await this.#queries.run(CONNECTION_LIMIT).catch((error: EngineError) => {
      if (error.reason !== 'privilege') throw error
    })
    this.#connectionLimit = Number(limit ?? Number.POSITIVE_INFINITY)
    this.#isMigrated = true
  }

  async #migratePart(part: Part): Promise<void> {
    let format = await this.#format(part)
    while (format < part.steps.length) {
      const step = format < 0 ? `CREATE SCHEMA ${this.#quoted}` : stepOf(part, format)
      const duplicate = await this.#queries.run(step).then(
        () => null,
        (error: EngineError) => {
          if (!DUPLICATE.includes(codeOf(error.cause))) throw error
          return error.cause as Error
        },
      )
      const previous = format
      format = await this.#format(part)
      if (duplicate !== null && format === previous)
        throw new EngineError('schema', `${this.#title}: ${duplicate.message}; choose another schema`, duplicate)
    }
    this.#checkFormat(format, part)
  }

  /** @returns 0 for a schema without the part, and -1 without the schema */
  async #format({ table }: Part): Promise<number> {
    const found = await this.#tablesNamed(table)
    if (found !== '1') return found === undefined ? -1 : 0
    return Number(await this.#queries.run(`SELECT max(version)::text AS result FROM ${this.#quoted}.${table}`))
  }

  /** @returns their number; undefined without the schema */
  #tablesNamed(table: string): ReturnType<Queries['run']> {
    return this.#queries.run(
      `SELECT (SELECT count(*) FROM pg_catalog.pg_class WHERE relnamespace = n.oid AND relname = $2)::text AS result
       FROM pg_catalog.pg_namespace n WHERE nspname = $1`,
      [this.#schema, table],
    )
  }

  #checkFormat(format: number, { table, steps, newest = steps.length }: Part = this.#parts[0]!): void {
    if (format > newest) throw new NewerFormatError(`${this.#schema}.${table}`, format, newest)
  }

  async heartbeat(heartbeat: Heartbeat, known: readonly KnownSpace[], since = 0): Promise<Leases | Deferred> {
    if (!this.#owner.isRecorded) await this.#owner.check()
    const { uid, name, leaseMs, offers, problem } = heartbeat
    const values = [uid, name, leaseMs, offers, problem, since, ...columnsOf(known, 'id', 'digest')]
    type Answer = [Omit<Leases, 'release'> & { readonly format: number }, Leases['spaces'], number]
    const send = (locks: boolean): Promise<Answer | null> =>
      this.#select('heartbeat', renewNode(this.#quoted, locks), locks ? [...values, PROCESS_ID] : values)
    const answer = await send(this.#locks).catch(async (error: EngineError) => {
      if (!this.#locks || error.reason !== 'privilege') throw error
      // The user may lack only the privilege for advisory locks.
      const unlocked = await send(false)
      this.#locks = false
      return unlocked
    })
    if (answer === null) return this.#extend(extendNode(this.#quoted), [uid, leaseMs])
    const [leases, spaces, maxConnections] = answer
    this.#checkFormat(leases.format)
    const own = leases.nodes.find((node) => node.uid === uid)
    if (own !== undefined) this.#queries.watchedUid = own.offers.includes(IS_WATCHED) ? uid : null
    const nodes = leases.nodes.map((node) => ({
      ...node,
      offers: node.offers.filter((id) => id !== IS_WATCHED),
      drained: node.drained.filter((id) => id > 0),
    }))
    const release = await this.#release.after(heartbeat, leases)
    return { ...leases, nodes, spaces, release, maxConnections: Math.min(maxConnections, this.#connectionLimit) }
  }

  async expireIfDisconnected(uid: string): Promise<boolean> {
    return (await this.#queries.run(expireIfDisconnected(this.#quoted), [uid])) !== undefined
  }

  leave(uid: string): Promise<void> {
    return this.#call('leave', uid)
  }

  drain(uid: string, space: number, isDraining: boolean): Promise<void> {
    return this.#call('drain', uid, space, isDraining)
  }

  assign(space: number, moves: readonly Move[]): Promise<void> {
    return this.#call('assign', space, ...columnsOf(moves, 'shard', 'from', 'to'))
  }

  async split(space: number, shard: number, from: string, parts: readonly ShardPart[]): Promise<void> {
    const name = `${this.#quoted}.${COMMIT_PARTS}`
    if ((await this.#queries.run('SELECT to_regproc($1)::text AS result', [name])) === null)
      await this.#queries.run(this.#parts[0]!.addition!.statements).catch((error: EngineError) => {
        if (!DUPLICATE.includes(codeOf(error.cause))) throw error
      })
    // A node that could not save to the parts must fail before the split.
    const { values } = encodeCommit({ space, commit: { serial: 0, nowMs: 0, shards: [], batches: [] } }, false)
    await this.#call('commit_parts', ...values)
    await this.#queries.run(splitShard(this.#quoted), [space, shard, from, ...columnsOf(parts, 'shard', 'owner')])
  }

  claim(space: number, claims: readonly ShardClaim[]): Promise<readonly number[]> {
    return this.#select('claim', claimAll(this.#quoted), [space, ...columnsOf(claims, 'shard', 'holder')])
  }

  async commit(space: number, commit: Commit): Promise<Committed> {
    const [committed] = await this.commitAll([{ space, commit }])
    return committed!
  }

  async commitAll(commits: readonly SpaceCommit[], timeoutMs?: number): Promise<readonly Committed[]> {
    const encoded = commits.map((commit) => encodeCommit(commit, this.#isUnicode))
    const all: unknown[] = []
    const calls: string[] = []
    for (const { values, ...kind } of encoded) {
      calls.push(commitOf(this.#quoted, all.length, kind))
      all.push(...values)
    }
    // After a rename, the newest function is the last one that any version of Troupe binds.
    const older = encoded.some(({ settles }) => settles) ? 'settle_commit' : 'commit'
    const operation = encoded.some(({ hasParts }) => hasParts) ? 'commit_parts' : older
    const runner: Runner = { run: (text, values) => this.#queries.run(text, values, false, timeoutMs) }
    type Answer = [revisions: number[], conflicts: [change: number, revision: number][]]
    const answers = await this.#select<Answer[]>(operation, `json_build_array(${calls.join()})`, all, runner)
    return answers.map(([revisions, conflicts], n) => {
      const { changes } = encoded[n]!
      return {
        revisions,
        conflicts: conflicts.map(([i, revision]) => ({ batch: changes[i]!.batch, key: changes[i]!.key, revision })),
      }
    })
  }

  async read(space: number, shards: readonly number[], keys: readonly ShardKey[], maxBytes: number): Promise<Read> {
    const values = [space, shards, keys.map(([shard]) => rootOf(shard)), keys.map(([, key]) => bytesOf(key)), maxBytes]
    const [states, rows] = await this.#call<[Read['shards'], (Row | null)[]]>('read', ...values)
    return { shards: states, rows: rows.map((row) => row && rowOf(row)) }
  }

  async list(space: number, listings: readonly ShardListing[], maxBytes: number): Promise<readonly Listed[]> {
    const { expression, values } = pagesOf(this.#quoted, space, listings, maxBytes)
    const shards = listings.map(({ shard }) => shard)
    if (shards.every(isRoot)) return (await this.#select<Page[]>('list', expression, values)).map(listedOf)
    // The states are read first, so that each page has at least that revision.
    const both = `json_build_array(${statesOf(this.#quoted, values.length + 1)}, (${expression}))`
    const [states, pages] = await this.#select<[Read['shards'], Page[]]>('list', both, [...values, shards])
    return pages.map((page, i) => ({ ...listedOf(page), revision: states[i]?.revision ?? 0 }))
  }

  async #listOn(runner: Runner, space: number, shard: number, listing: Listing, maxBytes: number): Promise<Listed> {
    const { start, end, reverse, limit } = boundsOf(listing)
    const size = Math.min(maxBytes, listing.maxBytes ?? maxBytes)
    return listedOf(await this.#callOn(runner, 'list', [space, shard, start, end, reverse, limit, size]))
  }

  async expiries(spaces: readonly number[]): Promise<readonly (number | null)[]> {
    return JSON.parse(String(await this.#queries.run(expiriesOf(this.#quoted), [spaces])))
  }

  expire(space: number, nowMs: number, limit: number): Promise<number> {
    return this.#call('expire', space, nowMs, limit)
  }

  async write(
    space: number,
    shard: number,
    { writer, serial, nowMs, batches }: Write,
  ): Promise<readonly BatchResult[] | null> {
    const changes = batches.flat().map((change) => ({ ...change, bytes: bytesOf(change.key) }))
    const results = await this.#call<{ revision: number; deleted: number; conflict?: number }[] | null>(
      'write',
      ...[space, shard, writer, serial, nowMs, batches.map(({ length }) => length)],
      ...columnsOf(changes, 'bytes'),
      valuesOf(changes),
      ...columnsOf(changes, 'revision', 'above', 'expiresAtMs'),
    )
    if (results === null) return null
    return results.map(({ revision, deleted, conflict }) =>
      conflict === undefined ? { revision, deleted } : { conflict: { key: changes[conflict]!.key, revision } },
    )
  }

  async changes(space: number, shard: number, request: ChangesRequest, maxBytes: number): Promise<Changes> {
    const { after, start, end, limit } = request
    const values = [space, shard, after, bytesOf(start), bytesOf(end ?? END), limit, maxBytes]
    type Record = [key: string, value: string | null, revision: number, expiresAtMs: number | null]
    const page = await this.#call<[Record[], number, boolean] | null>('changes', ...values)
    if (page === null) return { tooOld: true }
    const [records, next, isLast] = page
    const changes = records.map(([key, value, revision, expiresAtMs]) => {
      return { revision, key: keyOf(key), row: value === null ? null : rowOf([value, revision, expiresAtMs]) }
    })
    return { changes, next, isLast }
  }

  revisionAt(space: number, shard: number, timeUs: number): Promise<number> {
    return this.#call('revision_at', space, shard, timeUs)
  }

  async sweep(space: number, nowMs: number, historyMs: number, limit: number): Promise<Swept> {
    const [expired, isDone] = await this.#call<[string[], boolean]>('sweep', space, nowMs, historyMs, limit)
    return { expired: expired.map(keyOf), isDone }
  }

  async calls(types: readonly string[], busy: readonly string[]): Promise<readonly Call[]> {
    return (await this.#call<readonly CallRow[]>('calls', types, busy)).map(callOf)
  }

  async laneCalls(type: string, lanes: readonly string[]): Promise<readonly Call[]> {
    return JSON.parse(String(await this.#queries.run(laneCalls(this.#quoted), [type, lanes]))).map(callOf)
  }

  async waitingCalls(type: string, keys: readonly string[]): Promise<readonly WaitingCalls[]> {
    // No call has NUL in its key, and one such key would fail the look-up of all.
    const encoded = keys.filter((key) => !key.includes('\0')).map((key) => Buffer.from(key).toString('hex'))
    return JSON.parse(String(await this.#queries.run(waitingCalls(this.#quoted, this.#isUnicode), [type, encoded])))
  }

  settle(settlements: readonly Settlement[]): Promise<void> {
    return this.#call('settle', ...settlementColumns(settlements, this.#isUnicode))
  }

  backlog(): Promise<readonly Backlog[]> {
    return this.#call('backlog')
  }

  async spaces(): ReturnType<Database['spaces']> {
    return JSON.parse(String(await this.#queries.run(allSpaces(this.#quoted))))
  }

  async erase(space: number, limit: number): Promise<boolean> {
    return (await this.#queries.run(eraseSpace(this.#quoted), [space, limit])) === 'true'
  }

  async markGroups(marks: readonly GroupMark[]): Promise<readonly GroupMark[]> {
    if (!this.#isMigrated) await this.#migrate()
    const texts = marks.map(({ group, id, state }) => JSON.stringify({ group, id, state }))
    return JSON.parse(String(await this.#queries.run(markGroups(this.#quoted), [texts])))
  }

  async freeze(): Promise<Snapshot> {
    if (!this.#isMigrated) await this.#migrate()
    const transaction = await this.#queries.snapshot()
    try {
      const [format, spaces] = await this.#callOn<[number, Snapshot['spaces']]>(transaction, 'freeze', [])
      this.#checkFormat(format)
      return {
        storedRelease: releaseOfFormat(format),
        spaces,
        list: (...values) => this.#listOn(transaction, ...values),
        release: transaction.end,
      }
    } catch (error) {
      transaction.end()
      throw error
    }
  }

  restore(id: string, serial: number, step: RestoreStep): Promise<Restored> {
    const rows = step.kind === 'load' ? step.rows.map((row) => ({ ...row, bytes: bytesOf(row.key) })) : []
    const { spaces, limit, space, revision }: Partial<Record<string, unknown>> = step
    return this.#call(
      'restore',
      ...[id, serial, step.kind, spaces, limit ?? space ?? revision],
      ...columnsOf(rows, 'shard', 'bytes'),
      valuesOf(rows),
      ...columnsOf(rows, 'revision', 'expiresAtMs'),
    )
  }

  diagnose(): Promise<readonly Finding[]> {
    const required = this.#parts[0]!
    return diagnose(this.#queries, this.#schema, required.steps, () => this.#format(required))
  }

  dropSilent(sinceMs: number, which: 'idle' | 'requests' | 'all'): void {
    this.#queries.dropSilent(sinceMs, which)
  }

  keepConnections(count: number): void {
    this.#queries.maxOpen = count
  }

  #call<T>(operation: Operation, ...values: unknown[]): Promise<T> {
    return this.#callOn(this.#queries, operation, values)
  }

  #callOn<T>(runner: Runner, operation: Operation, values: unknown[]): Promise<T> {
    const parameters = values.map((_, i) => `$${i + 1}`).join()
    return this.#select(operation, `${this.#quoted}.troupe_${operation}(${parameters})`, values, runner)
  }

  /** Evaluates a JSON expression that calls the function of `operation`. */
  async #select<T>(
    operation: Operation,
    expression: string,
    values: unknown[],
    runner: Runner = this.#queries,
  ): Promise<T> {
    const text = guarded(expression, values.length)
    const all = [...values, `${this.#quoted}.troupe_${operation}`, this.#schema]
    let result = await runner.run(text, all, isLease(operation))
    if (result === undefined) {
      await this.#bindFunctions()
      result = await runner.run(text, all, isLease(operation))
    }
    if (result === undefined) throw this.#renamed()
    return JSON.parse(String(result))
  }

  /** Points the functions of a renamed schema at its own tables. */
  async #bindFunctions(): Promise<void> {
    const statements = await this.#queries.run(BINDINGS, [this.#schema])
    if (statements === null) return
    // Without the lock, one of two concurrent changes to a function would fail.
    await this.#queries
      .run(`SELECT FROM ${this.#quoted}.troupe_restores FOR UPDATE; ${statements}`)
      .catch((error: EngineError) => {
        throw error.reason === 'privilege' ? this.#renamed(error.cause) : error
      })
  }

  #renamed(cause?: unknown): EngineError {
    const what = `${this.#title} was renamed, and its functions still refer to the former name`
    return new EngineError('schema', `${what}; start one node as the owner of the functions, which updates them`, cause)
  }
}

type CallRow = Omit<Call, 'payload'> & Readonly<Record<'json' | 'encoded', string | null>>

function callOf({ json, encoded, ...call }: CallRow): Call {
  return { ...call, payload: encoded === null ? json : Uint8Array.fromBase64(encoded) }
}
