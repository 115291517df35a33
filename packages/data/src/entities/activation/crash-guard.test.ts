import test from 'ava'
import { CrashGuard } from './crash-guard.ts'

/** The crashes of a job that remain after its survivors have reported. */
function countAfter(count, survivors) {
  const crashes = new Map([['job', { count, alone: 0, blocks: 0, phase: 'idle', untilMs: 0, title: null }]])
  const guard = new CrashGuard({ row: { crashes }, gate: { saveAgain() {}, release() {} } })
  for (let i = 0; i < survivors; i++)
    guard.discountCrashes({ key: 'k', survivors: [{ slot: 'job', alone: 0 }], wasBlocked: false })
  return crashes.get('job').count
}

test('a late report of a survivor leaves the real crashes since then counted', (t) => {
  t.is(countAfter(3, 1), 2)
})

test('the reports of successive survivors take back all their crashes, and no more', (t) => {
  t.deepEqual([countAfter(3, 3), countAfter(1, 2)], [0, 0])
})
