import type { Cbor } from '../../codec/cbor.ts'
import { MalformedFrameError } from '../../host/errors.ts'
import type { Peer } from '../../system/peers.ts'
import { ProtocolMismatchError } from '../transport/link-errors.ts'
import {
  commonFeatures,
  commonLimits,
  commonVersion,
  type Dialect,
  Feature,
  MIN_LIMIT_BYTES,
  type VersionRange,
  versionRange,
  type WireLimits,
} from '../wire/dialect.ts'
import { seal, unseal } from '../wire/seal.ts'
import { MemberRules } from './member-rules.ts'

/** The first frame of each side, if nodes have secrets. The proofs of a link cover both challenges. */
export interface Challenge {
  readonly troupe: 'challenge'
  readonly min: number
  readonly max: number
  /** Never used before. */
  readonly nonce: string
}

/** A greeting with a proof of the secret. It is decoded only if the proof is right. */
export interface Proven {
  readonly troupe: 'proven'
  /** The frame that a node without a secret would send. */
  readonly greeting: Uint8Array
  readonly proof: Uint8Array
}

/** Introduces the dialler. It is the first frame without a secret. */
export interface Hello {
  readonly troupe: 'hello'
  readonly min: number
  readonly max: number
  /** A bit for each `Feature`. Absent: none. */
  readonly features?: number
  /** The largest message that it accepts, in bytes. Absent: the limit of the other side. */
  readonly messageBytes?: number
  /** The largest frame that it accepts, in bytes. Absent: the limit of the other side. */
  readonly frameBytes?: number
  readonly cluster: string
  readonly name: string
  readonly uid: string
  readonly address: string
  /** Set for a client. */
  readonly role?: 'client'
  /** Set for a client: the key of its uid. */
  readonly key?: string
  /** The credential of a client, for `admit`. */
  readonly token?: string
  /**
   * For a client: the uid of the server at this address if the client has marked it as down, and otherwise empty.
   *
   * Between nodes: the uid of the node at this address if that has to rejoin. Otherwise it is empty, or absent if the dialler cannot yield.
   */
  readonly down?: string
  /** The `callerHash` of the last welcome from this address. If `admit` names another one, the client is refused, and omits it. */
  readonly callerHash?: string
  /** Set by a node that dials a node that it knows: the address that this one advertises. A stale name may lead to another. */
  readonly seeks?: string
  /** Set for a member: the settings that all members must have in common, as a text. */
  readonly rules?: string
  /** Set for a member that works with any `minMembers` in those rules. */
  readonly anyMinMembers?: true
  /** Set if the link needs no checksums: the dialler's name of its wire. */
  readonly wire?: string
  /** Number of links to this peer that the dialler knows. It tells a lost link from two simultaneous dials. */
  readonly epoch: number
}

/** The answer that opens the link. */
export interface Welcome {
  readonly troupe: 'welcome'
  readonly version: number
  /** A bit for each common feature. Absent: none. */
  readonly features?: number
  /** As in a hello. */
  readonly messageBytes?: number
  readonly frameBytes?: number
  readonly name: string
  readonly uid: string
  readonly address: string
  /** Set for a client. */
  readonly role?: 'client'
  /**
   * Sent to nodes: the settings that members must have in common, as a text. Empty without membership. Absent: unknown.
   */
  readonly rules?: string
  /** Set for a client that starts a session. It drops what it has from an earlier session with this run of the node. */
  readonly isNew?: true
  /** Set for a client that was marked as down before: its uid on this node. A change means `isNew`, whose welcome may be lost. */
  readonly session?: string
  /** Set for a client with a caller: a hash of the caller's id. */
  readonly callerHash?: string
  /** Sent to nodes by a node that can yield in a `Reconciliation`: the number of its other connected nodes. */
  readonly peerCount?: number
  /** Sent with `peerCount`: the number of its connected clients. */
  readonly clientCount?: number
  /** Number of this link between the two nodes, one more than either knew. */
  readonly epoch: number
}

/** Messages of refusals with the code `secret`, on either side. */
export const OTHER_SECRET = 'the two nodes do not have the same secret'
export const ONE_SECRET = 'only one of the two nodes has a secret'

/** Why a hello was rejected. */
export type RefusalCode =
  /** The sides have no common version of the wire protocol. */
  | 'protocol'
  /** The nodes belong to different clusters. */
  | 'cluster'
  /** The members have different rules. */
  | 'membership'
  /** This run of the dialler counts as down for good, or a client has returned as another caller. */
  | 'quarantined'
  /** There is a link already, or one is being made the other way. */
  | 'duplicate'
  /** The node dialled itself. */
  | 'self'
  /** The dialler seeks a node with another address. */
  | 'misdirected'
  /** Both nodes claim the same address, and would replace each other again and again. */
  | 'address'
  /** The node is stopping. */
  | 'stopping'
  /** The client has not proved its uid. */
  | 'identity'
  /**
   * The other side has not proved a secret of this cluster, or is a node with a secret for clients. Or only one side
   * has a secret.
   */
  | 'secret'
  /** `admit` has refused the client, or its session was revoked. */
  | 'denied'
  /** A node has dialled an address for clients. */
  | 'role'
  /** Too many links were being introduced, and this one was closed. Or there is no room for more clients, or `admit` has failed. */
  | 'busy'

