// [slow]
import { Readable } from 'node:stream'
import { setTimeout as sleep } from 'node:timers/promises'
import { serveConsole } from '@troupe/console'
import { createSystem, protocol } from '@troupe/core'
import { memoryEngine, store } from '@troupe/data'
import { slowTest } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import { queue, workflow, workflows } from 'troupe/workflows'
import { run } from './index.ts'

const PATIENT = { timeoutMs: 60_000 }

async function site(t, allowActions = true) {
  const system = await createSystem({ name: 'a', log: false })
  t.teardown(() => system.stop())
  const { url } = await serveConsole(system, { allowActions })
  /** @param answer the line for a confirmation */
  const troupe = async (line, answer = '') => {
    const printed = []
    const print = (text) => void printed.push(text)
    const terminal = { out: print, err: print, input: Readable.from([answer]), isTerminal: false, env: {}, folder: '.' }
    const status = await run([...line.split(' '), '--url', url], terminal)
    return `${status} ${printed.join('\n')}`
  }
  return { system, url, troupe }
}

test('the command finds blocked runs, and retries, signals, cancels and removes runs [real time]', async (t) => {
  const { system, url, troupe } = await site(t)
  let order = null
  const code = async (ctx) => [order.cents, await ctx.waitFor('decide')]
  const runs = workflows(system, workflow(protocol('checkout'), code), { inMemory: true, shards: 1 })
  await Promise.all(['a', 'b', 'c\u001b'].map((id) => runs.start(id, 0, PATIENT)))

  t.regex(await troupe('status'), /^1 .*workflow checkout has 3 blocked runs/s)
  t.regex(await troupe('status --ignore-work'), /^0 .*workflow checkout has 3 blocked runs/s)
  t.regex(await (await fetch(`${url}/metrics`)).text(), /^troupe_workflows_blocked_runs\{workflow="checkout"\} 3$/m)
  t.regex(await troupe('workflows'), /^0 NAME .*\ncheckout +0 +0 +3 /)
  t.regex(
    await troupe('workflows checkout list --error TypeError --prefix c'),
    /^0 ID .*\nc +blocked .*TypeError[^\n]*$/,
  )
  t.regex(await troupe('workflows checkout get a'), /^0 a: blocked\nTypeError.*\n {4}at /)
  t.regex(await troupe('workflows checkout retry'), /^2 retry needs an id, a filter/)
  t.regex(await troupe('workflows checkout retry --status blocked', 'no'), /^1 retry 3 runs .*\nNothing was changed/)
  t.regex(await troupe('workflows checkout retry --status blokked --yes'), /^1 .*"status" must be/)
  t.regex(await troupe('workflows checkout terminate --all --limit 1 --yes'), /^2 terminate takes no --limit/)
  t.regex(await troupe('workflows checkout terminate --prefix  --yes'), /^2 --prefix is empty/)

  order = { cents: 30 }
  t.regex(
    await troupe('workflows checkout retry --status blocked', 'yes'),
    /^0 .*\nretry: 3 changed, 0 unchanged, 0 failed$/,
  )
  t.regex(await troupe('workflows checkout signal a --signal decide --payload true'), /^0 signal: 1 changed/)
  t.deepEqual(await runs.get('a').result(), [30, true])
  t.regex(
    await troupe('workflows checkout cancel a --yes'),
    /^1 cancel: 0 changed, 1 unchanged.*\ncancel needs the id of a run that is running/,
  )
  for (const _ of ['first', 'again']) await troupe('workflows checkout signal b --signal other --signal-id once')
  t.is((await runs.get('b').history()).filter(({ kind }) => kind === 'signal').length, 1)
  t.regex(await troupe('workflows checkout retry --all', 'no'), /^1 retry 3 runs \(2 running, 1 completed\)/)
  t.regex(await troupe('workflows checkout list --since 2026-02-30T00:00Z'), /^2 --since needs a time/)
  t.regex(await troupe('workflows checkout terminate --all --yes'), /^0 terminate: 2 changed, 1 unchanged/)
  t.regex(await troupe('workflows checkout remove --status cancelled --yes'), /^0 remove: 2 changed/)
  t.like(await runs.counts(), { completed: 1, cancelled: 0 })
})

