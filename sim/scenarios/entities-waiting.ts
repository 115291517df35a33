import { type Scenario, scenario } from '@troupe/testkit'
import { withTrueStatus } from '../shared/checks/true-status.ts'
import { settleWaitingWork, startWaitingWork, useWaitingWork } from '../shared/workloads/waiting-work.ts'
import { entitiesFor } from './entities.ts'

/** Work can be moved once it has waited for 10 s under one claim. */
const base = entitiesFor(40_000)

/**
 * The scenario `entities` with all its faults, and with work that waits for a handler, which an operator moves to the dead letters.
 * Each durable message is handled once and in order, or becomes a dead letter.
 */
export const entitiesWaiting: Scenario = withTrueStatus(
  scenario({
    ...base,
    name: 'entities-waiting',
    thinkMs: 400,
    async start(node) {
      await base.start(node)
      startWaitingWork(node)
    },
    client: async (client) => (client.random.below(3) === 0 ? useWaitingWork(client) : base.client!(client)),
    async settle(cluster) {
      await base.settle!(cluster)
      await settleWaitingWork(cluster)
    },
  }),
  180_000,
)
