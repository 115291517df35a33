import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { freePort } from '@troupe/test-tools/free-port'
import { type Bench, type Report, type RunOptions, samplesReport } from '../bench.ts'
import { bundle } from '../bundle.ts'
import type { Command, StrategyName } from './failover-main.ts'
import { answerOf, killAll, start } from './processes.ts'

const STRATEGIES: readonly StrategyName[] = ['majority', 'primary-backup', 'synchronous', 'asynchronous']

export const failover: Bench = {
  name: 'failover',
  about: 'the time from the kill of the primary of a replica group to the next acknowledged write',
  rounds: 5,
  async run({ rounds, quick }: RunOptions): Promise<Report> {
    const built = await bundle('replication/failover-main.ts')
    const samples: Record<string, number[]> = {}
    try {
      for (let round = 0; round < rounds; round++)
        for (const strategy of quick ? STRATEGIES.slice(0, 1) : STRATEGIES) {
          const name = `${strategy}: ms`
          samples[name] = [...(samples[name] ?? []), await measure(join(built.dir, 'failover-main.js'), strategy)]
        }
    } finally {
      built.remove()
    }
    return samplesReport(samples)
  },
}

async function measure(program: string, strategy: StrategyName): Promise<number> {
  const ports = [await freePort(), await freePort(), await freePort()]
  const children = await Promise.all(ports.map((_, index) => start(program, strategy, String(index), ports.join())))
  const ask = (index: number, command: Command): Promise<number> => {
    children[index]!.send(command)
    return answerOf(children[index]!)
  }
  try {
    const primary = await ask(0, 'primary')
    const backup = (primary + 1) % children.length
    await ask(backup, 'write')
    await sleep(100)
    const sinceMs = performance.now()
    await killAll([children[primary]!])
    await ask(backup, 'write')
    return performance.now() - sinceMs
  } finally {
    await killAll(children)
  }
}
