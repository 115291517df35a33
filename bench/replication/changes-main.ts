/**
 * A process of the bench keyspace-changes. `main FOLDER ROUNDS KEYS` starts the nodes, disturbs them, and sends what it has
 * measured. `member keyspace OPTIONS` is a node.
 */
import type { ChildProcess } from 'node:child_process'
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { type ActorSystem, hash32 } from '@troupe/core'
import type { Keyspace, KeyspaceStatus } from '@troupe/data'
import { freePort } from '@troupe/test-tools/free-port'
import { hostProtocol } from '../../packages/data/src/embedded/host/protocol.ts'
import { contestant, joined, type MemberOptions } from './contestants/keyspace.ts'
import { forkMember, killAll } from './processes.ts'

/** All times in ms. */
export interface Changes {
  /** Times from the kill of the node that leads most shards until all keys can be written again. */
  readonly killedMs: readonly number[]
  readonly quiet: Latencies
  /** Latencies while a fourth node gets its share. */
  readonly moving: Latencies
  /** Share of all copies that the fourth node got. */
  readonly share: number
  readonly movedMs: number
  readonly oneShard: OneShard
}

/** Latencies with all keys in one shard. */
export interface OneShard {
  readonly quiet: Latencies
  /** While its copies and its lead move to other nodes. */
  readonly moving: Latencies
  /** While half of its rows move to a new shard. */
  readonly splitting: Latencies
}

export interface Latencies {
  readonly p50: number
  readonly p99: number
  readonly most: number
  /** Longest time in which an eighth of the hashes had no acknowledged write. It includes the fence of a move or a split. */
  readonly closed: number
  readonly writes: number
  readonly failed: number
}

const WRITES_PER_SECOND = 2_000
const VALUE = 'x'.repeat(100)
/** A little more than the size of a key and its value. */
const ROW_BYTES = 115

const [role, argument, last, keys] = process.argv.slice(2) as ['main' | 'member', string, string, string]
const KEYS = Number(keys)
for (const event of ['disconnect', 'SIGINT', 'SIGTERM']) process.on(event, () => process.exit(1))
if (role === 'member') await contestant.member!(last)
else process.on('message', async () => process.send!(await measure(argument, Number(last))))
process.send!('ready')

async function measure(folder: string, rounds: number): Promise<Changes> {
  return { ...(await killAndAdd(join(folder, 'many'), rounds)), oneShard: await moveAndSplit(join(folder, 'one')) }
}

interface Cluster {
  readonly system: ActorSystem
  readonly rows: Keyspace<string>
  readonly members: ChildProcess[]
  /** Starts one of four nodes. */
  start(i: number): Promise<ChildProcess>
  stop(): Promise<void>
}

/** Starts three nodes, and a client in this process. */
async function cluster(folder: string, sizes: MemberOptions['sizes'] = {}): Promise<Cluster> {
  const ports = await Promise.all(['a', 'b', 'c', 'd'].map(() => freePort()))
  const seeds = ports.map((port) => `ws://127.0.0.1:${port}`)
  const start = (i: number): Promise<ChildProcess> => {
    const options: MemberOptions = { name: `n${i}`, folder: join(folder, `${i}`), port: ports[i]!, seeds, sizes }
    mkdirSync(options.folder, { recursive: true })
    return forkMember('keyspace', options)
  }
  const members = await Promise.all([0, 1, 2].map(start))
  const { system, rows } = await joined('client', 0, seeds, { holdsCopies: false })
  await settled(rows, 3)
  return { system, rows, members, start, stop: () => system.stop().then(() => killAll(members)) }
}

async function killAndAdd(folder: string, rounds: number): Promise<Omit<Changes, 'oneShard'>> {
  const { system, rows, members, start, stop } = await cluster(folder)
  await fill(rows)

  const killedMs: number[] = []
  for (let round = 0; round < rounds; round++) {
    const i = await leader(system)
    const beganMs = performance.now()
    await killAll([members[i]!])
    await Promise.all(Array.from({ length: 200 }, (_, key) => rows.put(`key ${key}`, VALUE, { timeoutMs: 30_000 })))
    killedMs.push(performance.now() - beganMs)
    members[i] = await start(i)
    await settled(rows, 3)
  }

  const quiet = await write(rows, sleep(5_000))
  const beganMs = performance.now()
  members.push(await start(3))
  const moving = await write(rows, settled(rows, 4))
  const movedMs = performance.now() - beganMs
  const { nodes } = await rows.status()
  const copies = nodes.reduce((sum, node) => sum + node.copies, 0)
  const share = (nodes.find(({ name }) => name === 'n3')?.copies ?? 0) / copies
  await stop()
  return { killedMs, quiet, moving, share, movedMs }
}

