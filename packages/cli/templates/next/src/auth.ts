// Better Auth (better-auth.com) creates and checks the sign-in links, the sessions and their cookies.
import { hash, randomBytes } from 'node:crypto'
import { type BetterAuthOptions, betterAuth } from 'better-auth'
import { APIError, isAPIError } from 'better-auth/api'
import { magicLink } from 'better-auth/plugins/magic-link'
import type { ActorSystem } from 'troupe'
import { type Keyspace, keyspace } from 'troupe/data'
import type { Account, Session } from './access.ts'
import { expiringStore, userStore } from './auth-store.ts'
import { linkTo, origin } from './mail.ts'
import type { Services } from './services.ts'

const LINK_MINUTES = 15
const SESSION_DAYS = 30

type Stores = Pick<BetterAuthOptions, 'database' | 'secondaryStorage'>

function configure(system: ActorSystem, { mails }: Services, stores: Stores, secret: string) {
  return betterAuth({
    baseURL: origin(),
    secret,
    ...stores,
    session: {
      expiresIn: SESSION_DAYS * 86_400,
      // `admit` cannot renew a cookie.
      disableSessionRefresh: true,
      // Only the server sets the team, after it has checked the membership.
      additionalFields: { team: { type: 'string', required: false, input: false } },
    },
    plugins: [
      magicLink({
        expiresIn: LINK_MINUTES * 60,
        storeToken: 'hashed',
        async sendMagicLink({ email, token, metadata }) {
          const team = String(metadata?.team)
          const text = `Open ${linkTo('/sign-in/confirm', { token, team })} within ${LINK_MINUTES} minutes.`
          // The id limits the mails to an address to one in each minute.
          const id = `sign-in/${hash('sha256', email)}/${Math.floor(system.clock.wall() / 60_000)}`
          await mails.add({ to: email, subject: `Sign in to ${team}`, text }, { id }).catch((error) => {
            throw error.code === 'IDEMPOTENCY_KEY_REUSED' ? new APIError('TOO_MANY_REQUESTS') : error
          })
        },
      }),
    ],
  })
}

/** Signs users in to their teams. Each method takes the headers of the visitor's request. */
export class Sessions {
  readonly #system: ActorSystem
  readonly #services: Services
  readonly #stores: Stores
  readonly #secrets: Keyspace<string>
  #configured: ReturnType<typeof configure> | undefined

  constructor(system: ActorSystem, services: Services) {
    this.#system = system
    this.#services = services
    this.#stores = { database: userStore(system), secondaryStorage: expiringStore(system) }
    this.#secrets = keyspace(system, 'auth-secret', { shards: 1 })
  }

  /** @returns false if this address has got a link within this minute */
  async sendLink({ email, team }: Account, headers: Headers): Promise<boolean> {
    const { api } = await this.#auth()
    try {
      await api.signInMagicLink({ body: { email, metadata: { team } }, headers })
      return true
    } catch (error) {
      if (isAPIError(error) && error.status === 'TOO_MANY_REQUESTS') return false
      throw error
    }
  }

  /** Uses up the token of a link. @returns the headers with the session's cookie, or the reason for a refusal */
  async start(token: string, team: string, headers: Headers): Promise<Headers | 'expired' | 'stranger'> {
    const { api, $context } = await this.#auth()
    const verified = await api.magicLinkVerify({ query: { token }, headers, returnHeaders: true }).catch((error) => {
      // Better Auth answers an invalid token with a redirect.
      if (isAPIError(error) && error.status === 'FOUND') return null
      throw error
    })
    if (verified === null) return 'expired'
    const { user, session } = verified.response
    const { internalAdapter } = await $context
    if (!(await this.#services.tenants.get(team).ask('enter', user.email))) {
      await internalAdapter.deleteSession(session.token)
      return 'stranger'
    }
    await internalAdapter.updateSession(session.token, { team })
    return verified.headers
  }

  /** @returns null without a valid session */
  async of(headers: Headers): Promise<Session | null> {
    const { api } = await this.#auth()
    const found = await api.getSession({ headers })
    if (!found?.session.team) return null
    const { id, team, expiresAt } = found.session
    return { id: found.user.email, team, session: id, expiresAtMs: expiresAt.getTime() }
  }

  /** @returns the headers that delete the cookie */
  async end(headers: Headers): Promise<Headers> {
    const { api } = await this.#auth()
    const current = await this.of(headers)
    const signedOut = await api.signOut({ headers, returnHeaders: true })
    // This ends the session's event streams on all nodes.
    if (current !== null) await this.#system.revoke({ session: current.session })
    return signedOut.headers
  }

  /** The first request configures Better Auth, because a stored secret is readable only once the cluster is up. */
  async #auth() {
    this.#configured ??= configure(this.#system, this.#services, this.#stores, await this.#secret())
    return this.#configured
  }

  /** The key that signs the cookies. Without the setting, the first node generates one for all. */
  async #secret(): Promise<string> {
    if (process.env.BETTER_AUTH_SECRET) return process.env.BETTER_AUTH_SECRET
    return (await this.#secrets.update('cookies', (secret) => secret ?? randomBytes(32).toString('hex')))!
  }
}
