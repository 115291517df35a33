/**
 * The payload of a message from another node to a service of the runtime, with the uid of that node. It is a class, so
 * no payload can be mistaken for one.
 */
export class FromPeer {
  readonly uid: string
  readonly payload: unknown

  constructor(uid: string, payload: unknown) {
    this.uid = uid
    this.payload = payload
  }
}

/** Counts over all peers of a node. */
export class Traffic {
  sent = 0
  received = 0
  /** Payloads that are kept once for many clients, in bytes. */
  sharedBytes = 0
}
