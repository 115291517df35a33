import { join } from 'node:path'
import { freePort } from '@troupe/test-tools/free-port'
import { TcpProxy } from '@troupe/test-tools/tcp-proxy'
import { type Bench, type Report, type RunOptions, rotated, samplesReport } from '../bench.ts'
import { bundle } from '../bundle.ts'
import { answerOf, killAll, start } from './processes.ts'
import type { Command, Figures } from './replicas-main.ts'

type Workload = 'healthy' | 'lost' | 'distant'

const ROUND_TRIP_MS = 80

/** Measures a replica group in three processes. */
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
          figures[workload] = await measure(join(built.dir, 'replicas-main.js'), workload, quick)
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

async function measure(program: string, workload: Workload, quick: boolean): Promise<Figures> {
  const ports = [await freePort(), await freePort(), await freePort()]
  const proxies = workload === 'distant' ? await Promise.all(ports.map((port) => TcpProxy.to(port))) : []
  for (const proxy of proxies) proxy.delayMs = ROUND_TRIP_MS
  const advertised = ports.map((port, index) => proxies[index]?.port ?? port).join()
  const children = await Promise.all(
    ports.map((port, index) => start(program, String(index), String(port), advertised)),
  )
  const ask = <T>(index: number, command: Command): Promise<T> => {
    children[index]!.send(command)
    return answerOf(children[index]!)
  }
  try {
    const primary = await ask<number>(0, 'primary')
    if (workload === 'lost') await killAll([children[(primary + 1) % children.length]!])
    return await ask<Figures>(primary, { load: workload === 'distant' ? 'steady' : 'waves', quick })
  } finally {
    await killAll(children)
    for (const proxy of proxies) proxy.close()
  }
}
