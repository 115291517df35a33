// For a test: a cluster in one process that deletes unused blocks soon, on the disk of FOLDER. `full-disk-program.ts FOLDER`.
import { startMemoryCluster } from '../nodes/memory-cluster.ts'

const timing = { settleMs: 20, periodMs: 300, unusedMs: 300 }
const cluster = await startMemoryCluster({ folder: process.argv[2]!, size: 3, port: 0, timing, log: false })
console.log(cluster.url)
