import { InvalidOptionError, type Random } from '@troupe/core'

/** @throws {InvalidOptionError} at construction, because the first pick would fail otherwise */
export function checkedRandom(strategy: string, random: Random): Random {
  if (typeof Object(random).below === 'function') return random
  throw new InvalidOptionError(strategy, 'random', `provided, as in (random) => new ${strategy}(random)`, random)
}
