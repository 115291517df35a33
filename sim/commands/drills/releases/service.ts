import { actor, protocol, type Ref } from '@troupe/core'
import {
  type BalancingStrategy,
  balancer,
  LeastLoaded,
  RoundRobin,
  node as serviceNode,
  TwoChoices,
} from '@troupe/strategies/balancing'
import type { DrillOptions } from '@troupe/testkit'
import { joinCluster } from '../program.ts'
import { type Changes, type Name, nameOn, type Part } from './changes.ts'

export const SERVICE_PARTS: readonly Part[] = ['message', 'strategy']

const SEARCH_MS = 100

type Search = { kept: () => void; old: () => void; new: () => void }
const Search = protocol<Search>('search')
type App = { readonly search: Ref<Search>; readonly message: Name }

/** A balancer before a service on each node. Every second request sends the changed message, if the release of its node has one. */
export function service(changes: Changes): DrillOptions<App> {
  return {
    async start(node) {
      const system = await joinCluster(node)
      const message = nameOn(node, changes.message)
      const searcher = actor(Search, (ctx) => {
        const find = (): Promise<void> => ctx.sleep(SEARCH_MS)
        return { kept: find, ...(message && { [message]: find }) } as Record<keyof Search, typeof find>
      })
      system.register(Search, system.spawn(serviceNode(searcher), { name: 'search' }))
      const strategy = strategyOf(nameOn(node, changes.strategy))
      return { search: system.spawn(balancer({ follow: Search, strategy })), message }
    },
    request: ({ search, message }, index) => search.ask(index % 2 === 0 ? 'kept' : (message ?? 'kept')),
    perSecond: 5,
  }
}

function strategyOf(name: Name): BalancingStrategy {
  if (name === null) return new RoundRobin()
  return name === 'old' ? new TwoChoices() : new LeastLoaded()
}
