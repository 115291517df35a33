/** Bugs for the replica group of `whole-path`. */
import type { SimulatedNode } from '@troupe/testkit'
import type { ListCode } from '../../scenarios/whole-path/list-code.ts'
import { siteOf } from '../../scenarios/whole-path/site.ts'
import { wholePath } from '../../scenarios/whole-path.ts'
import { faultyHandlers } from './faulty-parts.ts'
import { type Mutant, mutant } from './planting.ts'

export const groupMutants: readonly Mutant[] = [
  // Messages to one ref take effect in their order (R8).
  mutant(
    'group-write-is-overtaken',
    wholePath,
    faultyHandlers(({ $routed, write }, ctx) => {
      if ($routed === undefined || write === undefined) return {}
      return { late: write, write: (id) => (Number(id) < 0 ? write(id) : ctx.forward(ctx.self, 'late', id)) }
    }),
  ),
  // A handler has the same result on all replicas (R9).
  faultyCode('group-replicas-draw-apart', ({ feeAt }, { random }) => ({
    feeAt: (version) => feeAt(version) + random.below(100),
  })),
  // An update changes no acknowledged write (R11).
  faultyCode('group-update-ignores-version', ({ feeAt }) => ({ feeAt: () => feeAt(2) })),
  faultyCode('group-skips-migration', ({ versions: { migrate: _, ...versions } }) => ({ versions })),
  // The version rises when all nodes have the code (R10).
  mutant(
    'group-version-stays',
    wholePath,
    faultyHandlers(({ $version }, ctx) => ($version === undefined ? {} : { $version: () => ctx.reply() })),
  ),
  // Queries are linearizable by default (R3).
  faultyCode('group-reads-backups-by-default', ({ options }) => ({ options: { ...options, reads: 'any' } })),
  // A ref that reads from backups never goes back (R12).
  mutant(
    'group-backup-ignores-reader',
    wholePath,
    faultyHandlers(({ $recent }) => {
      if ($recent === undefined) return {}
      return { $recent: (request) => $recent({ ...(request as object), index: 0, written: null }) }
    }),
  ),
  // A replica that is cut off stops answering (R13).
  mutant(
    'group-backup-confirms-itself',
    wholePath,
    faultyHandlers(({ $readIndex }) => ($readIndex === undefined ? {} : { $readIndex: () => 0 })),
  ),
  // Replicas are placed in different zones (O4).
  faultyCode('group-ignores-zones', ({ options }) => ({ options: { ...options, zone: undefined } })),
]

function faultyCode(name: string, change: (code: ListCode, node: SimulatedNode) => Partial<ListCode>): Mutant {
  const start = (node: SimulatedNode): unknown => {
    siteOf(node).list.plant = change
    return wholePath.start(node)
  }
  return { name, scenario: wholePath.name, planted: { ...wholePath, start } }
}
