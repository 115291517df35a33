/** `npm run bad-day`: three servers in real processes, with blocked handlers, bursts, pauses and vanishing workers. */
import { randomUUID } from 'node:crypto'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { type Random, SeededRandom } from '@troupe/core'
import { bundlePrograms } from '@troupe/test-tools/bundle-programs'
import { noPostgres, PostgresServer } from '@troupe/test-tools/postgres-server'
import { type ClusterProcess, type ProcessCluster, startProcesses } from '../../../packages/server/src/index.ts'

const USAGE = `usage: npm run bad-day -- [--postgres] [--seconds 300] [--seed N] [--verbose]

status: 0 the sums are exact and no server has ended, 1 otherwise, 2 wrong usage`

const KEYS: readonly string[] = Array.from({ length: 20 }, (_, i) => `account-${i}`)
const CLIENTS = 6
/** All requests are answered this long after the last fault. */
const RECOVERY_MS = 60_000

interface Options {
  readonly hasPostgres: boolean
  readonly seconds: number
  readonly seed: number
  readonly isVerbose: boolean
}

class BadDay {
  readonly servers: readonly ClusterProcess[]
  readonly troubles: Map<string, number> = new Map()
  /** The cents that were sent to each account. Each request is repeated until it is acknowledged. */
  readonly sums: Map<string, number> = new Map(KEYS.map((key) => [key, 0]))
  requests = 0
  /** Requests give up at this time. */
  deadlineMs: number = Number.POSITIVE_INFINITY
  readonly #random: Random
  readonly #cluster: ProcessCluster
  #workers = 0

  constructor(random: Random, cluster: ProcessCluster) {
    this.#random = random
    this.#cluster = cluster
    this.servers = cluster.processes
  }

  /** Repeats a request until it is answered. @param server default: any */
  async ask<T>(path: string, server?: ClusterProcess): Promise<T> {
    for (let failure = ''; ; await sleep(200)) {
      if (performance.now() > this.deadlineMs) throw new Error(`${path} was not answered in time: ${failure}`)
      try {
        const { url } = server ?? this.#oneOf(this.servers)
        const response = await fetch(url + path, { signal: AbortSignal.timeout(20_000) })
        failure = await response.text()
        if (response.ok) return JSON.parse(failure)
      } catch (error) {
        failure = String(error)
      }
    }
  }

  /** Adds to an account, directly or by a job. */
  async deposit(route: 'add' | 'pay', blocksMs = 0): Promise<void> {
    const key = this.#oneOf(KEYS)
    const cents = 1 + this.#random.below(100)
    this.sums.set(key, this.sums.get(key)! + cents)
    await this.ask(`/${route}?id=${randomUUID()}&key=${key}&cents=${cents}&ms=${blocksMs}`)
    this.requests++
  }

