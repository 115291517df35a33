import { entities, entitiesOf, memoryEngine, store } from 'troupe/data'
import { type Scenario, scenario } from 'troupe/testkit'
import { Account, account } from '../src/account.ts'
import { bank } from './scenario.ts'

/** The same clients, faults and checks, with an engine in memory in the place of PostgreSQL. */
export const bankOnEngine: Scenario = scenario({
  ...bank,
  async start(node) {
    const engine = node.outside(memoryEngine) // shared by all nodes, and survives their crashes
    const system = await node.createSystem({
      membership: engine.membership,
      expose: [entitiesOf(Account, { messages: ['transfer'] })],
    })
    store(system, { engine })
    entities(system, account)
  },
})
