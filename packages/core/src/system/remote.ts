import type { AnyRef } from '../actor/ref.ts'
import type { RefParts } from '../codec/cbor.ts'
import type { Peer, RemoteStats } from '../remoting/peers/peer.ts'
import type { CertificateRefusal } from '../transport/certificate-refusals.ts'
import type { Member } from './members.ts'

/** The connections of a node, and its membership. */
export interface Remote {
  readonly peers: readonly Peer[]
  readonly members: readonly Member[]
  /** Whether the node `uid` is connected or is dialled on demand, and its members do not miss it. */
  isReachable(uid: string): boolean
  /** Why the last attempt to connect has failed; null after a success. */
  readonly lastFailure: string | null
  readonly certificateRefusals: readonly CertificateRefusal[]
  readonly lagMs: number
  linkTrouble(uid?: string): string | null
  declareDown(uid: string): void
  lacksRoomReports(uid: string): boolean
  stats(): RemoteStats
  stakeChanged(): void
  refTo(parts: RefParts): AnyRef
  connect(address: string, timeoutMs: number): Promise<Peer>
  /** Says goodbye to every peer and closes the transport. */
  close(): Promise<void>
}
