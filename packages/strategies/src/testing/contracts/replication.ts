import { is, requireOptions } from '@troupe/core/internal/kernel'
import type { TestRunner } from '@troupe/core/testing'
import type { ReplicationStrategy } from '../../replication/strategy.ts'
import { type Rules, testRules } from './rules.ts'

/** The deployment that a strategy is meant for. */
export interface ReplicationContractOptions {
  /** The number of replicas, including the primary. */
  readonly replicas: number
  /** An acknowledged write must survive the loss of any this many replicas. */
  readonly survives: number
}

/**
 * Tests the rules of a `ReplicationStrategy`.
 *
 * ```ts
 * replicationContract(test, 'majority', () => new Majority(), { replicas: 5, survives: 2 })
 * ```
 * @throws {InvalidOptionError | UnknownOptionError}
 */
export function replicationContract(
  test: TestRunner,
  name: string,
  make: () => ReplicationStrategy,
  options: ReplicationContractOptions,
): void {
  requireOptions('replicationContract', options, { replicas: is.integer(1), survives: is.integer(0) })
  testRules(test, name, RULES, { make, backups: options.replicas - 1, survives: options.survives })
}

interface Subject {
  make(): ReplicationStrategy
  readonly backups: number
  readonly survives: number
}

const RULES: Rules<Subject> = {
  'waits for a whole number of backups, and for no more than there are': ({ make, backups }) => {
    const count = make().acknowledgements(backups)
    return Number.isInteger(count) && count >= 0 && count <= backups
      ? null
      : `it waits for ${count} of ${backups} backups`
  },

  'waits for enough backups to survive the stated losses, at every write': ({ make, backups, survives }) => {
    const strategy = make()
    const fewest = Math.min(...Array.from({ length: 100 }, () => strategy.acknowledgements(backups)))
    return fewest >= survives ? null : `a write is on only ${fewest + 1} replicas, and ${survives} may be lost`
  },

  'states its guarantee': ({ make }) => {
    const { guarantee } = make()
    const missing = (['acknowledged', 'reads', 'losesWhen'] as const).filter((field) => !guarantee?.[field])
    return missing.length === 0 ? null : `its guarantee lacks ${missing.join(', ')}`
  },
}
