import { TroupeError } from '@troupe/core'

/** A drill has not reached its event, because the cluster does not work without it. */
export class DrillError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.DrillError')
  override readonly name = 'DrillError'
  readonly code = 'DRILL'
  readonly reason: 'not-ready' | 'not-prepared' | 'not-serving'

  constructor(reason: DrillError['reason'], message: string, cause?: unknown) {
    super(message, cause === undefined ? {} : { cause })
    this.reason = reason
  }
}