test('the status reports no blocked runs if their count fails [real time]', async (t) => {
  const { system, troupe } = await site(t)
  const runs = workflows(
    system,
    workflow(protocol('checkout'), async () => {}),
    { inMemory: true, shards: 1 },
  )
  await runs.run('a', 0, PATIENT)
  runs.entities.count = () => Promise.reject(new Error('overloaded'))

  t.regex(await troupe('status'), /^0 /)
})

test('the command pauses a queue, retries its dead letters, and purges it [real time]', async (t) => {
  const { system, troupe } = await site(t)
  const mails = queue(system, 'mails', { inMemory: true, shards: 1, attempts: 1 })
  await new Promise(
    (onFailed) => mails.work(() => Promise.reject(new Error('down')), { onFailed }) && mails.add('ada', { id: 'x' }),
  )

  t.regex(await troupe('queues mails pause'), /^0 /)
  t.regex(await troupe('status'), /queue mails: 0 waiting, 0 delayed, 0 active, 1 dead, paused/)
  t.regex(await troupe('queues mails list --status dead'), /\nx +- +dead .* down$/)
  t.regex(await troupe('queues mails cancel --all --yes'), /^0 .*\ncancel changes only a job that .* or active\.$/)
  t.regex(await troupe('queues mails get x'), /"payload": "ada"/)
  t.regex(await troupe('queues mails retry --status dead', 'y'), /^0 retry 1 dead jobs .*\nretry: 1 changed/)
  t.regex(await troupe('queues mails purge', 'yes'), /^0 purge 1 waiting and delayed jobs .*\npurge: 1 changed/)
  t.regex(await troupe('queues mail'), /^1 This node has no queue "mail". It has: mails/)
})

