/** A node for the tests of `startProcesses`, with a service that counts in an entity. */
import { actor, protocol } from '@troupe/core'
import { entities, entity } from '@troupe/data'
import { startNode } from '../start-node.ts'

interface Counter {
  add: () => number
}

async function main(): Promise<void> {
  const system = await startNode({ askTimeoutMs: 60_000 })
  const counters = entities(
    system,
    entity(protocol<Counter>('counter'), (ctx) => {
      const state = ctx.state({ count: 0 })
      return { add: () => ++state.count }
    }),
  )
  const Service = protocol<Counter & { members: () => number }>(`service-${system.name}`)
  const service = actor(Service, () => ({
    add: () => counters.get('only').ask('add'),
    members: () => system.members.filter(({ state }) => state === 'up').length,
  }))
  system.register(Service, system.spawn(service))
}

// `startProcesses` must wait for the node although the module does not.
void main()
