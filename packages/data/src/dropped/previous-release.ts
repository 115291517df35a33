/* A node of 0.4.0 has no catalog. This file tells it the kept types in its own way, and reads its types into the catalog. */
import { type ActorSystem, actor, type Protocol, protocol, type Ref } from '@troupe/core'
import { logRetry, nodeOf } from '@troupe/core/internal'
import { catalog, type StoredType } from '../embedded/folder/catalog.ts'
import { hostProtocol } from '../embedded/host/protocol.ts'
import { BackupAgent } from '../local/backup-agent.ts'
import { Agent } from './deletion.ts'

interface Announcement {
  $type: () => StoredType
}

const Announcement: Protocol<Announcement> = /* @__PURE__ */ protocol<Announcement>('troupe/kept-type')

const PEER = { timeoutMs: 2_000 } as const

/** Lets the nodes of 0.4.0 take their share of a type that this node keeps. Stop the actor to withdraw that. */
export function announce(system: ActorSystem, type: StoredType): Ref<Announcement> {
  const announcement = system.spawn(actor(Announcement, () => ({ $type: () => type })))
  system.register(Announcement, announcement)
  return announcement
}

/** The uids of the store nodes without a catalog. */
export function oldNodes(system: ActorSystem): readonly string[] {
  const listing = system.extension(catalog).nodes
  return system
    .findAll(Agent)
    .map(nodeOf)
    .filter((uid) => !listing.has(uid))
}

/** Lists the durable types of the nodes of 0.4.0. Call it repeatedly, because they report no changes. */
export async function listTypesOfOldNodes(system: ActorSystem): Promise<void> {
  const old = new Set(oldNodes(system))
  const listed = system.extension(catalog)
  const list = async (name: string, uid: string): Promise<void> => {
    const host = system.findAll(hostProtocol(name)).find((ref) => nodeOf(ref) === uid)
    const facts = await host?.ask('$introduce', null, PEER)
    if (facts?.hasDisk === true && facts.standing === 'admitted' && facts.map !== null) listed.add(name, facts.map)
  }
  const ask = async (agent: Ref<BackupAgent>): Promise<void> => {
    const known = await agent.ask('keyspaces', undefined, PEER)
    const unlisted = known.filter(({ name, id }) => id !== null && !listed.idsOf(name).includes(id))
    await Promise.all(unlisted.map(({ name }) => list(name, nodeOf(agent))))
  }
  const agents = old.size === 0 ? [] : system.findAll(BackupAgent).filter((agent) => old.has(nodeOf(agent)))
  const failed = (error: unknown): void => logRetry(system, error, { what: 'cannot list the types of a node of 0.4.0' })
  await Promise.all(agents.map((agent) => ask(agent).catch(failed)))
}
