import { actor, type DiskFile, type Protocol, protocol } from '@troupe/core'
import type { Checker } from '../checkers/checker.ts'
import { type Scenario, scenario } from '../simulation/scenario.ts'
import type { SimulatedNode } from '../simulation/simulated-node.ts'

/** Counts entries on a disk, which survive crashes. */
export interface Ledger {
  append: () => Promise<number>
  count: () => number
}
export const Ledger: Protocol<Ledger> = protocol<Ledger>('ledger')

interface Books {
  readonly node: SimulatedNode
  readonly file: DiskFile
  readonly syncs: boolean
}

const ledger = actor(Ledger, (_, { node, file, syncs }: Books) => ({
  async append() {
    try {
      await file.append(Uint8Array.of(1))
      if (syncs) await file.sync()
      return file.sizeBytes
    } catch (error) {
      // After a failed sync the entries may be on the disk or not. Only a restart can tell, as it reads the file again.
      node.exit(String(error))
      throw error
    }
  },
  count: () => file.sizeBytes,
}))

/** Checks that every acknowledged entry is there at the end, and none that was never appended. */
const counted: Checker = {
  name: 'ledger',
  check(history) {
    const of = (f: string, type: string): number =>
      history.filter((event) => event.f === f && event.type === type).length
    const final = history.findLast(({ f, type }) => f === 'count' && type === 'ok')?.value
    if (typeof final !== 'number') return { verdict: 'unknown', message: 'the entries were never counted' }
    const least = of('append', 'ok')
    const most = of('append', 'invoke') - of('append', 'fail')
    if (final >= least && final <= most) return { verdict: 'ok' }
    return { verdict: 'illegal', message: `${final} entries, expected ${least} to ${most}`, conflict: [] }
  },
}

/** One node with a ledger on its disk. Without `syncs` it acknowledges entries before they are durable. */
export function bookkeeping(syncs: boolean): Scenario {
  return scenario({
    name: 'bookkeeping',
    nodes: 1,
    clients: 2,
    durationMs: 10_000,
    faults: { maxDown: 1, kinds: ['crash', 'pause', 'reset', 'slow-disk', 'disk-errors'] },
    async start(node) {
      const system = await node.createSystem({ disconnectGraceMs: 600_000 })
      const file = await node.disk.open('ledger')
      await node.disk.sync()
      system.register(Ledger, system.spawn(ledger, { args: { node, file, syncs } }))
    },
    async client(client) {
      await client.operation('append', {}, async () => {
        const found = await client.system.find(Ledger, { timeoutMs: 500 })
        return found.ask('append', undefined, { timeoutMs: 1_000 })
      })
    },
    async settle(cluster) {
      await cluster.operation('count', { read: true }, async () => {
        const { system } = cluster.nodes.get('n1')!
        return (await system.find(Ledger)).ask('count')
      })
    },
    converged: ({ nodes }) => nodes.size === 1,
    checkers: [counted],
  })
}