/** The answer that ends the link. */
export interface Refusal {
  readonly troupe: 'refusal'
  readonly code: RefusalCode
  readonly message: string
  /** Uid of the node that refuses. It finds a peer that is connected under another address. Empty without a proof. */
  readonly uid: string
  /** As in a welcome, with the code `quarantined`. */
  readonly peerCount?: number
  readonly clientCount?: number
  /** Set by a member, with the code `quarantined`. */
  readonly rules?: string
  readonly min: number
  readonly max: number
}

export type Greeting = Challenge | Proven | Hello | Welcome | Refusal

/** Maximum size of a greeting, in bytes. */
export const MAX_GREETING_BYTES: number = 64 * 1024

export function encodeGreeting(cbor: Cbor, greeting: Greeting): Uint8Array {
  return seal(cbor, greeting, greeting.troupe)
}

/** @throws {MalformedFrameError} for anything but a greeting */
export function decodeGreeting(cbor: Cbor, frame: Uint8Array): Greeting {
  if (frame.length > MAX_GREETING_BYTES)
    throw new MalformedFrameError(`a handshake message of ${frame.length} bytes is too large`)
  const greeting = unseal(cbor, frame, () => {
    throw new MalformedFrameError('a ref is not allowed in a handshake')
  })
  if (typeof greeting !== 'object' || greeting === null || !('troupe' in greeting))
    throw new MalformedFrameError('expected a handshake message')
  const fields = typeof greeting.troupe === 'string' ? FIELDS.get(greeting.troupe) : undefined
  if (fields === undefined) throw new MalformedFrameError('unknown handshake message')
  for (const field in fields) {
    const check = fields[field]!
    if (!check(Reflect.get(greeting, field))) throw new MalformedFrameError(`invalid handshake field "${field}"`)
  }
  return greeting as Greeting
}

/** Maximum length of a text in a greeting, in characters. Texts are kept and logged. */
const MAX_TEXT = 1_024

type Check = (value: unknown) => boolean

const text: Check = (value) => typeof value === 'string' && value.length <= MAX_TEXT
const identity: Check = (value) => text(value) && value !== ''
/** A refusal may repeat other texts, so it may be longer. */
const words: Check = (value) => typeof value === 'string'
const textOrNone: Check = (value) => value === undefined || text(value)
/** Absent for a node. */
const roleOrNone: Check = (value) => value === undefined || value === 'client'
const count: Check = (value) => Number.isSafeInteger(value) && (value as number) >= 0
const countOrNone: Check = (value) => value === undefined || count(value)
/** Every node accepts at least this much. */
const limit: Check = (value) => value === undefined || (count(value) && (value as number) >= MIN_LIMIT_BYTES)
const nonce: Check = (value) => typeof value === 'string' && value.length >= 16 && value.length <= 64
const bytes: Check = (value) => value instanceof Uint8Array

const FIELDS: ReadonlyMap<string, Readonly<Record<string, Check>>> = new Map<string, Record<string, Check>>([
  ['challenge', { min: count, max: count, nonce }],
  ['proven', { greeting: bytes, proof: bytes }],
  [
    'hello',
    {
      min: count,
      max: count,
      features: countOrNone,
      messageBytes: limit,
      frameBytes: limit,
      cluster: text,
      name: text,
      uid: identity,
      address: text,
      role: roleOrNone,
      key: textOrNone,
      token: (value) => value === undefined || words(value),
      down: textOrNone,
      seeks: textOrNone,
      callerHash: textOrNone,
      rules: textOrNone,
      anyMinMembers: (value) => value === undefined || value === true,
      wire: textOrNone,
      epoch: count,
    },
  ],
  [
    'welcome',
    {
      version: count,
      features: countOrNone,
      messageBytes: limit,
      frameBytes: limit,
      name: text,
      uid: identity,
      address: text,
      role: roleOrNone,
      rules: textOrNone,
      isNew: (value) => value === undefined || value === true,
      session: textOrNone,
      callerHash: textOrNone,
      peerCount: countOrNone,
      clientCount: countOrNone,
      epoch: count,
    },
  ],
  // Nodes of all versions must understand these fields. The others are for nodes with a common version.
  [
    'refusal',
    {
      code: text,
      message: words,
      rules: textOrNone,
      peerCount: countOrNone,
      clientCount: countOrNone,
      min: count,
      max: count,
    },
  ],
])

