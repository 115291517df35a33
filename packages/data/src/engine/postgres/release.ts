/*
 * The release of a cluster in PostgreSQL. It is a row of `troupe_format`, because the nodes of all releases refuse a higher number
 * there, at their start and with each heartbeat. A raise needs no DDL.
 *
 * A node that accepts a release has its negative number in `drained`, where older nodes ignore it. In `offers`, they would take a
 * worker for a node that can run shards. A member without a store names its release only in its `info`.
 */

import type { Logger } from '@troupe/core'
import type { EngineError } from '../../rows/errors.ts'
import { CURRENT, UNNAMED } from '../../shards/versions.ts'
import { AWAITED_MS, type Heartbeat, type Leases } from '../engine.ts'
import type { Queries } from './queries.ts'

/** Format 1 is that of all releases up to 0.2. */
export const SCHEMA_FORMAT: number = CURRENT - 1

export function releaseOfFormat(format: number): number {
  return format + 1
}

/** While no node or member changes, a node repeats a raise that was held back at this interval. */
const RETRY_US = 10_000_000

type Release = Leases['release']
type Answer = Pick<Leases, 'version' | 'nowUs'> & { readonly format: number }

/** Tries to raise the release after the heartbeats of one node. */
export class SchemaRelease {
  readonly #queries: Queries
  readonly #schema: string
  readonly #log: Logger
  /** The latest attempt, and the answer to the heartbeat before it. */
  #last: (Answer & { readonly release: Release }) | null = null
  #hasWarned = false

  /** @param schema a quoted identifier */
  constructor(queries: Queries, schema: string, log: Logger) {
    this.#queries = queries
    this.#schema = schema
    this.#log = log
  }

  async after(heartbeat: Heartbeat, { format, version, nowUs }: Answer): Promise<Release> {
    const last = this.#last
    const isUnchanged = last !== null && last.version === version && last.release.stored === releaseOfFormat(format)
    if (isUnchanged && Math.abs(nowUs - last.nowUs) < RETRY_US) return last.release
    const release = await this.#attempt(heartbeat, format)
    this.#last = { format, version, nowUs, release }
    return release
  }

  /** Nothing else inserts into `troupe_format`, so a working node may lack that privilege. */
  #attempt(heartbeat: Heartbeat, format: number): Promise<Release> {
    return raiseRelease(this.#queries, this.#schema, heartbeat, format).catch((error: EngineError) => {
      if (error.reason !== 'privilege') throw error
      if (!this.#hasWarned) this.#log.warn(`cannot raise the release of the cluster: ${error.message}`)
      this.#hasWarned = true
      return { stored: releaseOfFormat(format), waitingFor: [heartbeat.name] }
    })
  }
}

/**
 * Records the release that a node accepts, and raises that of the cluster if all nodes accept `CURRENT`.
 *
 * @param schema a quoted identifier @param format the format at the node's heartbeat
 */
export async function raiseRelease(
  queries: Queries,
  schema: string,
  { uid, release = UNNAMED }: Heartbeat,
  format: number,
): Promise<Release> {
  const stored = releaseOfFormat(format)
  if (stored >= CURRENT) return { stored, waitingFor: [] }
  if (release >= CURRENT) await queries.run(accept(schema), [uid], true)
  const waitingFor = await readNamesBehind(queries, schema)
  if (waitingFor.length > 0) return { stored, waitingFor }
  await queries.run(raise(schema), [], true)
  const raised = await queries.run(`SELECT max(version)::text AS result FROM ${schema}.troupe_format`, [], true)
  return { stored: releaseOfFormat(Number(raised)), waitingFor }
}

async function readNamesBehind(queries: Queries, schema: string): Promise<readonly string[]> {
  const text = `SELECT json_build_array(ARRAY(${nodesBehind(schema)}), ARRAY(${membersBehind(schema)}))::text AS result`
  const [names, infos]: [string[], string[]] = JSON.parse(String(await queries.run(text, [], true)))
  return [...names, ...infos.map((info) => JSON.parse(info).name)]
}

const accepts = (row: string): string => `(${-CURRENT} = ANY (${row}.drained))`

const IS_RECENT = `until > clock_timestamp() - interval '${AWAITED_MS} ms'`

const accept = (schema: string): string =>
  `UPDATE ${schema}.troupe_nodes n SET drained = drained || '{${-CURRENT}}' WHERE uid = $1 AND NOT ${accepts('n')}`

const nodesBehind = (schema: string): string => `
  SELECT name FROM ${schema}.troupe_nodes n WHERE NOT ${accepts('n')} AND (state = 'live' OR ${IS_RECENT} AND NOT EXISTS (
    SELECT FROM ${schema}.troupe_nodes later WHERE later.name = n.name AND later.until > n.until AND ${accepts('later')}))`

// The operators of `json` would reject a name with NUL. The name is the first field of `info`.
const nameIn = (row: string): string => `split_part(${row}.info, ',"address":', 1)`
const releaseIn = (row: string): string =>
  `coalesce(substring(${row}.info FROM '"release":([0-9]+)')::integer, ${UNNAMED})`

/** A stopped member counts like a stopped node. Otherwise its restart would start the raise, which refuses it. */
const membersBehind = (schema: string): string => `
  SELECT info FROM ${schema}.troupe_members m WHERE ${releaseIn('m')} < ${CURRENT} AND ${IS_RECENT} AND (state <> 'down' OR NOT EXISTS (
    SELECT FROM ${schema}.troupe_members later
    WHERE later.until > m.until AND ${nameIn('later')} = ${nameIn('m')} AND ${releaseIn('later')} >= ${CURRENT}))`

/**
 * One transaction. A node that joins takes the same row lock, in `troupe_next_version`, and reads the format afterwards. So either
 * the last statement sees that node, or the node sees the new format. The server makes this commit durable before any later save.
 */
const raise = (schema: string): string => `
  UPDATE ${schema}.troupe_format SET version = version WHERE version = 1;
  INSERT INTO ${schema}.troupe_format SELECT ${SCHEMA_FORMAT}
  WHERE NOT EXISTS (${nodesBehind(schema)}) AND NOT EXISTS (${membersBehind(schema)}) ON CONFLICT DO NOTHING`
