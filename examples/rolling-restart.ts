/**
 * Rolling restart: five processes restart in turn while they answer 200 requests a second. No request fails.
 *
 * @see docs/guides/processes.md
 * @see docs/operate/update.md
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { type AskError, actor, protocol } from 'troupe'
import { startNode, startProcesses } from 'troupe/server'
import { balancer, LeastConnections } from 'troupe/strategies/balancing'

interface Prices {
  priceOf: (item: string) => number
}
const Prices = protocol<Prices>('prices')
const prices = actor(Prices, () => ({ priceOf: (item) => sleep(3, item.length) }))

/** Runs one of the five. At SIGTERM it announces that it leaves, answers what it has begun, and refuses the rest. */
async function serve(): Promise<void> {
  const system = await startNode({ log: false })
  system.register(Prices, system.spawn(prices))
}

async function restartAll(requests: number, signal: NodeJS.Signals): Promise<void> {
  const cluster = await startProcesses(import.meta.url, 5, { args: ['serve'] })
  const system = await cluster.connect({ name: 'shop', membership: true, log: false })
  await system.ready({ members: 6 })
  // The balancer follows the actors that nodes register, and sends refused requests to another one.
  const shop = system.spawn(balancer({ follow: Prices, strategy: new LeastConnections() }))
  const outcomes = { answered: 0, failed: 0, unknown: 0, 'not-sent': 0 }
  const asked: Promise<number>[] = []
  const asking = (async () => {
    for (const startMs = Date.now(); asked.length < requests; await sleep(startMs + 5 * asked.length - Date.now())) {
      const answer = shop.ask('priceOf', 'tea').then(() => 'answered' as const)
      asked.push(answer.catch((error: AskError) => error.outcome).then((outcome) => ++outcomes[outcome]))
    }
    await Promise.all(asked)
  })()
  let restarts = 0
  for (; asked.length < requests; restarts++) {
    const node = cluster.processes[restarts % cluster.processes.length]!
    await node.kill(signal)
    await node.restart()
  }
  await asking
  console.log(`${requests} requests, ${restarts} restarts by ${signal}:`, outcomes)
  await cluster.stop()
}

const [role, signal = 'SIGTERM'] = process.argv.slice(2)
if (role === 'serve') await serve()
else await restartAll(Number(role ?? 2_000), signal as NodeJS.Signals)
