import type { Runtime } from '../../host/runtime.ts'

/**
 * Sends frames of bytes over ordered links. It does not know actors: core does the greeting, batching, reconnecting and all
 * else that transports share. The test suite `transportContract` of `@troupe/core/testing` checks its promises.
 */
export interface Transport {
  /** Short name for messages and metrics: `memory`, `ws`. */
  readonly name: string
  /**
   * Whether anybody on a network can connect without authentication by the transport. Then `createSystem` needs a `secret`.
   * Default false.
   */
  readonly needsSecret?: boolean
  /** Whether it accepts connections without authentication, if only on loopback. Then `admit` needs a `secret`. Default false. */
  readonly isUnguarded?: boolean
  /**
   * Starts to accept links, if this transport can. Called once, before any `dial`.
   *
   * @param accept gets every link that another side has dialled, before any of its frames; it must not throw
   * @param runtime the only source of time for this transport
   * @param warn writes to the node's log, for connections that the transport refuses itself
   * @returns the address for others to dial; null if this side only dials
   * @throws {AddressInUseError} when another process has the address
   * @throws {ListenError} when it cannot listen for another reason
   */
  listen(accept: (link: Link) => void, runtime: Runtime, warn?: (line: string) => void): Promise<string | null>
  /**
   * Makes a link to `address`.
   *
   * @param signal cancels the attempt; it has no effect once there is a link
   * @throws {DialError} when nothing answers there, when the signal is aborted, or when this transport is closed
   */
  dial(address: string, signal: AbortSignal): Promise<Link>
  /** Closes every link with code `normal`, and frees the address. Later calls do nothing. */
  close(): Promise<void>
}

/**
 * One connection. Frames arrive in order and without gaps, in both directions. When it ends, frames that were sent but not
 * received may be lost. A frame never arrives in part.
 */
export interface Link {
  /** The address, or the host and port, of the other side, for messages. */
  readonly peer: string
  /** Sent bytes that have not left this process. */
  readonly bufferedBytes: number
  /**
   * Bytes received so far, including those of incomplete frames. They tell a slow link from a dead one. Optional, for
   * transports that deliver only complete frames.
   */
  readonly receivedBytes?: number
  /**
   * Whether the sender may reuse the memory of sent frames once `bufferedBytes` is 0. Default false: then bytes of sent frames
   * must never change.
   */
  readonly releasesFrames?: boolean
  /**
   * The unique name of the connection, if that detects changed bytes and ends then. Frames need no checksum in this case. Both
   * ends must see the same name, so that a proxy in between shows. Default: none, and a checksum in each frame.
   */
  readonly sureWire?: string | null
  /**
   * Whether the transport is near its maximum number of links. The remaining ones are for nodes, and clients are refused.
   * Default false.
   */
  readonly isScarce?: boolean
  /** Whether the link ends by itself when the other side does. Silence then never closes it. Default false. */
  readonly endsWithPeer?: boolean
  /** Whether the link was accepted at an address where nodes are refused. Default false. */
  readonly isForClients?: boolean
  /** Returns the HTTP request of an accepted link, for `admit`. Called at most once, so that the link can release it. Optional. */
  takeRequest?(): LinkRequest | null
  /**
   * Sets the handlers. They get earlier frames now, and the end of the link if it has come. Called exactly once. No handler
   * runs inside a call of `open`, `send` or `close`.
   */
  open(handlers: LinkHandlers): void
  /**
   * Sends one frame. An open link accepts it in any case. The bytes must not change afterwards, or not until `bufferedBytes`
   * is 0 if the link {@link releasesFrames}.
   *
   * @returns false if too much is buffered: wait for `drain` before you send more. Each false is followed by `drain` or
   *   `close`. A closed link drops the frame and returns false.
   */
  send(frame: Uint8Array): boolean
  /**
   * Allows the link to send all frames of this turn with one system call, which costs more than a frame. Optional, for
   * transports that would send each frame at once.
   */
  gather?(): void
  /**
   * Limits the memory that a stranger can use: after about so many more received bytes, in complete frames or not, the link
   * ends with code `protocol`. Optional, for transports that deliver only complete frames.
   *
   * @param bytes null removes the limit. A new link has none
   */
  limit?(bytes: number | null): void
  /**
   * Ends the link in order: frames sent before are still delivered. Both sides get `code` and `reason`. The calling side gets
   * no more frames. Does nothing on a link that has ended or is ending.
   */
  close(code: CloseCode, reason: string): void
}

/** The request that has opened a link. */
export interface LinkRequest {
  /** By their names in lower case. */
  readonly headers: Readonly<Record<string, string | undefined>>
  /** The path and the query. */
  readonly url: string
  /** The IP address of the other side, which may be a proxy. */
  readonly address: string
}

/** The handlers of a link. They should not throw: an error in `frame` or `drain` ends the link with code `lost`. */
export interface LinkHandlers {
  /** A frame has arrived. The receiver may keep the bytes. */
  frame(bytes: Uint8Array): void
  /** The link can send again, after a `send` that returned false. */
  drain(): void
  /** The link has ended. Called once, and as the last handler. */
  close(code: CloseCode, reason: string): void
}

/** Why a link ended: `normal` for `close`, `protocol` for a peer that broke the protocol, `lost` for anything else. */
export type CloseCode = 'normal' | 'protocol' | 'lost'
