// [slow]
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { drill } from '@troupe/testkit'
import test from 'ava'
import { reportFaults } from '../../../packages/console/src/index.ts'
import { CELLS, hastyStages, nameOf } from './cells.ts'
import { main } from './command.ts'
import { joinCluster } from './program.ts'
import { readRecord, regressionsOf, worstOf } from './record.ts'
import { drawChanges } from './releases/changes.ts'
import { SHOP_PARTS } from './releases/shop.ts'

function recordFile(t, record = {}) {
  const folder = mkdtempSync(join(tmpdir(), 'troupe-drills-'))
  t.teardown(() => rmSync(folder, { recursive: true }))
  writeFileSync(join(folder, 'record.json'), JSON.stringify(record))
  return join(folder, 'record.json')
}

async function command(file, line, runner) {
  const lines = []
  const print = (text) => lines.push(text)
  const status = await main(line.split(' '), file, { out: print, err: print, isTerminal: false }, runner)
  return { status, text: lines.join('\n') }
}

test('the record names only cells that exist', (t) => {
  const cells = CELLS.map(nameOf)
  const recorded = [...readRecord(join(import.meta.dirname, 'over-budget.json')).keys()]
  t.deepEqual(
    recorded.filter((name) => !cells.includes(name)),
    [],
  )
})

test('a figure is a regression if it is not recorded, or clearly worse', (t) => {
  const recorded = { failed: 100, capacityShare: 0.5 }
  t.deepEqual(regressionsOf({ failed: 120, capacityShare: 0.45 }, recorded), [])
  t.deepEqual(regressionsOf({ failed: 150, capacityShare: 0.3 }, recorded), ['failed', 'capacityShare'])
  t.deepEqual(regressionsOf({ lost: 1, operator: 'stuck' }, recorded), ['lost', 'operator'])
  t.deepEqual(regressionsOf({ failed: 1, capacityShare: 0.84 }), ['failed', 'capacityShare'])
  t.deepEqual(regressionsOf({ unreadable: 'no quorum' }, { operator: true }), ['unreadable'])
  t.deepEqual(regressionsOf({ recoveryMs: 90_000 }, { operator: true }), [])
})

test('a record keeps the worse of two figures', (t) => {
  const worst = worstOf({ failed: 5, capacityShare: 0, operator: 'stuck' }, { failed: 9, lost: 1, capacityShare: 0.4 })
  t.deepEqual(worst, { failed: 9, lost: 1, capacityShare: 0, operator: true })
})

test.serial('the command fails for a miss until it is recorded', async (t) => {
  const file = recordFile(t)
  const failing = (failed) => async () => [{ report: { requests: 900, failed, overBudget: { failed } } }]
  const first = await command(file, 'pool overload --from abc', failing(50))
  t.is(first.status, 1)
  t.regex(
    first.text,
    /a new miss; to repeat it: npm run drill -- pool overload --from abc\+0 --verbose\n1 drills, 1 over budget$/,
  )
  await command(file, 'pool overload --from abc+0 --record', failing(50))
  t.like(await command(file, 'pool overload --from abc', failing(55)), { status: 0 })
  t.like(await command(file, 'pool overload', failing(90)), { status: 1 })
  t.like(await command(file, 'pool overload', async () => [{ error: 'broken' }]), { status: 1 })
})

test.serial('the command names a recorded cell that is within its budget', async (t) => {
  const { status, text } = await command(
    recordFile(t, { 'pool crash': { failed: 1 } }),
    'pool crash --seeds 2 --jobs 1',
  )
  t.is(status, 0)
  t.regex(text, /within budget on these seeds: pool crash\n2 drills, 0 over budget$/)
})

test.serial('the command records again only the recorded cells, and drops those that pass', async (t) => {
  const file = recordFile(t, { 'pool crash': { failed: 90, lost: 1 }, 'pool pause': { failed: 1 } })
  const runner = async (tasks) =>
    tasks.map(({ cell, seed }) => ({
      report: { overBudget: CELLS[cell].event === 'crash' ? { stage: 'update', failed: 5 - seed } : {} },
    }))
  t.regex((await command(file, '--recorded --record --seeds 2', runner)).text, /\n4 drills, 2 over budget$/)
  t.deepEqual([...readRecord(file)], [['pool crash', { failed: 5 }]])
})

test('three seeds give each part all its changes, and later ones combine them differently', (t) => {
  const drawn = Array.from({ length: 9 }, (_, seed) => drawChanges(SHOP_PARTS, seed))
  for (const part of SHOP_PARTS)
    t.deepEqual(
      drawn
        .slice(0, 3)
        .map((changes) => changes[part])
        .sort(),
      ['added', 'removed', 'renamed'],
    )
  t.is(new Set(drawn.map((changes) => JSON.stringify(changes))).size, 9)
})

test('the work of a hasty release may wait only if the status names it, and not after its repair', (t) => {
  const [{ missesOf }, ...later] = hastyStages('rollback')
  const named = { lost: 9, operator: 'handler-missing: 9 jobs wait' }
  t.deepEqual(missesOf(named), {})
  t.deepEqual(missesOf({ ...named, failed: 1 }), { failed: 1 })
  for (const other of [{ lost: 9 }, { lost: 9, operator: `${named.operator}; runs-blocked: 1 run` }])
    t.deepEqual(missesOf(other), other)
  t.is(later.at(-1).missesOf, undefined)
})

test.serial("a drill names the faults of the console's verdict, without its notices", async (t) => {
  const fault = (severity) => ({
    severity,
    kind: 'node-problem',
    subject: 'a',
    cause: `a ${severity}`,
    remedy: 'fix it',
  })
  const start = async (node) =>
    reportFaults(await joinCluster(node), 'own', () =>
      (node.name === 'n4' ? ['notice', 'warning'] : ['notice']).map(fault),
    )
  const report = await drill('canary', { start, request: async () => {}, perSecond: 1 })
  t.deepEqual(report.overBudget, { stage: 'update', operator: 'node-problem: a warning (fix it)' })
})

test('the command refuses wrong arguments', async (t) => {
  const wrong = {
    crahs: /did you mean crash/,
    'pool full-disk': /does not apply/,
    '--seeds 0': /positive integer/,
    '--form 1': /--form/,
  }
  for (const [line, message] of Object.entries(wrong)) {
    const { status, text } = await command(recordFile(t), line)
    t.is(status, 2)
    t.regex(text, message)
  }
})
