import test from 'ava'
import { bootstrapStep } from './bootstrap.ts'

const terms = { strategy: 'majority', copies: 3, acks: 1 }
const identityOf = (node, id = node) => ({ id, node, address: node, isDurable: true })

/** The wait of the spares c and d, which know a history that was forming on these nodes. */
function waitAfterForming(names) {
  const members = [...names].map((node) => ({ ...identityOf(node, `former ${node}`), isVoter: true, state: 'current' }))
  const view = {
    history: 'former a',
    term: 1,
    version: 3,
    phase: 'forming',
    terms,
    members,
    hasWrites: false,
    ancestors: [],
  }
  const reports = [...'cd'].map((node) => ({
    ...identityOf(node),
    view,
    terms,
    replica: { phase: 'spare' },
    isEligible: true,
  }))
  return bootstrapStep(reports, { terms, majority: 2 }).afterMs
}

test('two nodes start a group again soon, unless a majority of its first members may serve without them (R7)', (t) => {
  t.deepEqual(['a', 'ac', 'abc'].map(waitAfterForming), [2_000, 2_000, 60_000])
})
