/**
 * `npm run chaos`: runs a replicated store in real processes. Kills, stops, restarts and partitions them while clients
 * use it.
 */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { type Random, SeededRandom } from '@troupe/core'
import { bundlePrograms } from '@troupe/test-tools/bundle-programs'
import { freePort } from '@troupe/test-tools/free-port'
import { Namespaces, type Place } from '@troupe/test-tools/namespaces'
import { type HistoryEvent, writeHistory } from '@troupe/testkit'
import { calledFrom } from '../../shared/called-from.ts'
import { type ChaosNode, startNodes } from './cluster.ts'
import type { Operation } from './node.ts'

const USAGE = `usage: npm run chaos -- [--nodes 5] [--seconds 60] [--history history.jsonl] [--seed N]

Writes what clients did and saw. Then judge it: npm run check -- history.jsonl --model kv
status: 0 done, 1 some node did not answer in the end, 2 wrong usage`

const CLIENTS_PER_NODE = 2
/** Time limit for all nodes to answer after the last fault, in ms. */
const CALM_MS = 90_000

/** Runs clients and records their history. */
class Clients {
  readonly history: HistoryEvent[] = []
  readonly keys = new Set(['first'])
  readonly #startMs = performance.now()
  #count = 0

  async run(node: ChaosNode, random: Random, isOver: () => boolean): Promise<void> {
    let process = this.#nextProcess(node)
    while (!isOver()) {
      await sleep(5 + random.below(20))
      if (!node.isReady) continue
      // New keys every two seconds, so that the history of each key is short.
      const key = `${Math.floor((performance.now() - this.#startMs) / 2_000)}.${random.below(3)}`
      const f = (['get', 'get', 'put', 'append', 'append'] as const)[random.below(5)]!
      const type = await this.do(node, process, f === 'get' ? { f, key } : { f, key, value: `${++this.#count} ` })
      // An operation with an unknown outcome may still take effect, so its process ends.
      if (type === 'info') process = this.#nextProcess(node)
    }
  }

