import { actor, alwaysResume, type Protocol, protocol, type Ref } from '@troupe/core'
import { nodeOf } from '@troupe/core/internal/kernel'
import { withLag } from '@troupe/core/internal/network'
import { logRetry } from '@troupe/core/internal/operations'
import type { Named } from '../../rows/errors.ts'
import { hostProtocolId, refusalOf, type Storage, type StorageCheck } from '../../shards/storage.ts'
import type { Lease } from './lease.ts'

/** An open space that another node may keep in a different store. */
interface Contender extends Named {
  readonly id: number
  /** The wall time at which this node joined the space. */
  readonly sinceMs: number
  isRefused(): boolean
  refuse(refusal: Error): void
}

interface Inner extends StorageCheck {
  $peers: (refs: readonly Ref<StorageCheck>[]) => void
}

const ANSWER_MS = 1_000
const RETRY_MS = 1_000

/**
 * Compares an open space with the storage of each node that has its name, now and later.
 *
 * @returns resolves when the nodes that this one finds at its start were asked
 */
export async function checkStorageConflicts(lease: Lease, space: Contender): Promise<void> {
  const { system, engine, hasTable, clock } = lease
  const { sinceMs } = space
  // The members of one table have one engine, which `store` checks, and they refuse connections of other nodes.
  if (hasTable) return
  const own: Storage = { node: system.name, uid: system.uid, sinceMs, engine: { name: engine.name, space: space.id } }
  const token: Protocol<Inner> = protocol<Inner>(`troupe/storage/${space.name}`)
  const kinds = [hostProtocolId(space.name), token.id].map((id) => protocol<StorageCheck>(id))
  const listed = (): readonly Ref<StorageCheck>[] => kinds.flatMap((kind) => system.findAll(kind))
  let asked = new Map<string, Promise<void>>()

  const judge = (other: Storage | null): void => {
    const refusal = other === null || space.isRefused() ? null : refusalOf(space, own, other)
    if (refusal === null) return
    system.log.error(refusal.message)
    space.refuse(refusal)
  }
  const ask = async (peer: Ref<StorageCheck>): Promise<void> => {
    if (space.isRefused()) return
    try {
      judge(await peer.ask('$storage', own, { timeoutMs: withLag(peer, ANSWER_MS) }))
    } catch (error) {
      logRetry(system, error, { what: 'a node did not report which store it uses' })
      system.after(RETRY_MS, () => void (asked.has(peer.id) && ask(peer)))
    }
  }
  const askNew = (): Promise<unknown> => {
    const others = listed().filter((peer) => nodeOf(peer) !== system.uid)
    asked = new Map(others.map((peer) => [peer.id, asked.get(peer.id) ?? ask(peer)]))
    return Promise.all(asked.values())
  }

  const comparer = actor(token, (ctx) => {
    ctx.register(token)
    for (const kind of kinds) ctx.subscribe<StorageCheck>(kind, '$peers')
    return {
      $peers: () => void askNew(),
      $storage: (other) => {
        judge(other)
        return space.isRefused() ? null : own
      },
    }
  })
  system.spawn(comparer, { name: `keyspace-storage-${space.name}`, supervise: alwaysResume })
  await clock.compared()
  await askNew()
}
