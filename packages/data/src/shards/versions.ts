/*
 * The window of compatibility: a node shares data only with nodes of its own release, or of the one before it. Only this file knows
 * older nodes. A difference within the window is a named, optional part of a message, such as `lagging` in the facts of a host.
 */
import type { ActorSystem } from '@troupe/core'
import { internalsOf } from '@troupe/core/internal'
import { KeyspaceOptionsError, type Named, titleOf } from '../rows/errors.ts'

/** The oldest release whose nodes work beside this one. */
const OLDEST = '0.1.0'

/** Among the offers of a node with an engine, it says that the node runs `OLDEST` or a later release. */
export const CURRENT = -1

interface Node {
  readonly uid: string
  readonly name: string
}

/** Whether a host of the embedded store is outdated. That flag has been in its facts since `OLDEST`. */
export function isOutdatedHost(facts: { readonly allowsLargeValues?: true }): boolean {
  return facts.allowsLargeValues !== true
}

/** Whether a node with an engine is outdated, and accepts the work of a space. */
export function isOutdatedOffer(offers: readonly number[], space: number): boolean {
  return offers.includes(space) && !offers.includes(CURRENT)
}

/** The cause and the way out. */
export function describeOutdated(named: Named, { name }: Node): string {
  return (
    `node "${name}" uses ${titleOf(named)} with a version of Troupe before ${OLDEST}, which cannot work beside this one; ` +
    `update all nodes to ${OLDEST} first, or stop all nodes and start them with this version`
  )
}

/**
 * Refuses this node or an outdated host, whichever has joined the cluster later. An outdated host cannot refuse itself, so this node
 * marks it as down.
 *
 * @returns the refusal of this node; null if it continues
 */
export function refuseLater(system: ActorSystem, named: Named, outdated: Node): KeyspaceOptionsError | null {
  const settled = system.members.filter(({ state }) => state !== 'joining')
  const first = settled.find(({ uid }) => uid === system.uid || uid === outdated.uid)
  const what = describeOutdated(named, outdated)
  if (first?.uid !== system.uid) return new KeyspaceOptionsError(what)
  system.log.error(`${what}. That node has joined later, and is marked as down`)
  internalsOf(system).declareDown(outdated.uid)
  return null
}
