import { TroupeError, withoutSecrets } from '../../host/errors.ts'

/** `dial` was called before `listen`, which gives the transport its runtime. */
export class NotListeningError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.NotListeningError')
  override readonly name = 'NotListeningError'
  readonly code = 'NOT_LISTENING'

  constructor(transport: string) {
    super(`${transport}: call listen before dial`)
  }
}

/** The two sides share no protocol version. */
export class ProtocolMismatchError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.ProtocolMismatchError')
  override readonly name = 'ProtocolMismatchError'
  readonly code = 'PROTOCOL_MISMATCH'

  constructor(ours: string, theirs: string, peer: string) {
    super(`${peer} speaks protocol ${theirs}, this node speaks ${ours}; upgrade the older side first`)
  }
}

/** The peer refused the connection. */
export class RefusedError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.RefusedError')
  override readonly name = 'RefusedError'
  readonly code = 'REFUSED'
  declare readonly reason: string

  constructor(peer: string, reason: string, message: string) {
    super(`${peer} refused the connection (${reason}): ${message}`)
    this.reason = reason
  }
}

/** Another process listens on the address. */
export class AddressInUseError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.AddressInUseError')
  override readonly name = 'AddressInUseError'
  readonly code = 'ADDRESS_IN_USE'

  /** @param options `wayOut` for an address without a port */
  constructor(address: string, options?: ErrorOptions & { readonly wayOut?: string }) {
    const wayOut = options?.wayOut ?? 'choose another port, or 0 for any free one'
    super(`${address} is in use by another process; ${wayOut}`, options)
  }
}

/** A transport cannot listen on an address, for another reason than that it is in use. */
export class ListenError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.ListenError')
  override readonly name = 'ListenError'
  readonly code = 'LISTEN_FAILED'

  constructor(address: string, why: string, options?: ErrorOptions) {
    super(`cannot listen on ${address}: ${why}`, options)
  }
}

/** A node without a secret would accept connections from anybody on a network. */
export class OpenListenerError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.OpenListenerError')
  override readonly name = 'OpenListenerError'
  readonly code = 'OPEN_LISTENER'

  constructor(system: string, transport: string) {
    const ways = 'pass a secret to createSystem, or require client certificates'
    super(`${system}: the ${transport} transport would accept strangers as nodes; ${ways} (or set insecure: true)`)
  }
}

/** Connecting to an address failed. */
export class DialError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.DialError')
  override readonly name = 'DialError'
  readonly code = 'DIAL_FAILED'
  declare readonly retryable: boolean

  /** @param options `retryable: false` for an invalid address. Default true */
  constructor(address: string, why: string, options?: ErrorOptions & { readonly retryable?: boolean }) {
    super(`cannot connect to ${withoutSecrets(address)}: ${why}`, options)
    this.retryable = options?.retryable ?? true
  }
}
