import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { serveConsole } from '@troupe/console'
import {
  BLOCK_BYTES,
  type BlockId,
  type Cluster,
  COPIES,
  formatBytes,
  formatMs,
  GatewayClient,
  startMemoryCluster,
} from '@troupe/files/internal'
import { Progress } from '../files/progress.ts'
import { DONE, FAILED, type Terminal, table } from '../terminal.ts'
import { type DemoFile, demoFiles } from './demo-files.ts'
import { startProcessCluster } from './process-cluster.ts'
import { Replicas } from './replicas.ts'
import { type StoredFile, storeAll } from './store-all.ts'
import { untilSignal } from './until-signal.ts'
import { verifyAll, verifyRange } from './verify-all.ts'

export interface DemoOptions {
  readonly inProcess?: boolean
  readonly generateMib: number
  /** The folder to store; default: some files of Troupe. */
  readonly folder?: string
}

const NODES = 5
const POLL_MS = 100
const HEAL_DEADLINE_MS = 300_000
const KEEP_RUNNING = 'to keep a cluster running: `npm run serve` in a clone, or `npx troupe files serve` on each host'

/** `troupe demo`. Its processes and its folder are gone afterwards, however it has ended. @returns the exit status */
export async function demo(options: DemoOptions, terminal: Terminal): Promise<number> {
  const generatedBytes = options.generateMib * 1024 * 1024
  const files = await demoFiles(generatedBytes, options.folder && resolve(terminal.folder, options.folder))
  const signal = untilSignal()
  const folder = await mkdtemp(join(tmpdir(), 'troupe-file-system-run-'))
  try {
    const start = options.inProcess ? startMemoryCluster : startProcessCluster
    const cluster = await start({ folder, size: NODES, port: 0, log: false })
    const demonstration = new Demonstration(cluster, folder, terminal)
    try {
      terminal.out(`watch it at ${(await serveConsole(cluster.observer)).link}`)
      const status = await Promise.race([demonstration.run(files, generatedBytes), signal.status])
      if (status > FAILED) terminal.out('\ninterrupted: ending the processes, removing their data')
      return status
    } finally {
      demonstration.close()
      await cluster.stop()
    }
  } finally {
    await rm(folder, { recursive: true, force: true, maxRetries: 5 })
    signal.dispose()
  }
}

/** Stores files, destroys a node and its disk meanwhile, waits until the replicas are rebuilt, and reads everything back. */
class Demonstration {
  readonly #cluster: Cluster
  readonly #folder: string
  readonly #terminal: Terminal
  readonly #client: GatewayClient
  /** The table at the end. */
  readonly #rows: (readonly [label: string, value: string])[] = []
  #phase: 'storing' | 'checking' | 'closed' = 'storing'

