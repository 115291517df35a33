import type { Random } from '@troupe/core'
import type { Conditions } from './link-model.ts'
import type { SimulatedLink } from './simulated-link.ts'

/** Kinds of transfers. Each kind has random draws of its own. */
export const Travel = { frame: 0, copy: 1, dial: 2, notice: 3, resume: 4, farewell: 5, drain: 6 } as const
export type Travel = (typeof Travel)[keyof typeof Travel]

/** The faults of a frame, as bits of a number. Most frames have none of them. */
export const Fate = { drop: 1, duplicate: 2, corrupt: 4, reset: 8, delay: 16 } as const

/** One direction between two nodes: its state, and its random draws for a whole run. */
export class Route {
  readonly from: string
  readonly to: string
  conditions: Conditions
  /** Number of frames sent so far, which is the number of the last one. */
  frames = 0
  /** Frames wait. */
  isBlocked = false
  /** Frames take much longer. */
  isClogged = false
  /** The receiving ends of links in this direction. */
  readonly ends: Set<SimulatedLink> = new Set()
  readonly #dice: Dice
  readonly #travels = [0, 0, 0, 0, 0, 0, 0]
  #isCut = false
  #isHeld = false

  /** @param random the route draws from its stream `net:FROM>TO` */
  constructor(from: string, to: string, conditions: Conditions, random: Random) {
    this.from = from
    this.to = to
    this.conditions = conditions
    this.#dice = new Dice(random.stream(`net:${from}>${to}`))
  }

  get isCut(): boolean {
    return this.#isCut
  }

