/** A process of the bench replicas. `primary` starts two backups, and runs the workload that it is sent. `backup PORT ADDRESS` is one. */
import { setTimeout as sleep } from 'node:timers/promises'
import { createSystem, protocol } from '@troupe/core'
import { appoint, PrimaryBackup, type Replica, replica } from '@troupe/strategies/replication'
import { freePort } from '@troupe/test-tools/free-port'
import { TcpProxy } from '@troupe/test-tools/tcp-proxy'
import { webSocketTransport } from '@troupe/transport-ws'
import { median } from '../bench.ts'
import { killAll, start } from './processes.ts'

export type Workload = 'healthy' | 'lost' | 'distant'

export interface Figures {
  /** The CPU time of the primary's process, per write. */
  readonly cpuUs: number
  readonly medianMs: number
  readonly failures: number
}

type Put = readonly [key: number, value: string]

const KEYS = 10_000
const VALUE = 'x'.repeat(100)
const WRITES_PER_SECOND = 1_500
const ROUND_TRIP_MS = 80

const tableAt = (address: string) => protocol<Replica<Put, void>>(`table at ${address}`)
const table = replica<Put, void>(new PrimaryBackup(), () => {
  let rows = new Map<number, string>()
  return {
    apply: ([key, value]) => void rows.set(key, value),
    snapshot: () => new Map(rows),
    restore: (snapshot) => {
      rows = snapshot as Map<number, string>
    },
  }
})

const [role, port, advertise] = process.argv.slice(2) as ['primary' | 'backup', string, string]
for (const event of ['disconnect', 'SIGINT', 'SIGTERM']) process.on(event, () => process.exit(1))
if (role === 'backup') {
  const transport = webSocketTransport({ port: Number(port), advertise })
  const system = await createSystem({ name: `backup-${port}`, transport, log: false })
  system.register(tableAt(advertise), system.spawn(table))
} else {
  process.on('message', async (task: { workload: Workload; quick: boolean }) => {
    process.send!(await measure(task.workload, task.quick))
  })
}
process.send!('ready')

async function measure(workload: Workload, quick: boolean): Promise<Figures> {
  const backups = await Promise.all([0, 1].map(() => startBackup(workload === 'distant')))
  const seeds = backups.map(({ address }) => address)
  const system = await createSystem({ name: 'primary', transport: webSocketTransport(), seeds, log: false })
  const others = await Promise.all(seeds.map((address) => system.find(tableAt(address))))
  const { primary } = await appoint([system.spawn(table), ...others], 1, { minimum: 3, timeoutMs: 10_000 })
  if (workload === 'lost') await killAll([backups[1]!.child])
  let failures = 0
  const timesMs: number[] = []
  const put = async (i: number): Promise<void> => {
    const sentMs = performance.now()
    await primary.ask('write', [i % KEYS, VALUE]).catch(() => failures++)
    timesMs.push(performance.now() - sentMs)
  }
  // This also puts the lost backup further behind than the log reaches.
  await writeInWaves(put, quick ? 500 : KEYS, 500)
  timesMs.length = 0
  const before = process.cpuUsage()
  if (workload === 'distant') await writeSteadily(put, quick ? 150 : 5 * WRITES_PER_SECOND)
  else await writeInWaves(put, quick ? 160 : 40_000, 16)
  const { user, system: kernel } = process.cpuUsage(before)
  return { cpuUs: (user + kernel) / timesMs.length, medianMs: median(timesMs), failures }
}

async function startBackup(isDistant: boolean) {
  const port = await freePort()
  const proxy = isDistant ? await TcpProxy.to(port) : null
  if (proxy !== null) proxy.delayMs = ROUND_TRIP_MS
  const address = `ws://127.0.0.1:${proxy?.port ?? port}`
  return { address, child: await start(process.argv[1]!, 'backup', String(port), address) }
}

/** Waves keep the size of batches, and so the CPU time, independent of the machine's speed. */
async function writeInWaves(put: (i: number) => Promise<void>, count: number, wave: number): Promise<void> {
  for (let first = 0; first < count; first += wave)
    await Promise.all(Array.from({ length: wave }, (_, i) => put(first + i)))
}

/** Starts writes at a fixed rate, however long the earlier ones take. */
async function writeSteadily(put: (i: number) => Promise<void>, count: number): Promise<void> {
  const writes: Promise<void>[] = []
  const beganMs = performance.now()
  while (writes.length < count) {
    const due = Math.min(count, ((performance.now() - beganMs) * WRITES_PER_SECOND) / 1_000)
    while (writes.length < due) writes.push(put(writes.length))
    await sleep(1)
  }
  await Promise.all(writes)
}
