import { randomBytes, randomUUID } from 'node:crypto'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { bundlePrograms } from '@troupe/test-tools/bundle-programs'
import { type Bench, chosen, listOf, type Report, ratiosOf, rotated, samplesReport } from '../bench.ts'
import { agent, send } from './requests.ts'
import { releasedCommand, type Server, startSeaweed, startTroupe } from './servers.ts'
import { cpuMsOf, syncsDuring } from './usage.ts'

/** `troupe` has a gateway without storage, as SeaweedFS has. With `hosts`, a storage node is the gateway, as in the manual. */
const SIDES = ['troupe', 'hosts', 'seaweed', 'released'] as const
type Side = (typeof SIDES)[number]

/** The work of one round. */
interface Sizes {
  readonly files: number
  readonly mib: number
  readonly idleMs: number
}

const FULL: Sizes = { files: 5_000, mib: 128, idleMs: 10_000 }
const QUICK: Sizes = { files: 100, mib: 8, idleMs: 200 }
const IN_FLIGHT = 64
const SMALL_BYTES = 4_096

export const fileCosts: Bench = {
  name: 'file-costs',
  about:
    'packages/files: CPU time and syncs for small and large files beside SeaweedFS, and while idle beside the last release',
  rounds: 5,
  extra: { only: listOf(SIDES) },
  async run({ rounds, quick, extra }): Promise<Report> {
    const folder = await mkdtemp(join(tmpdir(), 'troupe-bench-file-costs-'))
    const programs = await bundlePrograms([
      fileURLToPath(new URL('../../packages/cli/src/command.ts', import.meta.url)),
    ])
    const main = programs.path('command.ts')
    const starts: Record<Side, (data: string) => Promise<Server>> = {
      troupe: (data) => startTroupe(main, data),
      hosts: (data) => startTroupe(main, data, 'hosts'),
      seaweed: startSeaweed,
      released: async (data) => startTroupe(await releasedCommand(dirname(main)), data),
    }
    const servers: [Side, Server][] = []
    try {
      for (const side of chosen(SIDES, extra.only)) servers.push([side, await starts[side](join(folder, side))])
      return await measure(servers, rounds, quick ? QUICK : FULL)
    } finally {
      agent.destroy()
      await Promise.all(servers.map(([, server]) => server.stop()))
      programs.remove()
      await rm(folder, { recursive: true, force: true, maxRetries: 5 })
    }
  },
}

async function measure(servers: readonly [Side, Server][], rounds: number, sizes: Sizes): Promise<Report> {
  const samples: Record<string, number[]> = {}
  const add = (name: string, value: number): void => {
    samples[name] = [...(samples[name] ?? []), value]
  }
  // In both loops, the first round warms up.
  for (let round = 0; round <= rounds; round++) {
    const idle = await Promise.all(servers.map(([, server]) => cpuMsDuring(server, () => sleep(sizes.idleMs))))
    for (const [i, [side]] of servers.entries())
      if (round > 0) add(`${side} idle, CPU ms per second`, (1_000 * idle[i]!) / sizes.idleMs)
  }
  const busy = servers.filter(([side]) => side !== 'released')
  for (let round = 0; round <= rounds; round++)
    for (const [side, server] of rotated(busy, round))
      for (const [name, value] of Object.entries(await transfers(server, sizes)))
        if (round > 0) add(`${side} ${name}`, value)
  for (const [side, server] of busy) {
    const syncs = await syncsDuring(server.pids, () => putSmallFiles(server, sizes.files))
    add(`${side} small file, syncs`, syncs / sizes.files)
  }
  for (const [name, other] of Object.entries(samples)) {
    if (!/^(seaweed|released) /.test(name)) continue
    for (const side of ['troupe', 'hosts']) {
      const own = samples[name.replace(/^\w+/, side)]
      if (own !== undefined) samples[`${side} over ${name}`] = ratiosOf(own, other)
    }
  }
  return samplesReport(samples)
}

/** Each file has new random bytes, so that neither side can compress or deduplicate it. */
async function transfers(server: Server, { files, mib }: Sizes): Promise<Readonly<Record<string, number>>> {
  const url = server.urlOf(randomUUID())
  const bytes = randomBytes(mib * 2 ** 20)
  const download = async (): Promise<void> => {
    if (!bytes.equals(await send('GET', url))) throw new Error(`${url} has other bytes than were stored`)
  }
  return {
    'small file, CPU ms': (await cpuMsDuring(server, () => putSmallFiles(server, files))) / files,
    'MiB up, CPU ms': (await cpuMsDuring(server, () => send('PUT', url, bytes))) / mib,
    'MiB down, CPU ms': (await cpuMsDuring(server, download)) / mib,
  }
}

async function putSmallFiles(server: Server, count: number): Promise<void> {
  const folder = randomUUID()
  let sent = 0
  const loop = async (): Promise<void> => {
    while (sent < count) await send('PUT', server.urlOf(`${folder}/${sent++}`), randomBytes(SMALL_BYTES))
  }
  await Promise.all(Array.from({ length: IN_FLIGHT }, loop))
}

async function cpuMsDuring({ pids }: Server, work: () => Promise<unknown>): Promise<number> {
  const beforeMs = cpuMsOf(pids)
  await work()
  return cpuMsOf(pids) - beforeMs
}
