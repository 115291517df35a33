import { storeScenario } from '../shared/checks/true-status.ts'
import { BAD_LINKS, SITE } from '../shared/faults/network.ts'
import { startNode } from './operator-mistakes/application.ts'
import { loseAll, restoreEntity } from './operator-mistakes/backups.ts'
import { addBystanders } from './operator-mistakes/bystanders.ts'
import { changeTypes } from './operator-mistakes/changing-types.ts'
import { dropType } from './operator-mistakes/dropped-type.ts'
import { Inspector } from './operator-mistakes/inspection.ts'
import { damageLog, deleteFiles, loseWrites } from './operator-mistakes/last-copy.ts'
import { replaceMachines } from './operator-mistakes/platform.ts'
import { loseZone, recover, remove, resize, restore } from './operator-mistakes/procedures.ts'
import { FAULTS_MS, Site } from './operator-mistakes/site.ts'
import { replaceSmallCluster } from './operator-mistakes/small-clusters.ts'

/** The nemesis starts few procedures, so some runs also end with a replacement. Row files and memory still have their faults then. */
const PLATFORM_ONE_IN = 4
const BYSTANDERS_ONE_IN = 8
const TYPES_ONE_IN = 4

/**
 * A keyspace and entities on one store: wrong folders, options and clocks, stalled disks, full memory and disks, doubtful row files,
 * damaged logs, deleted files, types that come and go, partitions, lost zones, replaced machines and simultaneous stops. Nothing
 * acknowledged is lost or expires early, a wrong node does not serve, and the cluster recovers.
 */
export const operatorMistakes = storeScenario({
  name: 'operator-mistakes',
  nodes: { min: 1, max: 4 },
  durationMs: FAULTS_MS,
  convergeMs: 300_000,
  network: SITE,
  faults: {
    kinds: [
      ...(['crash', 'stop', 'partition', 'slow-disk', 'stalled-disk', 'wrong-clock', 'procedure'] as const),
      ...(['wipe', 'lost-files', 'old-folder', 'foreign-folder', 'wrong-options'] as const),
      ...BAD_LINKS,
    ],
    maxDown: 3,
    afterMs: 2_000,
    meanGapMs: 800,
  },
  procedures: {
    resize,
    restore,
    recover,
    remove,
    'lose-zone': loseZone,
    'lose-all': loseAll,
    'restore-entity': restoreEntity,
    'damage-log': damageLog,
    'delete-files': deleteFiles,
    'lose-writes': loseWrites,
    'drop-type': dropType,
    'replace-machines': replaceMachines,
    'replace-small-cluster': replaceSmallCluster,
    'add-bystanders': addBystanders,
  },
  start: startNode,
  // The ledger judges each answer when it arrives.
  invariant(cluster) {
    Site.in(cluster)
    return null
  },
  async settle(cluster) {
    if (cluster.world.random.stream('platform').below(PLATFORM_ONE_IN) === 0) {
      await replaceMachines(cluster)
      await replaceSmallCluster(cluster)
    }
    if (cluster.world.random.stream('types').below(TYPES_ONE_IN) === 0) await changeTypes(cluster)
    if (cluster.world.random.stream('bystanders').below(BYSTANDERS_ONE_IN) === 0) await addBystanders(cluster)
    const inspector = await Inspector.of(cluster)
    inspector.site.isOpen = false
    await inspector.untilHealthy()
    await inspector.audit()
  },
})
