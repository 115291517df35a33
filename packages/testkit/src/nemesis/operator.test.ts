import test from 'ava'
import { scenario } from '../simulation/scenario.ts'
import { simulate } from '../simulation/simulate.ts'
import { World } from '../simulation/world.ts'

const decoded = (files) =>
  Object.fromEntries([...files].map(([name, bytes]) => [name, new TextDecoder().decode(bytes)]))

async function append(disk, name, text) {
  const file = await disk.open(name)
  await file.append(new TextEncoder().encode(text))
  await Promise.all([file.sync(), disk.sync()])
  await file.close()
}

/**
 * Runs nodes that write their files at the first start, and add to their log at later ones unless they have a mistake.
 *
 * @returns the run, and the mistake, the files and the error of the clock that each start of n1 has found
 */
async function operate(nemesis, { nodes = 3, adopts = false, ...parts } = {}) {
  const starts = []
  const start = async (node) => {
    const { disk, mistake, incarnation, runtime } = node
    const files = new Map()
    for (const name of await disk.list()) {
      const file = await disk.open(name)
      files.set(name, await file.read(0, file.sizeBytes))
      await file.close()
    }
    const errorMs = runtime.clock.wall() - Date.UTC(2020, 0) - node.outside(trueClock).now()
    if (node.name === 'n1' && incarnation > 1) starts.push({ mistake, files: decoded(files), errorMs })
    if (incarnation === 1) await append(disk, 'app.id', String(node.random.below(1_000_000)))
    if (mistake === null || adopts) await append(disk, 'app.log', String(incarnation))
  }
  const subject = scenario({ name: 'files', nodes, durationMs: 1_000, start, ...parts })
  return { run: await simulate({ scenario: subject, seed: 1, nemesis }), starts }
}

const trueClock = (clock) => clock
const mistake = (atMs, kind, node = 'n1') => ({ atMs, op: 'mistake', node, kind, seed: 1 })
const undo = (atMs, node = 'n1') => ({ atMs, op: 'undo', node })
const restart = (atMs) => ['crash', 'start'].map((op) => ({ atMs, op, node: 'n1' }))

test('lost files are missing until the mistake is undone, at the latest when all faults heal', async (t) => {
  const { starts } = await operate([mistake(100, 'lost-files')], { nodes: 1 })

  t.deepEqual(
    starts.map(({ mistake, files }) => [mistake, Object.keys(files).length]),
    [
      ['lost-files', 1],
      [null, 2],
    ],
  )
})

test('an old folder is the earlier copy, and a node that has written to it keeps it', async (t) => {
  const nemesis = [{ atMs: 100, op: 'copy-folder', node: 'n1' }, ...restart(200), mistake(300, 'old-folder'), undo(400)]

  const logs = async (adopts) => (await operate(nemesis, { adopts })).starts.map(({ files }) => files['app.log'])

  t.deepEqual(await logs(false), ['1', '1', '12'])
  t.deepEqual(await logs(true), ['1', '1', '13'])
})

test('an old folder meets one other outage, but no second one that would hide it', async (t) => {
  const copy = { atMs: 100, op: 'copy-folder', node: 'n1' }
  const crash = (atMs, node) => ({ atMs, op: 'crash', node })
  const applied = async (...nemesis) => (await operate([copy, ...nemesis])).run.nemesis.slice(1).map(({ atMs }) => atMs)

  t.deepEqual(await applied(crash(200, 'n2'), mistake(300, 'old-folder'), crash(400, 'n3')), [200, 300])
  t.deepEqual(await applied(crash(200, 'n2'), crash(300, 'n3'), mistake(400, 'old-folder')), [200, 300])
  t.deepEqual(await applied(mistake(200, 'old-folder'), crash(300, 'n2'), crash(400, 'n3')), [200, 300, 400])
})

test('a foreign folder comes from another run of the scenario, and the own one returns', async (t) => {
  const nemesis = [...restart(100), mistake(200, 'foreign-folder'), undo(300)]

  const { run, starts } = await operate(nemesis)

  const [own, foreign, again] = starts.map(({ files }) => files['app.id'])
  t.regex(foreign, /^\d+$/)
  t.not(foreign, own)
  t.is(again, own)
  t.is((await operate(nemesis)).run.hash, run.hash)
})

test('a wrong clock stays wrong after a restart, until it is corrected', async (t) => {
  const { starts } = await operate([mistake(100, 'wrong-clock'), ...restart(200), undo(300), ...restart(400)])

  t.deepEqual(
    starts.map(({ errorMs }) => Math.abs(errorMs) > 59_000),
    [true, false],
  )
})

test('mistakes come one at a time, and only a minority of the nodes ever loses data', async (t) => {
  const wrongOptions = [mistake(200, 'wrong-options', 'n2'), mistake(500, 'wrong-options', 'n3')]
  const nemesis = [mistake(100, 'lost-files'), undo(300), mistake(400, 'foreign-folder', 'n2'), ...wrongOptions]

  const { run } = await operate(nemesis)
  const alone = await operate([mistake(100, 'foreign-folder'), mistake(200, 'wrong-clock')], { nodes: 1 })

  t.deepEqual(
    run.nemesis.map(({ atMs }) => atMs),
    [100, 300, 500],
  )
  t.deepEqual(alone.run.nemesis, [])
})

test('a procedure excludes mistakes, ends before settle, and fails the run if it rejects or hangs', async (t) => {
  const calls = []
  const procedures = {
    slow: (cluster) => cluster.sleep(5_000).then(() => calls.push('slow')),
    broken: () => Promise.reject(new Error('typo')),
    endless: () => new Promise(() => {}),
  }
  const parts = { procedures, settle: async () => void calls.push('settle') }
  const run = async (name) =>
    (await operate([{ atMs: 100, op: 'procedure', name }, mistake(200, 'lost-files')], parts)).run

  t.like(await run('slow'), { violations: [], nemesis: { length: 1 } })
  t.deepEqual(calls, ['slow', 'settle'])
  t.like((await run('broken')).violations, [{ kind: 'crash', name: 'procedure broken' }])
  t.regex((await run('endless')).violations[0].message, /the procedure endless did not finish/)
  t.throws(() => scenario({ name: 'a', start() {}, procedures: { backup: true } }), {
    message: /procedures.*functions/,
  })
})

test('a stop runs the clean-ups of the system, and a start waits for it', async (t) => {
  const world = new World()
  const events = []
  world.add('a', async (node) => {
    const system = await node.createSystem()
    events.push('started')
    system.onStop('before-stop', 'slow', () => world.sleep(500).then(() => void events.push('cleaned up')))
  })
  await world.start()

  await world.during(Promise.all([world.stop('a'), world.boot('a')]))

  t.deepEqual(events, ['started', 'cleaned up', 'started'])
})

test('calls of a stalled disk end when the stall does', async (t) => {
  const world = new World()
  world.add('a', () => {})
  await world.start()
  let isWritten = false

  world.setDisk('a', { isStalled: true })
  void append(world.nodes.get('a').disk, 'log', 'x').then(() => (isWritten = true))
  await world.advance(60_000)
  t.false(isWritten)
  world.setDisk('a', { isStalled: false })
  await world.advance(100)

  t.true(isWritten)
  t.deepEqual(decoded(world.files('a')), { log: 'x' })
})
