/** One member of the bench replicas: `INDEX PORT ADVERTISED_PORTS`. Its name is its index. */
import { setTimeout as sleep } from 'node:timers/promises'
import { createSystem } from '@troupe/core'
import { PrimaryBackup, replicaGroup } from '@troupe/strategies/replication'
import { webSocketTransport } from '@troupe/transport-ws'
import { median } from '../bench.ts'

/** `primary` waits until all replicas are current. The primary gets the load. */
export type Command = 'primary' | Task

interface Task {
  readonly load: 'waves' | 'steady'
  readonly quick: boolean
}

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

const [name, port, advertised] = process.argv.slice(2) as [string, string, string]
for (const event of ['disconnect', 'SIGINT', 'SIGTERM']) process.on(event, () => process.exit(1))
const seeds = advertised.split(',').map((each) => `ws://127.0.0.1:${each}`)
const transport = webSocketTransport({
  host: '127.0.0.1',
  port: Number(port),
  advertise: seeds[Number(name)]!,
  insecure: true,
})
const system = await createSystem({ name, transport, seeds, log: false })
const group = replicaGroup(system, 'table', table, { strategy: new PrimaryBackup(), inMemory: true })
process.on('message', async (command: Command) =>
  process.send!(await (command === 'primary' ? primary() : measure(command))),
)
process.send!('ready')

function table() {
  let rows = new Map<number, string>()
  return {
    apply: ([key, value]: Put) => void rows.set(key, value),
    snapshot: () => new Map(rows),
    restore: (snapshot: unknown) => {
      rows = snapshot as Map<number, string>
    },
  }
}

async function primary(): Promise<number> {
  for (; ; await sleep(50)) {
    const { primary, replicas } = await group.ask('status')
    if (primary !== null && replicas.filter(({ state }) => state === 'current').length === seeds.length)
      return Number(primary)
  }
}

async function measure({ load, quick }: Task): Promise<Figures> {
  let failures = 0
  const timesMs: number[] = []
  const put = async (i: number): Promise<void> => {
    const sentMs = performance.now()
    await group.ask('write', [i % KEYS, VALUE]).catch(() => failures++)
    timesMs.push(performance.now() - sentMs)
  }
  await writeInWaves(put, quick ? 500 : KEYS, 500)
  timesMs.length = 0
  const before = process.cpuUsage()
  if (load === 'steady') await writeSteadily(put, quick ? 150 : 5 * WRITES_PER_SECOND)
  else await writeInWaves(put, quick ? 160 : 40_000, 16)
  const { user, system: kernel } = process.cpuUsage(before)
  return { cpuUs: (user + kernel) / timesMs.length, medianMs: median(timesMs), failures }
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