  cut(): void {
    if (this.#isCut) return
    this.#isCut = true
    this.isBlocked = true
    for (const end of this.ends) end.cut()
  }

  restore(): void {
    if (!this.#isCut) return
    this.#isCut = false
    this.isBlocked = this.#isHeld
    // TCP retransmits unacknowledged data some time after the route is restored.
    const delayUs = this.#latencyUs(Travel.resume, this.#next(Travel.resume))
    const waitUs = this.#dice.below(MAX_RESEND_US, Aspect.resend, this.#travels[Travel.resume]!)
    for (const end of this.ends) end.resume(delayUs + waitUs)
  }

  hold(): void {
    this.#isHeld = true
    this.isBlocked = true
  }

  release(): void {
    if (!this.#isHeld) return
    this.#isHeld = false
    this.isBlocked = this.#isCut
    for (const end of this.ends) end.resume(0)
  }

  /** Latency of the n-th frame, in microseconds. */
  frameUs(n: number): number {
    return this.#latencyUs(Travel.frame, n)
  }

  /** Latency of the second copy of the n-th frame. */
  copyUs(n: number): number {
    return this.#latencyUs(Travel.copy, n)
  }

  /** Latency of another transfer, in microseconds. */
  travelUs(travel: Travel): number {
    return this.#latencyUs(travel, this.#next(travel))
  }

  /** Time until the receiving side detects a broken connection. */
  noticeUs(): number {
    const latencyUs = this.travelUs(Travel.notice)
    const n = this.#travels[Travel.notice]!
    return latencyUs + exponential(this.#dice.roll(Aspect.detect, n), this.conditions.detectUs)
  }

  /** Time that the request of a dial takes. */
  dialUs(): number {
    const latencyUs = this.travelUs(Travel.dial)
    const n = this.#travels[Travel.dial]!
    return latencyUs + exponential(this.#dice.roll(Aspect.reconnect, n), this.conditions.reconnectUs)
  }

  /** The random faults of the n-th frame, as a sum of {@link Fate}. */
  fateOf(n: number): number {
    const { isDatagram, corruptPerMillion, lossPerMillion, duplicatePerMillion, resetPerMillion } = this.conditions
    let fate = 0
    if (this.#happens(corruptPerMillion, Aspect.corrupt, n)) fate |= Fate.corrupt
    if (isDatagram) {
      if (this.#happens(lossPerMillion, Aspect.loss, n)) fate |= Fate.drop
      if (this.#happens(duplicatePerMillion, Aspect.duplicate, n)) fate |= Fate.duplicate
    } else if (this.#happens(resetPerMillion, Aspect.reset, n)) fate |= Fate.reset
    return fate
  }

  /** Flips 1 to 3 bits of the n-th frame. */
  corrupt(bytes: Uint8Array, n: number): void {
    const bits = bytes.length * 8
    const flips = 1 + this.#dice.below(3, Aspect.flips, n)
    let bit = 0
    for (let i = 0; i < flips; i++) {
      // Never the same bit twice in a row, which would restore the frame.
      bit =
        i === 0
          ? this.#dice.below(bits, Aspect.flip, n)
          : (bit + 1 + this.#dice.below(bits - 1, Aspect.flip + i, n)) % bits
      bytes[bit >> 3] = bytes[bit >> 3]! ^ (1 << (bit & 7))
    }
  }

  #next(travel: Travel): number {
    this.#travels[travel]!++
    return this.#travels[travel]!
  }

  #latencyUs(travel: Travel, n: number): number {
    const { minUs, spreadUs, tailOneIn, tailMaxUs, clogUs } = this.conditions
    const dice = this.#dice
    const aspect = travel << TRAVEL_BITS
    let us = minUs + exponential(dice.roll(aspect + Aspect.latency, n), spreadUs)
    if (tailOneIn !== 0 && dice.below(tailOneIn, aspect + Aspect.tail, n) === 0)
      us += dice.below(tailMaxUs + 1, aspect + Aspect.tailSize, n)
    if (this.isClogged) us += exponential(dice.roll(aspect + Aspect.clog, n), clogUs)
    return us
  }

  #happens(perMillion: number, aspect: number, n: number): boolean {
    return perMillion !== 0 && this.#dice.below(1_000_000, aspect, n) < perMillion
  }
}

/** TCP retransmits lost data after 0.2 s, and then at growing intervals. */
const MAX_RESEND_US = 200_000

/** The purpose of a draw. Latencies are drawn for each kind of transfer, so they have the first numbers. */
const Aspect = {
  latency: 0,
  tail: 1,
  tailSize: 2,
  clog: 3,
  loss: 64,
  duplicate: 65,
  corrupt: 66,
  reset: 67,
  flips: 68,
  /** Takes the next two numbers as well. */
  flip: 69,
  detect: 72,
  reconnect: 73,
  resend: 74,
} as const
const TRAVEL_BITS = 2

/**
 * Random draws by number. The n-th draw depends on the seed and on n alone. So removing a fault from a run, or changing
 * a model in it, leaves all other draws as they were.
 */
class Dice {
  readonly #first: number
  readonly #second: number

  /** @param random gives two draws as the key */
  constructor(random: Random) {
    this.#first = random.next()
    this.#second = random.next()
  }

  /** Draws 32 bits. They are the same for the same `aspect` and `n`. */
  roll(aspect: number, n: number): number {
    // Two rounds with a key each. With one round, all streams would be parts of the same sequence.
    const mixed = mix(Math.imul(n, 0x9e3779b1) ^ this.#first)
    return mix((mixed + Math.imul(aspect, 0x85ebca77)) ^ this.#second) >>> 0
  }

  /** Draws an integer from 0 to `bound - 1`, evenly but for 1 part in 2^32 / bound. */
  below(bound: number, aspect: number, n: number): number {
    return Math.floor((this.roll(aspect, n) * bound) / 0x100000000)
  }
}

/** The finalizer of MurmurHash3: each input bit changes each output bit half of the time. */
function mix(bits: number): number {
  let hash = Math.imul(bits ^ (bits >>> 16), 0x85ebca6b)
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35)
  return hash ^ (hash >>> 16)
}

/**
 * Makes an exponential draw of 32 even bits: 0 to 7.55 times the mean, rounded down. It uses integers and a table.
 * Logarithms differ between engines in the last bit, which would change a whole run.
 *
 * @param bits 0 to 2^32 - 1, all equally likely
 * @param mean 0 to 2^34
 */
function exponential(bits: number, mean: number): number {
  const slot = bits >>> 24
  const from = QUANTILES[slot]!
  // Interpolates between two entries. All products stay below 2^53, so they are exact.
  const quantile = from + Math.floor(((QUANTILES[slot + 1]! - from) * (bits & 0xffffff)) / 0x1000000)
  return Math.floor((quantile * mean) / ONE)
}

/** The value 1 in the table. */
const ONE = 65_536

/**
 * Entry n is -ln(1 - n / 256). The last one would be infinite. It is 2 above the one before, which gives its slot the
 * right mean.
 */
const QUANTILES: readonly number[] = [
  0, 257, 514, 773, 1032, 1293, 1554, 1817, 2081, 2345, 2611, 2878, 3146, 3415, 3686, 3957, 4230, 4503, 4778, 5054,
  5331, 5609, 5889, 6169, 6451, 6734, 7019, 7304, 7591, 7879, 8169, 8459, 8751, 9044, 9339, 9635, 9932, 10231, 10530,
  10832, 11135, 11439, 11744, 12051, 12360, 12669, 12981, 13294, 13608, 13924, 14241, 14560, 14880, 15202, 15526, 15851,
  16178, 16507, 16837, 17169, 17502, 17837, 18174, 18513, 18854, 19196, 19540, 19886, 20233, 20583, 20934, 21288, 21643,
  22000, 22359, 22720, 23083, 23448, 23815, 24185, 24556, 24929, 25305, 25683, 26063, 26445, 26829, 27216, 27605, 27996,
  28390, 28786, 29184, 29585, 29988, 30394, 30802, 31213, 31627, 32043, 32461, 32883, 33307, 33734, 34164, 34596, 35032,
  35470, 35911, 36356, 36803, 37254, 37707, 38164, 38624, 39087, 39553, 40023, 40496, 40973, 41453, 41937, 42424, 42915,
  43409, 43908, 44410, 44916, 45426, 45940, 46458, 46980, 47507, 48037, 48572, 49112, 49656, 50204, 50757, 51315, 51877,
  52445, 53017, 53595, 54177, 54765, 55358, 55957, 56561, 57170, 57786, 58407, 59034, 59667, 60307, 60952, 61604, 62263,
  62928, 63600, 64280, 64966, 65659, 66360, 67069, 67785, 68509, 69241, 69982, 70731, 71489, 72255, 73031, 73816, 74610,
  75414, 76228, 77053, 77887, 78733, 79590, 80458, 81338, 82229, 83133, 84050, 84979, 85922, 86879, 87850, 88836, 89836,
  90852, 91884, 92933, 93999, 95082, 96183, 97304, 98443, 99603, 100784, 101987, 103212, 104460, 105733, 107030, 108354,
  109706, 111085, 112495, 113935, 115408, 116915, 118457, 120036, 121654, 123314, 125016, 126764, 128559, 130405,
  132305, 134262, 136278, 138359, 140508, 142730, 145029, 147413, 149886, 152457, 155132, 157921, 160834, 163883,
  167080, 170442, 173985, 177731, 181704, 185934, 190455, 195312, 200558, 206260, 212507, 219411, 227130, 235882,
  245984, 257933, 272557, 291410, 317983, 363409, 494481,
]
