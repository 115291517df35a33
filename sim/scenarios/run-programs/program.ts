import type { Random } from '@troupe/core'

export interface Plan {
  readonly delayMs?: number
  readonly group?: string
}

export type Action = 'signal' | 'cancel' | 'terminate' | 'retry' | 'remove'
/** The outside service works, fails with a passing error, or fails with a final one. */
export type Service = 'up' | 'down' | 'refusing'

export type Line =
  | { readonly op: 'start' | 'replace'; readonly id: string; readonly plan: Plan }
  | { readonly op: Action; readonly id: string }
  | { readonly op: 'each'; readonly action: 'cancel' | 'terminate' | 'retry'; readonly perSecond: number }
  | { readonly op: 'service'; readonly service: Service }
  | { readonly op: 'wait'; readonly ms: number }
  | { readonly op: 'stop' | 'crash'; readonly raisesDeadline: boolean }

export interface Limits {
  readonly runConcurrency?: number
  deadlineMs?: number
}

const LINES = 20

export function drawLimits(random: Random): Limits {
  return {
    ...(random.below(4) > 0 && { runConcurrency: 1 + random.below(2) }),
    ...(random.below(2) === 0 && { deadlineMs: 5_000 + 1_000 * random.below(12) }),
  }
}

/** Each program uses a random subset of the operations, and often stays with one run, so that rare pairs meet. */
export function drawProgram(random: Random): readonly Line[] {
  const pick = <const T>(items: readonly T[]): T => items[random.below(items.length)]!
  let id = 'a'
  const start = (op: 'start' | 'replace'): Line => ({
    op,
    id,
    plan: pick([{}, {}, { group: 'g' }, { delayMs: 6_000 }, { delayMs: 4_000, group: 'g' }]),
  })
  const service = (): Line => ({ op: 'service', service: pick(['up', 'up', 'down', 'refusing']) })
  const kinds: readonly (() => Line)[] = [
    () => start('replace'),
    () => ({ op: 'signal', id }),
    () => ({ op: 'cancel', id }),
    () => ({ op: 'retry', id }),
    () => ({ op: pick(['terminate', 'remove', 'retry']), id }),
    () => ({ op: 'each', action: pick(['cancel', 'terminate', 'retry']), perSecond: pick([3, 200]) }),
    () => ({ op: 'wait', ms: pick([2_000, 8_000]) }),
    () => ({ op: pick(['stop', 'crash']), raisesDeadline: random.below(2) === 0 }),
    service,
  ]
  const chosen = [() => start('start'), ...kinds.filter(() => random.below(3) > 0)]
  const lines = [service()]
  for (id of ['a', 'b', 'c']) lines.push(start('start'))
  while (lines.length < LINES) {
    if (random.below(2) === 0) id = pick(['a', 'b', 'c', 'd'])
    lines.push(pick(chosen)())
  }
  return lines
}

export function printed({ op, ...fields }: Line): string {
  return `${op} ${JSON.stringify(fields)}`
}
