import type { Clock } from '../../host/runtime.ts'
import { DialError } from './link-errors.ts'

/** An address that this node cannot connect to, because one side refuses the certificate of the other. */
export interface CertificateRefusal {
  readonly address: string
  /** The owner of the refused certificate. */
  readonly whose: 'own' | 'remote'
  readonly why: string
}

/** A dial that has failed at a certificate. Programs see a {@link DialError}. */
export class CertificateError extends DialError {
  static override readonly brand: symbol = Symbol.for('troupe.CertificateError')
  declare readonly refusal: CertificateRefusal

  constructor(refusal: CertificateRefusal, options?: ErrorOptions) {
    super(refusal.address, refusal.why, options)
    this.refusal = refusal
  }
}

/** A refusal is forgotten after this time without a dial. A node dials a missing peer at least every 12 s. */
const KEPT_MS = 30_000

interface Entry {
  readonly refusal: CertificateRefusal
  readonly atMs: number
  readonly isRepeated: boolean
}

/** The refusals of this node's dials, for its status. Incoming connections do not count, or any stranger could cause a fault. */
export class CertificateRefusals {
  readonly #clock: Clock
  readonly #entries = new Map<string, Entry>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** A peer that is killed during one handshake looks like one that refuses this node, so only a repeated refusal counts. */
  get current(): readonly CertificateRefusal[] {
    this.#forgetOld()
    return [...this.#entries.values()].filter(({ isRepeated }) => isRepeated).map(({ refusal }) => refusal)
  }

  /** @param error null if the dial has succeeded */
  record(address: string, error: unknown): void {
    if (!(error instanceof CertificateError)) return void this.#entries.delete(address)
    this.#forgetOld()
    const isRepeated = this.#entries.has(address)
    this.#entries.set(address, { refusal: error.refusal, atMs: this.#clock.now(), isRepeated })
  }

  #forgetOld(): void {
    for (const [address, { atMs }] of this.#entries)
      if (this.#clock.now() - atMs > KEPT_MS) this.#entries.delete(address)
  }
}
