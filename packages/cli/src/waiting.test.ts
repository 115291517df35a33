// [slow]
// Tests of the fault `handler-missing` and of `troupe waiting`.
import { Readable } from 'node:stream'
import { setTimeout as sleep } from 'node:timers/promises'
import { appearInConsole, faultsOf, serveConsole } from '@troupe/console'
import { createSystem, protocol } from '@troupe/core'
import { entities, entity, job, memoryEngine, query, store } from '@troupe/data'
import { postgres } from '@troupe/data/postgres'
import { noPostgres, PostgresServer } from '@troupe/test-tools/postgres-server'
import { times } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import pg from 'pg'
import { World } from 'troupe/testkit'
import { workflow, workflows } from 'troupe/workflows'
import { run } from './index.ts'

const PATIENT = { timeoutMs: 120_000 }
const NODES = ['a', 'b', 'c']
const Ledger = protocol('ledger')

/** The release `broken` has handlers that never end, `old` lacks them, and `fixed` has working ones. */
function shop(system, release, options) {
  const ledger = entity(Ledger, (ctx) => {
    const state = ctx.state({ lines: [] })
    const book = (line) => void state.lines.push(line)
    const hang = () => new Promise(() => {})
    const added = {
      broken: { points: hang, export: job(hang) },
      fixed: { points: book, remind: () => book('remind'), export: job(async () => () => book('export')) },
    }
    const plan = () => {
      ctx.alarm('remind', { afterMs: 20_000 })
      ctx.job('export')
    }
    return { book, plan, lines: query(() => state.lines), ...added[release] }
  })
  const till = entity(protocol('till'), (ctx) => ({
    send: ([key, name, line]) => ctx.tell(ctx.entity(Ledger, key), name, line),
  }))
  return {
    ledgers: entities(system, ledger, options),
    tills: entities(system, till, options),
  }
}

async function site(seed, hasEngine) {
  const world = new World({ seed, mode: 'explore', turnLimitMs: 60_000 })
  const nodes = {}
  const done = (work) => world.during(work, 300_000)
  for (const name of NODES)
    world.add(name, async (node) => {
      const engine = hasEngine ? node.outside(memoryEngine) : null
      const cluster = hasEngine
        ? { membership: engine.membership }
        : { seeds: node.others, membership: { minMembers: 2 } }
      const system = await node.createSystem({ ...cluster, log: false })
      store(system, hasEngine ? { engine } : { disk: node.disk })
      appearInConsole(system)
      nodes[name] = { system, ...shop(system, node.version, { shards: 2, idleMs: seed % 2 === 0 ? 50 : 60_000 }) }
    })
  const restart = async (release, names) => {
    for (const name of names) world.crash(name)
    await done(Promise.all(names.map((name) => world.boot(name, release))))
  }
  const causes = async () =>
    (await done(faultsOf(nodes.a.system))).flatMap(({ kind, cause }) => (kind === 'handler-missing' ? cause : []))
  await world.start()
  return { world, nodes, done, restart, causes }
}

for (const hasEngine of [false, true])
  for (let seed = 0; seed < times(2, 6); seed++)
    test(`waiting work is a fault through crashes, and runs once and in order after a deploy (E5, E7), engine: ${hasEngine}, seed ${seed}`, async (t) => {
      const { world, nodes, done, restart, causes } = await site(seed, hasEngine)
      const send = (name, line) => done(nodes.a.tills.get('one').ask('send', ['main', name, line], PATIENT))
      await restart('broken', NODES)
      await done(nodes.a.ledgers.get('main').ask('plan', undefined, PATIENT))
      for (const [i, name] of ['points', 'book', 'points'].entries()) await send(name, i)
      await restart('old', NODES)
      for (const [i, crashed] of [[], [NODES[seed % 3]], NODES].entries()) {
        await restart('old', crashed)
        await send('book', 3 + i)
        await world.advance(75_000)
        const [alarm, work, messages] = (await causes()).map((cause) => cause.replace(/^.* handler for /, '')).sort()
        t.regex(alarm, /^1 alarm "remind": the oldest, for the key "main", has waited for \d+ s$/)
        t.regex(work, /^1 job "export"/)
        t.regex(messages, new RegExp(`^2 messages "points".*, and ${2 + i} other messages cannot pass$`))
      }
      // The other nodes lack the handlers meanwhile, as in any rolling update.
      await restart('fixed', [NODES[(seed + 1) % 3]])
      await world.advance(25_000)
      const lines = await done(nodes.a.ledgers.get('main').ask('lines', undefined, PATIENT))
      t.deepEqual([lines.filter(Number.isInteger), lines.length], [[0, 1, 2, 3, 4, 5], 8])
      await send('points', 6)
      for (let i = 0; i < 3; i++) {
        t.deepEqual(await causes(), [])
        await world.advance(10_000)
      }
    })

