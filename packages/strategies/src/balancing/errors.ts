import { TroupeError } from '@troupe/core'

/** A node has as many requests in service and in its queue as it may. */
export class NodeFullError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.NodeFullError')
  override readonly name = 'NodeFullError'
  readonly code = 'NODE_FULL'
  override readonly retryable = true

  constructor(path: string, maxInFlight: number, maxQueued: number) {
    super(
      `${path} is at capacity, with ${maxInFlight} requests in flight and ${maxQueued} queued; ` +
        'use another node, or try again later',
    )
  }
}

/** A node finishes what it has and takes nothing new. */
export class NodeDrainingError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.NodeDrainingError')
  override readonly name = 'NodeDrainingError'
  readonly code = 'NODE_DRAINING'
  override readonly retryable = true

  constructor(path: string) {
    super(`${path} is draining and accepts no new requests; use another node`)
  }
}

/** A balancer has no target available, and its queue has no room. The request was not sent. */
export class QueueFullError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.QueueFullError')
  override readonly name = 'QueueFullError'
  readonly code = 'QUEUE_FULL'
  override readonly retryable = true

  /** @param held what waits already: `1000 requests`, or bytes of them */
  constructor(path: string, held: string, targets: number) {
    super(`${path}: none of ${targets} targets is available, and the queue is full (${held}); try again later`)
  }
}

/** No target became available while a request waited in a balancer's queue. The request was not sent. */
export class QueueTimeoutError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.QueueTimeoutError')
  override readonly name = 'QueueTimeoutError'
  readonly code = 'QUEUE_TIMEOUT'
  override readonly retryable = true

  constructor(path: string, waitedMs: number, targets: number) {
    super(`${path}: none of ${targets} targets became available within ${Math.round(waitedMs)} ms; try again later`)
  }
}

/** A balancer has stopped, or failed, while a request waited in its queue. The request was not sent. */
export class QueueClosedError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.QueueClosedError')
  override readonly name = 'QueueClosedError'
  readonly code = 'QUEUE_CLOSED'
  override readonly retryable = true

  constructor(path: string) {
    super(`${path} stopped while the request was queued; look up the actor again and resend the request`)
  }
}

/** A router has nobody to hand a message to. It was not sent. */
export class NoRouteesError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.NoRouteesError')
  override readonly name = 'NoRouteesError'
  readonly code = 'NO_ROUTEES'
  override readonly retryable = true

  constructor(path: string) {
    super(`${path} currently has no routees; try again later, or use a balancer, which queues requests`)
  }
}

/** A balancing strategy threw: the balancer goes on, with the next request. The `cause` is what it threw. */
export class StrategyFailedError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.StrategyFailedError')
  override readonly name = 'StrategyFailedError'
  readonly code = 'STRATEGY_FAILED'

  constructor(strategy: string, cause: unknown) {
    super(`the balancing strategy "${strategy}" threw: ${cause}; fix the strategy, or use another one`, { cause })
  }
}

/** A message that begins with `$` is for the balancer, router or node itself, and it knows no such one. */
export class UnknownControlError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.UnknownControlError')
  override readonly name = 'UnknownControlError'
  readonly code = 'UNKNOWN_CONTROL'

  constructor(path: string, name: string) {
    super(`${path} has no control message "${name}"; messages that start with $ are not forwarded`)
  }
}
