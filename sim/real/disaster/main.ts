/** `npm run disaster`: three real processes with small heaps take much data, lose all their folders, and restore it at their start. */
import { mkdirSync, mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { bundlePrograms } from '@troupe/test-tools/bundle-programs'
import { hasS3Server, startS3Server } from '@troupe/test-tools/s3-server'
import { S3mini } from 's3mini'
import { type ClusterProcess, type ProcessCluster, startProcesses } from '../../../packages/server/src/index.ts'

const USAGE = `usage: npm run disaster -- [--mib 2048] [--folder] [--verbose]

status: 0 every value is there and no process has ended by itself, 1 otherwise, 2 wrong usage`

const MIB = 1024 * 1024
const VALUE_BYTES = 64 * 1024
/** The values of one request, and the number of concurrent requests. */
const BATCH = 12
const CLIENTS = 3
/** A request is repeated for this long. */
const PATIENT_MS = 10 * 60_000
/** The lines of each process's log that are shown after a failure. */
const LOG_LINES = 10

type Settings = Readonly<Record<string, string>>

interface Options {
  readonly mib: number
  readonly hasBucket: boolean
  readonly isVerbose: boolean
}

interface Health {
  readonly isWhole: boolean
  readonly peakBytes: number
}

/** The place of the backups. */
interface Archive {
  readonly settings: Settings
  names(): Promise<readonly string[]>
  stop(): Promise<void>
}

class Disaster {
  readonly #cluster: ProcessCluster
  readonly #servers: readonly ClusterProcess[]
  readonly #archive: Archive
  readonly #count: number
  readonly #startedMs = performance.now()
  #requests = 0

  constructor(cluster: ProcessCluster, archive: Archive, count: number) {
    this.#cluster = cluster
    this.#servers = cluster.processes
    this.#archive = archive
    this.#count = count
  }

  /** @returns the numbers of the values that are missing */
  async run(): Promise<readonly number[]> {
    const [first, second, third] = this.#servers as [ClusterProcess, ClusterProcess, ClusterProcess]
    const part = Math.floor(this.#count / 3)
    await this.#untilWhole('three processes run')
    await this.#write(0, part)
    await Promise.all([this.#write(part, 2 * part), this.#restart(second, false)])
    await this.#untilWhole(`${second.name} was killed under load, and has caught up`)
    await Promise.all([this.#write(2 * part, this.#count), this.#restart(third, true)])
    const written = `troupe-${new Date().toISOString().replaceAll(':', '-')}`
    await this.#untilWhole(`${third.name} was replaced by an empty node, and ${this.#count} values are written`)
    await this.#until(async () => (await this.#archive.names()).some((name) => name > written))
    await this.#untilWhole('a scheduled backup has all values')

    await Promise.all(this.#servers.map((server) => server.kill()))
    for (const { folder } of this.#servers) rmSync(folder, { recursive: true })
    await Promise.all(this.#servers.map((server) => server.restart()))
    await this.#untilWhole('all folders were deleted, and the program has started again')
    await this.#until(async () => (await this.#ask<number>('/work', first)) === 0)
    const missing: number[] = []
    await this.#inBatches(0, this.#count, async (range) => {
      missing.push(...(await this.#ask<number[]>(`/missing?${range}`, first)))
    })
    await this.#untilWhole(`${this.#count - missing.length} of ${this.#count} values are there`)
    return missing
  }

  async #restart(server: ClusterProcess, isReplaced: boolean): Promise<void> {
    await sleep(300)
    await server.kill()
    if (isReplaced) rmSync(server.folder, { recursive: true })
    await sleep(2_000)
    await server.restart()
  }

  #write(from: number, to: number): Promise<void> {
    return this.#inBatches(from, to, (range) => this.#ask(`/write?${range}`))
  }

  async #inBatches(from: number, to: number, work: (range: string) => Promise<unknown>): Promise<void> {
    let next = from
    const client = async (): Promise<void> => {
      while (next < to) {
        const first = next
        next = Math.min(to, first + BATCH)
        await work(`from=${first}&to=${next}`)
      }
    }
    await Promise.all(Array.from({ length: CLIENTS }, client))
  }

  /** Repeats a request until it is answered. @param server default: each in turn */
  async #ask<T>(path: string, server?: ClusterProcess): Promise<T> {
    for (const untilMs = performance.now() + PATIENT_MS; ; await sleep(200)) {
      this.#checkAlive()
      const { url } = server ?? this.#servers[this.#requests++ % this.#servers.length]!
      try {
        const response = await fetch(url + path)
        const text = await response.text()
        if (!response.ok) throw new Error(text)
        return JSON.parse(text)
      } catch (error) {
        if (performance.now() > untilMs) throw new Error(`${path} was not answered in time: ${error}`)
      }
    }
  }

  async #until(isDone: () => Promise<boolean>): Promise<void> {
    for (const untilMs = performance.now() + 6 * PATIENT_MS; !(await isDone()); await sleep(500)) {
      this.#checkAlive()
      if (performance.now() > untilMs) throw new Error('the next step was not reached in time')
    }
  }

  /** @throws if a process has ended by itself */
  #checkAlive(): void {
    const [crash] = this.#cluster.crashes
    if (crash !== undefined) throw crash
  }

  /** Waits until each server serves and no replica is missing, and then reports a step. */
  async #untilWhole(step: string): Promise<void> {
    let all: readonly Health[] = []
    await this.#until(async () => {
      all = await Promise.all(this.#servers.map((server) => this.#ask<Health>('/health', server)))
      return all.every(({ isWhole }) => isWhole)
    })
    const seconds = ((performance.now() - this.#startedMs) / 1_000).toFixed(0).padStart(5)
    const peaks = all.map(({ peakBytes }) => Math.round(peakBytes / MIB)).join(', ')
    console.log(`${seconds} s  ${step} (peak resident MiB, with mapped files: ${peaks})`)
  }
}

async function startBucket(): Promise<Archive> {
  const { url, keys, stop } = await startS3Server()
  const endpoint = `${url}/backups`
  const bucket = new S3mini({ ...keys, endpoint })
  await bucket.createBucket()
  const settings = {
    BACKUP_TO: endpoint,
    AWS_ACCESS_KEY_ID: keys.accessKeyId,
    AWS_SECRET_ACCESS_KEY: keys.secretAccessKey,
    AWS_REGION: keys.region,
  }
  return { settings, names: async () => ((await bucket.listObjects()) ?? []).map(({ Key }) => Key), stop }
}

function archiveIn(folder: string): Archive {
  mkdirSync(folder)
  const names = async (): Promise<readonly string[]> => readdirSync(folder).filter((name) => name.endsWith('.backup'))
  return { settings: { BACKUP_TO: folder }, names, stop: async () => {} }
}

/** Backups leave time for the load between them. */
function cronFor(mib: number): string {
  return mib <= 100 ? '*/10 * * * * *' : `*/${Math.min(30, Math.ceil(mib / 400))} * * * *`
}

async function main({ mib, hasBucket, isVerbose }: Options): Promise<number> {
  const folder = mkdtempSync(join(tmpdir(), 'troupe-disaster-'))
  const programs = await bundlePrograms([fileURLToPath(new URL('node.ts', import.meta.url))])
  const archive = hasBucket ? await startBucket() : archiveIn(join(folder, 'backups'))
  const env = { ...archive.settings, BACKUP_CRON: cronFor(mib), BACKUP_KEEP: '1', VALUE_BYTES: `${VALUE_BYTES}` }
  let cluster: ProcessCluster | null = null
  try {
    cluster = await startProcesses(programs.path('node.ts'), ['server-1', 'server-2', 'server-3'], {
      env,
      execArgv: ['--max-old-space-size=256'],
      folder,
      log: isVerbose,
      // A start includes the restore.
      timeoutMs: 6 * PATIENT_MS,
    })
    const missing = await new Disaster(cluster, archive, Math.ceil((mib * MIB) / VALUE_BYTES)).run()
    if (missing.length > 0) throw new Error(`${missing.length} values are missing, such as ${missing.slice(0, 10)}`)
    console.log(`all ${mib} MiB are restored from a ${hasBucket ? 'bucket' : 'folder'}`)
    return 0
  } catch (error) {
    for (const { output } of cluster?.processes ?? []) console.error(output.split('\n').slice(-LOG_LINES).join('\n'))
    console.error(String(error))
    return 1
  } finally {
    await cluster?.stop()
    await archive.stop()
    programs.remove()
    rmSync(folder, { recursive: true })
  }
}

/** @returns null for wrong arguments */
function read(args: readonly string[]): Options | null {
  try {
    const options = { mib: { type: 'string' }, folder: { type: 'boolean' }, verbose: { type: 'boolean' } } as const
    const { mib = '2048', folder = false, verbose = false } = parseArgs({ args: [...args], options }).values
    return /^[1-9]\d{0,5}$/.test(mib) ? { mib: Number(mib), hasBucket: !folder, isVerbose: verbose } : null
  } catch {
    return null
  }
}

const NO_SERVER = 'the bucket needs `weed`, the server of SeaweedFS, in PATH; install it, or pass --folder'
const options = read(process.argv.slice(2))
const problem = options === null ? USAGE : options.hasBucket && !hasS3Server ? NO_SERVER : null
if (problem !== null) console.error(problem)
// After a failure, other clients would keep repeating their requests.
process.exit(problem === null ? await main(options!) : 2)
