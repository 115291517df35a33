import { randomUUID } from 'node:crypto'
import { createAdaptorServer } from '@hono/node-server'
import { serveStatic } from '@hono/node-server/serve-static'
import { Hono } from 'hono'
import { bearerAuth } from 'hono/bearer-auth'
import { type EntityListOptions, entities, type ListedEntity } from 'troupe/data'
import { startServer } from 'troupe/server'
import type { Refund } from '../shared/protocol.ts'
import { callerOf, newCookie, rules } from './access.ts'
import { conversation } from './conversation.ts'
import { model } from './model.ts'

const app = new Hono()
app.use(serveStatic({ root: 'public' }))
// A request reaches this route only if public/main.js is missing.
app.get('/main.js', () => {
  throw new Error('The page is not built. Run "npm run build".')
})

app.put('/api/mine', async (c) => {
  const caller = callerOf(c.req.header('cookie'))
  // A new visitor gets a cookie, and repeats the request with it.
  if (caller === null) return c.body(null, 307, { location: c.req.path, 'set-cookie': newCookie() })
  const mine = await latest({ prefix: `${caller.id}/` })
  return c.json({ visitor: caller.id, conversations: mine })
})

// Without ADMIN_TOKEN, nobody knows the token.
const onlyAdmin = bearerAuth({ token: process.env.ADMIN_TOKEN || randomUUID() })
app.get('/api/admin/:status{[a-z]{1,20}}', onlyAdmin, async (c) => {
  const status = c.req.param('status')
  const found = await latest({ where: { status }, end: c.req.query('before') })
  return c.json(found)
})

// This reads the settings that README.md lists. HTTP requests and WebSockets share one port.
const system = await startServer({
  server: createAdaptorServer(app),
  admit: ({ headers }) => callerOf(headers.cookie),
  expose: [rules],
})
const conversations = entities(system, conversation({ model, refund }))

/** A stand-in for your payment provider. */
async function refund({ order, cents }: Refund, id: string): Promise<void> {
  console.log(`refunded ${JSON.stringify({ order, cents, id })}`)
}

/** Reads the saved states of the last 100 keys in a range. It starts no entity. */
async function latest(range: EntityListOptions): Promise<ListedEntity<unknown>[]> {
  const found: ListedEntity<unknown>[] = []
  for await (const listed of conversations.list({ ...range, reverse: true, limit: 100 })) found.push(listed)
  return found
}