  async use(isOver: () => boolean): Promise<void> {
    while (!isOver()) {
      await this.deposit(this.#random.below(4) === 0 ? 'pay' : 'add')
      await sleep(this.#random.below(100))
    }
  }

  /** Causes the troubles in turn, and lets the last one end. */
  async disturb(isOver: () => boolean): Promise<void> {
    const long = (): number => 6_000 + this.#random.below(8_000)
    const troubles = Object.entries({
      'blocked jobs': async () => {
        const ms = long()
        await this.deposit('pay', ms)
        await sleep(ms)
      },
      bursts: () => Promise.all(this.servers.map((server) => this.ask('/burst', server))),
      pauses: async () => {
        const server = this.#oneOf(this.servers)
        server.pause()
        await sleep(long())
        server.resume()
      },
      'losses of four workers': async () => {
        const names = Array.from({ length: 4 }, () => `worker-${++this.#workers}`)
        const workers = await Promise.all(names.map((name) => this.#cluster.add(name)))
        await Promise.all(workers.map((worker) => this.ask('/jobs', worker)))
        await sleep(2_000)
        await Promise.all(workers.map((worker) => worker.kill()))
      },
      'blocked handlers': () => this.ask(`/block?ms=${long()}`),
    })
    for (let i = 0; !isOver(); i++) {
      const [name, trouble] = troubles[i % troubles.length]!
      this.troubles.set(name, (this.troubles.get(name) ?? 0) + 1)
      await trouble()
      await sleep(this.#random.below(4_000))
    }
  }

  #oneOf<T>(values: readonly T[]): T {
    return values[this.#random.below(values.length)]!
  }
}

/** @returns the broken laws */
async function audit(day: BadDay, runsFile: string): Promise<readonly string[]> {
  type Counts = Record<'waiting' | 'delayed' | 'active' | 'dead', number>
  let jobs = await day.ask<Counts>('/jobs')
  while (jobs.waiting + jobs.delayed + jobs.active > 0) jobs = await sleep(500).then(() => day.ask<Counts>('/jobs'))
  const broken = jobs.dead > 0 ? [`${jobs.dead} jobs are dead letters`] : []
  for (const server of day.servers)
    for (const [key, expected] of day.sums) {
      const sum = await day.ask<number>(`/sum?key=${key}`, server)
      if (sum !== expected) broken.push(`${key} has ${sum} cents instead of ${expected}`)
    }
  const runs = readFileSync(runsFile, 'utf8').split('\n')
  // A worker may have been killed with its job.
  const onServers = runs.filter((line) => line.includes(' server-')).map((line) => line.split(' ')[0])
  if (new Set(onServers).size < onServers.length) broken.push(`a blocking job ran twice: ${runs.join(', ')}`)
  return broken
}

async function main({ hasPostgres, seconds, seed, isVerbose }: Options): Promise<number> {
  const folder = mkdtempSync(join(tmpdir(), 'troupe-bad-day-'))
  const runsFile = join(folder, 'runs')
  writeFileSync(runsFile, '')
  const programs = await bundlePrograms([fileURLToPath(new URL('node.ts', import.meta.url))])
  const database = hasPostgres ? await PostgresServer.start() : null
  const env = { RUNS_FILE: runsFile, DATABASE_URL: database?.url ?? '', ...(hasPostgres && { SEEDS: '' }) }
  let cluster: ProcessCluster | null = null
  try {
    const names = ['server-1', 'server-2', 'server-3']
    cluster = await startProcesses(programs.path('node.ts'), names, { env, execArgv: [], folder, log: isVerbose })
    const day = new BadDay(new SeededRandom(seed), cluster)
    day.deadlineMs = performance.now() + RECOVERY_MS
    for (const server of day.servers) await day.ask('/jobs', server)
    const endMs = performance.now() + seconds * 1_000
    const isOver = (): boolean => performance.now() >= endMs
    day.deadlineMs = endMs + 2 * RECOVERY_MS
    const disturbed = day.disturb(isOver).then(() => {
      day.deadlineMs = performance.now() + RECOVERY_MS
    })
    await Promise.all([disturbed, ...Array.from({ length: CLIENTS }, () => day.use(isOver))])
    const broken = await audit(day, runsFile)
    const uids = await Promise.all(day.servers.map((server) => day.ask<string>('/uid', server)))
    const rejoins = uids.reduce((sum, uid) => sum + Number(uid.split('~')[1] ?? 0), 0)
    const troubles = Array.from(day.troubles, ([name, count]) => `${count} ${name}`).join(', ')
    console.log(`${hasPostgres ? 'PostgreSQL' : 'disks'}, ${seconds} s, seed ${seed}: ${troubles}`)
    // Nothing restarts a server, so those that have answered are the first processes.
    const pids = day.servers.map(({ pid }) => pid).join(', ')
    console.log(`the processes ${pids} of the start still answer, after ${rejoins} rejoins`)
    console.log(broken.length > 0 ? broken.join('\n') : `the sums of ${day.requests} deposits are exact`)
    return broken.length > 0 ? 1 : 0
  } finally {
    await cluster?.stop()
    await database?.stop()
    programs.remove()
    rmSync(folder, { recursive: true })
  }
}

/** @returns null for wrong arguments */
function read(args: readonly string[]): Options | null {
  const text = { type: 'string' } as const
  const flag = { type: 'boolean' } as const
  try {
    const options = { postgres: flag, seconds: text, seed: text, verbose: flag }
    const { values } = parseArgs({ args: [...args], options })
    const { postgres = false, seconds = '300', seed = String(Date.now() % 1e9), verbose = false } = values
    if (!/^[1-9]\d{0,5}$/.test(seconds) || !/^\d{1,9}$/.test(seed)) return null
    return { hasPostgres: postgres, seconds: Number(seconds), seed: Number(seed), isVerbose: verbose }
  } catch {
    return null
  }
}

const options = read(process.argv.slice(2))
const problem = options === null ? USAGE : options.hasPostgres ? noPostgres : null
if (problem !== null) console.error(problem)
process.exitCode = problem === null ? await main(options!) : 2
