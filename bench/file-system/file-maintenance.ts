import { randomBytes } from 'node:crypto'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { bundlePrograms } from '@troupe/test-tools/bundle-programs'
import type { FileSystemStatus } from '../../packages/files/src/index.ts'
import { type Bench, type Report, ratiosOf, samplesReport } from '../bench.ts'
import { agent, send } from './requests.ts'
import { type Server, startTroupe } from './servers.ts'
import { cpuMsOf } from './usage.ts'

interface Sizes {
  /** The stored blocks of the two clusters. */
  readonly few: number
  readonly many: number
  /** The time after each upload. */
  readonly gapMs: number
}

const FULL: Sizes = { few: 10_000, many: 100_000, gapMs: 30_000 }
const QUICK: Sizes = { few: 10, many: 100, gapMs: 100 }
const UPLOADS = 10
/** Too large to be stored with its name, so each file has one block. */
const FILE_BYTES = 9_000
const IN_FLIGHT = 64
const ATTEMPTS = 5

export const fileMaintenance: Bench = {
  name: 'file-maintenance',
  about: 'packages/files: CPU time of ten uploads in five minutes, with 10,000 and with 100,000 stored blocks',
  rounds: 1,
  async run({ rounds, quick }): Promise<Report> {
    const { few, many, gapMs } = quick ? QUICK : FULL
    const folder = await mkdtemp(join(tmpdir(), 'troupe-bench-file-maintenance-'))
    const programs = await bundlePrograms([
      fileURLToPath(new URL('../../packages/cli/src/command.ts', import.meta.url)),
    ])
    const servers: Server[] = []
    try {
      for (const blocks of [many, few]) {
        const server = await startTroupe(programs.path('command.ts'), join(folder, String(blocks)))
        servers.push(server)
        await fill(server, blocks)
      }
      // The nodes finish the checks of the stored blocks.
      await sleep(4 * gapMs)
      const [withMany, withFew] = await Promise.all(servers.map((server) => measure(server, rounds, gapMs)))
      return samplesReport({
        [`${few} blocks, CPU ms`]: withFew!,
        [`${many} blocks, CPU ms`]: withMany!,
        ratio: ratiosOf(withMany!, withFew!),
      })
    } finally {
      agent.destroy()
      await Promise.all(servers.map((server) => server.stop()))
      programs.remove()
      await rm(folder, { recursive: true, force: true, maxRetries: 5 })
    }
  },
}

async function fill(server: Server, blocks: number): Promise<void> {
  let sent = 0
  const loop = async (): Promise<void> => {
    while (sent < blocks) await upload(server, pathOf(sent++))
  }
  await Promise.all(Array.from({ length: IN_FLIGHT }, loop))
}

/** Every other upload replaces a file, so that the collector works too. @returns the CPU time of each round, in ms */
async function measure(server: Server, rounds: number, gapMs: number): Promise<number[]> {
  const samples: number[] = []
  for (let round = 0; round < rounds; round++) {
    const beforeMs = cpuMsOf(server.pids)
    for (let i = 0; i < UPLOADS; i++)
      await Promise.all([upload(server, i % 2 === 0 ? pathOf(i) : `new/${round}-${i}`), sleep(gapMs)])
    samples.push(cpuMsOf(server.pids) - beforeMs)
  }
  const { lost }: FileSystemStatus = JSON.parse(String(await send('GET', server.urlOf('?cluster'))))
  if (lost.count > 0) throw new Error(`${lost.count} files are lost`)
  return samples
}

function pathOf(number: number): string {
  return `${Math.floor(number / 1_000)}/${number}`
}

/** Repeats a refused upload, as clients do. */
async function upload(server: Server, path: string): Promise<void> {
  const bytes = randomBytes(FILE_BYTES)
  for (let attempt = 1; ; attempt++) {
    try {
      return void (await send('PUT', server.urlOf(path), bytes))
    } catch (error) {
      if (attempt === ATTEMPTS) throw error
      await sleep(2_000)
    }
  }
}
