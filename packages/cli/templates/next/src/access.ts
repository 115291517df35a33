import { hash, randomBytes } from 'node:crypto'
import type { ActorSystem, Caller, Exposure } from 'troupe'
import { entitiesOf, type Keyspace, keyspace } from 'troupe/data'
import { z } from 'zod'
import { Tenants } from './tenant.ts'

export const SESSION_MS = 30 * 86_400_000
const LINK_MS = 15 * 60_000

export const Email = z.string().trim().toLowerCase().pipe(z.email().max(254))
export const TeamName = z.string().regex(/^[a-z0-9][a-z0-9-]{0,39}$/)

export interface Account {
  email: string
  team: string
}

/** The caller of a request. Its `id` is the user's email address. */
export type Session = Caller & { team: string; session: string; expiresAtMs: number }

/** Pages can send only these messages, and only to the team of their session. */
export const rules: Exposure = entitiesOf(Tenants, {
  // A schema checks the payload. `true` accepts any payload.
  messages: {
    board: true,
    add: z.string().trim().min(1).max(200),
    setDone: z.object({ id: z.int(), isDone: z.boolean() }),
    remove: z.int(),
    invite: Email,
  },
  allow: (caller, key) => key === (caller as Session).team,
})

export function isAdmin({ id }: Session): boolean {
  return (process.env.ADMINS ?? '').split(',').some((email) => email.trim().toLowerCase() === id)
}

/** Sign-in links and sessions. The keyspaces store only the hashes of their tokens. */
export class Sessions {
  readonly #system: ActorSystem
  readonly #links: Keyspace<Account>
  readonly #sessions: Keyspace<Session>

  constructor(system: ActorSystem) {
    this.#system = system
    this.#links = keyspace(system, 'links')
    this.#sessions = keyspace(system, 'sessions')
  }

  /** @returns the token for a link, which proves that its holder gets the account's mail */
  async createLink(account: Account): Promise<string> {
    const token = newToken()
    await this.#links.put(keyOf(token), account, { ttlMs: LINK_MS })
    return token
  }

  /** @returns null if the link has expired or was used */
  async redeemLink(token: string): Promise<Account | null> {
    const link = await this.#links.get(keyOf(token))
    // Only one request can delete the row, so concurrent requests cannot both use the link.
    const isFirst = link !== undefined && (await this.#links.delete(keyOf(token)))
    return isFirst ? link.value : null
  }

  /** @returns the token for the cookie */
  async start({ email, team }: Account): Promise<string> {
    const token = newToken()
    const session = keyOf(token)
    const expiresAtMs = this.#system.clock.wall() + SESSION_MS
    await this.#sessions.put(session, { id: email, team, session, expiresAtMs }, { ttlMs: SESSION_MS })
    return token
  }

  /** @param cookies the `Cookie` header. @returns null without a valid session */
  async of(cookies: string | null | undefined): Promise<Session | null> {
    const token = /(?:^|; )session=(\w+)/.exec(cookies ?? '')?.[1]
    if (token === undefined) return null
    return (await this.#sessions.get(keyOf(token)))?.value ?? null
  }

  async end({ session }: Session): Promise<void> {
    await this.#sessions.delete(session)
    // This ends the session's event streams on all nodes.
    await this.#system.revoke({ session })
  }
}

function newToken(): string {
  return randomBytes(32).toString('hex')
}

function keyOf(token: string): string {
  return hash('sha256', token)
}
