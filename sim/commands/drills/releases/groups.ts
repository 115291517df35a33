import type { Ref } from '@troupe/core'
import { type ReplicaGroup, replicaGroup } from '@troupe/strategies/replication'
import type { DrillOptions, SimulatedNode } from '@troupe/testkit'
import { joinCluster } from '../program.ts'
import { type Changes, nameOn } from './changes.ts'

const FEES = { old: 5, new: 9, none: 0 } as const

type Charges = Map<number, number>
type Group = Ref<ReplicaGroup<number, number, null, Charges>>

/**
 * A replica group on disks, whose rule is a fee. A write is lost unless the group has stored the amount that it has answered. A
 * release with another fee follows the manual: it has a higher version, and keeps the earlier fee until the group has that version.
 *
 * @param copiesOn returns the option `copies` of a node's release
 */
export function group(changes: Changes, copiesOn: (node: SimulatedNode) => number = () => 3): DrillOptions<Group> {
  const answers: Charges = new Map()
  return {
    async start(node) {
      const [earlierFee, fee] = [{ version: '1' }, node].map((release) => FEES[nameOn(release, changes.rule) ?? 'none'])
      const versions = fee === earlierFee ? { version: 1 } : { version: 2, downgrade: (charges: unknown) => charges }
      const machine = () => {
        let charges: Charges = new Map()
        return {
          apply(id: number, version: number): number {
            const amount = 100 + (version === 1 ? earlierFee! : fee!)
            charges.set(id, amount)
            return amount
          },
          query: (_: null) => charges,
          snapshot: () => new Map(charges),
          restore(snapshot: unknown): void {
            charges = new Map(snapshot as Charges)
          },
        }
      }
      const options = { disk: node.disk, copies: copiesOn(node), ...versions }
      return replicaGroup(await joinCluster(node), 'charges', machine, options)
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
