/**
 * Measures many Raft groups that three processes share: their start, their idleness, and writes spread over all of them.
 * docs/performance.md has the figures.
 *
 *   node scripts/run.mjs packages/strategies/bench/raft-groups.ts FOLDER [groups] [idleSeconds] [writesInFlight] [electionMs]
 */
import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { createSystem } from '@troupe/core'
import { nodeDisk } from '@troupe/core/node-disk'
import { webSocketTransport } from '@troupe/transport-ws'
import { raftClient } from '../src/consensus/raft/client.ts'
import { raftGroup } from '../src/consensus/raft/group.ts'
import { raft } from '../src/consensus/raft/raft.ts'
import { sharedRaftLog } from '../src/consensus/raft/storage/disk.ts'

const IDS = ['a', 'b', 'c']
const VALUE = 'x'.repeat(100)

const machine = () => {
  let count = 0
  let last = ''
  return {
    apply: (value: string) => {
      last = value
      return ++count
    },
    query: () => last,
    snapshot: () => [count, last],
    restore: (snapshot: unknown) => {
      ;[count, last] = snapshot as [number, string]
    },
  }
}

/** CPU time of this process, in ms. */
function cpuMs(): number {
  const { user, system } = process.cpuUsage()
  return (user + system) / 1_000
}

/** One of the three. Carries out what the parent process says, and answers with a number. */
async function member(id: string, folder: string, groups: number, leastMs: number, seeds: string[]): Promise<void> {
  const transport = webSocketTransport({ port: 0 })
  const system = await createSystem({ name: id, transport, seeds, log: process.env.LOG === '1' })
  const log = sharedRaftLog(nodeDisk(join(folder, id)), { name: 'groups' })
  const protocols = Array.from({ length: groups }, (_, i) => raftGroup<string, number, null, string>(`group-${i}`))
  const times = { electionMs: [leastMs, 2 * leastMs], heartbeatMs: leastMs / 6 } as const
  process.send!(system.address)
  const commands: Record<string, (argument: number) => Promise<number> | number> = {
    async start() {
      const cpu = cpuMs()
      const begin = async (group: (typeof protocols)[number], i: number): Promise<void> => {
        const ref = system.spawn(
          raft(group, machine, { id, members: IDS, storage: log.storage(`group-${i}`), ...times }),
        )
        while ((await ref.ask('status', undefined, { timeoutMs: 600_000 })).leader === null)
          await new Promise((resolve) => setTimeout(resolve, 100))
      }
      await Promise.all(protocols.map(begin))
      return cpuMs() - cpu
    },
    cpu: () => cpuMs(),
    /** Writes for 5 s. @returns acknowledged writes a second */
    async write(inFlight) {
      const clients = protocols.map((group) => system.spawn(raftClient(group)))
      let written = 0
      const end = Date.now() + 5_000
      const work = async (i: number): Promise<void> => {
        for (let n = i; Date.now() < end; n += inFlight) {
          await clients[n % groups]!.ask('write', VALUE, { timeoutMs: 30_000 })
          written++
        }
      }
      await Promise.all(Array.from({ length: inFlight }, (_, i) => work(i)))
      return written / 5
    },
  }
  process.on('message', async ([name, argument]: [string, number]) => process.send!(await commands[name]!(argument)))
  process.on('disconnect', () => process.exit())
}

async function answer<T>(child: ChildProcess): Promise<T> {
  const [message] = await once(child, 'message')
  return message as T
}

function tell(child: ChildProcess, name: string, argument = 0): Promise<number> {
  const answered = answer<number>(child)
  child.send([name, argument])
  return answered
}

const sum = (numbers: readonly number[]): number => numbers.reduce((all, one) => all + one, 0)

async function main(where = '.', groups = 1_000, idleSeconds = 20, inFlight = 256, leastMs = 300): Promise<void> {
  const folder = mkdtempSync(join(where, 'raft-groups-'))
  const children: ChildProcess[] = []
  try {
    const seeds: string[] = []
    for (const id of IDS) {
      const child = fork(process.argv[1]!, ['member', id, folder, `${groups}`, `${leastMs}`, ...seeds])
      children.push(child)
      child.on('exit', (code) => {
        if (code !== null) process.exit(1)
      })
      seeds.push(await answer<string>(child))
    }
    const all = (name: string, argument?: number) => Promise.all(children.map((child) => tell(child, name, argument)))
    const pause = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms))
    const begun = performance.now()
    const startCpu = sum(await all('start'))
    const startMs = performance.now() - begun
    console.log(`${groups} groups: led after ${Math.round(startMs)} ms, ${Math.round(startCpu)} ms of CPU`)
    // V8 shrinks the heap once in the first half minute of a process, which takes as much CPU time as 20 s of idleness.
    await pause(40_000)
    const before = await all('cpu')
    const sinceMs = performance.now()
    await pause(idleSeconds * 1_000)
    const cpu = sum(await all('cpu')) - sum(before)
    console.log(`idle: ${((100 * cpu) / (performance.now() - sinceMs)).toFixed(1)} % of a core for all three`)
    if (inFlight > 0)
      console.log(`${Math.round(await tell(children[0]!, 'write', inFlight))} writes/s at ${inFlight} in flight`)
  } finally {
    for (const child of children) child.kill('SIGKILL')
    rmSync(folder, { recursive: true, force: true })
  }
}

const rest = process.argv.slice(2)
if (rest[0] === 'member') await member(rest[1]!, rest[2]!, Number(rest[3]), Number(rest[4]), rest.slice(5))
else await main(rest[0], ...rest.slice(1).map(Number))
