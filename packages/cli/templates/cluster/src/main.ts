import { hostname } from 'node:os'
import { setTimeout as sleep } from 'node:timers/promises'
import { alwaysRestart, createSystem } from 'troupe'
import { serveConsole } from 'troupe/console'
import { nodeDisk } from 'troupe/node-disk'
import { webSocketTransport } from 'troupe/transport-ws'
import { Desk, deskOf, seatsOf } from './seats.ts'

// README.md lists these settings. The files in `deploy` set them for several machines.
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

const desk = system.spawn(deskOf(seatsOf(system, nodeDisk(DATA_FOLDER))), { name: 'desk' })
system.register(Desk, desk)

// A first request. It fails while most nodes are down, and is safe to repeat.
while (!system.stopped) {
  try {
    await system.ready({ members: quorum, timeoutMs: 30_000 })
    const isReserved = await desk.ask('reserve', { seat: 'row1/a', guest: system.name }, { timeoutMs: 60_000 })
    console.log(`${system.name} ${isReserved ? 'has' : 'did not get'} the seat row1/a`)
    break
  } catch (error) {
    console.log(`waiting for a quorum: ${error}`)
    await sleep(1_000)
  }
}
