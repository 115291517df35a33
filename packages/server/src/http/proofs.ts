/*
 * A proxy or middleware may guard routes by their path, and sees no path inside the body of the shared request. So that request
 * serves a subscription only with a proof that a recent GET of its own URL has reached the handler, for the same caller.
 */

import { createHmac, hash, scryptSync, timingSafeEqual } from 'node:crypto'
import { type ActorSystem, actor, type Extension, extension, type Protocol, protocol, type Ref } from '@troupe/core'
import { networkOf } from '@troupe/core/internal/network'
import { internalsOf } from '@troupe/core/internal/operations'

/** The typed client uses a proof for half of this time. The rest is for its request, and for the skew of clocks. */
const VALID_MS = 60_000
const LABEL = 'troupe proof of a subscription'
/** A node waits this long to hear of the issuer of a proof, and as long for its answer. */
const ISSUER_MS = 3_000
const POLL_MS = 100

/** A node without a secret has a key of its own, and verifies its proofs for the other nodes. */
interface Issuer {
  verify: (claim: { readonly proof: string; readonly subject: string }) => boolean
}
const Issuer: Protocol<Issuer> = protocol<Issuer>('troupe.proofs')

export const subscriptionProofs: Extension<Proofs> = extension('HTTP proofs', (system) => new Proofs(system))

/** A proof is `EXPIRY.ISSUER.HMAC`. The issuer is empty if the key comes from the cluster's secret, and so outlasts the node. */
export class Proofs {
  readonly #system: ActorSystem
  /** The first one signs. */
  readonly #keys: readonly (Uint8Array | string)[]
  readonly #issuer: string = ''

  constructor(system: ActorSystem) {
    const { runtime, isStopping } = internalsOf(system)
    const { requests } = networkOf(system).clients
    const { secrets } = requests!.settings
    this.#system = system
    // Any caller gets proofs, so a slow derivation keeps it from trying weak secrets on them.
    this.#keys = secrets.length > 0 ? secrets.map((secret) => scryptSync(secret, LABEL, 32)) : [runtime.ids.next()]
    if (secrets.length > 0 || isStopping) return
    const issuer = actor(Issuer, () => ({ verify: ({ proof, subject }) => this.#isOwn(proof, subject) }))
    const ref = system.spawn(issuer, { name: 'troupe-proofs' })
    system.register(Issuer, ref)
    this.#issuer = nameOf(ref)
  }

  /** @param subject names the caller and the URL */
  issue(subject: string): string {
    return this.#proofOf(this.#keys[0]!, Math.floor(this.#system.clock.wall()) + VALID_MS, subject)
  }

  /** @param atMs the arrival of the shared request, whose subscriptions may start much later */
  async accepts(proof: string, subject: string, atMs: number): Promise<boolean> {
    const [, expiry, issuer] = /^(\d{1,16})\.([\w-]{0,22})\.[\w-]{43}$/.exec(proof) ?? []
    if (issuer === undefined || atMs >= Number(expiry)) return false
    if (issuer === this.#issuer || issuer === '') return this.#isOwn(proof, subject)
    const ref = await this.#find(issuer)
    // If the issuer is gone, the client gets a new proof.
    return (await ref?.ask('verify', { proof, subject }, { timeoutMs: ISSUER_MS }).catch(() => false)) === true
  }

  /** The registration of an issuer may arrive after its first proof, and this node may still be joining. */
  async #find(issuer: string): Promise<Ref<Issuer> | undefined> {
    const system = this.#system
    for (let waitedMs = 0; ; waitedMs += POLL_MS) {
      const ref = system.findAll(Issuer).find((one) => nameOf(one) === issuer)
      const { isStopping } = internalsOf(system)
      const { missesSeeds } = networkOf(system)
      const isAlone = system.peers.length === 0 && !missesSeeds
      if (ref !== undefined || isAlone || isStopping || waitedMs >= ISSUER_MS) return ref
      await new Promise<void>((resolve) => system.after(POLL_MS, resolve))
    }
  }

  #isOwn(proof: string, subject: string): boolean {
    const given = Buffer.from(proof)
    return this.#keys.some((key) => {
      const expected = Buffer.from(this.#proofOf(key, Number.parseInt(proof, 10), subject))
      return given.length === expected.length && timingSafeEqual(given, expected)
    })
  }

  #proofOf(key: Uint8Array | string, expiresAtMs: number, subject: string): string {
    const code = createHmac('sha256', key).update(`${expiresAtMs} ${subject}`).digest('base64url')
    return `${expiresAtMs}.${this.#issuer}.${code}`
  }
}

/** A digest, which tells a client nothing about the node. */
function nameOf({ id }: Ref<Issuer>): string {
  return hash('sha256', id, 'base64url').slice(0, 22)
}
