import { hostname } from 'node:os'
import { alwaysRestart, createSystem } from 'troupe'
import { serveConsole } from 'troupe/console'
import { Stock, stock } from './stock.ts'

// README.md lists these settings.
const { NAME = `${hostname()}-${process.pid}`, CONSOLE_PORT = '0', CONSOLE_TOKEN, ALLOW_ACTIONS } = process.env
const system = await createSystem({ name: NAME, supervise: alwaysRestart, stopOnSignals: true })
const ref = system.spawn(stock, { name: 'stock' })
system.register(Stock, ref)

const { url } = await serveConsole(system, {
  port: Number(CONSOLE_PORT),
  ...(CONSOLE_TOKEN && { host: '0.0.0.0', token: CONSOLE_TOKEN }),
  allowActions: ALLOW_ACTIONS === 'yes',
})
console.log(`dashboard: ${url}`)
console.log(`teas: ${await ref.ask('add', { name: 'tea', count: 3 })}`)
