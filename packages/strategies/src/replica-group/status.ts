import type { Settings } from './options.ts'
import { filesOf } from './replica-storage.ts'
import {
  areCompatible,
  drainOf,
  hasEnded,
  heldViews,
  isGivenUp,
  isUsable,
  primaryOf,
  type Report,
  type Terms,
  type View,
} from './view.ts'

/** A replica group, as one node sees it. */
export interface ReplicaGroupStatus {
  /** The name of the strategy. */
  readonly strategy: string
  /** The number of replicas that the group is to have; 1 in a single process. */
  readonly copies: number
  /** The name of the primary's node; null while there is none. */
  readonly primary: string | null
  readonly replicas: readonly {
    readonly node: string
    readonly state: 'current' | 'catching-up' | 'unreachable'
    /** Absent if the node has named none. */
    readonly zone?: string
  }[]
  /** The names of the nodes that are drained or being removed. Absent if there is none. */
  readonly drained?: readonly string[]
  /** The number of connected nodes that may hold a replica despite those drains. Absent without `drained`. */
  readonly usableNodes?: number
  /** The names of the lost nodes that a forced removal has given up, until the group recovers. Absent if there is none. */
  readonly givenUp?: readonly string[]
  /** The version of the group's state. Absent while it is 1. */
  readonly version?: number
  /** Set while the cluster lists the group, and no running node has its state. */
  readonly isLost?: true
  /** Why writes wait or fail, with the way out; null while the group takes them. */
  readonly problem: string | null
  /** Why this node is not ready; null if it is. */
  readonly whyNotReady: string | null
}

/** @param reports those of all reachable nodes, beginning with its own, as for all functions here */
export function statusOf(reports: readonly Report[], settings: Settings): Omit<ReplicaGroupStatus, 'whyNotReady'> {
  const { view } = reports[0]!
  const { strategy, copies } = view?.terms ?? settings.terms
  const primary = primaryOf(view, reports)?.node ?? null
  const replicas = (view?.members ?? []).map(({ id, node, state, isVoter, zone }) => {
    const site = zone === undefined ? { node } : { node, zone }
    if (primary === null && !reports.some((one) => one.id === id)) return { ...site, state: 'unreachable' as const }
    return { ...site, state: state === 'current' && !isVoter ? 'catching-up' : state }
  })
  const drained = (view?.drained ?? []).map(({ node }) => node).sort()
  const usableNodes = reports.filter((one) => isUsable(one, view)).length
  const givenUp = view?.members.filter((member) => isGivenUp(member, view, reports)).map(({ node }) => node) ?? []
  return {
    strategy,
    copies,
    primary,
    replicas: replicas.sort((a, b) => (a.node < b.node ? -1 : 1)),
    ...(drained.length > 0 && { drained, usableNodes }),
    ...(givenUp.length > 0 && { givenUp: givenUp.sort() }),
    problem: conflictOf(reports, settings) ?? fullDisksOf(reports, settings) ?? delayOf(reports, settings),
  }
}

/** Describes a disagreement for which this node refuses requests. */
export function conflictOf(reports: readonly Report[], settings: Settings): string | null {
  const title = `replica group "${settings.name}"`
  const other = differingNode(reports, settings)
  if (other !== undefined) {
    const both = `${described(settings.terms)} on ${reports[0]!.node}, but ${described(other.terms)} on ${other.node}`
    return `${title} has the strategy ${both}; use the same strategy on all nodes`
  }
  const conflicting = heldViews(reports)
  if (conflicting.length < 2) return null
  const nodesOf = ({ history }: View): string =>
    namesOf(reports.filter((one) => one.hasWrites && one.view?.history === history))
  return (
    `${title} was started twice, and has different writes on ${conflicting.map(nodesOf).join(' than on ')}; ` +
    `give up one side: stop all its nodes, delete ${filesOf(settings.name)}, and start them again`
  )
}

/** Describes full disks that leave too few replicas for a write. */
export function fullDisksOf(reports: readonly Report[], { name, acknowledgements }: Settings): string | null {
  const { view } = reports[0]!
  const voters = reports.filter(({ id }) => view?.members.some((member) => member.id === id && member.isVoter))
  const full = voters.filter(({ isFull }) => isFull)
  if (full.length === 0) return null
  const quorum = (view!.members.filter(({ isVoter }) => isVoter).length >> 1) + 1
  const isPrimaryEnough = view!.terms.acks === 0 && primaryOf(view, reports)?.isFull !== true
  const backups = voters.length - full.length - 1
  if (isPrimaryEnough || (backups + 1 >= quorum && backups >= acknowledgements(backups))) return null
  return `replica group "${name}" takes no writes, because the disk of ${namesOf(full)} is full; free some space, or enlarge it`
}

