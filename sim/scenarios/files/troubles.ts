/** Faults of drives. A block loses at most one replica by `harmBlocks` and one with its node, and never its last, so each file must survive. */
import type { Random } from '@troupe/core'
import type { SimulatedCluster } from '@troupe/testkit'
import { BLOCK_BYTES } from '../../../packages/files/src/model/block.ts'
import { unpackIds } from '../../../packages/files/src/model/packed-ids.ts'
import { DURATION_MS, pick, replicasOf, type Site } from './application.ts'

const MAX_GAP_MS = 20_000
const MAX_AWAY_MS = 40_000

/** Plans the troubles of a run. */
export function planTroubles({ world }: SimulatedCluster, site: Site): void {
  const random = world.random.stream('drives')
  const later = (task: () => void): void =>
    world.at(Math.min(DURATION_MS, world.nowMs + random.below(MAX_AWAY_MS)), task)
  const trouble = (): void => {
    const [name, drive] = pick(random, [...site.drives])
    const draw = random.below(12)
    if (draw === 0 && !site.hasLostNode) {
      site.hasLostNode = true
      world.wipe(name)
      site.drives.delete(name)
      later(() => void world.boot(name))
    } else if (draw === 1) {
      drive.isFull = true
      later(() => (drive.isFull = false))
    } else if (draw < 4) {
      // Below the reserve, the store refuses new names too.
      const drives = draw === 2 ? [drive] : [...site.drives.values()]
      for (const one of drives) one.leaveFree(pick(random, [1, 2 * BLOCK_BYTES]))
      later(() => {
        for (const one of drives) one.leaveFree(null)
      })
    } else harmBlocks(site, name, random)
  }
  for (let atMs = world.nowMs + MAX_GAP_MS; atMs < DURATION_MS; atMs += random.below(MAX_GAP_MS))
    world.at(atMs, trouble)
}

function harmBlocks(site: Site, name: string, random: Random): void {
  const { drives, harmed, hasLostNode } = site
  const drive = drives.get(name)!
  for (const id of unpackIds(drive.ids.packed())) {
    if (harmed.has(id) || random.below(4) > 0) continue
    // A write may be acknowledged with two replicas.
    if (replicasOf(site, id) < (hasLostNode ? 2 : 3)) continue
    harmed.add(id)
    drive.harmed.set(id, pick(random, ['corrupt', 'missing']))
  }
}
