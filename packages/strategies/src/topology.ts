/** Tells which nodes fail together, so that the store and replica groups can keep their replicas apart. */
import { type Extension, extension } from '@troupe/core'

/** The place in which a node runs. Null stands for an unknown zone or machine. */
export interface Site {
  readonly zone: string | null
  readonly machine: string | null
}

/** A shared zone is worse than any number of shared machines, because a group has at most nine replicas. */
const ZONE_WEIGHT = 10
const LOOPBACK = /^(localhost|127\.[\d.]+|\[::1\])$/
/** Any value of a Kubernetes label fits. */
const ZONE = /^[\w.:/-]{1,63}$/
const ZONE_RULE = '1 to 63 characters of A-Z, a-z, 0-9 and _ . : / -, such as eu-west-1a'

/** The option `zone` of this node's store, which is the default for its replica groups. */
export const storeZone: Extension<{ name: string | null }> = /* @__PURE__ */ extension(
  'store-zone',
  (): { name: string | null } => ({ name: null }),
)

/** Checks the option `zone`. */
export function isZone(value: unknown): string | null {
  return typeof value === 'string' && ZONE.test(value) ? null : ZONE_RULE
}

/** Measures how many other replicas would fail together with one at this site. 0 is best. An unknown site shares nothing. */
export function overlapOf({ zone, machine }: Site, others: readonly Site[]): number {
  let overlap = 0
  for (const other of others) {
    if (zone !== null && zone === other.zone) overlap += ZONE_WEIGHT
    if (machine !== null && machine === other.machine) overlap++
  }
  return overlap
}

/** The host name in the address of a node. @returns null if the address has none, as with NATS */
export function machineOf(address: string): string | null {
  const hostname = URL.canParse(address) ? new URL(address).hostname : ''
  if (hostname === '') return null
  return LOOPBACK.test(hostname) ? 'localhost' : hostname
}
