import type { Dialect } from '@troupe/core/testing'
import { DIALECT } from '@troupe/core/testing/internal'
import { type SimulatedNode, scenario } from '@troupe/testkit'
import { remoteWatch, startWatching } from './remote-watch.ts'

/** A feature bit that this version does not know. */
const NEW_FEATURE = 1 << 30
const { min, max } = DIALECT.versions

/** The next protocol version: it also speaks the current one, and has one more feature. */
const NEWER: Dialect = { ...DIALECT, versions: { min, max: max + 1 }, features: DIALECT.features | NEW_FEATURE }

/**
 * Returns the dialect of a node. Every second node starts with the newer one, and an upgrade switches a node to the
 * other.
 */
function dialectOf({ name, version }: SimulatedNode): Dialect {
  const isSecond = Number(name.slice(1)) % 2 === 0
  return (version === '1') === isSecond ? NEWER : DIALECT
}

/**
 * Cluster with two protocol versions: upgrades, downgrades, pauses and partitions. Each watch brings one notice (laws
 * 10, 11 and 17).
 */
export const mixedVersions = scenario({
  ...remoteWatch,
  name: 'mixed-versions',
  nodes: { min: 2, max: 4 },
  faults: {
    kinds: ['upgrade', 'pause', 'partition', 'clog', 'reset'],
    versions: ['1', '2'],
    maxDown: 1,
    meanGapMs: 700,
  },
  start: (node) => startWatching(node, dialectOf(node)),
})
