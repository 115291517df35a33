import { TroupeError } from '../host/errors.ts'

/** The thread of an actor has crashed, has run out of memory, or could not load its module. */
export class ThreadExitedError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.ThreadExitedError')
  override readonly name = 'ThreadExitedError'
  readonly code = 'THREAD_EXITED'

  constructor(path: string, why: string, options?: ErrorOptions) {
    super(`the thread of ${path} has exited: ${why}`, options)
  }
}
