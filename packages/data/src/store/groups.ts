/** Extends the store's drain and removal of a node to the replica groups of this node. */
import { type ActorSystem, TroupeError } from '@troupe/core'
import { type GroupActions, storeActions } from '@troupe/core/internal'

export interface NodeAction {
  /** The name or id that the caller has passed. */
  readonly node: string
  /** Finds its name. @returns null if the store does not know the node */
  nameInStore(): Promise<string | null>
  inStore(): Promise<void>
  inGroups(groups: GroupActions, name: string): Promise<void>
  /** Lets the groups give up a lost node even if the store has no quorum either. */
  readonly areGroupsFirst?: boolean
}

/** A group that refuses is only logged if the store knows the node, because such a call has succeeded in 0.4.0. */
export async function withGroups(system: ActorSystem, action: NodeAction): Promise<void> {
  const { groups } = system.extension(storeActions)
  if (groups === null) return action.inStore()
  const nameInStore = await action.nameInStore()
  const name = nameInStore ?? action.node
  if (!(await groups.nodes()).includes(name)) return action.inStore()
  if (nameInStore === null) return action.inGroups(groups, name)

  const inGroups = async (): Promise<void> => {
    try {
      await action.inGroups(groups, name)
    } catch (error) {
      if (!(error instanceof TroupeError)) throw error
      system.log.warn(`the replica groups have not followed the store for ${name}: ${error.message}`)
    }
  }
  if (action.areGroupsFirst === true) await inGroups()
  await action.inStore()
  if (action.areGroupsFirst !== true) await inGroups()
}
