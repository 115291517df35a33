import type { Random } from '@troupe/core'

/** A handler awaits a promise job, a service outside the program, or a child. */
export type Wait = 'job' | 'outside' | 'child'

/** How a handler ends. The README of the simulations describes each way. */
export type Ending = (typeof ENDINGS)[number]
const ENDINGS = [
  'return',
  'refuse',
  'throw',
  'relay',
  'pipe',
  'callback',
  'timer',
  'report',
  'stash',
  'forward',
  'forward-to-full',
  'forward-to-stopped',
] as const

/** The payload of an ask. Its handler follows it. */
export interface Request {
  /** Unique in a program. The answer and any error have to contain it. */
  readonly mark: string
  readonly key: string
  readonly waits: readonly Wait[]
  readonly ending: Ending
  /** The time of each wait outside the program. */
  readonly ms: number
}

export type Line =
  | {
      readonly op: 'ask'
      readonly message: 'write' | 'read'
      readonly request: Request
      readonly abortAfterMs: number | null
    }
  | { readonly op: 'burst'; readonly tells: number; readonly bytes: number }
  /** Spawns an actor whose setup opens a connection in `ms`, and stops it meanwhile. */
  | { readonly op: 'connect'; readonly ms: number }
  | { readonly op: 'wait'; readonly ms: number }
  | { readonly op: 'stop'; readonly what: 'actor' | 'system' }

export interface Program {
  /** Whether `read` is in `interleave`. */
  readonly interleaves: boolean
  readonly lines: readonly Line[]
}

const LINES = 24
const KEYS = ['red', 'green', 'blue']
const BURSTS = [
  { tells: 20, bytes: 0 },
  { tells: 1_500, bytes: 0 },
  { tells: 60, bytes: 200_000 },
]

export function pick<const T>(random: Random, items: readonly T[]): T {
  return items[random.below(items.length)]!
}

/** Each program uses a random subset of the endings, so that rare pairs meet. Every other one has a graceful stop among its lines. */
export function drawProgram(random: Random): Program {
  const endings = [pick(random, ENDINGS), ...ENDINGS.filter(() => random.below(3) === 0)]
  const hasAborts = random.below(3) === 0
  const ask = (number: number): Line => ({
    op: 'ask',
    message: pick(random, ['write', 'read']),
    request: {
      mark: `<${number}>`,
      key: pick(random, KEYS),
      waits: Array.from({ length: random.below(3) }, () => pick(random, ['job', 'outside', 'child'])),
      ending: pick(random, endings),
      ms: pick(random, [1, 7, 30]),
    },
    abortAfterMs: hasAborts && random.below(3) === 0 ? pick(random, [0, 10, 60, 150]) : null,
  })
  const lines = Array.from({ length: LINES }, (_, number): Line => {
    return random.below(5) === 0 ? { op: 'wait', ms: pick(random, [1, 20, 100]) } : ask(number)
  })
  const insert = (line: Line): void => void lines.splice(random.below(lines.length + 1), 0, line)
  if (random.below(4) === 0) insert({ op: 'burst', ...pick(random, BURSTS) })
  if (random.below(8) === 0) lines.unshift({ op: 'connect', ms: pick(random, [50, 5_500]) }, { op: 'wait', ms: 1 })
  if (random.below(2) === 0) insert({ op: 'stop', what: pick(random, ['actor', 'system']) })
  return { interleaves: random.below(2) === 0, lines }
}

export function printed({ op, ...fields }: Line): string {
  return `${op} ${JSON.stringify(fields)}`
}
