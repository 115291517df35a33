import { hash, randomBytes, type ScryptOptions, scrypt } from 'node:crypto'
import { promisify } from 'node:util'
import { Hono } from 'hono'
import type { ActorSystem } from 'troupe'
import type { Entities, Keyspace } from 'troupe/data'
import { z } from 'zod'
import type { Password, Session, User } from '../shared/protocol.ts'
import { UserName } from './access.ts'

const SESSION_MS = 30 * 86_400_000

/** One of the settings that OWASP's Password Storage Cheat Sheet recommends. A change invalidates the stored hashes. */
const SCRYPT_COST: ScryptOptions = { N: 2 ** 14, p: 5 }

const Credentials = z.object({
  name: UserName,
  password: z.string().min(8).max(200),
  isNew: z.stringbool(),
})

/** @returns null without a valid cookie */
export async function callerOf(sessions: Keyspace<Session>, cookies = ''): Promise<Session | null> {
  const token = /(?:^|; )session=(\w+)/.exec(cookies)?.[1]
  if (token === undefined) return null
  const row = await sessions.get(hash('sha256', token))
  return row?.value ?? null
}

/** The routes of `/session`: GET names the user, PUT signs in, and DELETE signs out. */
export function sessionRoutes(system: ActorSystem, users: Entities<User>, sessions: Keyspace<Session>): Hono {
  const routes = new Hono()

  routes.get('/', async (c) => {
    const caller = await callerOf(sessions, c.req.header('cookie'))
    return c.json(caller?.id ?? null)
  })

  routes.put('/', async (c) => {
    const form = new URLSearchParams(await c.req.text())
    const credentials = Credentials.safeParse(Object.fromEntries(form))
    if (!credentials.success) return c.text('invalid', 400)
    const { name, password, isNew } = credentials.data

    // The route computes the slow hash, so that the user's entity stays free for other messages.
    const user = users.get(name)
    const salt = (await user.ask('salt')) ?? randomBytes(16)
    const verdict = await user.ask('signIn', { password: await hashed(password, salt), isNew })
    if (verdict !== 'ok') return c.text(verdict, 403)

    const token = await startSession(sessions, name)
    const secure = c.req.header('origin')?.startsWith('https:') ? '; Secure' : ''
    c.header('set-cookie', `session=${token}; Max-Age=${SESSION_MS / 1_000}; HttpOnly; SameSite=Strict${secure}`)
    return c.text('ok')
  })

  routes.delete('/', async (c) => {
    const caller = await callerOf(sessions, c.req.header('cookie'))
    if (caller !== null) {
      await sessions.delete(caller.session)
      // This closes the session's open connections on all nodes.
      await system.revoke({ session: caller.session })
    }
    c.header('set-cookie', 'session=; Max-Age=0')
    return c.text('ok')
  })

  return routes
}

/** @returns the token for the cookie. The keyspace stores only its hash, so a backup lets nobody sign in */
async function startSession(sessions: Keyspace<Session>, name: string): Promise<string> {
  const token = randomBytes(32).toString('hex')
  const session = hash('sha256', token)
  const expiresAtMs = Date.now() + SESSION_MS
  await sessions.put(session, { id: name, session, expiresAtMs }, { ttlMs: SESSION_MS })
  return token
}

async function hashed(password: string, salt: Uint8Array): Promise<Password> {
  const derive = promisify<string, Uint8Array, number, ScryptOptions, Buffer>(scrypt)
  const derived = await derive(password.normalize(), salt, 32, SCRYPT_COST)
  return { salt, hash: derived }
}
