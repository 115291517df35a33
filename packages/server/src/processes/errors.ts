import { TroupeError } from '@troupe/core'

/** How much of the output the message quotes, in characters. */
const QUOTED_LENGTH = 2_000

/** `ended`: the process has exited. `timeout`: a wait has exceeded `timeoutMs`. `refused`: the call is not possible in this state. */
export type ProcessFailure = 'ended' | 'timeout' | 'refused'

/** A process of {@link startProcesses} has ended or has timed out while a call waited for it. */
export class ProcessError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.ProcessError')
  override readonly name = 'ProcessError'
  readonly code = 'PROCESS_FAILED'
  /** The name of the process. */
  readonly process: string
  readonly reason: ProcessFailure
  readonly output: string

  constructor(process: string, reason: ProcessFailure, why: string, output = '') {
    const quoted = output === '' ? 'it has printed nothing' : `its output ends with:\n${output.slice(-QUOTED_LENGTH)}`
    super(`process ${process} ${why}; ${quoted}`)
    this.process = process
    this.reason = reason
    this.output = output
  }
}
