import { MAX_MESSAGE_BYTES, PROTOCOL_VERSIONS } from './envelopes.ts'

/**
 * Features of a node beyond its version, up to 31 bits. A link uses the common ones. A bit is never used again for
 * another feature.
 *
 * Every node and client has `sequencing` and `flowControl`, so this version never checks them. Their bits stay set.
 */
export const Feature = {
  /** System messages are numbered, acknowledged, and sent again over the next link. */
  sequencing: 1,
  /** Large messages are sent in pieces, each actor has a window, and there are offers. */
  flowControl: 4,
  /** Frames have no checksum if both sides have the same name for the wire. */
  sureWires: 8,
  /** A failure says whether its error was replied on purpose. */
  repliedErrors: 16,
  /** Between nodes: probes get receipts, and a small message may overtake large ones. */
  metering: 32,
  /** Between nodes: each passes on the packets of the other's tunnels, and accepts tunnels. */
  tunnels: 64,
  /** The receiver of offers reports the room in their mailbox. */
  roomReports: 128,
  /** Between nodes: a node with a blocked actor reports which peers its own offers wait for. */
  waitReports: 256,
  /** A peer that is about to stop may send its waiting messages without credit. */
  finishing: 1024,
  /** The abort of an ask follows it to its receiver. */
  aborts: 2048,
} as const
export type Feature = (typeof Feature)[keyof typeof Feature]

/** Versions of the protocol, both ends included. */
export interface VersionRange {
  readonly min: number
  readonly max: number
}

/** The limits of a node, in bytes. */
export interface WireLimits {
  /** Maximum of one encoded message. */
  readonly messageBytes: number
  /** Maximum of one frame, with all its messages. */
  readonly frameBytes: number
}

/** The versions, features and limits that a node announces. */
export interface Dialect extends WireLimits {
  readonly versions: VersionRange
  /** A bit for each {@link Feature}. */
  readonly features: number
}

/** Smallest limit that a node may announce. */
export const MIN_LIMIT_BYTES: number = 256 * 1024

/**
 * A frame may have this much besides one message of any size, in bytes. A batch is sent when it has grown to half of
 * it.
 */
const BESIDE_BYTES = 128 * 1024

/** The features that links with clients never use. */
export const NODE_FEATURES: number = Feature.metering | Feature.tunnels | Feature.waitReports

/** The dialect of this version. */
export const DIALECT: Dialect = {
  versions: PROTOCOL_VERSIONS,
  features:
    Feature.sequencing |
    Feature.flowControl |
    Feature.sureWires |
    Feature.repliedErrors |
    Feature.roomReports |
    Feature.finishing |
    Feature.aborts |
    NODE_FEATURES,
  messageBytes: MAX_MESSAGE_BYTES,
  frameBytes: MAX_MESSAGE_BYTES + BESIDE_BYTES,
}

/** The highest version that both nodes speak. @returns null if there is none */
export function commonVersion(theirs: VersionRange, ours: VersionRange): number | null {
  const version = Math.min(ours.max, theirs.max)
  return version >= Math.max(ours.min, theirs.min) ? version : null
}

/** The common features. Unknown bits are ignored. */
export function commonFeatures(theirs: { readonly features?: number }, ours: number): number {
  return (theirs.features ?? 0) & ours
}

/** The limits for clients, with their own maximum for messages. */
export function clientLimits({ messageBytes, frameBytes }: WireLimits, clientMessageBytes: number): WireLimits {
  return {
    messageBytes: Math.min(messageBytes, clientMessageBytes),
    frameBytes: Math.min(frameBytes, clientMessageBytes + BESIDE_BYTES),
  }
}

/** The lower limits of the two sides. Absent ones are those of this side. */
export function commonLimits(theirs: Partial<WireLimits>, ours: WireLimits): WireLimits {
  return {
    messageBytes: Math.min(ours.messageBytes, theirs.messageBytes ?? ours.messageBytes),
    frameBytes: Math.min(ours.frameBytes, theirs.frameBytes ?? ours.frameBytes),
  }
}

/** `1`, or `1 to 3`. */
export function versionRange({ min, max }: VersionRange): string {
  return min === max ? String(min) : `${min} to ${max}`
}

/** How much is sent to a peer at once, in bytes. */
export interface Portions {
  /** A batch is sent when it has grown to this size, also in the middle of a turn. */
  readonly batchBytes: number
  /** Larger payloads are sent in pieces. */
  readonly wholeBytes: number
  /** Size of a piece. Each frame has one. */
  readonly pieceBytes: number
}

/** Keeps all frames below 256 KiB. */
export const LARGE_PORTIONS: Portions = { batchBytes: 64 * 1024, wholeBytes: 128 * 1024, pieceBytes: 56 * 1024 }

/**
 * For clients. A page receives a frame only when it is complete, and gives up a server that is silent for 4 s. With
 * these portions a link of 12 kB/s is fast enough.
 */
export const SMALL_PORTIONS: Portions = { batchBytes: 16 * 1024, wholeBytes: 16 * 1024, pieceBytes: 14 * 1024 }
