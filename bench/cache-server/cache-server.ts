import { type ChildProcess, execFile, spawn, spawnSync } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { freePort } from '@troupe/test-tools/free-port'
import { type Bench, median, type Report, type RunOptions } from '../bench.ts'
import { bundle } from '../bundle.ts'

const LOADS = [
  { name: 'get', pipeline: 1, least: 0.7 },
  { name: 'set', pipeline: 1, least: 0.7 },
  { name: 'get', pipeline: 16, least: 0.4 },
  { name: 'set', pipeline: 16, least: 0.4 },
] as const

interface Sample {
  readonly perSecond: number
  readonly perCpuSecond: number
}

interface Server {
  readonly name: string
  readonly port: number
  readonly process: ChildProcess
}

/** Compares the example cache-server with Redis, under the load of redis-benchmark. */
export const cacheServer: Bench = {
  name: 'cache-server',
  about: 'requests per second of examples/cache-server beside redis-server, by redis-benchmark',
  rounds: 5,
  async run({ rounds, quick }: RunOptions): Promise<Report> {
    const missing = ['redis-server', 'redis-benchmark', 'redis-cli'].filter(
      (program) => spawnSync(program, ['--version']).status !== 0,
    )
    if (missing.length > 0) {
      const skipped = `skipped: there is no ${missing.join(', no ')} on the path`
      return { json: { skipped }, text: skipped }
    }
    const built = await bundle('../examples/cache-server/main.ts')
    const servers: Server[] = []
    try {
      servers.push(await startRedis())
      servers.push(await startOurs(join(built.dir, 'main.js')))
      return report(await measured(servers, rounds, quick), quick)
    } finally {
      for (const { process } of servers) process.kill('SIGKILL')
      built.remove()
    }
  },
}

/** @returns samples by load and by server */
async function measured(servers: readonly Server[], rounds: number, quick: boolean): Promise<Sample[][][]> {
  const samples: Sample[][][] = LOADS.map(() => servers.map(() => []))
  // The first round warms up and does not count.
  for (let round = -1; round < rounds; round++) {
    for (const [i, { name, pipeline }] of LOADS.entries()) {
      const count = (quick ? 1_000 : 50_000) * (pipeline === 1 ? 1 : 8)
      for (const turn of servers.keys()) {
        // Another server is first each time.
        const j = (turn + round + 1) % servers.length
        const { port } = servers[j]!
        const before = await cpuSeconds(port)
        const perSecond = await benchmark({ port, test: name, count, pipeline })
        const perCpuSecond = count / ((await cpuSeconds(port)) - before)
        if (round >= 0) samples[i]![j]!.push({ perSecond, perCpuSecond })
      }
    }
  }
  return samples
}

function report(samples: readonly Sample[][][], quick: boolean): Report {
  const rows = LOADS.map(({ name, pipeline, least }, i) => {
    const [redis, ours] = samples[i]!.map((of) => ({
      perSecond: median(of.map(({ perSecond }) => perSecond)),
      perCpuSecond: median(of.map(({ perCpuSecond }) => perCpuSecond)),
    })) as [Sample, Sample]
    const ratio = ours.perSecond / redis.perSecond
    return { name, pipeline, redis, ours, ratio, ratioByCpu: ours.perCpuSecond / redis.perCpuSecond, least }
  })
  const lines = rows.map(({ name, pipeline, redis, ours, ratio, ratioByCpu, least }) => {
    const figures = [redis.perSecond, ours.perSecond].map((figure) => figure.toFixed(0).padStart(10))
    const ratios = [ratio, ratioByCpu, least].map((figure) => figure.toFixed(2).padStart(8))
    return `${name}, ${String(pipeline).padStart(2)} at a time ${figures.join('')}${ratios.join('')}`
  })
  const head = `requests per second   redis      ours   ratio  by CPU     aim`
  const missed = rows.filter(({ ratio, least }) => ratio < least)
  const result = { json: { rows }, text: [head, ...lines].join('\n') }
  if (quick || missed.length === 0) return result
  const failed = missed.map(
    ({ name, pipeline, least }) => `${name}, ${pipeline} at a time: less than ${least} of redis`,
  )
  return { ...result, failed: failed.join('\n') }
}

async function startRedis(): Promise<Server> {
  const port = await freePort()
  const args = ['--port', String(port), '--bind', '127.0.0.1', '--save', '', '--appendonly', 'no']
  const process = spawn('redis-server', args, { stdio: ['ignore', 'pipe', 'inherit'] })
  await printed(process, /Ready to accept/)
  return { name: 'redis', port, process }
}

async function startOurs(program: string): Promise<Server> {
  const child = spawn(process.execPath, [program, '--port', '0'], { stdio: ['ignore', 'pipe', 'inherit'] })
  const [, port] = await printed(child, /127\.0\.0\.1:(\d+)/)
  return { name: 'ours', port: Number(port), process: child }
}

async function printed({ stdout }: ChildProcess, wanted: RegExp): Promise<RegExpExecArray> {
  let text = ''
  for await (const piece of stdout!.iterator({ destroyOnReturn: false })) {
    text += piece
    const found = wanted.exec(text)
    if (found === null) continue
    stdout!.resume()
    return found
  }
  throw new Error(`a server ended at its start: ${text}`)
}

const run = promisify(execFile)

interface Load {
  readonly port: number
  readonly test: 'get' | 'set'
  /** Number of requests. */
  readonly count: number
  /** Number of requests that a client sends before it reads their replies. */
  readonly pipeline: number
}

/** Runs redis-benchmark with 50 clients. @returns requests per second */
async function benchmark({ port, test, count, pipeline }: Load): Promise<number> {
  const args = ['-p', port, '-t', test, '-n', count, '-P', pipeline, '-c', 50, '--csv'].map(String)
  const { stdout } = await run('redis-benchmark', args)
  const [, perSecond] = /^"[GS]ET","([\d.]+)"/m.exec(stdout) ?? []
  if (perSecond === undefined) throw new Error(`redis-benchmark said: ${stdout}`)
  return Number(perSecond)
}

/** Returns the CPU time that the server reports, in s. */
async function cpuSeconds(port: number): Promise<number> {
  const { stdout } = await run('redis-cli', ['-p', String(port), 'info', 'cpu'])
  return ['sys', 'user'].reduce(
    (sum, part) => sum + Number(new RegExp(`used_cpu_${part}:([\\d.]+)`).exec(stdout)![1]),
    0,
  )
}
