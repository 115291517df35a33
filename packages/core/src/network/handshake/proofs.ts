// Unlike those of browsers, these digests are synchronous: a run that waits for the host cannot be replayed.
import { hmac } from '@noble/hashes/hmac.js'
import { sha256 } from '@noble/hashes/sha2.js'
import type { Cbor } from '../../codec/cbor.ts'
import { type Ids, idOf } from '../../host/ids.ts'
import type { VersionRange } from '../wire/dialect.ts'
import { challenge, encodeGreeting, type Proven } from './greeting.ts'

/** The two sides prove different texts, so a proof that is sent back proves nothing. */
const HELLO = 'troupe hello'
const ANSWER = 'troupe answer'

/** Shortest secret, in bytes. */
export const MIN_SECRET_BYTES = 16

/** The secrets that other nodes and clients may prove. */
export interface Secrets {
  /** At least one. This node proves the first one, and accepts all. */
  readonly nodes: readonly Uint8Array[]
  /** Secrets that let in clients only. */
  readonly clients: readonly Uint8Array[]
}

/**
 * Checks the secrets of other nodes and clients, and proves the one of this node. Each side of a link sends a new
 * challenge. A proof is an HMAC-SHA-256 over both challenges and the hello, and for the answer over that too. So it is
 * invalid for other links, other nodes and changed greetings.
 */
export class Guard {
  readonly #secrets: Secrets
  readonly #ids: Ids
  readonly #versions: VersionRange
  readonly #cbor: Cbor

  constructor(secrets: Secrets, ids: Ids, versions: VersionRange, cbor: Cbor) {
    this.#secrets = secrets
    this.#ids = ids
    this.#versions = versions
    this.#cbor = cbor
  }

  dial(): DiallerProofs {
    return new DiallerProofs(this.#secrets.nodes[0]!, this.#challenge())
  }

  /** @param theirs the frame with the dialler's challenge */
  accept(theirs: Uint8Array): AcceptorProofs {
    return new AcceptorProofs(this.#secrets, theirs, this.#challenge())
  }

  #challenge(): Uint8Array {
    return encodeGreeting(this.#cbor, challenge(this.#ids.next(), this.#versions))
  }
}

/**
 * The dialler's proofs for one link. The dialler proves first, so a stranger that dials learns no uid, and gets no
 * proof to try weak secrets on.
 */
export class DiallerProofs {
  /** The first frame. */
  readonly challenge: Uint8Array
  readonly #secret: Uint8Array
  #said: readonly Uint8Array[] = []

  constructor(secret: Uint8Array, challenge: Uint8Array) {
    this.#secret = secret
    this.challenge = challenge
  }

  /**
   * The hello with its proof.
   *
   * @param theirs the frame with the challenge of the other side
   */
  hello(theirs: Uint8Array, hello: Uint8Array): Proven {
    this.#said = [this.challenge, theirs, hello]
    return { troupe: 'proven', greeting: hello, proof: proofOf(this.#secret, HELLO, this.#said) }
  }

  /** Whether the proof of the answer is right. */
  accepts({ greeting, proof }: Proven): boolean {
    return equalInConstantTime(proof, proofOf(this.#secret, ANSWER, [...this.#said, greeting]))
  }
}

/** The acceptor's proofs for one link. */
export class AcceptorProofs {
  /** The frame that answers the dialler's challenge. */
  readonly challenge: Uint8Array
  readonly #secrets: Secrets
  readonly #challenges: readonly Uint8Array[]
  #said: readonly Uint8Array[] = []
  /** The secret that the dialler has proved. */
  #secret: Uint8Array | null = null

  constructor(secrets: Secrets, theirs: Uint8Array, challenge: Uint8Array) {
    this.#secrets = secrets
    this.challenge = challenge
    this.#challenges = [theirs, challenge]
  }

  /** Whether the proof of the hello is right. */
  accepts({ greeting, proof }: Proven): boolean {
    const said = [...this.#challenges, greeting]
    const { nodes, clients } = this.#secrets
    for (const secret of [...nodes, ...clients]) {
      if (this.#secret === null && equalInConstantTime(proof, proofOf(secret, HELLO, said))) this.#secret = secret
    }
    this.#said = said
    return this.#secret !== null
  }

  /** Whether the dialler has proved a secret for clients. Call it after `accepts`. */
  get isClient(): boolean {
    return this.#secret !== null && !this.#secrets.nodes.includes(this.#secret)
  }

  /** The answer with its proof, by the secret that the dialler knows. Call it after `accepts`. */
  answer(answer: Uint8Array): Proven {
    const proof = proofOf(this.#secret ?? this.#secrets.nodes[0]!, ANSWER, [...this.#said, answer])
    return { troupe: 'proven', greeting: answer, proof }
  }
}

/** Puts its length before each part, so that different parts never give the same bytes. */
export function proofOf(secret: Uint8Array, what: string, said: readonly Uint8Array[]): Uint8Array {
  const parts = [new TextEncoder().encode(what), ...said]
  const message = new Uint8Array(parts.reduce((sum, { length }) => sum + 4 + length, 0))
  const view = new DataView(message.buffer)
  let at = 0
  for (const part of parts) {
    view.setUint32(at, part.length)
    message.set(part, at + 4)
    at += 4 + part.length
  }
  return hmac(sha256, secret, message)
}

const utf8 = new TextEncoder()

/**
 * The uid of the client that has `key`. Each ref to an actor of the client contains the uid, and only the servers that
 * it dials get the key. So nobody else with such a ref can claim to be this client.
 */
export function clientUid(key: string): string {
  return idOf(sha256(utf8.encode(key)))
}

/** Compares two byte strings in a time that does not depend on where they differ. Their lengths are not secret. */
export function equalInConstantTime(a: Uint8Array, b: Uint8Array): boolean {
  if (a.length !== b.length) return false
  let difference = 0
  for (let i = 0; i < a.length; i++) difference |= a[i]! ^ b[i]!
  return difference === 0
}

/** Identifies a secret where it must not be stored. It is no valid proof for any link. */
export function digestOfSecret(secret: Uint8Array): string {
  return proofOf(secret, 'troupe digest', []).toHex()
}

/** At most so many aliases are cached; then all are forgotten. */
const MAX_ALIASES = 1_024

/**
 * Makes the aliases that stand for the addresses of nodes towards callers. A client compares them, to tell a restart from another
 * server. An alias is not empty, because a browser would dial its page's own address then.
 *
 * @param secret keeps a caller from trying all private addresses
 */
export function aliasesBy(secret: Uint8Array = new Uint8Array(0)): (address: string) => string {
  const aliases = new Map<string, string>()
  const aliasOf = (address: string): string =>
    `node://${proofOf(secret, `troupe alias ${address}`, []).toHex().slice(0, 8)}`
  return (address) => {
    if (aliases.size > MAX_ALIASES) aliases.clear()
    return address && aliases.getOrInsertComputed(address, aliasOf)
  }
}
