/** Finds the replica groups of a cluster, whichever nodes have joined them. */
import { type ActorSystem, actor, type Extension, extension, type Protocol, protocol, type Ref } from '@troupe/core'
import { neverRefused, nodeOf } from '@troupe/core/internal/kernel'
import type { Settings } from '../options.ts'
import { type HostMessages, hostProtocol } from '../roster.ts'
import { statusOf } from '../status.ts'
import { GroupOperator } from './group-operator.ts'

interface Directory {
  $names: () => readonly string[]
}

const Directory: Protocol<Directory> = /* @__PURE__ */ protocol<Directory>('troupe/replica-groups')

/** A node answers, or a large cluster sends the registrations that a node has looked up, within this time. */
const ANSWER_MS = 2_000

/** The groups that this node has joined, by name. */
export const joinedGroups: Extension<Map<string, GroupOperator>> = /* @__PURE__ */ extension(
  'group-operators',
  () => new Map<string, GroupOperator>(),
)

export function addGroup(system: ActorSystem, settings: Settings, host: Ref<HostMessages>): void {
  const joined = system.extension(joinedGroups)
  joined.set(settings.name, new GroupOperator(system, settings.name, host, (all) => statusOf(all, settings).problem))
  if (joined.size > 1 || system.address === '') return
  const directory = actor(Directory, () => ({ $names: () => [...joined.keys()] }))
  system.register(Directory, system.spawn(neverRefused(directory), { name: 'troupe-replica-groups' }))
}

/** The names of the groups that this node has joined, or another one that answers. Nodes of 0.5.0 do not. */
export async function runningGroups(system: ActorSystem): Promise<readonly string[]> {
  const asks = reachable(system, Directory).map((one) => one.ask('$names', undefined, { timeoutMs: ANSWER_MS }))
  const others = (await Promise.allSettled(asks)).flatMap((answer) => ('value' in answer ? answer.value : []))
  return [...new Set([...system.extension(joinedGroups).keys(), ...others])]
}

/** @returns null unless this node, or another one that it knows of, has joined the group */
export function operatorOf(system: ActorSystem, name: string): GroupOperator | null {
  const own = system.extension(joinedGroups).get(name)
  if (own !== undefined) return own
  const [host] = reachable(system, hostProtocol(name))
  return host === undefined ? null : new GroupOperator(system, name, host, () => null)
}

/** Like `operatorOf`, for a group that this node may not have looked up before. */
export async function findOperator(system: ActorSystem, name: string): Promise<GroupOperator | null> {
  if (system.address !== '' && operatorOf(system, name) === null)
    await Promise.allSettled([system.find(hostProtocol(name), { timeoutMs: ANSWER_MS })])
  return operatorOf(system, name)
}

/** The actors of other nodes. */
function reachable<P>(system: ActorSystem, token: Protocol<P>): readonly Ref<P>[] {
  const silent = system.members.filter(({ reachable }) => !reachable).map(({ uid }) => uid)
  return system.findAll(token).filter((ref) => ![system.uid, ...silent].includes(nodeOf(ref)))
}
