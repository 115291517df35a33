import { alwaysRestart, createSystem } from 'troupe'
import { serveConsole } from 'troupe/console'
import { entities, entitiesOf } from 'troupe/data'
import { nodeDisk } from 'troupe/node-disk'
import { webSocketTransport } from 'troupe/transport-ws'
import { Account, account } from './account.ts'

const { PORT = '7001', SEEDS = 'ws://127.0.0.1:7001', CONSOLE_PORT = '0' } = process.env
const seeds = SEEDS.split(',')
const system = await createSystem({
  name: process.env.NAME ?? `node-${PORT}`,
  transport: webSocketTransport({ port: Number(PORT) }),
  seeds,
  membership: { minMembers: Math.floor(seeds.length / 2) + 1 }, // so that nodes which start apart begin one cluster
  expose: [entitiesOf(Account)], // clients may send any message of an account: admit only your own, by `clientSecret`
  supervise: alwaysRestart,
  stopOnSignals: true,
  exitWhenDown: true,
})
const { url } = await serveConsole(system, { port: Number(CONSOLE_PORT) })
console.log(`dashboard: ${url}`)

const ada = entities(system, account, { disk: nodeDisk(`data/${PORT}`) }).get('ada')
await ada.ask('transfer', { to: 'bob', cents: 250 }, { timeoutMs: 60_000 })
console.log(`ada has paid bob 250 cents, and has ${await ada.ask('balance')} left`)
