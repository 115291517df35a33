/** One node with a disk and many types: `node-main.js OPTIONS`. It does the work that its parent asks for, and returns the figures. */
import { readdirSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { createSystem, type Disk, protocol } from '@troupe/core'
import { nodeDisk } from '@troupe/core/node-disk'
import { entities, entity, store } from '@troupe/data'
import { queue, workflow, workflows } from '@troupe/workflows'
import { closedLoop, type Latencies, openLoop } from './loads.ts'

export interface NodeOptions {
  readonly folder: string
  readonly types: number
  readonly queues: number
  readonly workflows: number
}

interface Cell {
  add: () => number
  save: (bytes: Uint8Array) => void
}

const PATIENT = { timeoutMs: 120_000 } as const
const KEYS = 1_000
const IN_FLIGHT = 64
const STATE_BYTES = 50_000

const options: NodeOptions = JSON.parse(process.argv[2]!)
for (const event of ['disconnect', 'SIGINT', 'SIGTERM']) process.on(event, () => process.exit(1))
const loadedCpuMs = cpuMs()
let syncs = 0
const system = await createSystem({ name: 'a', log: false, askTimeoutMs: PATIENT.timeoutMs })
store(system, { disk: countingSyncs(nodeDisk(options.folder)) })

const types = Array.from({ length: options.types }, (_, i) => {
  const cell = entity(protocol<Cell>(`type-${i}`), (ctx) => {
    const state = ctx.state({ n: 0, bytes: new Uint8Array(0) as Uint8Array })
    return {
      add: () => ++state.n,
      save(bytes) {
        state.bytes = bytes
      },
    }
  })
  return entities(system, cell)
})
const queues = Array.from({ length: options.queues }, (_, i) => queue<number>(system, `queue-${i}`))
const flows = Array.from({ length: options.workflows }, (_, i) =>
  workflows(
    system,
    workflow(protocol<{ run: (n: number) => number }>(`flow-${i}`), (ctx, n) => ctx.step('double', () => 2 * n)),
  ),
)
/** Ends the wait for a job, by its payload. */
const jobs = new Map<number, () => void>()
let isWorking = false
let lastId = 0

const change = (n: number): Promise<unknown> => types[n % types.length]!.get(`${n % KEYS}`).ask('add')

/** Three requests in five change an entity, one awaits a job, and one awaits a run. */
async function mixed(n: number): Promise<unknown> {
  const turn = Math.floor(n / 5)
  if (n % 5 < 3) return change(3 * turn + (n % 5))
  const id = ++lastId
  if (n % 5 === 3) {
    const done = new Promise<void>((resolve) => jobs.set(id, resolve))
    return Promise.all([queues[turn % queues.length]!.add(id), done])
  }
  const flow = flows[turn % flows.length]!
  await flow.start(`run ${id}`, id)
  return flow.get(`run ${id}`).result()
}

const works = {
  /** @returns the CPU time from the end of the imports until each entity type and queue has answered */
  async start() {
    await Promise.all([...types.map((type) => type.get('0').ask('add')), ...queues.map((one) => one.add(0))])
    return cpuMs() - loadedCpuMs
  },
  async load({ what, forMs }: { readonly what: 'changes' | 'mix'; readonly forMs: number }) {
    if (!isWorking) for (const one of queues) one.work(endJob, { concurrency: IN_FLIGHT })
    isWorking = true
    const before = syncs
    const { count, perSecond } = await closedLoop(what === 'mix' ? mixed : change, IN_FLIGHT, forMs)
    return { perSecond, syncsPer1000: (1_000 * (syncs - before)) / count }
  },
  /** Overwrites two large states of each type. @returns the size of those states, and the largest size of the folder */
  async overwrite({ rounds }: { readonly rounds: number }) {
    const refs = types.flatMap((type) => [type.get('a'), type.get('b')])
    let folderBytes = 0
    for (let round = 0; round < rounds; round++) {
      await Promise.all(refs.map((ref) => ref.ask('save', new Uint8Array(STATE_BYTES).fill(round))))
      folderBytes = Math.max(folderBytes, bytesIn(options.folder))
    }
    return { dataMiB: (refs.length * STATE_BYTES) / 2 ** 20, folderMiB: folderBytes / 2 ** 20 }
  },
  paced({ perSecond, forMs }: { readonly perSecond: number; readonly forMs: number }): Promise<Latencies> {
    return openLoop(change, perSecond, forMs)
  },
}

export type Works = typeof works

function endJob(id: number): void {
  jobs.get(id)?.()
  jobs.delete(id)
}

function cpuMs(): number {
  const { user, system } = process.cpuUsage()
  return (user + system) / 1_000
}

function bytesIn(folder: string): number {
  const sizeOf = (name: string): number => statSync(join(folder, name), { throwIfNoEntry: false })?.size ?? 0
  return readdirSync(folder, { recursive: true, encoding: 'utf8' }).reduce((sum, name) => sum + sizeOf(name), 0)
}

function countingSyncs(disk: Disk): Disk {
  const open = disk.open.bind(disk)
  disk.open = async (name, options) => {
    const file = await open(name, options)
    const sync = file.sync.bind(file)
    file.sync = () => {
      syncs++
      return sync()
    }
    return file
  }
  return disk
}

process.on('message', async ([kind, work]: [keyof Works, never]) => void process.send!(await works[kind](work)))
process.send!('ready')
