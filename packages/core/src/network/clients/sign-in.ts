import type { Caller } from '../../kernel/ask/caller.ts'
import { clientUid } from '../handshake/proofs.ts'
import type { Visitor } from './admission.ts'

/** The credential of a client, and the caller that `admit` has named for it. */
export interface SignIn {
  readonly id: string
  readonly session: string | undefined
  /** A hash, because the credential is a secret and may be large. */
  readonly credential: string
}

export function signInOf({ id, session }: Caller, { token, headers }: Visitor): SignIn {
  return { id, session, credential: clientUid(JSON.stringify(token ?? [headers.cookie, headers.authorization])) }
}

/** Names a caller to one client without revealing its id. All servers compute the same. @param key the key of the client */
export function callerHashOf(key: string, { id }: Caller): string {
  return clientUid(JSON.stringify([key, id]))
}

/** Maximum of remembered clients; then the oldest is forgotten. */
const MAX_REVOKED = 10_000

/** The clients whose session was revoked, by their own uid. Each is refused until it signs in again, even if `admit` accepts it. */
export class RevokedClients {
  readonly #revoked = new Map<string, { readonly signIn: SignIn; wasRefused: boolean }>()

  add(uid: string, signIn: SignIn): void {
    this.#revoked.set(uid, { signIn, wasRefused: false })
    if (this.#revoked.size > MAX_REVOKED) this.#revoked.delete(this.#revoked.keys().next().value!)
  }

  has(uid: string): boolean {
    return this.#revoked.has(uid)
  }

  /** `admit` has refused the client. Its credential was invalid then, so the next one that `admit` accepts is a new sign-in. */
  signedOut(uid: string): void {
    this.#revoked.delete(uid)
  }

  /** Decides on a client that `admit` has accepted. The first attempt is always refused, which ends the client's subscriptions. */
  refuses(uid: string, signIn: SignIn): boolean {
    const revoked = this.#revoked.get(uid)
    if (revoked === undefined) return false
    if (revoked.wasRefused && !isSame(revoked.signIn, signIn)) {
      this.#revoked.delete(uid)
      return false
    }
    revoked.wasRefused = true
    return true
  }
}

function isSame(revoked: SignIn, { id, session, credential }: SignIn): boolean {
  if (id !== revoked.id) return false
  return credential === revoked.credential || (session !== undefined && session === revoked.session)
}
