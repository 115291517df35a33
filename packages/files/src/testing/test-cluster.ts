import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { ExecutionContext } from 'ava'
import { GatewayClient } from '../gateway/gateway-client.ts'
import type { HealingTiming } from '../maintenance/storage.ts'
import type { Cluster } from '../nodes/cluster.ts'
import { startMemoryCluster } from '../nodes/memory-cluster.ts'
import { ClusterView } from './cluster-view.ts'

/** A folder that is gone after the test. */
export async function scratch(t: ExecutionContext): Promise<string> {
  const folder = await mkdtemp(join(tmpdir(), 'troupe-file-system-test-'))
  t.teardown(() => rm(folder, { recursive: true, force: true }))
  return folder
}

export interface TestCluster {
  readonly cluster: Cluster
  readonly client: GatewayClient
  readonly view: ClusterView
  readonly folder: string
  stop(): Promise<void>
}

/** Five nodes in this process with an eager healer, and a client; all gone after the test. */
export async function testCluster(
  t: ExecutionContext,
  folder?: string,
  timing?: Partial<HealingTiming>,
  nameCopies?: number,
): Promise<TestCluster> {
  const started = await startTestCluster(folder ?? (await scratch(t)), timing, nameCopies)
  t.teardown(() => started.stop())
  return started
}

/** As `testCluster`, for several tests. The caller stops it. */
export async function startTestCluster(
  folder: string,
  other?: Partial<HealingTiming>,
  nameCopies?: number,
): Promise<TestCluster> {
  const timing = { settleMs: 20, periodMs: 60_000, absentMs: 0, ...other }
  const cluster = await startMemoryCluster({
    folder,
    size: 5,
    port: 0,
    timing,
    log: false,
    ...(nameCopies !== undefined && { nameCopies }),
  })
  const client = new GatewayClient(cluster.url)
  const stop = async (): Promise<void> => {
    client.close()
    await cluster.stop()
  }
  return { cluster, client, view: new ClusterView(cluster), folder, stop }
}

/** The whole content of a file. */
export async function read(client: GatewayClient, name: string, range?: string): Promise<Buffer> {
  const chunks: Uint8Array[] = []
  for await (const chunk of await client.get(name, range)) chunks.push(chunk)
  return Buffer.concat(chunks)
}

/**
 * Resolves when `condition` holds. @throws when it does not within the deadline: says what was awaited
 *
 * @param deadlineMs ends what hangs, well before the runner does; a machine that does much else takes its time
 */
export async function until(
  what: string,
  condition: () => boolean | Promise<boolean>,
  deadlineMs = 100_000,
): Promise<void> {
  const endMs = performance.now() + deadlineMs
  while (!(await condition())) {
    if (performance.now() > endMs) throw new Error(`waited ${deadlineMs} ms for nothing: ${what}`)
    await sleep(10)
  }
}

/** Something to write to that keeps it. */
export class Captured {
  readonly #chunks: Uint8Array[] = []

  write(content: string | Uint8Array): boolean {
    this.#chunks.push(typeof content === 'string' ? Buffer.from(content) : content)
    return true
  }

  get bytes(): Buffer {
    return Buffer.concat(this.#chunks)
  }

  get text(): string {
    return this.bytes.toString('utf8')
  }

  get lastLine(): string {
    return this.text.trimEnd().split('\n').at(-1) ?? ''
  }
}
