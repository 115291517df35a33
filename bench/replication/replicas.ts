import { join } from 'node:path'
import { type Bench, type Report, type RunOptions, rotated, samplesReport } from '../bench.ts'
import { bundle } from '../bundle.ts'
import { answerOf, start } from './processes.ts'
import type { Figures, Workload } from './replicas-main.ts'

/** Measures a group of `replica` actors in three processes. */
export const replicas: Bench = {
  name: 'replicas',
  about: 'writes to a primary with a lost backup, and with backups at a round trip of 80 ms',
  rounds: 5,
  async run({ rounds, quick }: RunOptions): Promise<Report> {
    const built = await bundle('replication/replicas-main.ts')
    const samples: Record<string, number[]> = {}
    let failures = 0
    try {
      for (let round = 0; round < rounds; round++) {
        const figures = {} as Record<Workload, Figures>
        for (const workload of rotated<Workload>(['healthy', 'lost', 'distant'], round)) {
          const primary = await start(join(built.dir, 'replicas-main.js'), 'primary')
          primary.send({ workload, quick })
          figures[workload] = await answerOf(primary)
          primary.disconnect()
          failures += figures[workload].failures
        }
        const { healthy, lost, distant } = figures
        const sample = {
          healthyCpuUs: healthy.cpuUs,
          lostCpuUs: lost.cpuUs,
          lostVsHealthy: lost.cpuUs / healthy.cpuUs,
          distantMedianMs: distant.medianMs,
        }
        for (const [name, value] of Object.entries(sample)) samples[name] = [...(samples[name] ?? []), value]
      }
    } finally {
      built.remove()
    }
    const report = samplesReport({ ...samples, failedWrites: [failures] })
    return failures > 0 ? { ...report, failed: `${failures} writes have failed` } : report
  },
}
