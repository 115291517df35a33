// Nodes on virtual time and a simulated network, of this release or of the previous one.
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type ActorSystem, createSystem, SeededRandom } from '@troupe/core'
import { type ManualRuntime, manualRuntime } from '@troupe/core/testing'
import { releasedProgram } from '@troupe/test-tools/released-program'
import { simulatedNetwork } from '@troupe/transport-memory/simulated'

interface Release {
  readonly createSystem: typeof createSystem
}

export interface VirtualNodes {
  readonly runtime: ManualRuntime
  readonly network: ReturnType<typeof simulatedNetwork>
  /** Advances the time in steps of 20 ms until `work` settles. */
  done<T>(work: Promise<T>): Promise<T>
  /** @param seeds the names of other nodes */
  boot(name: string, seeds?: readonly string[], release?: Release): Promise<ActorSystem>
}

export function virtualNodes(): VirtualNodes {
  const runtime = manualRuntime()
  const network = simulatedNetwork({ random: new SeededRandom(1) })
  const done = async <T>(work: Promise<T>): Promise<T> => {
    let isOver = false
    void Promise.allSettled([work]).then(() => {
      isOver = true
    })
    for (let i = 0; !isOver && i < 1_000; i++) await runtime.advance(20)
    return work
  }
  const boot: VirtualNodes['boot'] = (name, others = [], release = { createSystem }) => {
    const seeds = others.map((other) => `sim://${other}`)
    return done(release.createSystem({ name, runtime, transport: network.transport(name), seeds, log: false }))
  }
  return { runtime, network, done, boot }
}

let previous: Promise<Release> | null = null

/** The exports of the previous release for actors, caches, balancers and replicas. */
export function previousRelease(): Promise<Release> {
  previous ??= loadRelease()
  return previous
}

async function loadRelease(): Promise<Release> {
  const folder = mkdtempSync(join(tmpdir(), 'troupe-released-'))
  const file = join(folder, 'all.ts')
  const entries = ['core', 'strategies/caching', 'strategies/balancing', 'strategies/replication']
  writeFileSync(file, entries.map((name) => `export * from '@troupe/${name}'`).join('\n'))
  const release = await import(await releasedProgram(file, folder)).finally(() => rmSync(folder, { recursive: true }))
  return { ...release, createSystem: (options: object) => release.createSystem({ ...options, defaults: '0.5' }) }
}
