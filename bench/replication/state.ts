import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { type ActorSystem, createSystem, protocol, type Ref } from '@troupe/core'
import { replicaGroup, replicated } from '@troupe/strategies/replication'
import { type Bench, type Report, type RunOptions, rotated, samplesReport } from '../bench.ts'

interface Bank {
  open: (range: readonly [first: number, count: number]) => void
  /** Changes one entry of a map. */
  pay: (id: number) => void
  /** Moves one item through an array. */
  rotate: (id: number) => void
}

interface Account {
  readonly id: number
  cents: number
}

const SMALL = 1_000
const LARGE = 1_000_000
const BATCH = 20_000
const WRITES = 20_000
const WRITE_NAMES = ['pay', 'rotate'] as const

const bank = replicated(protocol<Bank>('bank'), (ctx) => {
  const { accounts, queue } = ctx.state({ accounts: new Map<number, Account>(), queue: [] as number[] })
  return {
    open([first, count]) {
      for (let id = first; id < first + count; id++) accounts.set(id, accountOf(id))
      queue.push(...Array.from({ length: count }, (_, i) => first + i))
    },
    pay(id) {
      accounts.get(id)!.cents++
    },
    rotate(id) {
      queue.push(id)
      queue.shift()
    },
  }
})

/** Measures a group of one replica in memory, so that no network hides the cost of the state. */
export const state: Bench = {
  name: 'state',
  about: 'small writes to a replicated actor with 1,000,000 entries beside one with 1,000, and its heap',
  rounds: 9,
  async run({ rounds, quick }: RunOptions): Promise<Report> {
    const [size, writes] = quick ? [BATCH, 100] : [LARGE, WRITES]
    await using system = await createSystem({ name: 'a', log: false })
    const small = await filled(system, SMALL)
    const { value: large, bytes } = await heapOf(() => filled(system, size))
    // The group stays alive meanwhile, so no freed memory is subtracted.
    const plainBytes = (await heapOf(() => plainState(size))).bytes
    const samples: Record<string, number[]> = {}
    for (const name of WRITE_NAMES) {
      const cpuUs = { small: [] as number[], large: [] as number[] }
      await cpuUsOf(small, name, SMALL, writes)
      for (let round = 0; round < rounds; round++)
        for (const side of rotated(['small', 'large'] as const, round))
          cpuUs[side].push(
            await (side === 'small' ? cpuUsOf(small, name, SMALL, writes) : cpuUsOf(large, name, size, writes)),
          )
      samples[`${name}: CPU µs, small state`] = cpuUs.small
      samples[`${name}: large over small`] = cpuUs.large.map((us, round) => us / cpuUs.small[round]!)
      samples[`${name}: the same over all rounds, with their snapshots`] = [sumOf(cpuUs.large) / sumOf(cpuUs.small)]
    }
    return samplesReport({ ...samples, 'heap, of that of plain objects': [bytes / plainBytes] })
  },
}

function sumOf(list: readonly number[]): number {
  return list.reduce((sum, one) => sum + one, 0)
}

function accountOf(id: number): Account {
  return { id, cents: 0 }
}

function plainState(size: number): object {
  const queue = Array.from({ length: size }, (_, id) => id)
  return { accounts: new Map(queue.map((id) => [id, accountOf(id)])), queue }
}

async function filled(system: ActorSystem, size: number): Promise<Ref<Bank>> {
  const ref = replicaGroup(system, `bank-${size}`, bank, { inMemory: true })
  for (let first = 0; first < size; first += BATCH)
    await ref.ask('open', [first, Math.min(BATCH, size - first)], { timeoutMs: 60_000 })
  return ref
}

async function cpuUsOf(ref: Ref<Bank>, name: 'pay' | 'rotate', size: number, writes: number): Promise<number> {
  const before = process.cpuUsage()
  // A prime stride spreads the writes over the whole state.
  for (let i = 0; i < writes; i++) await ref.ask(name, (i * 7_919) % size, { timeoutMs: 60_000 })
  const { user, system } = process.cpuUsage(before)
  return (user + system) / writes
}

async function heapOf<T>(make: () => T | Promise<T>): Promise<{ readonly value: T; readonly bytes: number }> {
  setFlagsFromString('--expose-gc')
  const collect: () => void = runInNewContext('gc')
  collect()
  const before = process.memoryUsage().heapUsed
  const value = await make()
  collect()
  return { value, bytes: process.memoryUsage().heapUsed - before }
}
