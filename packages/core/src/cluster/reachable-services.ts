import { InvalidOptionError } from '../host/errors.ts'
import { idOf, type Protocol } from '../kernel/actor/protocol.ts'
import { ActorRef, type Ref } from '../kernel/actor/ref.ts'
import type { ActorSystem } from '../system/actor-system.ts'
import { checkSystem } from '../system/awaited.ts'
import { LocalSystem } from '../system/local-system.ts'

/**
 * All actors that are registered under a protocol on reachable nodes, those of this node first. `system.findAll` includes
 * unreachable members, as long as they are not down.
 *
 * Without the option `membership` a node is reachable while it is connected. O(registered actors).
 */
export function reachableServices<P>(system: ActorSystem, protocol: Protocol<P>): readonly Ref<P>[] {
  checkSystem('reachableServices', system)
  const members = system.members
  const there = members.length > 0 ? members.filter(({ reachable }) => reachable) : system.peers
  const uids = new Set(there.map(({ uid }) => uid))
  uids.add(system.uid)
  return system.findAll(protocol).filter((ref) => ref instanceof ActorRef && uids.has(ref.nodeUid))
}

/**
 * Calls `listener` with {@link reachableServices} now and after each change. All members get the same list in the end.
 *
 * @param listener must not throw. In an actor, let it send a message to the actor itself
 * @returns ends the calls. They end with the system, too
 * @throws {InvalidOptionError} for a value that is not a system, or not a protocol
 */
export function watchServices<P>(
  system: ActorSystem,
  protocol: Protocol<P>,
  listener: (refs: readonly Ref<P>[]) => void,
): () => void {
  checkSystem('watchServices', system)
  if (!(system instanceof LocalSystem)) throw new InvalidOptionError('watchServices', 'system', 'a system', system)
  idOf('watchServices', protocol)
  let last: string | null = null
  const look = (): void => {
    const refs = reachableServices(system, protocol)
    const ids = refs.map(({ id }) => id).join('\n')
    if (ids === last) return
    last = ids
    listener(refs)
  }
  const unlisten = system.events.subscribe((event) => {
    if ('member' in event || event.type === 'peer-up' || event.type === 'peer-lost' || event.type === 'peer-down')
      look()
  })
  const unsubscribe = system.registry.subscribe(protocol, look)
  return () => {
    unlisten()
    unsubscribe()
  }
}