  constructor(cluster: Cluster, folder: string, terminal: Terminal) {
    this.#cluster = cluster
    this.#folder = folder
    this.#client = new GatewayClient(cluster.url)
    // After a signal all requests fail, which is no news.
    const out = (line: string): void => {
      if (this.#phase !== 'closed') terminal.out(line)
    }
    this.#terminal = { ...terminal, out, err: out }
  }

  async run(files: readonly DemoFile[], generatedBytes: number): Promise<number> {
    const cluster = this.#cluster
    const { out } = this.#terminal
    this.#rows.push(['gateway', cluster.url])
    for (const node of cluster.nodes) this.#rows.push([`storage node ${node}`, cluster.describe(node)])

    const [stored, loss] = await Promise.all([this.#store(files), this.#destroyNode(generatedBytes / BLOCK_BYTES / 2)])
    out('healing: waiting until every block has its copies again')
    const isHealed = await this.#heal(loss.blocks)
    this.#rows.push(['kill to healed', isHealed ? formatMs(performance.now() - loss.atMs) : 'NOT HEALED'])
    const verified = await this.#readBack(stored)
    const isRangeRight = await verifyRange(this.#client, stored, Math.min(2 * BLOCK_BYTES, generatedBytes / 2))
    this.#rows.push(['a range over two blocks', isRangeRight ? 'equal' : 'DIFFERENT'])
    const lost = files.filter(({ name }) => !verified.has(name))
    for (const { name } of lost) this.#rows.push(['LOST', name])

    const replicas = await this.#count()
    const healed = loss.blocks.filter((id) => replicas.countOf(id) >= COPIES).length
    out(`\n${table(this.#rows)}\n\n${KEEP_RUNNING}`)
    // Scripts look for this line.
    const work = `stored ${files.length} files (${bytesOf(files)} bytes) on ${NODES} processes, killed 1`
    out(`${work}, healed ${healed} copies, verified ${verified.size} of ${files.length}, lost ${lost.length}`)
    return lost.length === 0 && isHealed && healed > 0 && isRangeRight ? DONE : FAILED
  }

  close(): void {
    this.#phase = 'closed'
    this.#client.close()
  }

  async #store(files: readonly DemoFile[]): Promise<readonly StoredFile[]> {
    const startMs = performance.now()
    const progress = new Progress('storing', files, this.#terminal)
    const { stored, failed } = await storeAll(this.#client, files, progress)
    progress.end()
    if (this.#phase === 'storing') this.#phase = 'checking'
    for (const { name, error } of failed) this.#terminal.out(`not stored: ${name}: ${error.message}`)
    this.#terminal.out(`stored ${stored.length} files`)
    this.#rows.push(['stored in', rateSince(startMs, stored)])
    return stored
  }

  /** Kills the fullest node once so many blocks are stored, and starts one with an empty disk in its place. @returns what it had */
  async #destroyNode(afterBlocks: number): Promise<{ readonly blocks: readonly BlockId[]; readonly atMs: number }> {
    const cluster = this.#cluster
    const before = await this.#countUntil(
      ({ blocks, lacking }) => blocks.length - lacking.length >= afterBlocks || this.#phase !== 'storing',
    )
    const victim = before.fullest
    const killed = `${victim} (${cluster.describe(victim)}), and deleted its disk`
    await cluster.kill(victim)
    const atMs = performance.now()
    const blocks = (await this.#count([victim])).on(victim)
    await rm(join(this.#folder, victim), { recursive: true, maxRetries: 5 })
    const after = await this.#count(cluster.nodes.filter((node) => node !== victim))
    this.#rows.push(['before the kill', String(before)], ['killed', killed], ['right after the kill', String(after)])
    await cluster.restart(victim)
    this.#rows.push(['replaced by', `${cluster.describe(victim)}, with an empty disk`])
    return { blocks, atMs }
  }

  /** @returns whether all blocks have got their replicas in time */
  async #heal(lost: readonly BlockId[]): Promise<boolean> {
    const deadlineMs = performance.now() + HEAL_DEADLINE_MS
    const isHealed = (replicas: Replicas): boolean =>
      replicas.lacking.length === 0 && lost.every((id) => replicas.countOf(id) > 0)
    const replicas = await this.#countUntil((replicas) => isHealed(replicas) || performance.now() > deadlineMs)
    this.#rows.push(['after healing', String(replicas)])
    return isHealed(replicas)
  }

  /** @returns the names of the files that are unchanged */
  async #readBack(stored: readonly StoredFile[]): Promise<ReadonlySet<string>> {
    const startMs = performance.now()
    const progress = new Progress('reading back', stored, this.#terminal)
    const { verified, failed } = await verifyAll(this.#client, stored, progress)
    progress.end()
    for (const { name, error } of failed) this.#terminal.out(`not read back: ${name}: ${error.message}`)
    this.#rows.push(['read back in', rateSince(startMs, stored)])
    return new Set(verified)
  }

  async #countUntil(holds: (replicas: Replicas) => boolean): Promise<Replicas> {
    for (;;) {
      const replicas = await this.#count()
      if (this.#phase === 'closed') throw new Error('the demonstration was interrupted')
      if (holds(replicas)) return replicas
      await sleep(POLL_MS)
    }
  }

  #count(nodes: readonly string[] = this.#cluster.nodes): Promise<Replicas> {
    return Replicas.count(this.#folder, nodes)
  }
}

function bytesOf(files: readonly DemoFile[]): number {
  return files.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0)
}

function rateSince(startMs: number, files: readonly DemoFile[]): string {
  const ms = performance.now() - startMs
  return `${formatMs(ms)}, ${formatBytes(Math.round((bytesOf(files) / ms) * 1_000))}/s`
}
