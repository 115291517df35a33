import { workScenario } from '../shared/checks/aftermath.ts'
import { agree } from '../shared/checks/members.ts'
import { BAD_LINKS, SITE } from '../shared/faults/network.ts'
import { auditCheckouts, LAWS, startCheckouts, useCheckouts, VERSIONS } from '../shared/workloads/checkouts.ts'

/**
 * Workflows on the embedded store or the engine in memory: crashes inside steps and undos, other faults, changed code, rollbacks, bugs, limits, deadlines and terminations. Each run
 * ends, and its effects agree with its outcome (laws W1 to W6, and W9).
 */
export const workflows = workScenario({
  name: 'workflows',
  nodes: { min: 1, max: 4 },
  clients: 2,
  durationMs: 12_000,
  thinkMs: 400,
  faults: {
    // No 'clock' faults: sleeps use the wall clock, and the ledger measures them by the true time.
    kinds: ['crash', 'pause', 'partition', 'reset', 'slow-disk', 'stop', 'upgrade', ...BAD_LINKS],
    versions: VERSIONS,
    meanGapMs: 2_000,
    afterMs: 1_500,
  },
  network: SITE,
  start: startCheckouts,
  client: useCheckouts,
  converged: agree,
  settle: auditCheckouts,
  checkers: [LAWS],
})
