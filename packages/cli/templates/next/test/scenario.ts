import { entitiesOf, store } from 'troupe/data'
import { entities } from 'troupe/data/client'
import { type Checker, operations, type Scenario, scenario } from 'troupe/testkit'
import { workflowsOf } from 'troupe/workflows'
import { workflows } from 'troupe/workflows/client'
import { joinServices } from '../src/services.ts'
import { Subscriptions } from '../src/subscription.ts'
import { Tenants } from '../src/tenant.ts'

/** The mail provider, which outlives the crashes of the nodes: the recipient of each mail, by its idempotency key. */
const sentMails = () => new Map<string, string>()

/** Each acknowledged payment has upgraded its team, and has one receipt. */
const paidOnce: Checker = {
  name: 'one upgrade and one receipt',
  check(history) {
    const all = operations(history)
    for (const { key } of all.filter(({ f, outcome }) => f === 'pay' && outcome === 'ok')) {
      const audit = all.find((one) => one.f === 'audit' && one.key === key)?.output
      if (audit === undefined) return { verdict: 'unknown', message: 'the run ended before the audit' }
      if (audit !== 'pro with 1 receipts') return { verdict: 'illegal', message: `${key} is ${audit}`, conflict: [] }
    }
    return { verdict: 'ok' }
  },
}

/** New teams pay, and each webhook arrives twice, while nodes crash and the network is partitioned. */
export const payments: Scenario = scenario({
  name: 'payments',
  clients: 2,
  realClients: true,
  durationMs: 8_000,
  thinkMs: 1_000,
  convergeMs: 90_000,
  faults: { kinds: ['crash', 'partition'], meanGapMs: 1_500, afterMs: 2_000 },
  network: { minLatencyMs: 1, meanLatencyMs: 5 },
  async start(node) {
    const system = await node.createSystem({
      seeds: node.others,
      membership: true,
      // The clients stand in for the routes of Next.js, so they may do more than pages.
      expose: [entitiesOf(Tenants, { messages: ['enter'] }), workflowsOf(Subscriptions, { start: true })],
    })
    store(system, { disk: node.disk })
    joinServices(system, async ({ to }, id) => void node.outside(sentMails).set(id, to))
  },
  async client(client) {
    const team = `team-${client.unique()}`
    const enter = () => entities(client.system, Tenants).get(team).ask('enter', `${team}@example.org`)
    if (!(await client.operation('enter', { key: team }, enter))) return
    const payment = { team, cents: 900, paidMs: client.system.clock.wall() }
    const pay = () => workflows(client.system, Subscriptions).start(`payment-of-${team}`, payment)
    await client.operation('pay', { key: team }, pay)
    await client.operation('pay', { key: team }, pay)
  },
  async settle(cluster) {
    // The mails of a crashed worker wait until their lease has ended.
    await cluster.sleep(45_000)
    const node = [...cluster.nodes.values()][0]!
    for (const { f, key } of operations(cluster.history)) {
      if (f !== 'enter') continue
      await cluster.operation('audit', { key: String(key), read: true }, async () => {
        const { plan } = await entities(node.system, Tenants).get(String(key)).ask('board')
        const receipts = [...node.outside(sentMails).values()].filter((to) => to === `${key}@example.org`)
        return `${plan} with ${receipts.length} receipts`
      })
    }
  },
  checkers: [paidOnce],
})
