import type { RefParts } from '../codec/cbor.ts'
import { InvalidOptionError } from '../host/errors.ts'
import type { AnyRef } from '../kernel/actor/ref.ts'
import type { Revoked } from '../kernel/ask/caller.ts'
import type { Member } from './members.ts'
import type { Peer, RemoteStats } from './peers.ts'
import type { Surroundings } from './receptionist.ts'

/** All that a system knows of other nodes and of clients. The layer `network` implements it. */
export interface Outside extends Surroundings {
  /** The address of this node; an empty string if it does not listen. */
  readonly address: string
  readonly peers: readonly Peer[]
  readonly members: readonly Member[]
  readonly hasTransport: boolean
  connect(address: string, timeoutMs: number): Promise<Peer>
  revoke(caller: Revoked): Promise<void>
  /** A ref to an actor of another node; null without a transport. */
  refTo(parts: RefParts): AnyRef | null
  stats(): RemoteStats | null

  // The steps of a stop, in their order

  /** Waits until the peers have the waiting messages, within time limits of its own. Null if none wait. */
  finishSending(): Promise<unknown> | null
  /** Says goodbye to every peer, and closes the transport. */
  close(): Promise<void>
  stopped(): void
}

/** The outside of a system that runs alone, as in a worker thread. */
export const NO_NETWORK: Outside = {
  address: '',
  peers: [],
  members: [],
  hasTransport: false,
  isolation: 'register one on this system, or set `transport`',
  isReachable: () => true,
  async connect() {
    throw new InvalidOptionError('createSystem', 'transport', 'set to connect to other nodes', undefined)
  },
  revoke: async () => {},
  refTo: () => null,
  stats: () => null,
  finishSending: () => null,
  close: async () => {},
  stopped: () => {},
}
