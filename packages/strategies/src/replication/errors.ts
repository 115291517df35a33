import { TroupeError } from '@troupe/core'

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
