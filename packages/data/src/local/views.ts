import type { ActorSystem, AnyRef, Ref } from '@troupe/core'
import type { FrozenRows, Load, Span } from '../rows/operations.ts'
import type { RowsClient } from '../shards/group-client.ts'
import { pagesOf } from './backup-pages.ts'
import { type JoinedKeyspace, localData } from './local-data.ts'

export interface ShardView {
  /** Identifies the view within its round on its node. */
  readonly view: number
  readonly keyspace: string
  readonly shard: number
  readonly spans: readonly Span[]
  readonly revision: number
}

interface View extends ShardView {
  readonly replica: Ref<RowsClient>
  /** Null after the last page, so that the old rows are freed. */
  source: { readonly frozen: FrozenRows; readonly pages: Generator<Uint8Array, void> } | null
  /** The last page that was read, for a retry. */
  last: { readonly number: number; readonly page: Uint8Array | null }
}

interface Round {
  readonly views: View[]
  /** By keyspace and shard. */
  readonly replicas: Map<string, Ref<RowsClient>>
  readonly owner: AnyRef
  usedMs: number
}

/** The timeout of an ask to a replica. */
const REPLICA = { timeoutMs: 1_000 } as const
/** The views of an unread backup are released after this time, because they retain old rows. */
const IDLE_MS = 10 * 60_000

/** The frozen rows of the shards on one node, by round. */
export class Views {
  readonly #system: ActorSystem
  readonly #rounds = new Map<string, Round>()

  constructor(system: ActorSystem) {
    this.#system = system
  }

  /** Makes the leading replicas call `add`. An unresponsive shard gets no view, which the coordinator notices. */
  async freeze(id: string, owner: AnyRef, omit: readonly string[]): Promise<void> {
    const round: Round = { views: [], replicas: new Map(), owner, usedMs: this.#system.clock.now() }
    this.#rounds.set(id, round)
    const freezeKeyspace = async ([name, { host }]: readonly [string, JoinedKeyspace]): Promise<void> => {
      const leaders = await host.ask('leaders', undefined, REPLICA)
      for (const [shard, replica] of leaders) round.replicas.set(`${name}/${shard}`, replica)
      await Promise.allSettled(
        leaders.map(([, replica]) => replica.ask('staleRead', { kind: 'freeze', round: id }, REPLICA)),
      )
    }
    const joined = [...this.#system.extension(localData).keyspaces]
    await Promise.allSettled(joined.filter(([name]) => !omit.includes(name)).map(freezeKeyspace))
  }

  add(keyspace: string, shard: number, frozen: FrozenRows): void {
    const round = this.#rounds.get(frozen.round)
    const replica = round?.replicas.get(`${keyspace}/${shard}`)
    if (round === undefined || replica === undefined) return void frozen.release()
    const { spans, revision } = frozen
    const view = round.views.length
    const source = { frozen, pages: pagesOf(keyspace, frozen.rows) }
    round.views.push({ view, keyspace, shard, spans, revision, replica, source, last: { number: -1, page: null } })
  }

  async verify(id: string): Promise<readonly ShardView[]> {
    const unchanged = async ({ view, keyspace, shard, spans, revision, replica }: View): Promise<ShardView[]> => {
      const load = (await replica.ask('read', { kind: 'load' }, REPLICA)) as Load
      return load.revision === revision ? [{ view, keyspace, shard, spans, revision }] : []
    }
    const results = await Promise.allSettled((this.#rounds.get(id)?.views ?? []).map(unchanged))
    return results.flatMap((result) => (result.status === 'fulfilled' ? result.value : []))
  }

  page(id: string, index: number, number: number): Uint8Array | null {
    const round = this.#rounds.get(id)
    const view = round?.views[index]
    if (round === undefined || view === undefined)
      throw new Error('the node has already released its snapshot for this backup')
    round.usedMs = this.#system.clock.now()
    if (number <= view.last.number || view.source === null) return view.last.page
    try {
      view.last = { number, page: view.source.pages.next().value ?? null }
    } catch (error) {
      // The generator has ended, and a retried request would mistake that for the end of the rows.
      this.release(id)
      throw error
    }
    if (view.last.page === null) view.source = null
    return view.last.page
  }

  release(id: string): void {
    const views = this.#rounds.get(id)?.views ?? []
    this.#rounds.delete(id)
    for (const { source } of views) source?.frozen.release()
  }

  releaseAll(): void {
    for (const id of this.#rounds.keys()) this.release(id)
  }

  /** Releases abandoned rounds. @param owners the agents that are running @returns whether a round is left */
  sweep(owners: readonly AnyRef[]): boolean {
    const nowMs = this.#system.clock.now()
    const agents = new Set(owners.map(({ id }) => id))
    for (const [id, { owner, usedMs }] of this.#rounds)
      if (!agents.has(owner.id) || nowMs - usedMs > IDLE_MS) this.release(id)
    return this.#rounds.size > 0
  }
}