/** A node with a console. `troupe` returns the exit status and the output of a command. */
async function operated(t) {
  const system = await createSystem({ name: 'a', log: false })
  t.teardown(() => system.stop())
  const { url } = await serveConsole(system, { allowActions: true })
  const troupe = async (args, answer = '', at = url) => {
    const printed = []
    const print = (text) => void printed.push(text)
    const terminal = { out: print, err: print, input: Readable.from([answer]), isTerminal: false, env: {}, folder: '.' }
    return `${await run([...args.split(' '), '--url', at], terminal)} ${printed.join('\n')}`
  }
  const letters = []
  system.events.subscribe((event) => void (event.type === 'dead-letter' && letters.push(event.message)))
  return { system, troupe, letters }
}

test('the command lists waiting work, and moves it only when told to [real time]', async (t) => {
  const { system, troupe, letters } = await operated(t)
  const readOnly = await serveConsole(system)
  const { ledgers, tills } = shop(system, 'old', { inMemory: true })
  const key = 'main\u001b[2J\n'
  t.regex(await troupe('waiting'), /^0 No message, job, alarm or run keeps failing/)
  await ledgers.get(key).ask('plan', undefined, PATIENT)
  for (const name of ['points', 'book']) await tills.get('one').ask('send', [key, name, name], PATIENT)
  while (!/points/.test(await troupe('waiting'))) await sleep(500)

  t.regex(await troupe('status'), /^1 .*entities ledger have no handler for 1 message "points"/s)
  t.regex(await troupe('status --ignore-work'), /^0 /)
  t.regex(
    await troupe('waiting ledger --message points'),
    /^0 TYPE .*\nledger +message +points +1 +1 +\d+ s +main \[2J +no handler\nFix/,
  )
  t.like(JSON.parse((await troupe('waiting --message export --json')).slice(2)), [{ kind: 'job', count: 1, key }])
  t.regex(await troupe('waiting ledgr'), /^1 The cluster has no entity type "ledgr"/)
  t.regex(await troupe('waiting --message  --dead-letter --yes'), /^2 --message is empty/)
  t.regex(await troupe('waiting --yes'), /^2 --yes needs --dead-letter/)
  t.regex(await troupe('waiting --dead-letter', 'no'), /^1 TYPE .*Nothing was changed/s)
  t.regex(await troupe('waiting --dead-letter --yes', '', readOnly.url), /^1 This console is read-only/)
  t.regex(
    await troupe('waiting --message pionts --dead-letter --yes'),
    /^1 Nothing was moved. No waiting work has the name "pionts". These wait: .*"points"/,
  )
  t.regex(
    await troupe('waiting till --dead-letter --yes'),
    /^0 Moved 0 items to the dead letters\.\n.* waited for 10 s/,
  )
  t.deepEqual(letters, [])

  t.is(await troupe('waiting ledger --message points --dead-letter --yes --json'), '0 {"moved":1,"missed":[]}')
  t.deepEqual([letters, await ledgers.get(key).ask('lines', undefined, PATIENT)], [['points'], ['book']])
})

test('the command reports failing work, gives it up, and sends it again [real time]', async (t) => {
  const { system, troupe } = await operated(t)
  let isDown = true
  const wallet = entity(protocol('wallet'), (ctx) => {
    const state = ctx.state({ cents: 0 })
    return {
      send: () => [30, 40].forEach((cents) => void ctx.tell(ctx.self, 'credit', { cents })),
      credit({ cents }) {
        if (isDown) throw new Error('the check\u001b[2J is down')
        state.cents += cents
      },
      cents: () => state.cents,
    }
  })
  const ada = entities(system, wallet, { inMemory: true }).get('ada')
  await ada.ask('send', undefined, PATIENT)
  while (!/credit/.test(await troupe('waiting'))) await sleep(500)
  t.regex(
    (await troupe('status')).replace(/\s+/g, ' '),
    /^1 .*entities wallet keep failing to handle 2 messages "credit".* is down/,
  )
  t.regex(await troupe('waiting wallet --dead-letter --yes'), /^0 Moved 2 items/)
  while (!/^0 .*wallet have 2 dead letters/s.test(await troupe('status'))) await sleep(200)
  t.regex(
    await troupe('dead-letters wallet'),
    /^0 KEY .*\nada +credit +discarded +\S+ +{"cents":30} +the check \[2J is down\nada /,
  )
  t.regex(await troupe('dead-letters wallet --key bob'), /^0 No dead letter matches/)
  t.regex(await troupe('dead-letters wallet --reason faild'), /^2 --reason must be one of/)
  t.regex(await troupe('dead-letters walet'), /^1 The cluster has no entity type "walet". It has: wallet/)
  t.regex(await troupe('dead-letters wallet --remove', 'no'), /^1 KEY .*Nothing was changed/s)
  t.is(await troupe('dead-letters wallet --message  --remove --yes'), '0 Deleted 0 dead letters.')
  isDown = false
  t.is(await troupe('dead-letters wallet --retry --yes'), '0 Retried 2 dead letters.')
  while ((await ada.ask('cents', undefined, PATIENT)) < 70) await sleep(50)
  t.is(await troupe('dead-letters wallet --json'), '0 {"letters":[],"count":0}')
})

const onPostgres = noPostgres === null ? test : test.skip

onPostgres(
  'on PostgreSQL, moved work stays moved after a restart, and a retry brings a run back [real time]',
  async (t) => {
    const server = await PostgresServer.start()
    const pool = new pg.Pool({ connectionString: server.url })
    t.teardown(() => pool.end().then(() => server.stop()))
    const effects = []
    let node = null
    const deploy = async (release) => {
      await node?.system.stop()
      node = await operated(t)
      store(node.system, { engine: postgres(pool) })
      const code = async (ctx) => {
        await ctx.step('charge', () => void effects.push('charge'), { undo: () => void effects.push('refund') })
        if (release === 'fixed') return ctx.waitFor('approved')
        await ctx.step('a step whose name is long enough for a long advice', () => void effects.push('other'))
      }
      return {
        ...node,
        ...shop(node.system, release),
        orders: workflows(node.system, workflow(protocol('order'), code)),
      }
    }
    const first = await deploy('fixed')
    await first.orders.start('one', undefined, PATIENT)
    for await (const info of first.orders.get('one').follow()) if (info.pending.includes('approved')) break

    const { troupe, letters, tills, ledgers, orders } = await deploy('old')
    for (const name of ['points', 'book']) await tills.get('one').ask('send', ['main', name, name], PATIENT)
    await orders.get('one').retry(PATIENT)
    while (!/points/.test(await troupe('waiting'))) await sleep(500)
    t.regex(await troupe('waiting'), /\norder +run +approved +1 +0 +\d+ s +one +no handler\n/)
    t.regex((await troupe('status')).replace(/\s+/g, ' '), /^1 .*1 blocked run.*or retry a failed step/)
    t.regex(
      await troupe('waiting --dead-letter --yes'),
      /^0 Moved 2 items.*\n"troupe dead-letters.*\n"troupe workflows order retry --status dead"/,
    )
    t.deepEqual(
      [letters, await ledgers.get('main').ask('lines', undefined, PATIENT)],
      [['points', 'approved'], ['book']],
    )
    t.regex(await troupe('waiting'), /^0 No message/)
    t.notRegex(await troupe('status'), /blocked run|no handler/)

    const last = await deploy('fixed')
    await last.orders.get('one').signal('approved', 'yes', PATIENT)
    t.regex(await last.troupe('workflows order list --status dead'), /\none +dead /)
    t.regex(await last.troupe('workflows order retry --status dead --yes'), /^0 retry: 1 changed/)
    t.deepEqual([await last.orders.get('one').result(PATIENT), effects], ['yes', ['charge']])
    t.deepEqual(await last.ledgers.get('main').ask('lines', undefined, PATIENT), ['book'])
    t.regex(await last.troupe('dead-letters ledger --retry --yes'), /^0 Retried 1 dead letter\./)
    while ((await last.ledgers.get('main').ask('lines', undefined, PATIENT)).length < 2) await sleep(50)
  },
)
