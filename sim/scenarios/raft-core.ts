import { type Checker, type Scenario, type SimulatedClient, scenario } from '@troupe/testkit'
import { Walk } from '../../packages/strategies/src/testing/raft/walk.ts'
import type { WalkFaults } from '../../packages/strategies/src/testing/raft/walking-member.ts'

const STEPS = 3_000

const laws: Checker = {
  name: 'the laws of Raft',
  check(history) {
    const broken = history.find(({ type, value }) => type === 'ok' && value !== null)
    if (broken === undefined) return { verdict: 'ok' }
    return { verdict: 'illegal', message: String(broken.value), conflict: [broken] }
  },
}

/**
 * Runs random steps on groups of Raft cores, one group after the other.
 *
 * @param faults faults of the members; none in a sound group
 */
export function raftWalks(faults: WalkFaults = {}): Scenario {
  return scenario({
    name: 'raft-core',
    nodes: 1,
    clients: 1,
    durationMs: 2_000,
    thinkMs: 100,
    faults: false,
    start: (node) => node.createSystem(),
    client: (client) => walk(client, faults),
    checkers: [laws],
  })
}

/**
 * Raft core without network and disks: messages, writes and crashes in any order. The laws of Raft hold. In the same
 * time it covers some thousand times as many interleavings as a whole cluster.
 */
export const raftCore: Scenario = raftWalks()

/** Runs one group until it has settled. Records the law that it broke, or null. */
async function walk(client: SimulatedClient, faults: WalkFaults): Promise<void> {
  const seed = client.random.below(2 ** 31)
  await client.operation('walk', { value: seed }, async () => {
    try {
      const group = new Walk(seed, { reads: seed % 2 === 0 ? 'index' : 'lease' }, faults)
      group.steps(STEPS)
      group.settle()
      return null
    } catch (error) {
      return Error.isError(error) ? error.message : String(error)
    }
  })
}
