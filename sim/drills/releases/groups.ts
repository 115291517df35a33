import type { Ref } from '@troupe/core'
import { type ReplicaGroup, replicaGroup } from '@troupe/strategies/replication'
import type { DrillOptions, SimulatedNode } from '@troupe/testkit'
import { joinCluster } from '../program.ts'
import { type Changes, nameOn } from './changes.ts'

const FEES = { old: 5, new: 9, none: 0 } as const

type Charges = Map<number, number>
type Group = Ref<ReplicaGroup<number, number, null, Charges>>

/**
 * A replica group on disks, whose rule is a fee. A write is lost unless the group has stored the amount that it has answered.
 *
 * @param copiesOn returns the option `copies` of a node's release
 */
export function group(changes: Changes, copiesOn: (node: SimulatedNode) => number = () => 3): DrillOptions<Group> {
  const answers: Charges = new Map()
  return {
    async start(node) {
      const fee = FEES[nameOn(node, changes.rule) ?? 'none']
      const machine = () => {
        let charges: Charges = new Map()
        return {
          apply(id: number): number {
            charges.set(id, 100 + fee)
            return 100 + fee
          },
          query: (_: null) => charges,
          snapshot: () => new Map(charges),
          restore(snapshot: unknown): void {
            charges = new Map(snapshot as Charges)
          },
        }
      }
      return replicaGroup(await joinCluster(node), 'charges', machine, { disk: node.disk, copies: copiesOn(node) })
    },
    request: async (charges, id) => answers.set(id, await charges.ask('write', id)),
    async countLost(charges, answered) {
      const stored = await charges.ask('query', null)
      return answered.filter((id) => stored.get(id) !== answers.get(id)).length
    },
    perSecond: 2,
  }
}

/** The next release has three replicas instead of one. */
export function growingGroup(): DrillOptions<Group> {
  return group({}, ({ version }) => (version === '1' ? 1 : 3))
}
