// The node of a program, and the state that outlasts its restarts.
import { memoryEngine, store } from '@troupe/data'
import type { SimulatedNode } from '@troupe/testkit'
import { type Queue, queue, queueOf } from '@troupe/workflows'
import { ATTEMPTS, DELAY_MS, type Limits } from './program.ts'

export interface Payload {
  readonly name: string
  readonly line: number
}

export interface Site {
  terms: (Limits & { readonly hasEngine: boolean }) | null
  /** Whether the next process is a script. */
  isScript: boolean
  queue: Queue<Payload> | null
}

export const siteOf = (): Site => ({ terms: null, isScript: false, queue: null })

export async function startNode(node: SimulatedNode): Promise<void> {
  const site = node.outside(siteOf)
  const { random } = node
  site.terms ??= {
    concurrency: 1 + random.below(2),
    groupConcurrency: 1 + random.below(2),
    hasEngine: random.below(2) === 0,
  }
  const { hasEngine, groupConcurrency } = site.terms
  const system = await node.createSystem({
    membership: { minMembers: 1, foundAfterMs: 10 },
    admit: () => ({ id: 'shop' }),
    expose: [queueOf('jobs', { add: true, allow: () => true })],
  })
  store(system, hasEngine ? { engine: node.outside(memoryEngine) } : { disk: node.disk })
  const ofServer = { groupConcurrency, keepMs: 86_400_000, backoff: { minMs: DELAY_MS, maxMs: DELAY_MS } }
  site.queue = queue(system, 'jobs', { shards: 1, attempts: ATTEMPTS, ...(!site.isScript && ofServer) })
}
