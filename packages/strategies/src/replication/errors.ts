import { TroupeError } from '@troupe/core'

/** A write was sent to a backup. It was not handled. */
export class NotPrimaryError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.NotPrimaryError')
  override readonly name = 'NotPrimaryError'
  readonly code = 'NOT_PRIMARY'
  override readonly retryable = true

  constructor(path: string, epoch: number) {
    super(`${path} is not the primary in epoch ${epoch}; ask the current primary, or appoint one`)
  }
}

/** Too few backups have a write. */
export class NotReplicatedError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.NotReplicatedError')
  override readonly name = 'NotReplicatedError'
  readonly code = 'NOT_REPLICATED'
  override readonly retryable: boolean
  /** `not-sent`: nothing was done. `unknown`: the primary keeps sending the write, so it may be applied later. */
  readonly outcome: 'not-sent' | 'unknown'

  constructor(strategy: string, needed: number, backups: number, outcome: 'not-sent' | 'unknown', why: string) {
    const effect = outcome === 'unknown' ? 'the write may still take effect' : 'nothing was changed'
    super(`${needed} of ${backups} backups must acknowledge a write (${strategy}), but ${why}; ${effect}`)
    this.outcome = outcome
    this.retryable = outcome === 'not-sent'
  }
}

/** No replica was appointed, because too few answered, or because acknowledged writes could have been erased. */
export class NotAppointedError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.NotAppointedError')
  override readonly name = 'NotAppointedError'
  readonly code = 'NOT_APPOINTED'
  override readonly retryable = true

  constructor(epoch: number, answered: number, minimum: number, why: string, options?: ErrorOptions) {
    const tooFew = `${answered} replicas answered, but ${minimum} are required${why === '' ? '' : ` (${why})`}`
    super(`cannot appoint a primary for epoch ${epoch}: ${answered < minimum ? tooFew : why}`, options)
  }
}

/** The file of a replica is damaged, and not by a crash. It was not changed. */
export class EntriesDamagedError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.EntriesDamagedError')
  override readonly name = 'EntriesDamagedError'
  readonly code = 'ENTRIES_DAMAGED'
  readonly file: string

  constructor(file: string, at: number) {
    super(
      `the replica file "${file}" is corrupt at byte ${at}: ` +
        'the replica may have lost acknowledged writes, so do not restart it; ' +
        'see ENTRIES_DAMAGED in docs/errors.md',
    )
    this.file = file
  }
}
