/** One process of the shop, with the settings of its environment. It reports when its store is ready, and whether it has a run. */
import { createServer } from 'node:http'
import { statusParts } from '@troupe/core/internal/operations'
import { startServer } from '../index.ts'
import { Shop } from './shop.ts'

process.on('disconnect', () => process.exit(1))
const shop = new Shop()
const system = await startServer({
  server: createServer(),
  admit: ({ token }) => (token === undefined ? null : { id: token }),
  expose: shop.expose,
  log: false,
})
const { refunds } = shop.join(system)
await refunds.get('none').status({ timeoutMs: 120_000 })
const runs = [...system.extension(statusParts)].find(({ kind, name }) => kind === 'entities' && name === 'refund')!
process.on('message', async (id: string) => process.send!((await runs.keyed!.find(id, 1)).length > 0))
process.send!('ready')
