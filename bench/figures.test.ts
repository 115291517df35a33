import test from 'ava'
import { type Figure, summarize } from './actors/summary.ts'
import { rowsOf } from './bench.ts'

test('a comparison is the geometric mean over the common workloads, with the worst of them', (t) => {
  const figure = (opsPerCpuSecond: number): Figure => ({ opsPerCpuSecond, spread: 0, opsPerSecond: 0, samples: [] })

  const summary = summarize({
    ask: { troupe: figure(8), bare: figure(4), nact: figure(2), xstate: figure(4) },
    create: { troupe: figure(8), bare: figure(16), erlang: figure(2) },
    fanIn: { bare: figure(1) },
  })

  t.deepEqual(summary, {
    vsBefore: null,
    worstVsBefore: null,
    worstVsBeforeWorkload: null,
    vsBare: 1,
    worstVsBare: 0.5,
    worstVsBareWorkload: 'create',
    vsErlang: 4,
    worstVsErlang: 4,
    worstVsErlangWorkload: 'create',
    vsBestPeer: 2,
    worstVsBestPeer: 2,
    worstVsBestPeerWorkload: 'ask',
  })
})

test('figures are medians of rounds, with ratios to the first row', (t) => {
  const rows = rowsOf(
    ['a', 'b'],
    [
      [3, 1, 2],
      [8, 4],
    ],
  )

  t.deepEqual(rows, [
    { name: 'a', median: 2, min: 1, max: 3, ratio: 1 },
    { name: 'b', median: 6, min: 4, max: 8, ratio: 3 },
  ])
})
