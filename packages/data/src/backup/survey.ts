import type { ActorSystem, Ref } from '@troupe/core'
import { BackupError } from '../errors.ts'
import { hostProtocol } from '../host/host.ts'
import { BackupAgent } from './agent.ts'

export type Agent = Ref<BackupAgent>

export const AGENT = { timeoutMs: 2_000 } as const

/** Leaves out the nodes that do not answer. The backup needs only those that lead shards, and notices if one of these is missing. */
export async function answersOf<T>(
  agents: readonly Agent[],
  ask: (agent: Agent) => PromiseLike<T>,
): Promise<readonly (readonly [Agent, T])[]> {
  const results = await Promise.allSettled(agents.map(async (agent) => [agent, await ask(agent)] as const))
  return results.flatMap((result) => (result.status === 'fulfilled' ? [result.value] : []))
}

/** @throws {BackupError} if a node of the first release has one of the keyspaces */
export function refuseOldNodes(system: ActorSystem, keyspaces: Iterable<string>, action: string): void {
  const updated = new Set(system.findAll(BackupAgent).map(({ address }) => address))
  const hosts = [...keyspaces].flatMap((name) => system.findAll(hostProtocol(name)))
  const old = new Set(
    hosts.filter(({ address }) => !updated.has(address)).map(({ address }) => nameAt(system, address)),
  )
  if (old.size === 0) return
  const names = [...old].sort().join(', ')
  throw new BackupError(
    'old-nodes',
    `the version of Troupe on ${names} has no ${action}; finish the rolling update first`,
  )
}

/** The name of the node with an address. */
export function nameAt(system: ActorSystem, address: string): string {
  return system.members.find((member) => member.address === address)?.name ?? (address || system.name)
}
