import {
  type ActorSystem,
  type AnyRef,
  actor,
  alwaysResume,
  type Extension,
  extension,
  type Protocol,
  protocol,
  type Ref,
} from '@troupe/core'
import type { Trace } from '../embedded/folder/traces.ts'
import { nodeWitness } from '../embedded/folder/witness.ts'
import { replyWith } from '../shards/replies.ts'
import { WritePause } from '../shards/write-pause.ts'
import { type JoinedKeyspace, localData } from './local-data.ts'
import { type ShardView, Views } from './views.ts'

/** The messages by which each node takes part in a backup or a restore. */
export interface BackupAgent {
  keyspaces: () => readonly KnownKeyspace[]
  /** Describes all keyspaces of its program and of its folders. It needs the disk, which may hang. */
  traces: () => readonly Trace[]
  pause: (owner: string) => void
  resume: (owner: string) => void
  /** Freezes the rows of the shards that this node leads. The views last until `release`, or until their owner stops. */
  freeze: (request: { readonly round: string; readonly owner: AnyRef; readonly omit?: readonly string[] }) => void
  /** Returns the views whose shards have not changed since, verified by a linearizable read. */
  verify: (round: string) => readonly ShardView[]
  /** Returns the next page of a view, or the last one again; null after the end. */
  page: (request: { readonly round: string; readonly view: number; readonly page: number }) => Uint8Array | null
  release: (round: string) => void
  /** Makes the entities of this node check their fencing tokens. */
  reclaim: () => void
}

export const BackupAgent: Protocol<BackupAgent> = /* @__PURE__ */ protocol<BackupAgent>('troupe/backup')

export interface KnownKeyspace {
  readonly name: string
  /** The id of its map; null while this node knows of no shards. */
  readonly id: string | null
  readonly partition: string
  /** The release that its map requires. Absent if the map names none. */
  readonly release?: number
  /** The name of its replication, and whether the program has dropped it. */
  readonly replicate: string
  readonly isKept?: boolean
}

interface Inner extends BackupAgent {
  $sweep: () => void
}

const SWEEP_MS = 5_000

/** The agent of a node, and the pause of its writes. */
export class BackupNode {
  readonly pause: WritePause
  readonly views: Views
  readonly agent: Ref<BackupAgent>
  /** Numbers the rounds that this node coordinates. */
  lastRound = 0

  constructor(system: ActorSystem) {
    const token: Protocol<Inner> = { id: BackupAgent.id }
    const { keyspaces } = system.extension(localData)
    const pause = new WritePause(system)
    const views = new Views(system)
    this.pause = pause
    this.views = views
    const agent = actor(token, (ctx) => {
      ctx.onStop(() => views.releaseAll())
      return {
        keyspaces: () => [...keyspaces].map(describe),
        traces: () => replyWith(ctx, tracesOn(system)),
        pause: (owner) => pause.begin(owner),
        resume: (owner) => pause.end(owner),
        freeze: ({ round, owner, omit = [] }) => {
          ctx.timer('sweep').after(SWEEP_MS, '$sweep')
          return replyWith(ctx, views.freeze(round, owner, omit))
        },
        verify: (round) => replyWith(ctx, views.verify(round)),
        page: ({ round, view, page }) => {
          try {
            return views.page(round, view, page)
          } catch (error) {
            return ctx.replyError(error)
          }
        },
        release: (round) => views.release(round),
        reclaim: () =>
          replyWith(
            ctx,
            Promise.all([...keyspaces.values()].map(reassignShards)).then(() => {}),
          ),
        $sweep: () => {
          if (views.sweep(system.findAll(BackupAgent))) ctx.timer('sweep').after(SWEEP_MS, '$sweep')
        },
      }
    })
    this.agent = system.spawn(agent, { name: 'troupe-backup', supervise: alwaysResume })
    system.register(BackupAgent, this.agent)
  }
}

export const backupNode: Extension<BackupNode> = /* @__PURE__ */ extension('backup', (system) => new BackupNode(system))

function describe([name, { options, map, isKept }]: readonly [string, JoinedKeyspace]): KnownKeyspace {
  const known = map()
  return {
    name,
    id: known?.shards.length ? known.id : null,
    partition: known?.terms.partition ?? options.partition.name,
    replicate: options.replicate.name,
    isKept,
    ...(known?.release !== undefined && { release: known.release.required }),
  }
}

async function tracesOn(system: ActorSystem): Promise<readonly Trace[]> {
  // A keyspace that is joined meanwhile is in the second list.
  const unjoined = await system.extension(nodeWitness).traces()
  const traceOf = async ([name, { host }]: readonly [string, JoinedKeyspace]): Promise<Trace> => {
    const { node, standing, keyspace, elsewhere, map } = await host.ask('$introduce', null)
    const mayHaveData = standing !== 'admitted' || keyspace != null || elsewhere != null
    const founders = map?.control.copies.map(({ node }) => node) ?? []
    return { keyspace: name, mayHaveData, node, founders, rejected: standing === 'refused' ? (keyspace ?? null) : null }
  }
  return [...unjoined, ...(await Promise.all([...system.extension(localData).keyspaces].map(traceOf)))]
}

/** Entities check their claim when their shard is assigned to the node again. */
async function reassignShards({ host, options }: JoinedKeyspace): Promise<void> {
  for (const [shard] of await host.ask('leaders', undefined)) {
    options.lead(shard, false)
    options.lead(shard, true)
  }
}
