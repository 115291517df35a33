import { type Scenario, scenario } from 'troupe/testkit'
import { Stock, stock } from '../src/stock.ts'

/** Two clients on other nodes buy from one stock, while connections break and nodes pause. */
export const shop: Scenario = scenario({
  name: 'shop',
  clients: 2,
  durationMs: 10_000,
  faults: { kinds: ['partition', 'pause'] },
  async start(node) {
    const system = await node.createSystem({ seeds: node.others })
    if (node.name !== 'n1') return
    const ref = system.spawn(stock)
    await ref.ask('add', { name: 'tea', count: 5 })
    system.register(Stock, ref)
  },
  async client(client) {
    const found = await client.system.find(Stock, { timeoutMs: 1_000 })
    await client.operation('take', {}, () => found.ask('take', { name: 'tea', count: 1 }))
  },
  invariant({ history }) {
    const sold = history.filter(({ type, value }) => type === 'ok' && value === true).length
    return sold <= 5 ? null : `${sold} of 5 teas were sold`
  },
})
