import type { ActorInfo, ActorSystem } from '@troupe/core'

/** The path of an actor that was spawned without a name ends in a number. */
const UNNAMED = /\/\$\d+$/

/** Names an actor by its protocol and role, such as `office balancer`. It is empty if the actor has a name and no role. */
export function labelled({ path, kind, role }: ActorInfo): { readonly label?: string } {
  if (role !== undefined) return { label: role === kind ? role : `${kind} ${role}` }
  return UNNAMED.test(path) ? { label: kind } : {}
}

/** The same for the actor at a path of this node, if it still runs. */
export function labelledAt(system: ActorSystem, path: string): { readonly label?: string } {
  const [info] = path.startsWith('/') ? system.inspect({ below: path, depth: 0 }).actors : []
  return info === undefined ? {} : labelled(info)
}
