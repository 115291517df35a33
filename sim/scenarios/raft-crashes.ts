import type { Disk, DiskFile } from '@troupe/core'
import { diskRaftStorage } from '@troupe/strategies/consensus'
import { counterInterval, type SimulatedNode, scenario } from '@troupe/testkit'
import { SITE } from '../shared/faults/network.ts'
import { add, readSums, startSum } from '../shared/workloads/raft-sum.ts'

const MEMBERS = ['n1', 'n2', 'n3'] as const
/** Largest extra duration of a sync, in ms. */
const MOST_DELAY_MS = 60

/** Raft group on slow disks: members crash all the time, also all at once. Each acknowledged addition is there once. */
export const raftCrashes = scenario({
  name: 'raft-crashes',
  nodes: MEMBERS,
  clients: 3,
  durationMs: 15_000,
  convergeMs: 20_000,
  thinkMs: 20,
  faults: { kinds: ['crash'], maxDown: MEMBERS.length, meanGapMs: 300 },
  network: SITE,
  start(node) {
    const storage = diskRaftStorage(slowDisk(node, node.random.below(MOST_DELAY_MS)), 'raft', { segmentBytes: 8_192 })
    return startSum(node, { members: MEMBERS, storage, snapshotEvery: 10, electionMs: [100, 200], heartbeatMs: 20 })
  },
  // An addition that times out may or may not be applied. The limit is long enough for all members to be up again.
  client: (client) => add(client, 10_000),
  settle: readSums,
  checkers: [counterInterval()],
})

/** Returns the disk of a node with slower syncs, so that a crash loses more. */
function slowDisk({ disk, runtime }: SimulatedNode, delayMs: number): Disk {
  const delay = (): Promise<void> => new Promise((resolve) => void runtime.scheduler.after(delayMs, resolve))
  return {
    open: async (name, options) => slowFile(await disk.open(name, options), delay),
    list: () => disk.list(),
    rename: (from, to) => disk.rename(from, to),
    remove: (name) => disk.remove(name),
    sync: () => disk.sync(),
    lock: (name, handOver) => disk.lock!(name, handOver),
  }
}

function slowFile(file: DiskFile, delay: () => Promise<void>): DiskFile {
  return {
    get sizeBytes() {
      return file.sizeBytes
    },
    append: (bytes) => file.append(bytes),
    read: (offset, length) => file.read(offset, length),
    truncate: (sizeBytes) => file.truncate(sizeBytes),
    sync: async () => {
      await delay()
      await file.sync()
    },
    close: () => file.close(),
  }
}
