// The peers of a node, as users of a system see them. The layer `network` maintains them.

/** Another node, as it introduced itself. */
export interface Peer {
  /** Identity of the present run. A restarted node is another peer, and so is a client that returns after it was marked as down. */
  readonly uid: string
  readonly name: string
  /** Where it listens. Empty if it only dials. */
  readonly address: string
  /** Set for a client, which reaches only the actors that it was given a ref of. Absent for a node. */
  readonly role?: 'client'
  /** In `system.peers`: the name of the member that passes on the messages, because the direct link is broken. Otherwise absent. */
  readonly via?: string
}

/**
 * The uid under which a system comes back after it was marked as down. Refs with the earlier uid stay dead, so it inherits no
 * messages. A node takes this uid itself. A client keeps its own, and only the server that it returns to uses this one.
 *
 * @param number is never used twice for one system
 */
export function returnedUid(firstUid: string, number: number): string {
  return `${firstUid}~${number}`
}

/** The uid with which a system started: the inverse of {@link returnedUid}. It identifies the system's actors and memory. */
export function firstUidOf(uid: string): string {
  const end = uid.indexOf('~')
  return end < 0 ? uid : uid.slice(0, end)
}

/** Events of connections with other nodes. */
export type PeerEvent =
  /** The peer is connected, for the first time or again. */
  | { readonly type: 'peer-up'; readonly peer: Peer }
  /** The connection is lost. It may come back within `disconnectGraceMs`. */
  | { readonly type: 'peer-lost'; readonly peer: Peer; readonly why: string }
  /** Two members of an engine's table have closed their idle connection, without a loss. The next message opens it again. */
  | { readonly type: 'peer-idle'; readonly peer: Peer }
  /** This run of the peer is down, and its watchers were notified. Two nodes stay disconnected until one of them rejoins. */
  | {
      readonly type: 'peer-down'
      readonly peer: Peer
      readonly reason: 'node-down' | 'node-restarted' | 'left'
      /** Describes the consequence if a node without `membership` has marked another as down, which may still be running. */
      readonly advice?: string
    }
  /**
   * Too many system messages wait for the peer, or for its acknowledgement. It counts as down from here on, because
   * they would fill the memory of this node.
   */
  | { readonly type: 'system-backlog'; readonly peer: Peer; readonly messages: number }
  /** Either side has rejected a connection. */
  | { readonly type: 'link-refused'; readonly peer: string; readonly code: string; readonly message: string }
  /** A link was closed because of malformed bytes. Other links are not affected. */
  | { readonly type: 'link-broken'; readonly peer: string; readonly message: string }

/** Counts of user messages between this node and others, without answers and system messages. */
export interface RemoteStats {
  /** Messages given to a connection. The receiver does not count those that were lost with it. */
  readonly sent: number
  /** Messages received from other nodes, whatever became of them. */
  readonly received: number
  /** Messages that wait for a connection, for a full link, or for actors that do not keep up. */
  readonly queued: number
  /** Bytes of their payloads. */
  readonly queuedBytes: number
}
