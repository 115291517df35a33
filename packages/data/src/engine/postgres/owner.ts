/*
 * The cluster that a schema belongs to: its name, and digests of its secrets. With the default name and no secret, also its project.
 *
 * The record is a row of `troupe_registrations` with an empty uid and version 0. So it needs no DDL, and no release reads it as a
 * registration or deletes it.
 */

import type { ActorSystem } from '@troupe/core'
import { networkOf } from '@troupe/core/internal/network'
import { EngineError } from '../../rows/errors.ts'
import type { Queries } from './queries.ts'

interface Owner {
  readonly cluster: string
  readonly secrets: readonly string[]
  readonly project?: string
}

/** Keeps one node away from the schema of another cluster, whether or not that cluster runs. */
export class SchemaOwner {
  readonly #system: ActorSystem
  readonly #queries: Queries
  readonly #schema: string
  readonly #title: string
  readonly #project: string
  readonly #own: Owner
  /** Whether the record is that of this node. Until then, each heartbeat repeats the check. */
  isRecorded = false

  /** @param schema a quoted identifier */
  constructor(system: ActorSystem, queries: Queries, schema: string, title: string, project: string) {
    this.#system = system
    this.#queries = queries
    this.#schema = schema
    this.#title = title
    this.#project = project
    const { cluster, secrets } = networkOf(system).credentials
    const isAnonymous = cluster === 'default' && secrets.length === 0
    this.#own = { cluster, secrets, ...(isAnonymous && { project }) }
  }

  /**
   * Records this node's cluster as the owner, unless there is another one. One common secret suffices, so the record follows a rotation.
   *
   * @throws {EngineError} for the schema of another cluster
   */
  async check(): Promise<void> {
    const own = JSON.stringify(this.#own)
    while (!this.isRecorded) {
      const answer = await this.#queries.run(read(this.#schema), [this.#system.uid], true)
      const [stored, isInUse]: [string | null, boolean] = JSON.parse(String(answer))
      const owner: Owner = stored === null ? { cluster: this.#own.cluster, secrets: [] } : JSON.parse(stored)
      if (owner.cluster !== this.#own.cluster)
        throw this.#refusal(`the cluster ${JSON.stringify(owner.cluster)}, not to ${JSON.stringify(this.#own.cluster)}`)
      if (owner.project !== undefined && owner.project !== this.#project) {
        const [theirs, ours] = [JSON.stringify(owner.project), JSON.stringify(this.#project)]
        throw this.#refusal(
          `the project ${theirs}, not to ${ours}`,
          `the option { project: ${theirs} } if it is part of that project`,
        )
      }
      const hasProof = owner.secrets.some((secret) => this.#own.secrets.includes(secret))
      if (owner.secrets.length > 0 && !hasProof) throw this.#refusal('a cluster with another secret')
      this.isRecorded = stored === own
      if (this.isRecorded) return
      // Running nodes, such as those of 0.5.0, own the schema without a record. A link to one of them proves the same cluster.
      if (!hasProof && isInUse && !this.#system.peers.some(({ role }) => role !== 'client')) return
      await this.#queries.run(replace(this.#schema), [own, stored], true)
      // Another node may have been faster, so read again.
    }
  }

  #refusal(owner: string, settings = "that cluster's settings"): EngineError {
    const handOver = `DELETE FROM ${this.#schema}.troupe_registrations WHERE uid = ''`
    const wayOut = `give this program its own "schema", or ${settings}. To hand the data over, stop that cluster and run: ${handOver}`
    return new EngineError('schema', `${this.#title} belongs to ${owner}; ${wayOut}`)
  }
}

const read = (schema: string): string => `
  SELECT json_build_array(
    (SELECT actors FROM ${schema}.troupe_registrations WHERE uid = ''),
    EXISTS (SELECT FROM ${schema}.troupe_members WHERE uid <> $1 AND state <> 'down' AND until > clock_timestamp())
    OR EXISTS (SELECT FROM ${schema}.troupe_nodes WHERE uid <> $1 AND state = 'live' AND until > clock_timestamp()))::text AS result`

const replace = (schema: string): string => `
  INSERT INTO ${schema}.troupe_registrations AS r VALUES ('', '', 'owner', $1, 0)
  ON CONFLICT (uid, key) DO UPDATE SET actors = $1 WHERE r.actors = $2`
