// A generated function of a workflow, and the lines that drive its run.
import type { Random } from '@troupe/core'

export type Signal = 'yes' | 'no'

export type Statement =
  /** A step with a rich result. */
  | { readonly op: 'read'; readonly seed: number }
  /** A step and its undo ask an entity, both with the id that they get. */
  | { readonly op: 'charge'; readonly cents: number }
  | { readonly op: 'wait'; readonly signal: Signal }
  /** Waits race with each other, and perhaps with a short sleep. */
  | { readonly op: 'race'; readonly signals: readonly Signal[]; readonly hasLimit: boolean; readonly style: RaceStyle }
  /** A step that never ends loses a race. */
  | { readonly op: 'hang' }
  /** Branches of two steps, which the function does not await. */
  | { readonly op: 'leave'; readonly branches: number }
  | { readonly op: 'anew' | 'fail' }

export type RaceStyle = 'race' | 'any' | 'helper' | 'list'

export type Line =
  | {
      readonly op: 'signal'
      readonly signal: Signal
      readonly seed: number
      readonly id: string
      readonly crashes: boolean
    }
  | { readonly op: 'start'; readonly seed: number }
  | { readonly op: 'stop' | 'crash' | 'cancel' }

const STATEMENTS = 8
const LINES = 10

export function drawScript(random: Random): { readonly statements: Statement[]; readonly lines: Line[] } {
  const pick = <const T>(items: readonly T[]): T => items[random.below(items.length)]!
  const signal = (): Signal => pick(['yes', 'no'])
  const race = (): Statement => {
    const signals = pick([['yes'], ['no'], ['yes', 'no']])
    const hasLimit = signals.length === 1 || random.below(2) === 0
    return { op: 'race', signals, hasLimit, style: pick(['race', 'any', 'helper', 'list']) }
  }
  const kinds: readonly (() => Statement)[] = [
    race,
    race,
    race,
    () => ({ op: 'wait', signal: signal() }),
    () => ({ op: 'wait', signal: signal() }),
    () => ({ op: 'read', seed: random.below(100) }),
    () => ({ op: 'charge', cents: 1 + random.below(100) }),
    () => ({ op: 'leave', branches: 1 + random.below(3) }),
    () => ({ op: pick(['hang', 'anew', 'anew']) }),
  ]
  const last = pick<Statement>([{ op: 'fail' }, { op: 'leave', branches: 2 }, { op: 'read', seed: 0 }])
  const line = (): Line => {
    const roll = random.below(20)
    if (roll === 0) return { op: 'cancel' }
    if (roll < 4) return { op: pick(['stop', 'crash']) }
    if (roll < 6) return { op: 'start', seed: random.below(2) }
    const id = `signal ${random.below(LINES)}`
    return { op: 'signal', signal: signal(), seed: random.below(3), id, crashes: random.below(5) === 0 }
  }
  return {
    statements: [...Array.from({ length: STATEMENTS }, () => pick(kinds)()), last],
    lines: Array.from({ length: LINES }, line),
  }
}

export interface Rich {
  readonly first: { count: number }
  readonly second: { count: number }
  readonly prices: Map<unknown, bigint>
  readonly tags: Set<unknown>
  readonly at: Date
}

/** @param isShared whether one object is in two places. A run gets it as two copies, before and after a restart */
export function richValue(seed: number, isShared: boolean): Rich {
  const first = { count: seed }
  return {
    first,
    second: isShared ? first : { ...first },
    prices: new Map([[seed, 2n ** 70n + BigInt(seed)]]),
    tags: new Set([`tag ${seed}`, seed]),
    at: new Date(seed * 86_400_000),
  }
}

/** Changes a value, which must reach no saved copy of it. */
export function used(value: Rich): Rich {
  value.first.count++
  value.prices.set(`price ${value.prices.size}`, 1n)
  value.tags.add(value.tags.size + 0.5)
  value.at.setTime(value.at.getTime() + 1)
  return value
}
