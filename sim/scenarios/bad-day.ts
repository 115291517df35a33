import { workScenario } from '../shared/checks/aftermath.ts'
import { compactSometimes, rotOneDisk } from '../shared/faults/damage.ts'
import { BAD_LINKS, SITE } from '../shared/faults/network.ts'
import { PAGE_GRACE_MS, startNode } from './bad-day/application.ts'
import { dayIn } from './bad-day/day.ts'
import { audit, brokenLaw, hasRecovered, RECOVERY_MS } from './bad-day/laws.ts'
import { usePage } from './bad-day/pages.ts'
import { CALM_MS, DURATION_MS, planTroubles } from './bad-day/troubles.ts'

/**
 * An application on the embedded store or an engine: blocked handlers, bursts, overload, poison, vanishing workers, a slow database, pages that
 * go offline, stops of all nodes, bad links, corrupt files, compactions, and the usual faults. No process ends unless it was killed, nothing acknowledged is lost, and a
 * minute after the last fault every request is answered and every page is up to date.
 */
export const badDay = workScenario({
  name: 'bad-day',
  clients: 2,
  realClients: { disconnectGraceMs: PAGE_GRACE_MS },
  durationMs: DURATION_MS,
  convergeMs: RECOVERY_MS + 10_000,
  thinkMs: 1_000,
  faults: {
    kinds: ['crash', 'stop', 'pause', 'partition', 'clog', 'reset', 'slow', 'slow-disk', ...BAD_LINKS],
    meanGapMs: 3_000,
    afterMs: CALM_MS,
  },
  network: SITE,
  start: (node) => startNode(node),
  client: usePage,
  invariant(cluster) {
    planTroubles(cluster)
    if (dayIn(cluster)?.storage === 'disks') rotOneDisk(cluster, { name: 'notes', endMs: DURATION_MS })
    compactSometimes(cluster, DURATION_MS)
    return brokenLaw(cluster)
  },
  converged: hasRecovered,
  settle: audit,
})
