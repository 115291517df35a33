import { createAdaptorServer } from '@hono/node-server'
import { serveStatic } from '@hono/node-server/serve-static'
import { Hono } from 'hono'
import { bodyLimit } from 'hono/body-limit'
import { entities, keyspace } from 'troupe/data'
import { startServer } from 'troupe/server'
import type { Session } from '../shared/protocol.ts'
import { type IsMember, rules } from './access.ts'
import { room } from './room.ts'
import { callerOf, sessionRoutes } from './sessions.ts'
import { user } from './user.ts'

const app = new Hono()
app.use(bodyLimit({ maxSize: 4_096 }))
app.use(serveStatic({ root: 'public' }))
// A request reaches this route only if public/main.js is missing.
app.get('/main.js', () => {
  throw new Error('The page is not built. Run "npm run build".')
})

// A user knows its rooms, so a rejected message never starts a room.
const isMember: IsMember = (caller, key) => users.get(caller.id).ask('isIn', key)

// This reads the settings that README.md lists. HTTP requests and WebSockets share one port.
const system = await startServer({
  server: createAdaptorServer(app),
  // A browser sends its cookie. A script passes the cookie as its token.
  admit: ({ headers, token }) => callerOf(sessions, headers.cookie ?? token),
  expose: rules(isMember),
})
const sessions = keyspace<Session>(system, 'sessions')
const users = entities(system, user)
entities(system, room)

app.route('/session', sessionRoutes(system, users, sessions))