/** Finds a node with the group's strategy, if this node has another. Without one, all nodes have changed the strategy together. */
export function differingNode(reports: readonly Report[], { terms, holdsCopies }: Settings): Report | undefined {
  const { view } = reports[0]!
  if (!holdsCopies || view === null || areCompatible(terms, view.terms)) return undefined
  return reports.find((one) => one.isEligible && areCompatible(one.terms, view.terms))
}

function described({ strategy, acks }: Terms): string {
  return `"${strategy}" (${acks} to acknowledge)`
}

function delayOf(
  reports: readonly Report[],
  { name, terms, majority, holdsCopies, acknowledgements }: Settings,
): string | null {
  const title = `replica group "${name}"`
  const { view } = reports[0]!
  if (view?.phase === 'forming' && view.hasWrites && primaryOf(view, reports) !== undefined)
    return `${title} is copying its restored state; wait, or start more nodes if it has fewer than ${majority}`
  if (view === null || (view.phase === 'forming' && !view.hasWrites) || view.members.length === 0) {
    const loading = namesOf(reports.filter(({ replica }) => replica.phase === 'loading'))
    if (loading !== '')
      return `${title} has not started, because an unread disk may have its state; check the disk of ${loading}`
    const agreeing = reports.filter((one) => areCompatible(one.terms, terms))
    if (view?.phase === 'forming' && agreeing.length >= majority)
      return `${title} is creating its first replicas; if it does not finish, check the logs of ${namesOf(agreeing)}`
    const nodes = reports.map(
      ({ node, terms, isEligible }) => `${node} (${isEligible ? terms.strategy : 'no replica'})`,
    )
    return (
      `${title} has not started: it needs ${majority} connected nodes with one strategy, and has ${nodes.sort().join(', ')}; ` +
      'start more nodes that call replicaGroup, or set copies: 1'
    )
  }
  const voters = view.members.filter(({ isVoter }) => isVoter)
  if (primaryOf(view, reports) === undefined) {
    const missing = voters
      .filter((voter) => !reports.some(({ id }) => id === voter.id) && !hasEnded(voter, view, reports))
      .map(({ node, address }) => `${node} (${address})`)
      .sort()
      .join(', ')
    if (missing === '' && reports.length < majority)
      return (
        `${title} has no primary: with copies: ${terms.copies} it needs ${majority} connected nodes, and has ${namesOf(reports)}; ` +
        'start more nodes that call replicaGroup, or set copies: 1'
      )
    if (missing === '') return `${title} has no primary; check the links and the logs of ${namesOf(voters)}`
    return `${title} has no primary, and cannot reach ${missing}; connect to each, or start it again, with its data if you can, or give it up with "troupe remove NODE --force"`
  }
  const backups = voters.filter(({ state }) => state !== 'unreachable').length - 1
  // A node without replicas need not know the strategy.
  if (!holdsCopies) return null
  // The primary acknowledges by its own `copies`, which a rolling update may not have changed yet.
  const needed =
    view.terms.copies === terms.copies ? acknowledgements(backups) : Math.min(view.terms.acks, view.terms.copies >> 1)
  if (backups >= needed) return null
  return `${title} has too few backups to acknowledge writes; start more nodes, and wait until they are ready`
}

/** A node becomes ready when another one may stop: its replica is current, or the group is complete without it. */
export function unreadinessOf(reports: readonly Report[], settings: Settings): string | null {
  const { id, node, view, replica } = reports[0]!
  const { problem, copies } = statusOf(reports, settings)
  if (problem !== null || !settings.holdsCopies) return problem
  const stays = (member: string): boolean => reports.some((one) => one.id === member && one.stop === 'none')
  const current = view!.members.filter((one) => one.isVoter && one.state === 'current' && stays(one.id))
  const isCurrent = current.some((one) => one.id === id) && (replica.phase === 'backup' || replica.phase === 'primary')
  const isNeedless = replica.phase === 'spare' && current.length >= copies
  if (isCurrent || isNeedless) return null
  const isExcluded = replica.phase === 'spare' && drainOf(view, node) !== null
  const why = isExcluded
    ? 'lacks a replica, and this node is drained; add a node, or undrain this one'
    : 'is copying its state'
  return `replica group "${settings.name}" ${why}`
}

/** Describes a strategy that cannot acknowledge writes while one replica restarts. @returns null for any other */
export function restartWarningOf({ name, terms, holdsCopies, acknowledgements }: Settings): string | null {
  const left = terms.copies - 2
  if (!holdsCopies || left < 0 || acknowledgements(left) <= left) return null
  return (
    `replica group "${name}" needs all its ${terms.copies} replicas for each write, so writes fail during a rolling restart ` +
    'unless a spare node runs; raise copies, or wait for fewer backups'
  )
}

function namesOf(nodes: readonly { readonly node: string }[]): string {
  return nodes
    .map(({ node }) => node)
    .sort()
    .join(', ')
}
