// The lines of a program for a queue, and their generator.
import type { Random } from '@troupe/core'

/** The duration of each delay, backoff, debounce and timed pause. */
export const DELAY_MS = 6_000
export const ATTEMPTS = 2

/** Each operation with its frequency. */
const WEIGHTS = {
  add: 8,
  'add delayed': 3,
  replace: 2,
  debounce: 2,
  /** A client adds a job with a key, which it may have used before. */
  request: 3,
  cancel: 2,
  remove: 1,
  retry: 1,
  'cancel all': 1,
  'retry all': 1,
  purge: 1,
  pause: 1,
  'pause briefly': 1,
  resume: 2,
  /** These end the attempt that has run longest. */
  complete: 5,
  fail: 3,
  'fail finally': 2,
  postpone: 1,
  'meet a 429': 2,
  wait: 1,
  stop: 1,
  crash: 1,
  /** The node stops, and a script with only some of the options opens the queue. */
  script: 1,
} as const

export type Op = keyof typeof WEIGHTS

export interface Line {
  readonly op: Op
  /** Selects the job of an operation on one job. Its first letter is its group, or `-` for none. */
  readonly name: string
}

export interface Limits {
  readonly concurrency: number
  readonly groupConcurrency: number
}

const PLAIN = ['-1', '-2', '-3', '-4', '-5']
const GROUPED = ['g1', 'g2', 'g3', 'g4', 'h1']
export const KEYS: readonly string[] = ['-key1', '-key2']
const ON_ANY_JOB: readonly Op[] = ['cancel', 'remove', 'retry']
const ADDS: readonly Op[] = ['add', 'add delayed', 'replace', 'debounce']

/** Each program uses a subset of the operations, so that rare ones meet. */
export function drawProgram(random: Random): readonly Line[] {
  const pick = <T>(items: readonly T[]): T => items[random.below(items.length)]!
  const used = (Object.keys(WEIGHTS) as Op[]).filter((op) => op === 'add' || random.below(5) < 3)
  const ops = used.flatMap((op) => Array<Op>(WEIGHTS[op]).fill(op))
  const names = pick([PLAIN, GROUPED, [...PLAIN, ...GROUPED]])
  const nameFor = (op: Op): string => {
    if (op === 'request') return pick(KEYS)
    if (ON_ANY_JOB.includes(op)) return pick([...names, ...KEYS])
    return ADDS.includes(op) ? pick(names) : ''
  }
  return Array.from({ length: 15 + random.below(20) }, () => pick(ops)).map((op) => ({ op, name: nameFor(op) }))
}

export function groupOf(name: string): string | null {
  return name.startsWith('-') ? null : name[0]!
}
