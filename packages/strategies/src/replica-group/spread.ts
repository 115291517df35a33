/** Compares the nodes for a replica: first by their disk, then as the store does, by zone, machine and the number of their replicas. */
import { type ActorSystem, type Extension, extension } from '@troupe/core'
import { machineOf, overlapOf, type Site, storeZone } from '../topology.ts'
import type { Settings } from './options.ts'
import type { ReplicaId, Report } from './view.ts'

/** A node that has a replica of the group, or offers one. */
export interface Candidate extends Site {
  /** The id of the replica. */
  readonly id: string
  readonly isDurable: boolean
  /** The number of its replicas of other groups; null if unknown. */
  readonly load: number | null
}

/** The reason to move a replica. */
export type Gain = 'risk' | 'load'

/** Higher than any overlap, because a replica in memory is lost when all nodes stop. */
const MEMORY_RISK = 1_000

/** The names of the groups of which a node has a replica. */
const heldGroups: Extension<Set<string>> = /* @__PURE__ */ extension('held-groups', () => new Set<string>())

/** Keeps the load of this node up to date for its other groups. */
export function countReplica(system: ActorSystem, { name }: Settings, { id, view }: Report): void {
  const held = system.extension(heldGroups)
  if (view?.members.some((member) => member.id === id)) held.add(name)
  else held.delete(name)
}

/** The fields of this node's report by which the primary compares it with others. */
export function siteOf(system: ActorSystem, settings: Settings): Pick<Report, 'zone' | 'load'> {
  const held = system.extension(heldGroups)
  const load = held.size - Number(held.has(settings.name))
  const zone = settings.zone ?? system.extension(storeZone).name
  return zone === null ? { load } : { zone, load }
}

export function candidateOf({
  id,
  address,
  isDurable,
  zone,
  load,
}: ReplicaId & Partial<Pick<Report, 'load'>>): Candidate {
  return { id, isDurable, zone: zone ?? null, machine: machineOf(address), load: load ?? null }
}

/** Ids are random, so groups that start together break their ties differently. */
export function bestFirst(spares: readonly Candidate[], holders: readonly Candidate[]): readonly Candidate[] {
  return spares.toSorted(
    (a, b) => riskOf(a, holders) - riskOf(b, holders) || (a.load ?? 0) - (b.load ?? 0) || (a.id < b.id ? -1 : 1),
  )
}

/** The holder that the group needs least; the last one of equals. */
export function worstOf<T extends Candidate>(holders: readonly T[]): T {
  const risk = (one: T): number => riskOf(one, without(holders, one))
  return holders.toSorted((a, b) => risk(a) - risk(b) || (a.load ?? 0) - (b.load ?? 0)).at(-1)!
}

/** @returns null unless the group is spread better with this node in the place of one of its holders */
export function gainOf(node: Candidate, holders: readonly Candidate[]): Gain | null {
  let gain: Gain | null = null
  for (const holder of holders) {
    const others = without(holders, holder)
    const saved = riskOf(holder, others) - riskOf(node, others)
    if (saved > 0) return 'risk'
    if (saved === 0 && node.load !== null && holder.load !== null && node.load < holder.load) gain = 'load'
  }
  return gain
}

function riskOf(one: Candidate, others: readonly Candidate[]): number {
  return overlapOf(one, others) + (one.isDurable ? 0 : MEMORY_RISK)
}

function without(holders: readonly Candidate[], one: Candidate): readonly Candidate[] {
  return holders.filter((other) => other !== one)
}
