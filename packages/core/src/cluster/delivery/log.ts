import { TroupeError } from '../../host/errors.ts'

/**
 * Keeps the state of a producer over its restarts. Each producer needs its own log. The producer does not wait for a call
 * before it makes the next one: carry them out in order. If one throws or rejects, the producer fails.
 */
export interface DeliveryLog<T> {
  /** Called when the producer starts. */
  load(): Logged<T> | Promise<Logged<T>>
  /** `session` identifies the log from now on. It is new, or a consumer has more than it; then its messages and numbers stay. */
  begin(session: string): void | Promise<void>
  /** The producer has accepted a message. It is sent once this is done. */
  append(seq: number, value: T): void | Promise<void>
  /** All messages up to and including `seq` are confirmed, and can be deleted. */
  confirmed(seq: number): void | Promise<void>
  /** The producer stops or restarts. After that only `load` is called, of this log or another one for the same messages. */
  close?(): void | Promise<void>
}

/** The content of a log. */
export interface Logged<T> {
  /** Null for a new log. */
  readonly session: string | null
  /** The number of the last accepted message; 0 before the first. */
  readonly last: number
  /** The messages that are not confirmed, in order. The last one has the number `last`. */
  readonly unconfirmed: readonly T[]
}

/** A log whose calls return at once. */
export interface MemoryDeliveryLog<T> extends DeliveryLog<T> {
  load(): Logged<T>
  begin(session: string): void
  append(seq: number, value: T): void
  confirmed(seq: number): void
}

/** A log in memory. It survives a restart of the producer by its supervision, but not a restart of the node. */
export function memoryDeliveryLog<T>(): MemoryDeliveryLog<T> {
  let session: string | null = null
  let last = 0
  const unconfirmed: T[] = []
  return {
    load: () => ({ session, last, unconfirmed: [...unconfirmed] }),
    begin: (name) => {
      session = name
    },
    append: (seq, value) => {
      last = seq
      unconfirmed.push(value)
    },
    confirmed: (seq) => {
      unconfirmed.splice(0, unconfirmed.length - (last - seq))
    },
  }
}

/** A log is damaged where it was durable, so accepted messages may be lost. The file is unchanged. */
export class DeliveryLogDamagedError extends TroupeError {
  static override readonly brand: symbol = Symbol.for('troupe.DeliveryLogDamagedError')
  override readonly name = 'DeliveryLogDamagedError'
  readonly code = 'DELIVERY_LOG_DAMAGED'
  readonly file: string
  readonly #unconfirmed: readonly unknown[]

  /** @param at where the damage begins, in bytes */
  constructor(file: string, at: number, unconfirmed: readonly unknown[]) {
    super(
      `the delivery log "${file}" is corrupt at byte ${at}; ` +
        `restore the file from a backup, or rename it and resend the ${unconfirmed.length} readable messages ` +
        `in \`unconfirmed\``,
    )
    this.file = file
    this.#unconfirmed = unconfirmed
  }

  /** The readable messages that are not known to be confirmed, in order. A getter, so that loggers do not print them. */
  get unconfirmed(): readonly unknown[] {
    return this.#unconfirmed
  }
}
