/*
 * The releases that may share data, and the formats that each one adds. A node works beside its own release and the one before it.
 *
 * A release is a number here, and does not follow `package.json`: it rises with the first format that the previous release cannot read.
 */

import type { ActorSystem } from '@troupe/core'
import { networkOf } from '@troupe/core/internal/network'
import { type Named, titleOf } from '../rows/errors.ts'

/** The release whose formats this code writes. */
export const CURRENT = 3
/** The oldest release whose nodes work beside this one. It reads the formats of `CURRENT` unless that is higher. */
export const OLDEST = 5
/** The release of all data that name none. `keepRelease` can keep it. */
export const UNNAMED = 2

/**
 * The formats that `UNNAMED` cannot read, each with the first release that can. Code asks `ClusterRelease.allows` before it stores or
 * sends one, and always reads the former format too.
 */
export const FORMATS = {
  /** The rows of a backup in format 2, which may have any format of that release. */
  'backup-2': 3,
  /** In an engine: split shards, and shards that are placed by load, which 0.2.0 would move back. */
  'engine-splits': 3,
  /** Open runs without their slot or the alarm of their deadline, and the messages about slots that 0.2.0 lacks, such as `$withdraw`. */
  'run-slots': 3,
} as const

export type Format = keyof typeof FORMATS

/** The name that users see, such as `0.3`. */
export function releaseName(release: number): string {
  return `0.${release}`
}

/** The values of `keepRelease`. */
const NAMED: readonly number[] = Array.from({ length: OLDEST - UNNAMED + 1 }, (_, i) => UNNAMED + i)

/** @returns the release of its formats; undefined unless this code can work as that release */
export function releaseNamed(name: unknown): number | undefined {
  const release = NAMED.find((one) => releaseName(one) === name)
  return release === undefined ? undefined : Math.min(release, CURRENT)
}

/** Checks an option. @returns the expected values; null if it is valid */
export function isRelease(value: unknown): string | null {
  return releaseNamed(value) === undefined ? NAMED.map((one) => `"${releaseName(one)}"`).join(' or ') : null
}

/** The release to which a node can return while its cluster requires these formats; null for none. */
export function rollbackFrom(required: number): string | null {
  if (required < CURRENT) return releaseName(required)
  return required <= OLDEST ? releaseName(OLDEST) : null
}

// Nodes before `OLDEST`

/** Whether a host of the embedded store is outdated. That field has been in its facts since `OLDEST`. */
export function isOutdatedHost(facts: { readonly isListed?: unknown }): boolean {
  return facts.isListed === undefined
}

/** Whether a connected node is outdated. The tables of an engine do not show that, and the handshake only up to 0.3.0. */
export function isOutdatedPeer(system: ActorSystem, uid: string): boolean {
  return networkOf(system).lacksWaitReports(uid)
}

/** The cause and the way out. */
export function describeOutdated(named: Named, node: string): string {
  const oldest = `${releaseName(OLDEST)}.0`
  return (
    `node "${node}" uses ${titleOf(named)} with a version of Troupe before ${oldest}, which cannot work beside this one; ` +
    `update all nodes to ${oldest} first, or stop all nodes and start them with this version`
  )
}

/** Whether this node has joined the cluster before another one. Of a current node and an outdated one, the later is refused. */
export function hasJoinedBefore(system: ActorSystem, other: string): boolean {
  const settled = system.members.filter(({ state }) => state !== 'joining')
  return settled.find(({ uid }) => uid === system.uid || uid === other)?.uid === system.uid
}
