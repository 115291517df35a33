/*
 * The deletion of a type on disks:
 *
 * 1. One node asks all others whether they open the type, and for the ids of its incarnations.
 * 2. Each node marks those ids as deleted in its catalog, and then erases the files that have one of them.
 * 3. A node that was offline gets the marks with its next exchange of the catalog, and erases its files then.
 *
 * A type that programs open is deleted only if its data is lost. Their nodes then create it again, empty.
 */
import { type ActorSystem, type AskOptions, type Protocol, protocol, type Ref } from '@troupe/core'
import { nodeOf } from '@troupe/core/internal/kernel'
import { catalog, type DeletedType } from '../embedded/folder/catalog.ts'
import { type DeletionReport, notStored, stillOpen } from './dropped-types.ts'

/** The answer of one node. */
export interface Inspection {
  readonly isOpen: boolean
  /** The names of the nodes with replicas, as far as this node knows them. */
  readonly holders: readonly string[]
  /** The ids of the shard maps that this node has or lists. */
  readonly ids: readonly string[]
  /** Whether its program opens the type, and no running node has the data. */
  readonly isLost: boolean
}

export interface Deletion {
  readonly name: string
  readonly ids: readonly string[]
}

export interface Agent {
  $inspect: (name: string) => Inspection
  $delete: (deletion: Deletion) => void
}

export const Agent: Protocol<Agent> = /* @__PURE__ */ protocol<Agent>('troupe/keeper')

const ERASE_MS = 60_000

/** See `Store.deleteType`. */
export async function deleteEverywhere(
  system: ActorSystem,
  name: string,
  options: AskOptions,
): Promise<DeletionReport> {
  const nameOf = (uid: string): string => system.members.find((member) => member.uid === uid)?.name ?? system.name
  const inspect = async (agent: Ref<Agent>) => ({
    agent,
    uid: nodeOf(agent),
    ...(await agent.ask('$inspect', name, options)),
  })
  const nodes = await Promise.all(system.findAll(Agent).map(inspect))
  const users = nodes.filter(({ isOpen, isLost }) => isOpen && !isLost).map(({ uid }) => uid)
  if (users.length > 0) throw stillOpen(name, users.map(nameOf))
  const holders = new Set(nodes.flatMap((node) => node.holders))
  const ids = [...new Set(nodes.flatMap((node) => node.ids))]
  // A second call after a missed node succeeds, although that node has meanwhile erased its files by itself.
  if (holders.size + ids.length + system.extension(catalog).deletions(name) === 0) throw notStored(name)
  for (const { uid } of nodes) holders.delete(nameOf(uid))
  const patient = { timeoutMs: ERASE_MS, ...options }
  const erase = async ({ agent, uid }: (typeof nodes)[number]): Promise<void> => {
    try {
      await agent.ask('$delete', { name, ids }, patient)
    } catch (error) {
      // An error would hide that the other nodes have deleted their replicas.
      system.log.warn(`${nameOf(uid)} has not deleted the stored type "${name}"`, error)
      holders.add(nameOf(uid))
    }
  }
  await Promise.all(nodes.map(erase))
  return { missed: [...holders].sort() }
}

export function marksOf({ name, ids }: Deletion): readonly DeletedType[] {
  return ids.map((id) => ({ name, id, state: 'deleted' }))
}