  #nextProcess({ name }: ChaosNode): string {
    return `${name}/${++this.#count}`
  }

  async do(node: ChaosNode, process: string, operation: Operation): Promise<HistoryEvent['type']> {
    const { f, key } = operation
    this.keys.add(key)
    const note = (event: Omit<HistoryEvent, 'process' | 'f' | 'key' | 'at'>): void =>
      void this.history.push({ process, f, key, ...event, at: Math.round(performance.now() - this.#startMs) })
    note({ type: 'invoke', value: operation.value ?? null })
    const { id: _, ...ended } = await node.do(operation)
    note(ended)
    return ended.type
  }

  /** Reads all keys from a node. @returns false if it does not answer in time */
  async readAll(node: ChaosNode): Promise<boolean> {
    const endMs = performance.now() + CALM_MS
    for (const key of this.keys) {
      while (!node.isReady || (await this.do(node, this.#nextProcess(node), { f: 'get', key })) !== 'ok') {
        if (performance.now() > endMs) return false
        await sleep(200)
      }
    }
    return true
  }
}

/** Injects faults until `isOver`, and ends the last one. @returns the number of faults of each kind */
async function disturb(
  nodes: readonly ChaosNode[],
  spaces: Namespaces | null,
  random: Random,
  isOver: () => boolean,
): Promise<Record<string, number>> {
  const counts = { killed: 0, stopped: 0, restarted: 0, partitioned: 0 }
  while (!isOver()) {
    await sleep(500 + random.below(3_000))
    // Usually a minority of the nodes, sometimes up to all.
    const most = random.below(6) === 0 ? nodes.length : Math.floor((nodes.length - 1) / 2)
    const first = random.below(nodes.length)
    const chosen = Array.from({ length: 1 + random.below(most) }, (_, i) => (first + i) % nodes.length)
    const signal = (name: NodeJS.Signals): void => {
      for (const i of chosen) nodes[i]!.signal(name)
    }
    const what = (['killed', 'stopped', 'restarted', 'partitioned'] as const)[random.below(spaces === null ? 3 : 4)]!
    counts[what]++
    if (what === 'killed') signal('SIGKILL')
    else if (what === 'restarted') signal('SIGTERM')
    else {
      if (what === 'stopped') signal('SIGSTOP')
      else spaces!.part(chosen)
      await sleep(500 + random.below(8_000))
      if (what === 'stopped') signal('SIGCONT')
      else spaces!.heal()
    }
  }
  return counts
}

async function main(nodeCount: number, seconds: number, file: string, seed: number): Promise<number> {
  const random = new SeededRandom(seed)
  const made = Namespaces.create(nodeCount)
  const spaces = typeof made === 'string' ? null : made
  if (typeof made === 'string') console.log(`no partitions, as this needs root on Linux: ${made}`)
  const ports = await Promise.all(Array.from({ length: nodeCount }, () => freePort()))
  const place: Place = spaces ?? { at: (number) => ({ wrapper: [], host: '127.0.0.1', port: ports[number]! }) }
  const folder = mkdtempSync(join(tmpdir(), 'troupe-chaos-'))
  const programs = await bundlePrograms([fileURLToPath(new URL('node.ts', import.meta.url))])
  const nodes = startNodes(nodeCount, place, folder, programs.path('node.ts'))
  try {
    const clients = new Clients()
    // The cluster is ready when all nodes answer.
    await Promise.all(nodes.map((node) => clients.readAll(node)))
    const endMs = performance.now() + seconds * 1_000
    const isOver = (): boolean => performance.now() >= endMs
    const working = nodes.flatMap((node) =>
      Array.from({ length: CLIENTS_PER_NODE }, (_, i) => clients.run(node, random.stream(`${node.name}/${i}`), isOver)),
    )
    const counts = await disturb(nodes, spaces, random.stream('faults'), isOver)
    await Promise.all(working)
    const answers = await Promise.all(nodes.map((node) => clients.readAll(node)))
    writeFileSync(file, writeHistory(clients.history))
    const ended = (type: HistoryEvent['type']): number => clients.history.filter((event) => event.type === type).length
    const faults = Object.entries(counts).map(([what, count]) => `${what} ${count} times`)
    console.log(`${nodeCount} nodes, ${seconds} s, seed ${seed}: ${faults.join(', ')}`)
    console.log(
      `${ended('ok')} operations were acknowledged, ${ended('fail')} failed, ${ended('info')} are unknown: ${file}`,
    )
    const silent = nodes.filter((_, i) => !answers[i]).map(({ name }) => name)
    if (silent.length > 0) console.error(`${silent.join(', ')} did not answer within ${CALM_MS / 1_000} s in the end`)
    return silent.length === 0 ? 0 : 1
  } finally {
    await Promise.all(nodes.map((node) => node.stop()))
    spaces?.remove()
    programs.remove()
    rmSync(folder, { recursive: true })
  }
}

/** @returns null for wrong arguments */
function read(args: readonly string[]): Parameters<typeof main> | null {
  const text = { type: 'string' } as const
  try {
    const { values } = parseArgs({
      args: [...args],
      options: { nodes: text, seconds: text, history: text, seed: text },
    })
    const { nodes = '5', seconds = '60', history = 'history.jsonl', seed = String(Date.now() % 1e9) } = values
    const isRight = /^([3-9]|[1-9]\d)$/.test(nodes) && /^[1-9]\d{0,5}$/.test(seconds) && /^\d{1,9}$/.test(seed)
    return isRight ? [Number(nodes), Number(seconds), resolve(calledFrom(), history), Number(seed)] : null
  } catch {
    return null
  }
}

const wanted = read(process.argv.slice(2))
if (wanted === null) console.error(USAGE)
process.exitCode = wanted === null ? 2 : await main(...wanted)
