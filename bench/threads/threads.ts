import { existsSync } from 'node:fs'
import { createRequire } from 'node:module'
import { monitorEventLoopDelay } from 'node:perf_hooks'
import { pathToFileURL } from 'node:url'
import { createSystem } from '@troupe/core'
import { transfer } from '@troupe/core/threads'
import { LeastConnections, pool } from '@troupe/strategies/balancing'
import { type Bench, type Report, type RunOptions, rotated, samplesReport } from '../bench.ts'
import { closedLoop } from '../types/loads.ts'
import { type Input, worker } from './troupe-worker.ts'

const THREADS = 2
const PEERS = ['piscina', 'tinypool']
const INSTALLED = new URL('../dist/pools/', import.meta.url)
const ORDER = { id: 'o-1', items: [1, 2, 3].map((count) => ({ sku: `sku-${count}`, count, cents: 1_250 })) }

interface Pool {
  readonly name: string
  run(input: Input): Promise<Input>
  close(): Promise<void>
}

type Sample = Readonly<Record<string, number>>

/** Compares a pool of threaded actors with other pools of worker threads. */
export const threads: Bench = {
  name: 'threads',
  about: 'a pool of two threads beside Piscina and Tinypool: tiny tasks, moved buffers, tasks of 50 ms',
  rounds: 5,
  async run({ rounds, quick }: RunOptions): Promise<Report> {
    const pools = [await troupePool(), ...(await peerPools())]
    const samples = new Map(pools.map((one): [Pool, Sample[]] => [one, []]))
    try {
      for (let round = -1; round < rounds; round++)
        for (const one of rotated(pools, round + 1)) {
          const sample = await measure(one, quick ? 20 : 500)
          if (round >= 0) samples.get(one)!.push(sample)
        }
    } finally {
      await Promise.all(pools.map((one) => one.close()))
    }
    return reportOf(samples)
  },
}

async function measure({ run }: Pool, forMs: number): Promise<Sample> {
  const tiny64PerSecond = (await closedLoop(() => run(0), 64, forMs)).perSecond
  const tiny1PerSecond = (await closedLoop(() => run(0), 1, forMs)).perSecond
  const loneCpuUs = await cpuUsOf(() => run(0), forMs)
  const loneObjectCpuUs = await cpuUsOf(() => run(ORDER), forMs)
  let buffer: Input = new ArrayBuffer(8_000_000)
  const move = async (): Promise<void> => {
    buffer = await run(buffer)
  }
  const moved8MbPerSecond = (await closedLoop(move, 1, forMs)).perSecond
  const delays = monitorEventLoopDelay({ resolution: 1 })
  const [startMs, startCpu] = [performance.now(), process.cpuUsage()]
  delays.enable()
  await closedLoop(() => run(50), 2 * THREADS, 2 * forMs)
  delays.disable()
  const { user, system } = process.cpuUsage(startCpu)
  const busyCores = (user + system) / 1_000 / (performance.now() - startMs)
  return {
    tiny64PerSecond,
    tiny1PerSecond,
    loneCpuUs,
    loneObjectCpuUs,
    moved8MbPerSecond,
    busyCores,
    timerP99Ms: delays.percentile(99) / 1e6,
  }
}

/** The CPU time of all threads for one task, if tasks run one at a time. */
async function cpuUsOf(run: () => Promise<unknown>, forMs: number): Promise<number> {
  const startCpu = process.cpuUsage()
  let count = 0
  for (const endMs = performance.now() + forMs; count === 0 || performance.now() < endMs; count++) await run()
  const { user, system } = process.cpuUsage(startCpu)
  return (user + system) / count
}

async function troupePool(): Promise<Pool> {
  const system = await createSystem({ name: 'a', askTimeoutMs: 60_000 })
  const ref = system.spawn(pool(worker, { size: THREADS, strategy: new LeastConnections() }))
  const run = (input: Input): Promise<Input> => ref.ask('run', input instanceof ArrayBuffer ? transfer(input) : input)
  return { name: 'troupe', run, close: () => system.stop() }
}

async function peerPools(): Promise<Pool[]> {
  if (!existsSync(INSTALLED)) {
    console.error(`the peers are skipped; install them with: npm install --prefix bench/dist/pools ${PEERS.join(' ')}`)
    return []
  }
  return Promise.all(
    PEERS.map(async (name) => {
      const url = pathToFileURL(createRequire(INSTALLED).resolve(name)).href
      const { default: PeerPool } = await import(url)
      const filename = new URL('peer-worker.mjs', import.meta.url).href
      const peer = new PeerPool({ filename, name: 'run', workerData: url, minThreads: THREADS, maxThreads: THREADS })
      const run = (input: Input): Promise<Input> =>
        input instanceof ArrayBuffer ? peer.run(input, { transferList: [input] }) : peer.run(input)
      return { name, run, close: () => peer.destroy() }
    }),
  )
}

function reportOf(samples: ReadonlyMap<Pool, readonly Sample[]>): Report {
  const [own] = samples.values()
  const figures = Object.keys(own![0]!).flatMap((figure) =>
    Array.from(samples, ([{ name }, all]) => [`${name}: ${figure}`, all.map((sample) => sample[figure]!)]),
  )
  return samplesReport(Object.fromEntries(figures))
}
