/** `drill.ts FROM TO` prints the misses of a drill of the same program, as JSON. */
import { appearInConsole } from 'troupe/console'
import { store } from 'troupe/data'
import { drill, type SimulatedNode } from 'troupe/testkit'
import { DELAY_MS, type Shop, shop } from './shop.ts'

const [from, to] = process.argv.slice(2).map(Number)
const keys = new Map<string, Set<string>>()

const report = await drill<Shop & { readonly node: SimulatedNode }>('rollback', {
  async start(node) {
    const options = { seeds: node.others, membership: true, stopOnSignals: true, log: false } as const
    const system = await node.createSystem(options)
    store(system, { disk: node.disk })
    appearInConsole(system)
    const charge = (order: string, key: string): void => void keys.set(order, new Set(keys.get(order)).add(key))
    return { ...shop(system, node.version === '2' ? to! : from!, charge), node }
  },
  perSecond: 2,
  request: (app, index) => app.order(index),
  async countLost(app, answered) {
    await new Promise<void>((resolve) => app.node.system.after(2 * DELAY_MS, resolve))
    return (await app.unfinished(answered)).length + answered.filter((id) => keys.get(String(id))?.size !== 1).length
  },
})
console.log(JSON.stringify(report.overBudget))
