/*
 * A rejected deferred reply may be the application's refusal or a broken database, and its code does not say which. Refusals depend on
 * the request, so all targets return them alike. Failures depend on the target.
 */

/** The ended requests of a period, and the rejections among them. */
export interface Tally {
  ended: number
  rejected: number
}

/** Chance exceeds this log-likelihood ratio less than once in 10⁸ comparisons. A busy balancer makes thousands in a second. */
const MIN_EVIDENCE = 19
/** With enough requests, any small difference is significant. So the odds of a rejection must also differ by this factor. */
const MIN_ODDS_RATIO = 4

/** Whether a target rejects far more often than the others, by a G-test. @param all includes `own` */
export function rejectsUnusually(own: Tally, all: Tally): boolean {
  const others = difference(all, own)
  const isFarMore =
    own.rejected * (others.ended - others.rejected) > MIN_ODDS_RATIO * others.rejected * (own.ended - own.rejected)
  return isFarMore && logLikelihood(own) + logLikelihood(others) - logLikelihood(all) >= MIN_EVIDENCE
}

/** The rejections of one target since its last success. */
export class Streak {
  readonly #minLength: number
  readonly #before: Tally
  /** At most `minLength` keys. A hot key is refused by its own target alone, so it counts once. */
  readonly #keys = new Set<string>()
  #withoutKey = 0
  #length = 0
  #charged = 0

  /** @param all the tally of all targets before the first rejection */
  constructor(minLength: number, all: Tally) {
    this.#minLength = minLength
    this.#before = { ...all }
  }

  /** Adds a rejection, which `all` already includes. @returns the number of rejections that it proves to be failures */
  add(key: string | undefined, all: Tally): number {
    this.#length++
    if (key === undefined) this.#withoutKey++
    else if (this.#keys.size < this.#minLength) this.#keys.add(key)
    if (this.#withoutKey + this.#keys.size < this.#minLength) return 0
    if (!rejectsUnusually({ ended: this.#length, rejected: this.#length }, difference(all, this.#before))) return 0
    const proven = this.#length - this.#charged
    this.#charged = this.#length
    return proven
  }
}

function difference(whole: Tally, part: Tally): Tally {
  return { ended: whole.ended - part.ended, rejected: whole.rejected - part.rejected }
}

function logLikelihood({ ended, rejected }: Tally): number {
  const term = (count: number): number => (count === 0 ? 0 : count * Math.log(count / ended))
  return term(rejected) + term(ended - rejected)
}