/** The number of the node that leads most shards. */
async function leader(system: ActorSystem): Promise<number> {
  for (; ; await sleep(20)) {
    const hosts = system.findAll(hostProtocol('bench'))
    const counts = await Promise.all(hosts.map(async (host) => (await host.ask('$loads')).length))
    const most = Math.max(...counts)
    if (most > 0) return Number((await hosts[counts.indexOf(most)]!.ask('$introduce', null)).name.slice(1))
  }
}

async function moveAndSplit(folder: string): Promise<OneShard> {
  const { rows, members, start, stop } = await cluster(folder, { shards: 1, maxShardBytes: KEYS * ROW_BYTES })
  // In batches: as many single writes would split the shard.
  for (let first = 0; first < KEYS; first += 1_000)
    await rows.batch(Array.from({ length: 1_000 }, (_, i) => ({ key: `key ${first + i}`, value: VALUE })))
  members.push(await start(3))
  await until(rows, ({ nodes }) => nodes.some(({ name }) => name === 'n3'))
  await settled(rows, 3)

  const quiet = await write(rows, sleep(5_000))
  const moving = await write(rows, drainInTurn(rows))
  const grown = async (): Promise<void> => {
    for (let i = 0; i < KEYS / 1_000; i++) await rows.put(`large ${i}`, 'x'.repeat(10_000))
    await until(rows, ({ shards }) => shards > 1)
    // The status does not say when the rows of the new shard have moved.
    await sleep(KEYS / 10)
  }
  const splitting = await write(rows, grown())
  await stop()
  return { quiet, moving, splitting }
}

/** Empties each node once, so that the shard moves away from its leader too. */
async function drainInTurn(rows: Keyspace<string>): Promise<void> {
  const { nodes } = await rows.status()
  for (const { id } of nodes.filter(({ name }) => name !== 'client')) {
    await rows.drain(id)
    await until(rows, ({ nodes }) => nodes.some((node) => node.id === id && node.isDraining && node.copies === 0))
    await rows.undrain(id)
  }
}

async function until(rows: Keyspace<string>, isReached: (status: KeyspaceStatus) => boolean): Promise<void> {
  while (!isReached(await rows.status())) await sleep(20)
}

/** Resolves when `count` nodes hold copies, and none is missing or moving. */
async function settled(rows: Keyspace<string>, count: number): Promise<void> {
  for (;;) {
    const { missing, moving, nodes } = await rows.status({ timeoutMs: 60_000 })
    const holders = nodes.filter((node) => node.copies > 0 && node.name !== null).length
    if (missing === 0 && moving === 0 && holders === count) return
    await rows.put('ready', VALUE, { timeoutMs: 60_000 })
    await sleep(20)
  }
}

async function fill(rows: Keyspace<string>): Promise<void> {
  let next = 0
  const work = async (): Promise<void> => {
    while (next < KEYS) await rows.put(`key ${next++}`, VALUE, { timeoutMs: 60_000 })
  }
  await Promise.all(Array.from({ length: 256 }, work))
}

/** Writes at a steady rate until `end` resolves. */
async function write(rows: Keyspace<string>, end: Promise<unknown>): Promise<Latencies> {
  let isOver = false
  void end.then(() => {
    isOver = true
  })
  const timesMs: number[] = []
  const writes: Promise<unknown>[] = []
  let failed = 0
  let closed = 0
  const beganMs = performance.now()
  const acknowledgedMs = new Array<number>(8).fill(beganMs)
  const acknowledged = (key: string, atMs: number): void => {
    const nowMs = performance.now()
    const eighth = hash32(key) >>> 29
    timesMs.push(nowMs - atMs)
    closed = Math.max(closed, nowMs - acknowledgedMs[eighth]!)
    acknowledgedMs[eighth] = nowMs
  }
  while (!isOver) {
    const due = ((performance.now() - beganMs) * WRITES_PER_SECOND) / 1_000
    while (writes.length < due) {
      const atMs = performance.now()
      const key = `key ${(writes.length * 7_919) % KEYS}`
      const done = rows.put(key, VALUE).then(
        () => acknowledged(key, atMs),
        () => failed++,
      )
      writes.push(done)
    }
    await sleep(1)
  }
  await Promise.all(writes)
  timesMs.sort((a, b) => a - b)
  const at = (part: number): number => timesMs[Math.floor(part * timesMs.length)] ?? Number.NaN
  return { p50: at(0.5), p99: at(0.99), most: timesMs.at(-1) ?? Number.NaN, closed, writes: writes.length, failed }
}
