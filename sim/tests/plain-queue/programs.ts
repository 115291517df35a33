/** Generates programs that a plain queue serves. Their timeouts are chosen later, from the waits in that queue. */
import { type Random, SeededRandom } from '@troupe/core'

/** The types of a program. An actor asks only actors of later types, so mailboxes cannot deadlock. */
export const TYPES = ['front', 'middle', 'back'] as const

/** One ask, and the work of its handler in this order. */
export interface Call {
  readonly type: (typeof TYPES)[number]
  readonly key: number
  readonly name: 'read' | 'write'
  readonly waitMs?: number
  readonly computeMs?: number
  /** The asks of one list are concurrent. */
  readonly asks?: readonly (readonly Call[])[]
}

/** Calls with one timeout. Each starts when its time has come, and fewer than `inFlight` are pending. */
export interface Stream {
  readonly name: string
  readonly calls: readonly Call[]
  readonly startMs?: number
  readonly gapMs?: number
  readonly inFlight?: number
  /** Its timeout is too short for the plain queue, and it may fail. */
  readonly isImpatient?: boolean
}

interface Load {
  readonly streams: readonly Stream[]
  /** The option of the type `front`. */
  readonly maxInFlight?: number
  /** The time by which a rule of docs/overload.md may delay an ask, beyond a plain queue. */
  readonly delayMs?: number
}

export interface Program extends Load {
  readonly shape: string
  readonly hasEntities: boolean
  /** From the callers to the actors; 0 on one node. */
  readonly latencyMs: number
  /** The time of an ordinary handler. */
  readonly costMs: number
}

/** The drawn values that all shapes use. */
interface Sizes {
  readonly random: Random
  readonly costMs: number
  readonly inFlight: number
  /** A time at which a batch has been running for several of its waits. */
  readonly laterMs: number
  /** The work of an ordinary handler, which either waits or computes. */
  work(factor?: number): Pick<Call, 'waitMs' | 'computeMs'>
  batch(callOf: (index: number) => Call): Stream
}

const ROUNDS = 5
const WRITE = { type: 'front', key: 0, name: 'write' } as const
const READ = { ...WRITE, name: 'read' } as const

const SHAPES: Readonly<Record<string, (sizes: Sizes) => Load>> = {
  'health check': ({ batch, work, laterMs, random }) => ({
    streams: [
      batch(() => ({ ...WRITE, ...work() })),
      { name: 'check', calls: [pick(random, READ, WRITE)], startMs: laterMs, isImpatient: true },
    ],
  }),

  'cheap burst': ({ batch, work, laterMs, random }) => ({
    streams: [
      batch(() => ({ ...WRITE, ...work() })),
      { name: 'burst', calls: listOf(60, () => pick(random, READ, WRITE)), startMs: laterMs },
    ],
  }),

  'mixed costs': ({ batch, work, random }) => ({
    streams: [batch(() => ({ ...WRITE, ...work(pick(random, 0, 0.1, 1, 3)) }))],
  }),

  'one slow call': ({ batch, work, inFlight, costMs }) => ({
    streams: [batch((i) => ({ ...WRITE, ...(i === 3 * inFlight ? { waitMs: inFlight * costMs } : work()) }))],
  }),

  chain: ({ batch, work }) => ({
    streams: [
      batch((key) => {
        const back: Call = { ...WRITE, type: 'back', ...work(0.5) }
        return { ...WRITE, key, asks: [[{ ...WRITE, type: 'middle', key, asks: [[back], [back]] }]] }
      }),
    ],
  }),

  'fan-out': ({ batch, costMs, random }) => ({
    streams: [
      batch((key) => ({
        ...WRITE,
        key,
        asks: [listOf(4, (i) => ({ ...READ, type: 'back', key: i, waitMs: costMs }))],
      })),
    ],
    ...pick(random, {}, { maxInFlight: 4 }),
  }),

  'popular key': ({ batch, costMs, inFlight, random }) => {
    const read = { ...READ, computeMs: pick(random, 0, 0.1) }
    return {
      streams: [
        batch((i) => ({ ...WRITE, key: 1 + i, computeMs: costMs })),
        { name: 'reads', calls: listOf(ROUNDS * inFlight, () => read), gapMs: costMs },
      ],
    }
  },

  'shared pool': ({ batch, costMs, random }) => ({
    streams: [batch((i) => ({ ...WRITE, key: pick(random, 0, i, i, i, i, i), waitMs: costMs }))],
    maxInFlight: 2,
  }),

  'idle after parsing': ({ costMs, random }) => {
    const waitMs = 500 + random.below(2_500)
    return {
      streams: [
        { name: 'parses', calls: listOf(8, (key) => ({ ...WRITE, key, waitMs: 20, computeMs: costMs })) },
        { name: 'waits', calls: listOf(100, (key) => ({ ...WRITE, key, waitMs })), startMs: 8 * costMs + 50 },
      ],
      delayMs: 20 + 250,
    }
  },
}

export function programOf(seed: number): Program {
  const random = new SeededRandom(seed)
  const names = Object.keys(SHAPES)
  const shape = names[seed % names.length]!
  const costMs = 10 + random.below(70)
  const inFlight = 4 + random.below(45)
  const field = pick(random, 'waitMs', 'computeMs')
  const load = SHAPES[shape]!({
    random,
    costMs,
    inFlight,
    laterMs: 2.5 * inFlight * costMs,
    work: (factor = 1) => ({ [field]: Math.round(factor * costMs) }),
    batch: (callOf) => ({ name: 'batch', calls: listOf(ROUNDS * inFlight, callOf), inFlight }),
  })
  return { ...load, shape, costMs, hasEntities: random.below(3) === 0, latencyMs: pick(random, 0, 0, 1, 20, 80) }
}

function pick<const T extends readonly unknown[]>(random: Random, ...choices: T): T[number] {
  return choices[random.below(choices.length)]
}

function listOf(length: number, callOf: (index: number) => Call): readonly Call[] {
  return Array.from({ length }, (_, index) => callOf(index))
}
