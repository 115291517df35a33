// [slow]
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import test from 'ava'
import { main } from './command.ts'
import { Draw } from './draw.ts'
import { FAMILIES, runProgram } from './programs.ts'
import { readScores, writeScores } from './record.ts'

/** Runs the command on a record in which each cache program has 0.9. */
async function command(t, args, scoreOf) {
  const folder = mkdtempSync(join(tmpdir(), 'troupe-ranges-'))
  t.teardown(() => rmSync(folder, { recursive: true }))
  const file = join(folder, 'scores.json')
  writeScores(file, { caches: Array(100).fill(0.9), batches: [1] })
  const lines = []
  const printer = { out: (line) => lines.push(line), err: (line) => lines.push(line) }
  const status = await main(args, file, printer, async (_, seed) => ({ program: {}, score: scoreOf(seed) }))
  return { status, failures: lines.filter((line) => line.startsWith('FAILED')), scores: readScores(file) }
}

test('ranges fails if one program is clearly worse, and says how to repeat it', async (t) => {
  t.like(await command(t, ['caches'], (seed) => (seed === 7 ? 0.8 : 0.9)), { status: 0 })
  const { status, failures } = await command(t, ['caches'], (seed) => (seed === 7 ? 0.79 : 0.9))
  t.is(status, 1)
  t.deepEqual(failures, [
    'FAILED caches, seed 7: 0.79, recorded 0.9; to repeat it: npm run ranges -- caches --from 7 --seeds 1',
  ])
})

test('ranges fails if a whole family is a little worse', async (t) => {
  const { status, failures } = await command(t, ['caches', '--gate'], () => 0.87)
  t.is(status, 1)
  t.deepEqual(failures, ['FAILED caches: a mean of 0.870, recorded 0.900'])
})

test('ranges records only the named families, and only all of their seeds', async (t) => {
  const { status, scores } = await command(t, ['caches', '--record'], () => 0.5)
  t.is(status, 0)
  t.deepEqual(scores, { caches: Array(100).fill(0.5), batches: [1] })
  for (const args of [['--record', '--gate'], ['cache'], ['--seeds', '0']])
    t.like(await command(t, args, () => 1), { status: 2 })
})

test('the gate has recorded programs of each family with entities, and with latency', (t) => {
  const scores = readScores(fileURLToPath(new URL('scores.json', import.meta.url)))
  for (const [name, family] of Object.entries(FAMILIES)) {
    const programs = Array.from({ length: 30 }, (_, seed) => family.draw(new Draw(seed, name)))
    t.is(scores[name].length, 100)
    t.true(programs.some(({ hasEntities }) => hasEntities) && programs.some(({ latencyMs }) => latencyMs > 0), name)
  }
})

test.serial('a seed of the ranges gives the same score twice', async (t) => {
  t.deepEqual(await runProgram('batches', 11), await runProgram('batches', 11))
})
