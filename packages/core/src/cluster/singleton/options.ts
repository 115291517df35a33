import { TroupeError } from '../../host/errors.ts'
import { defined, is, requireOptions } from '../../host/options.ts'
import type { Actor } from '../../kernel/actor/context.ts'
import type { Supervision } from '../../kernel/supervision/supervision.ts'

/** Options of `singleton`. They must be the same on all nodes. */
export interface SingletonOptions<P> {
  /** Names it in the whole cluster: 1 to 64 of A-Z, a-z, 0-9 and `._~-`. */
  readonly name: string
  /**
   * Makes its actor, for each start and restart. `fence` is a safe integer above those of all earlier starts. Send it with each
   * request to a resource, so that the resource can refuse older ones.
   *
   * Tokens keep increasing as long as any member remembers the last token. After a full cluster restart, tokens are derived from
   * the wall clock. If the clock was ahead before the restart, resources reject the first new tokens. Even then, the singleton
   * obtains a valid token within a minute.
   */
  readonly service: (fence: number) => Actor<P>
  /** Only members with this role host it. Others can still send to it. Default: all members host it. */
  readonly role?: string
  /**
   * Decides what happens when it fails. Default: it restarts after each failure; if it cannot start, the oldest remaining member
   * hosts it. If you set a supervision that gives up, the oldest remaining member hosts it then.
   */
  readonly supervise?: Supervision
  /** Maximum of messages that wait on one node while there is no host. Further ones are rejected. Default 1,000,000. */
  readonly bufferMessages?: number
  /** Maximum size of their payloads together, as CBOR, in bytes. Default 128 MiB. */
  readonly bufferBytes?: number
  /** How long a hand-over may take, in ms. Then the messages that it has not handled are lost. Default 4,000. */
  readonly handOverMs?: number
}

/** The options with all defaults. */
export interface SingletonSettings<P> extends Required<Omit<SingletonOptions<P>, 'role' | 'supervise'>> {
  readonly role: string | null
  readonly supervise: Supervision | undefined
}

/** @throws {UnknownOptionError | InvalidOptionError} */
export function checkSingletonOptions<P>(options: SingletonOptions<P>): SingletonSettings<P> {
  requireOptions(
    'singleton',
    options,
    { name: isName, service: is.function },
    {
      role: is.string,
      supervise: is.objectWith('a strategy, such as oneForOne()', 'supervise'),
      bufferMessages: is.integer(0),
      bufferBytes: is.integer(0),
      handOverMs: is.number(1),
    },
  )
  return {
    role: null,
    supervise: undefined,
    bufferMessages: 1_000_000,
    bufferBytes: 128 * 1024 * 1024,
    // Less than the default of `stopPhaseTimeoutMs`, 5,000.
    handOverMs: 4_000,
    ...defined(options),
  }
}

function isName(value: unknown): string | null {
  const isOne = typeof value === 'string' && /^[\w.~-]{1,64}$/.test(value)
  return isOne ? null : '1 to 64 characters of A-Z, a-z, 0-9 and ._~-'
}

/** No node hosts the singleton, and the buffer of this node is full. The message was not sent. */
export class SingletonBufferFullError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.SingletonBufferFullError')
  override readonly name = 'SingletonBufferFullError'
  readonly code = 'SINGLETON_BUFFER_FULL'
  override readonly retryable = true

  constructor(singleton: string) {
    super(`no node currently hosts singleton "${singleton}", and this node's buffer is full; try again later`)
  }
}
