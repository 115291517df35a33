/**
 * A process of the bench backup. `main FOLDER ROWS` starts the nodes, writes, and sends what it has measured. `member keyspace OPTIONS`
 * is a node, which runs the tasks that it is sent.
 */
import type { ChildProcess } from 'node:child_process'
import { createReadStream, createWriteStream, statSync } from 'node:fs'
import { join } from 'node:path'
import { pipeline } from 'node:stream/promises'
import { setTimeout as sleep } from 'node:timers/promises'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { nodeDisk } from '@troupe/core/node-disk'
import { type Keyspace, store } from '@troupe/data'
import { freePort } from '@troupe/test-tools/free-port'
import { joined, type MemberOptions } from './contestants/keyspace.ts'
import { answerOf, forkMember, killAll } from './processes.ts'

export interface BackupFigures {
  readonly rows: number
  readonly bytes: number
  readonly backupMs: number
  readonly restoreMs: number
  readonly during: Writes
  /** For the same time, without a backup. */
  readonly after: Writes
  /** By node: its live memory in the middle of a backup, less that after its end. The first one coordinates it. */
  readonly growthBytes: readonly number[]
}

export interface Writes {
  readonly count: number
  readonly failed: number
  /** The longest time without an acknowledgement. */
  readonly pauseMs: number
  readonly slowestMs: number
}

type Task =
  readonly ['backup' | 'restore', file: string] | readonly ['begin', bytes: number] | readonly ['end' | 'memory']

const WRITES_PER_SECOND = 2_000
const VALUE = 'x'.repeat(100)
const PATIENT = { timeoutMs: 120_000 } as const

const [role, argument, last] = process.argv.slice(2) as ['main' | 'member', string, string]
for (const event of ['disconnect', 'SIGINT', 'SIGTERM']) process.on(event, () => process.exit(1))
if (role === 'member') await member(JSON.parse(last))
else process.on('message', async () => process.send!(await measure(argument, Number(last))))
process.send!('ready')

async function member({ name, folder, port, seeds }: MemberOptions): Promise<void> {
  const data = store((await joined(name, port, seeds, { disk: nodeDisk(folder) })).system)
  setFlagsFromString('--expose-gc')
  const collect = runInNewContext('gc') as () => void
  const halfRead = data.backup()
  const run = async (task: Task): Promise<number> => {
    if (task[0] === 'backup') await pipeline(data.backup(), createWriteStream(task[1]))
    else if (task[0] === 'restore') await data.restore(() => createReadStream(task[1]), PATIENT)
    else if (task[0] === 'begin') for (let left = task[1]; left > 0;) left -= (await halfRead.next()).value!.length
    else if (task[0] === 'end') await halfRead.return()
    if (task[0] !== 'memory') return 0
    // The second collection finds the buffers of the first one freed.
    collect()
    await sleep(100)
    collect()
    const { heapUsed, arrayBuffers } = process.memoryUsage()
    return heapUsed + arrayBuffers
  }
  process.on('message', async (task: Task) => process.send!(await run(task)))
}

function ask(node: ChildProcess, ...task: Task): Promise<number> {
  node.send(task)
  return answerOf(node)
}

/** Starts three nodes, and a client in this process. */
async function cluster(
  folder: string,
): Promise<{ readonly rows: Keyspace<string>; readonly nodes: ChildProcess[]; stop(): Promise<void> }> {
  const ports = await Promise.all([0, 1, 2].map(() => freePort()))
  const seeds = ports.map((port) => `ws://127.0.0.1:${port}`)
  const nodes = await Promise.all(
    ports.map((port, i) => forkMember('keyspace', { name: `n${i}`, folder: join(folder, `${i}`), port, seeds })),
  )
  const { system, rows } = await joined('client', 0, seeds, { holdsCopies: false })
  await rows.get('ready', PATIENT)
  while ((await rows.status()).missing > 0) await sleep(100)
  return { rows, nodes, stop: () => system.stop().then(() => killAll(nodes)) }
}

async function measure(folder: string, count: number): Promise<BackupFigures> {
  const file = join(folder, 'backup')
  const { rows, nodes, stop } = await cluster(join(folder, 'old'))
  let next = 0
  const fill = async (): Promise<void> => {
    while (next < count) await rows.put(`key ${next++}`, VALUE, PATIENT)
  }
  await Promise.all(Array.from({ length: 1_024 }, fill))
  const whileMs = Math.min(5_000, count / 10)
  // The first writes meet the splits and snapshots of the filling.
  await write(rows, count, sleep(4 * whileMs))
  let backupMs = 0
  const timed = async (): Promise<void> => {
    await sleep(whileMs / 10)
    backupMs = await timeOf(ask(nodes[0]!, 'backup', file))
  }
  const during = await write(rows, count, timed())
  const after = await write(rows, count, sleep(whileMs / 10 + backupMs))
  const bytes = statSync(file).size

  // Apart from the timed backup, because collecting the garbage pauses the nodes.
  await write(rows, count, ask(nodes[0]!, 'begin', bytes / 2))
  const memory = (): Promise<number[]> => Promise.all(nodes.map((node) => ask(node, 'memory')))
  const held = await memory()
  await ask(nodes[0]!, 'end')
  const growthBytes = (await memory()).map((left, i) => held[i]! - left)
  await stop()

  const restored = await cluster(join(folder, 'new'))
  const restoreMs = await timeOf(ask(restored.nodes[0]!, 'restore', file))
  if ((await restored.rows.get(`key ${count - 1}`))?.value !== VALUE) throw new Error('the last row was not restored')
  await restored.stop()
  return { rows: count, bytes, backupMs, restoreMs, during, after, growthBytes }
}

async function timeOf(work: Promise<unknown>): Promise<number> {
  const sinceMs = performance.now()
  await work
  return performance.now() - sinceMs
}

/** Writes at a steady rate until `end` resolves. */
async function write(rows: Keyspace<string>, keys: number, end: Promise<unknown>): Promise<Writes> {
  let isOver = false
  const ended = end.finally(() => {
    isOver = true
  })
  const writes: Promise<unknown>[] = []
  const beganMs = performance.now()
  let failed = 0
  let pauseMs = 0
  let slowestMs = 0
  let lastMs = beganMs
  const acknowledged = (sentMs: number): void => {
    const nowMs = performance.now()
    pauseMs = Math.max(pauseMs, nowMs - lastMs)
    slowestMs = Math.max(slowestMs, nowMs - sentMs)
    lastMs = nowMs
  }
  for (; !isOver; await sleep(1))
    while (writes.length < ((performance.now() - beganMs) * WRITES_PER_SECOND) / 1_000) {
      const sentMs = performance.now()
      const done = rows.put(`key ${(writes.length * 7_919) % keys}`, VALUE)
      writes.push(
        done.then(
          () => acknowledged(sentMs),
          () => failed++,
        ),
      )
    }
  await Promise.all([ended, ...writes])
  return { count: writes.length, failed, pauseMs, slowestMs }
}
