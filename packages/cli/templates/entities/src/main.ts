import { hostname } from 'node:os'
import { setTimeout as sleep } from 'node:timers/promises'
import { alwaysRestart, createSystem } from 'troupe'
import { serveConsole } from 'troupe/console'
import { entities } from 'troupe/data'
import { nodeDisk } from 'troupe/node-disk'
import { webSocketTransport } from 'troupe/transport-ws'
import { account } from './account.ts'

// README.md lists these settings.
const { PORT = '7001', HOST = '127.0.0.1', ADVERTISE, TROUPE_SECRET } = process.env
const { CONSOLE_PORT = '0', CONSOLE_TOKEN, ALLOW_ACTIONS } = process.env
const { NAME = `${hostname()}-${PORT}`, SEEDS = 'ws://127.0.0.1:7001', DATA_FOLDER = `data/${PORT}` } = process.env
const seeds = SEEDS.match(/[^\s,]+/g) ?? []
const quorum = Math.floor(seeds.length / 2) + 1
const system = await createSystem({
  name: NAME,
  transport: webSocketTransport({ port: Number(PORT), host: HOST, ...(ADVERTISE && { advertise: ADVERTISE }) }),
  seeds,
  ...(TROUPE_SECRET && { secret: TROUPE_SECRET.split(',') }), // the node uses the first one, and accepts all
  membership: { minMembers: quorum }, // so that only one cluster can bootstrap
  supervise: alwaysRestart,
  stopOnSignals: true,
})
const { url } = await serveConsole(system, {
  port: Number(CONSOLE_PORT),
  ...(CONSOLE_TOKEN && { host: '0.0.0.0', token: CONSOLE_TOKEN }),
  allowActions: ALLOW_ACTIONS === 'yes',
})
console.log(`dashboard: ${url}`)

const ada = entities(system, account, { disk: nodeDisk(DATA_FOLDER) }).get('ada')

// A first request. It fails while most nodes are down. With its id it is safe to repeat: ada pays once.
while (!system.stopped) {
  try {
    await system.ready({ members: quorum, timeoutMs: 30_000 })
    await ada.ask('transfer', { to: 'bob', cents: 250 }, { id: `start-${system.uid}`, timeoutMs: 60_000 })
    console.log(`ada has paid bob 250 cents, and has ${await ada.ask('balance')} left`)
    break
  } catch (error) {
    console.log(`waiting for a quorum: ${error}`)
    await sleep(1_000)
  }
}