test('the command retries a group in order, lists the newest first, and cancels a job [real time]', async (t) => {
  const { system, troupe } = await site(t)
  const ran = []
  let isDown = true
  let onRun = () => {}
  const mails = queue(system, 'mails', { inMemory: true, shards: 1, attempts: 1, keepMs: 600_000 })
  mails.work((id) => {
    if (isDown) throw new Error('down')
    ran.push(id)
    onRun()
    return id === 'slow' && new Promise(() => {})
  })
  for (const id of ['c', 'a', 'b']) {
    await mails.result(await mails.add(id, { id, group: 'g' })).catch(() => {})
    await sleep(5)
  }
  t.regex(await troupe('queues mails list --status dead'), /\nb .*\na .*\nc /)
  t.regex(await troupe('queues mails list --status dead --skip 1 --limit 1'), /--skip 2 .*ERROR\na [^\n]*$/s)
  t.regex(await troupe('queues mails get a'), /"group": "g".*"stack": " +at /s)

  isDown = false
  await troupe('queues mails retry --error down --yes')
  await mails.result({ id: 'b', group: 'g' })
  t.deepEqual(ran, ['c', 'a', 'b'])

  await Promise.all([new Promise((resolve) => (onRun = resolve)), mails.add('slow', { id: 'slow' })])
  t.regex(
    await troupe('queues mails cancel slow --reason wrong', 'y'),
    /^0 cancel "slow" .*aborted.*\ncancel: 1 changed/,
  )
  await t.throwsAsync(mails.result({ id: 'slow' }), { message: /is cancelled: wrong$/ })
})

test('the status warns of dead letters and of a missing worker, and exits with 0 [real time]', async (t) => {
  t.timeout(120_000)
  const { system, troupe } = await site(t)
  await queue(system, 'idle', { inMemory: true, shards: 1 }).add('ada')
  const mails = queue(system, 'mails', { inMemory: true, shards: 1, attempts: 1 })
  await new Promise((onFailed) => mails.work(() => Promise.reject(new Error('down')), { onFailed }) && mails.add('ada'))

  let status = ''
  for (; !status.includes('no worker'); status = await troupe('status')) await sleep(1_000)
  t.regex(status, /^0 /)
  t.regex(status, /queue idle has 1 waiting job and no worker.*\n +\[warning\]/)
  t.regex(status, /queue mails has 1 dead letter.*\n +\[warning\]/)
})

test('the status shows a timed pause [real time]', async (t) => {
  const { system, troupe } = await site(t)
  await queue(system, 'mails', { inMemory: true, shards: 1 }).pause({ forMs: 600_000 })

  t.regex(await troupe('status'), /^queue mails: .* 0 dead, paused until \d{4}-\S+Z$/m)
})

test('a console without allowActions changes no queue [real time]', async (t) => {
  const { system, troupe } = await site(t, false)
  queue(system, 'mails', { inMemory: true, shards: 1 })

  t.regex(await troupe('queues mails pause'), /^1 This console is read-only/)
})

slowTest('the status and the metrics show the calls that stay in the outbox [real time]', async (t) => {
  t.timeout(120_000)
  const { system, url, troupe } = await site(t)
  const engine = memoryEngine(system.clock, { outbox: true })
  store(system, { engine })
  queue(system, 'mails')
  await engine.transaction(async (outbox) => {
    await outbox.add('mials', 1)
    await outbox.start(protocol('queue-mails'), 'a')
  })
  const metrics = async () => (await fetch(`${url}/metrics`)).text()
  while (!(await metrics()).includes('troupe_outbox_calls{type="queue-mails",status="failed"} 1\n')) await sleep(250)
  t.regex(await metrics(), /^troupe_outbox_oldest_call_seconds\{type="queue-mials"\} [\d.]+$/m)
  const status = await troupe('status')
  t.regex(status, /^outbox queue-mials: 1 waiting, 0 failed, no node delivers them$/m)
  t.regex(status, /^1 .*calls in the outbox to "queue-mails" have failed: .*is a queue, and not a workflow/s)
})

test('the command pages runs, finds them by attribute, and pauses schedules [real time]', async (t) => {
  const { system, troupe } = await site(t)
  const code = async (_, { customer }) => `for ${customer}`
  const attributes = { customer: ({ customer }) => customer }
  const runs = workflows(system, workflow(protocol('checkout'), code, { attributes }), { inMemory: true, shards: 1 })
  for (const [id, customer] of Object.entries({ a: 'ada', b: 'bob', c: 'ada' }))
    await runs.run(id, { customer }, PATIENT)
  await runs.schedule('yearly', {}, { cron: '0 0 1 1 *' })

  const [, cursor] = /--before "(.*)"/.exec(await troupe('workflows checkout list --limit 2'))
  t.regex(await troupe(`workflows checkout list --before ${cursor}`), /^0 ID [^\n]*\na +completed[^\n]*$/)
  t.regex(await troupe('workflows checkout list --attribute customer=ada'), /\nc +completed.*\na +completed[^\n]*$/)
  t.regex(await troupe('workflows checkout remove --attribute colour=red --yes'), /^1 .*"attributes" must be/)
  t.regex(await troupe('workflows checkout list --attribute a=b --attribute c=d'), /^2 .*Pass only one/)
  t.regex(await troupe('workflows checkout cancel a --from x'), /^1 cancel ignores --from/)
  t.regex(await troupe('workflows checkout get b'), /^result: "for bob"$/m)
  t.regex(await troupe('workflows checkout pause-schedule yearly'), /^0 pause-schedule: 1 changed/)
  t.regex(await troupe('workflows checkout schedules'), /\nyearly +0 0 1 1 \* \(UTC\) +allow +yes/)
})
