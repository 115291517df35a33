/** A node with a disk: `node-main.js FOLDER [memory]`. It does the work that its parent sends. */
import { readFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { createSystem, protocol } from '@troupe/core'
import { nodeDisk } from '@troupe/core/node-disk'
import { entities, entity, keyspace, store } from '@troupe/data'
import { queue, workflow, workflows } from '@troupe/workflows'
import { inFlight, MAIL } from '../workflows/work.ts'

export type Data = 'rows' | 'jobs' | 'runs'

/** Numbers count small rows, jobs or runs. With rows, each thousand comes with eight large values. */
export type Work =
  | { readonly kind: 'fill'; readonly data: Data; readonly from: number; readonly to: number }
  | { readonly kind: 'probe'; readonly count: number }
  | { readonly kind: 'hot'; readonly data: 'rows' | 'entities'; readonly forMs: number }
  | { readonly kind: 'settle' | 'stop' }

export interface Usage {
  /** The anonymous resident size now, and the highest one that was seen. */
  readonly memoryBytes: number
  readonly peakBytes: number
  readonly writtenBytes: number
}

const PATIENT = { timeoutMs: 300_000 } as const
const SMALL_BYTES = 100
const LARGE = { bytes: 100_000, every: 125 } as const
const HOT = { keys: 1_000, inFlight: 64 } as const
/** So many keys have one in nearly each shard. */
const PROBES = 500
/** A shard counts as idle after 4 to 8 s. */
const IDLE_SECONDS = 10

const [folder, rowsIn] = process.argv.slice(2) as [string, 'memory'?]
const system = await createSystem({ name: 'a', log: false })
store(system, { disk: nodeDisk(folder), ...(rowsIn !== undefined && { rows: rowsIn }) })

const rows = once(() => keyspace<string | Uint8Array>(system, 'rows'))
const mails = once(() => queue<typeof MAIL>(system, 'mails'))
const runs = once(() =>
  workflows(
    system,
    workflow(protocol<{ run: (input: number) => number }>('steps'), async (ctx, input) => {
      const first = await ctx.step('first', () => input + 1)
      const second = await ctx.step('second', () => first + 1)
      return ctx.step('third', () => second + 1)
    }),
  ),
)
const counters = once(() =>
  entities(
    system,
    entity(protocol<{ add: () => number }>('counter'), (ctx) => {
      const state = ctx.state({ count: 0 })
      return { add: () => ++state.count }
    }),
  ),
)

async function perform(work: Work): Promise<unknown> {
  switch (work.kind) {
    case 'fill':
      await inFlight(work.to - work.from, (i) => add(work.data, work.from + i), work.data === 'runs' ? 256 : 1_000)
      return true
    case 'probe':
      return probe(work.count)
    case 'hot':
      return hotRate(work.data, work.forMs)
    case 'settle':
      await idle()
      return { memoryBytes: memoryBytes(), peakBytes, writtenBytes: figureIn('io', 'write_bytes') } satisfies Usage
    case 'stop':
      await system.stop()
      return true
  }
}

async function add(data: Data, i: number): Promise<unknown> {
  if (data === 'jobs') return mails().add(MAIL)
  if (data === 'runs') return runs().run(`run-${i}`, i, PATIENT)
  if (i % LARGE.every === 0) await rows().put(`large-${keyOf(i)}`, new Uint8Array(LARGE.bytes).fill(i), PATIENT)
  return rows().put(keyOf(i), keyOf(i).padEnd(SMALL_BYTES, '.'), PATIENT)
}

/** @returns the time from the start of the process until rows from all over the keyspace were read */
async function probe(count: number): Promise<number> {
  const keys = Array.from({ length: PROBES }, (_, i) => keyOf(Math.floor((i * count) / PROBES)))
  const found = await Promise.all(keys.map((key) => rows().get(key, PATIENT)))
  if (count > 0 && found.some((row, i) => row?.value !== keys[i]!.padEnd(SMALL_BYTES, '.')))
    throw new Error('a row is lost')
  return performance.now()
}

/** @returns writes a second */
async function hotRate(data: 'rows' | 'entities', forMs: number): Promise<number> {
  const startMs = performance.now()
  let count = 0
  const write = (key: string): Promise<unknown> =>
    data === 'rows'
      ? rows().put(key, key.padEnd(SMALL_BYTES, '.'), PATIENT)
      : counters().get(key).ask('add', undefined, PATIENT)
  const writer = async (): Promise<void> => {
    while (performance.now() < startMs + forMs) await write(keyOf(count++ % HOT.keys))
  }
  await Promise.all(Array.from({ length: HOT.inFlight }, writer))
  return (1_000 * count) / (performance.now() - startMs)
}

/** Resolves when the process has used almost no CPU time for so long that its shards have split, and have taken their snapshots. */
async function idle(): Promise<void> {
  for (let seconds = 0; seconds < IDLE_SECONDS;) {
    const before = process.cpuUsage()
    await sleep(1_000)
    const { user, system } = process.cpuUsage(before)
    seconds = user + system < 100_000 ? seconds + 1 : 0
  }
}

/** They are not in the order of their numbers. */
function keyOf(i: number): string {
  return `key-${Math.imul(i, 0x9e3779b1) >>> 0}`
}

/** Pages of mapped files do not count: the system drops them when it needs the memory. */
function memoryBytes(): number {
  return 1024 * figureIn('status', 'RssAnon')
}

function figureIn(file: string, name: string): number {
  return Number(new RegExp(`^${name}:\\s*(\\d+)`, 'm').exec(readFileSync(`/proc/self/${file}`, 'utf8'))?.[1])
}

function once<T>(make: () => T): () => T {
  let made: T | undefined
  return () => (made ??= make())
}

let peakBytes = 0
setInterval(() => (peakBytes = Math.max(peakBytes, memoryBytes())), 200)
for (const event of ['disconnect', 'SIGINT', 'SIGTERM']) process.on(event, () => process.exit(1))
process.on('message', async (work: Work) => process.send!(await perform(work)))
process.send!('ready')
