import { setTimeout as sleep } from 'node:timers/promises'
import { type ClusterProcess, type ProcessCluster, startProcesses } from '@troupe/server'
import { commandRunner } from '@troupe/test-tools/commands'
import { PostgresServer } from '@troupe/test-tools/postgres-server'
import pg from 'pg'
import { type Commands, type Figures, IDLE_MS, SETTLE_MS, sum } from './work.ts'

const START_MS = 600_000
const SAMPLE_MS = 100
const run = commandRunner<Commands>()

/**
 * Runs the steps of `simulate` with real processes, WebSockets and PostgreSQL, and without a singleton.
 *
 * @param program the bundled `node-main.js`
 * @param wave the number of processes that start, or send their requests, at the same time
 * @param quick skips the wait for idle links to close
 * @throws {Error} if a change is lost or doubled, or a process ends
 */
export async function runProcesses(program: string, size: number, wave: number, quick: boolean): Promise<Figures> {
  const server = await PostgresServer.start()
  const connections = await sampleConnections(server.url)
  let cluster: ProcessCluster | null = null
  const everyone = (): readonly ClusterProcess[] => cluster!.processes.filter(({ pid }) => pid !== null)
  let added = 0
  const timedAdd = async (): Promise<number> => {
    const startMs = performance.now()
    const counts = await inWaves(everyone(), wave, (child) => run(child, 'add'))
    added += sum(counts)
    return performance.now() - startMs
  }
  try {
    cluster = await startProcesses(program, wave, { args: [server.url], execArgv: [], timeoutMs: START_MS })
    const later = Array.from({ length: size - wave }, (_, i) => `added-${i}`)
    await inWaves(later, wave, (name) => cluster!.add(name))
    const startMs = await timedAdd()
    await sleep(quick ? 1_000 : SETTLE_MS)
    await Promise.all(everyone().map((child) => run(child, 'counts')))
    const seconds = quick ? 1 : IDLE_MS / 1_000
    await sleep(1_000 * seconds)
    const counts = await Promise.all(everyone().map((child) => run(child, 'counts')))
    const idle = connections.samples.at(-1)!
    const rate = (field: keyof (typeof counts)[0]): number => sum(counts.map((one) => one[field])) / size / seconds

    const hosts = new Set(await run(everyone()[0]!, 'where'))
    const victims = [...hosts].slice(0, Math.ceil(size / 10)).map((name) => cluster!.get(name))
    await Promise.all(victims.map((victim) => victim.kill()))
    const failoverMs = await timedAdd()
    await Promise.all(victims.map((victim) => victim.restart()))
    const joinMs = await timedAdd()

    if (cluster.crashes.length > 0) throw cluster.crashes[0]
    const last = everyone().at(-1)!
    const total = sum(await run(last, 'get'))
    if (total !== added) throw new Error(`${added} increments were acknowledged, but the counters have ${total}`)
    await sleep(1_000)
    const listed = await run(last, 'listed')
    if (listed !== size) throw new Error(`the status lists ${listed} of ${size} nodes`)
    return {
      nodes: size,
      messages: rate('frames'),
      queries: rate('queries'),
      rows: rate('rows'),
      mostMessages: Math.max(...counts.map(({ frames }) => frames)) / seconds,
      links: Math.max(...counts.map(({ links }) => links)),
      hosts: hosts.size,
      startMs,
      failoverMs,
      joinMs,
      connections: { idle, peak: Math.max(...connections.samples) },
    }
  } finally {
    await cluster?.stop()
    await connections.stop().finally(() => server.stop())
  }
}

async function inWaves<T, R>(items: readonly T[], wave: number, task: (item: T) => Promise<R>): Promise<readonly R[]> {
  const results: R[] = []
  for (let i = 0; i < items.length; i += wave) results.push(...(await Promise.all(items.slice(i, i + wave).map(task))))
  return results
}

/** Counts the other clients of a server regularly, until `stop`. */
async function sampleConnections(url: string): Promise<{ readonly samples: readonly number[]; stop(): Promise<void> }> {
  const client = new pg.Client(url)
  await client.connect()
  const others = "SELECT FROM pg_stat_activity WHERE backend_type = 'client backend' AND pid <> pg_backend_pid()"
  const samples: number[] = []
  let isStopped = false
  const sample = async (): Promise<void> => {
    while (!isStopped) {
      samples.push((await client.query(others)).rows.length)
      await sleep(SAMPLE_MS)
    }
    await client.end()
  }
  const sampled = sample()
  const stop = (): Promise<void> => {
    isStopped = true
    return sampled
  }
  return { samples, stop }
}
