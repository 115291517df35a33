import type { Association } from './association.ts'

/** A link that has been silent for this long explains a timeout, in ms. Heartbeats come at least twice as often. */
const SILENT_MS = 2_500
/** So does a link that has carried large messages within this time, or whose round trip is this long, in ms. */
const BUSY_MS = 1_000
const DISTANT_MS = 250
/** A node that reads its sockets late looks like a slow link. */
const CHECK_LOAD = 'check whether one of them is overloaded'

/**
 * Explains a timeout by the worst of the links to these peers.
 *
 * @param own the name of this node
 * @param peers the running nodes that the request may depend on, each with its name
 * @returns null if all links work well
 */
export function linkTrouble(
  own: string,
  peers: readonly (readonly [name: string, association: Association])[],
  nowMs: number,
): string | null {
  const between = (name: string): string => `the link between "${own}" and "${name}"`
  const silent = peers
    .filter(([, { link, isWanted }]) =>
      link === null ? isWanted : nowMs - link.lastHeardMs >= SILENT_MS + 2 * link.lagMs,
    )
    .map(([name]) => name)
  // Several silent links are more likely to be lost nodes.
  if (silent.length > 1)
    return `"${own}" cannot reach "${silent.join('", "')}", so it may have no quorum; check these nodes and the network`
  const [lost] = silent
  if (lost !== undefined) return `${between(lost)} is broken, unless "${lost}" has just stopped; check the network`
  for (const [name, { link }] of peers)
    if (link?.meter != null && nowMs - link.meter.carriedMs < BUSY_MS)
      return `${between(name)} is busy with large messages or batches; ${CHECK_LOAD}, send less at a time, or raise timeoutMs`
  for (const [name, { link }] of peers)
    if (link?.meter != null && link.meter.roundTripMs >= DISTANT_MS)
      return `${between(name)} has a round trip of ${Math.round(link.meter.roundTripMs)} ms; ${CHECK_LOAD}, or else raise timeoutMs`
  return null
}
