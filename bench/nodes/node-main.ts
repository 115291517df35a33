/** One node of the bench `nodes`: `node-main.js DATABASE_URL`, under `startProcesses`. */
import { createSystem, type Link, type Transport } from '@troupe/core'
import { entities, store } from '@troupe/data'
import { postgres } from '@troupe/data/postgres'
import { serveCommands } from '@troupe/test-tools/commands'
import { webSocketTransport } from '@troupe/transport-ws'
import pg from 'pg'
import { type Commands, counterOn, KEYS, Queries } from './work.ts'

const name = process.env.NAME!
const [connectionString] = process.argv.slice(2)
const PATIENT = { timeoutMs: 120_000 }

const queries = new Queries()
let frames = 0
const engine = queries.counted(postgres(new pg.Pool({ connectionString })))
const system = await createSystem({
  name,
  transport: counted(webSocketTransport({ port: 0 })),
  membership: engine.membership,
})
store(system, { engine })
const counters = entities(system, counterOn(name))

const commands: Commands = {
  add: async () => (await Promise.all(KEYS.map((key) => counters.get(key).ask('add', undefined, PATIENT)))).length,
  get: () => Promise.all(KEYS.map((key) => counters.get(key).ask('get', undefined, PATIENT))),
  where: () => Promise.all(KEYS.map((key) => counters.get(key).ask('where', undefined, PATIENT))),
  listed: async () => (await counters.status()).nodes.length,
  async counts() {
    const counts = { frames, queries: queries.queries, rows: queries.rows, links: system.peers.length }
    frames = 0
    queries.reset()
    return counts
  },
}
await serveCommands(commands)

function counted(transport: Transport): Transport {
  const count = (link: Link): Link => {
    const send = link.send.bind(link)
    return Object.assign(link, { send: (frame: Uint8Array) => ++frames > 0 && send(frame) })
  }
  return {
    name: transport.name,
    listen: (accept, runtime) => transport.listen((link) => accept(count(link)), runtime),
    dial: (address, signal) => transport.dial(address, signal).then(count),
    close: () => transport.close(),
  }
}
