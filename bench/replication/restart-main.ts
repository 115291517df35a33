/** A keyspace of one node: `restart-main.js FOLDER`. It does one piece of work for its parent, which then kills it. */
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { createSystem } from '@troupe/core'
import { nodeDisk } from '@troupe/core/node-disk'
import { keyspace } from '@troupe/data'

export interface Work {
  readonly kind: 'fill' | 'restart'
  readonly rows: number
  /** Whether it lists the rows after the restart. */
  readonly lists?: boolean
  /** Whether it then waits until the node has nothing left to do. */
  readonly settles?: boolean
}

export type Figures = Readonly<Record<string, number>>

const PATIENT = { timeoutMs: 300_000 } as const
const IDLE_SECONDS = 9
const VALUE_BYTES = 100
const AT_A_TIME = 2_000
/** So many keys have one in each shard. */
const PROBES = 100

async function perform({ kind, rows: count, lists = false, settles = false }: Work): Promise<Figures> {
  const folder = process.argv[2]!
  const startMs = performance.now()
  const startCpuMs = cpuMs()
  const system = await createSystem({ name: 'a', log: false })
  const rows = keyspace<string>(system, 'bench', { disk: nodeDisk(join(folder, 'log')) })
  if (kind === 'fill') {
    for (let first = 0; first < count; first += AT_A_TIME)
      await Promise.all(
        keysOf(first, Math.min(AT_A_TIME, count - first)).map((key) => rows.put(key, valueFor(key), PATIENT)),
      )
    return { cpuMs: cpuMs() - startCpuMs }
  }
  const probes = keysOf(count - PROBES, PROBES)
  const found = await Promise.all(probes.map((key) => rows.get(key, PATIENT)))
  if (found.some((row, i) => row?.value !== valueFor(probes[i]!))) throw new Error('a row is lost')
  const readyMs = performance.now()
  const readyCpuMs = cpuMs()
  const figures = { restartMs: readyMs - startMs, restartCpuMs: readyCpuMs - startCpuMs }
  if (settles) await idle()
  if (!lists) return figures
  let listed = 0
  for await (const { key, value } of rows.list(PATIENT)) if (value.startsWith(key)) listed++
  if (listed !== count) throw new Error(`${listed} of ${count} rows were listed`)
  return { ...figures, listCpuMs: cpuMs() - readyCpuMs }
}

/** Resolves when the process has used almost no CPU time for so long that its shards count as quiet. */
async function idle(): Promise<void> {
  for (let seconds = 0; seconds < IDLE_SECONDS;) {
    const beforeMs = cpuMs()
    await sleep(1_000)
    seconds = cpuMs() - beforeMs < 50 ? seconds + 1 : 0
  }
}

/** They are not in the order of their numbers. */
function keysOf(first: number, count: number): readonly string[] {
  return Array.from({ length: count }, (_, i) => `key-${Math.imul(first + i, 0x9e3779b1) >>> 0}`)
}

function valueFor(key: string): string {
  return key.padEnd(VALUE_BYTES, '.')
}

function cpuMs(): number {
  const { user, system } = process.cpuUsage()
  return (user + system) / 1_000
}

for (const event of ['disconnect', 'SIGINT', 'SIGTERM']) process.on(event, () => process.exit(1))
process.once('message', async (work: Work) => process.send!(await perform(work)))
process.send!('ready')
