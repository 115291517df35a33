/** One member of the bench failover: `STRATEGY INDEX PORTS`. Its name is its index. */
import { setTimeout as sleep } from 'node:timers/promises'
import { createSystem } from '@troupe/core'
import { Asynchronous, Majority, PrimaryBackup, replicaGroup, Synchronous } from '@troupe/strategies/replication'
import { webSocketTransport } from '@troupe/transport-ws'

/** `primary` waits until all replicas are current. */
export type Command = 'primary' | 'write'
export type StrategyName = 'majority' | 'primary-backup' | 'synchronous' | 'asynchronous'

const STRATEGIES = [new Majority(), new PrimaryBackup(), new Synchronous(), new Asynchronous()]

const [strategyName, name, list] = process.argv.slice(2) as [StrategyName, string, string]
process.on('disconnect', () => process.exit(1))
const ports = list.split(',').map(Number)
const transport = webSocketTransport({ host: '127.0.0.1', port: ports[Number(name)]! })
const seeds = ports.map((port) => `ws://127.0.0.1:${port}`)
const system = await createSystem({ name, transport, seeds, membership: true, log: false })
const counter = (count = 0) => ({
  apply: (step: number): number => (count += step),
  snapshot: (): number => count,
  restore(saved: unknown): void {
    count = Number(saved)
  },
})
const group = replicaGroup(system, 'count', counter, {
  strategy: STRATEGIES.find((one) => one.name === strategyName)!,
  inMemory: true,
})
process.on('message', async (command: Command) =>
  process.send!(await (command === 'write' ? group.ask('write', 1) : primary())),
)
process.send!('ready')

async function primary(): Promise<number> {
  for (; ; await sleep(50)) {
    const { primary, replicas } = await group.ask('status')
    if (primary !== null && replicas.filter(({ state }) => state === 'current').length === ports.length)
      return Number(primary)
  }
}