/** @param versions the versions of the node that refuses */
export function refusal(uid: string, code: RefusalCode, message: string, { min, max }: VersionRange): Refusal {
  return { troupe: 'refusal', code, message, uid, min, max }
}

/** The error for a greeting at the wrong time. */
export function misplaced({ troupe }: Greeting, due: string): MalformedFrameError {
  return new MalformedFrameError(`expected ${due}, but received the handshake message "${troupe}"`)
}

export function challenge(nonce: string, { min, max }: VersionRange): Challenge {
  return { troupe: 'challenge', min, max, nonce }
}

type Identity = Pick<Peer, 'name' | 'uid' | 'address'>

/** The settings that a node announces in its hello. */
export interface AnnouncedSettings {
  readonly cluster: string
  /** How other nodes treat this one: a client reaches only what it was given. */
  readonly role: 'node' | 'client'
  /** The key that the uid of a client is made of; null for a node. */
  readonly clientKey: string | null
  /** Settings that all members must have in common, as a text; null for a node that is no member. */
  readonly rules: string | null
  /** Whether this member works with any `minMembers` in the rules of others. */
  readonly anyMinMembers?: boolean
  /** Versions, features and limits that this node announces. */
  readonly dialect: Dialect
}

/** Introduces this node to others, and checks their versions. */
export class Introductions {
  readonly dialect: Dialect
  readonly rules: MemberRules
  /** Its address is known once it listens. */
  readonly #node: Identity
  readonly #settings: AnnouncedSettings

  constructor(node: Identity, settings: AnnouncedSettings) {
    this.#node = node
    this.#settings = settings
    this.dialect = settings.dialect
    this.rules = new MemberRules(settings.rules, settings.anyMinMembers === true)
  }

  /** This node as others see it. A client has no address, because only it makes its links. */
  get self(): Peer {
    const { name, uid, address } = this.#node
    return this.#settings.role === 'client' ? { name, uid, address: '', role: 'client' } : { name, uid, address }
  }

  /**
   * @param epoch number of links to the other side that this node knows
   * @param sureWire this side's name of the wire; null if frames need a checksum
   */
  hello(epoch: number, sureWire: string | null, token?: string): Hello {
    const { versions, features, messageBytes, frameBytes } = this.dialect
    const { min, max } = versions
    const speaks = { min, max, features, messageBytes, frameBytes }
    const { cluster, clientKey } = this.#settings
    const key = clientKey === null ? {} : { key: clientKey, ...(token !== undefined && { token }) }
    const rules = this.rules.announced
    const wire = sureWire === null ? {} : { wire: sureWire }
    return { troupe: 'hello', ...speaks, cluster, ...this.self, ...key, ...rules, ...wire, epoch }
  }

  /** Whether both nodes speak the version of a welcome. */
  understands({ version }: Welcome): boolean {
    return commonVersion({ min: version, max: version }, this.dialect.versions) !== null
  }

  mismatch(theirs: VersionRange, address: string): ProtocolMismatchError {
    return new ProtocolMismatchError(versionRange(this.dialect.versions), versionRange(theirs), address)
  }
}

/** @param address where the peer is reached, whatever it says */
export function peerOf({ uid, name, role }: Hello | Welcome, address: string): Peer {
  return role === undefined ? { uid, name, address } : { uid, name, address, role }
}

/** Identifies a link between two nodes. Both sides know the same. */
export interface LinkNumber {
  readonly epoch: number
  /** Uid of the node that dialled. */
  readonly dialler: string
}

/** The terms of a link, which both sides have agreed on. */
export interface LinkTerms extends LinkNumber, WireLimits {
  /** A bit for each common feature. */
  readonly features: number
}

/** Removes features from a hello that this link does not allow. @param sureWire this side's name of the wire */
export function helloOver(sureWire: string | null, hello: Hello): Hello {
  // If the two sides name different wires, there is a proxy between them, which may damage frames.
  if (hello.wire !== undefined && hello.wire === sureWire) return hello
  return { ...hello, features: (hello.features ?? 0) & ~Feature.sureWires }
}

/** @param theirs the greeting of the other side */
export function linkTerms(theirs: Hello | Welcome, ours: Dialect, { epoch, dialler }: LinkNumber): LinkTerms {
  // A message above the limit fails at its sender. A client must not cause that with a low limit: it loses its link
  // instead.
  const { messageBytes, frameBytes } = theirs.role === 'client' ? ours : commonLimits(theirs, ours)
  return { epoch, dialler, features: commonFeatures(theirs, ours.features), messageBytes, frameBytes }
}
