// [slow]
// Tests of streams and presence, with real clients on virtual time.
import { protocol } from '@troupe/core'
import { slowTest } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import { EntityCluster } from '../../testing/entity-cluster.ts'
import { entitiesOf } from '../api/exposure.ts'
import { query } from '../api/handlers.ts'
import { entityTypesOf } from '../api/types.ts'
import { entities } from './client.ts'

const Room = protocol('room')
const THREE = ['a', 'b', 'c']
const MESSAGES = ['say', 'lines', 'mine', 'count', 'online', 'raw', 'secret']

async function setUp({ nodes, allow, system, hears = true, ...options } = {}) {
  const [evaluated, heard] = [[], []]
  const room = (ctx) => {
    const state = ctx.state({ visits: 0, raw: [], isPrivate: false })
    const lines = ctx.rows('lines')
    const page = (after) => lines.list({ start: after + 1, limit: 10 })
    let typing = null
    if (hears)
      ctx.onFollow(({ caller }, isPresent) => {
        heard.push(`${isPresent ? '+' : '-'}${caller?.id ?? 'node'}`)
        if (caller?.id === 'thrower') throw new Error('no')
        if (isPresent) state.visits++
      })
    return {
      say: (text) => lines.append(text),
      fill: ([count, text]) => Array.from({ length: count }, () => lines.append(text)).length,
      erase: (key) => lines.delete(key),
      set: (fields) => void Object.assign(state, fields),
      forget: () => ctx.forget(),
      type: (name) => {
        typing = name
        ctx.notifyFollowers()
      },
      typing: query(() => typing),
      restless: () => ctx.notifyFollowers(),
      late: () => ctx.onFollow(() => {}),
      visits: () => state.visits,
      lines: query((after) => {
        evaluated.push(after)
        return page(after)
      }),
      mine: query(async (after) => {
        const { id } = ctx.caller
        return (await page(after)).map(({ key, value }) => ({ key, value: `${value} for ${id}` }))
      }),
      count: query(() => {
        evaluated.push('count')
        return ctx.followers.length
      }),
      online: query(() => ctx.followers.map(({ caller }) => caller?.id ?? 'node')),
      raw: query(() => state.raw),
      secret: query(() => {
        if (!state.isPrivate || ctx.caller.id === 'ada') return 'text'
        return ctx.caller.id === 'bob' ? 'hidden' : ctx.replyError(new Error('not a member'))
      }),
    }
  }
  const expose = [entitiesOf(Room, { messages: MESSAGES, allow: allow ?? (() => true) })]
  const admit = ({ token }) => (token === undefined ? null : { id: token })
  const cluster = await EntityCluster.start({ room }, { nodes, system: { admit, expose, ...system }, ...options })
  const visit = async (id, options = {}, node = undefined) => {
    const system = await cluster.page(`page-${id}`, { token: id, ...options }, node)
    return { system, room: entities(system, Room).get('tea') }
  }
  const advance = (ms = 200) => cluster.world.advance(ms)
  const ask = async (...message) => {
    const answer = await cluster.ask('tea', ...message)
    await advance()
    return answer
  }
  const owner = () => {
    const { region } = entityTypesOf(cluster.system).joined.get('room').router.claimAt('')
    return THREE.find((name) => cluster.systems.get(name).address === region.address)
  }
  return { cluster, evaluated, heard, visit, advance, ask, owner }
}

/** Subscribes, and collects the values. */
function collect(live, each = () => {}) {
  const seen = { values: [], error: null, isComplete: false }
  const { unsubscribe } = live.subscribe({
    next: (value) => {
      seen.values.push(value)
      return each(value)
    },
    error: (error) => (seen.error = error),
    complete: () => (seen.isComplete = true),
  })
  return Object.assign(seen, { unsubscribe })
}

const keysOf = ({ values }) => values.map(({ key }) => key)
const upTo = (last, first = 1) => Array.from({ length: last - first + 1 }, (_, i) => first + i)
const codeOf = ({ error }) => error?.cause?.causeCode

test('a stream yields the rows after its cursor, skips deleted ones, and waits for more (E13)', async (t) => {
  const { cluster, visit, advance, ask } = await setUp()
  await ask('fill', [25, 'old'])
  await ask('erase', 24)
  const { room } = await visit('ada')
  const streams = [room.stream('lines'), room.stream('lines', 22), cluster.ref('tea').stream('lines', 22)].map((live) =>
    collect(live),
  )
  await advance(25_000)
  await ask('say', 'new')
  t.deepEqual(streams.map(keysOf), [[...upTo(23), 25, 26], ...Array(2).fill([23, 25, 26])])
  t.deepEqual(streams[0].values.at(-1), { key: 26, value: 'new' })
})

slowTest('a stream has no gap or double through lost connections, a change of server and a crash (E13)', async (t) => {
  const { cluster, visit, advance, owner } = await setUp({ nodes: THREE })
  const seeds = THREE.map((name) => cluster.systems.get(name).address)
  const streams = [(await visit('ada', { seeds })).room, cluster.ref('tea')].map((room) =>
    collect(room.stream('lines')),
  )
  for (let i = 1; i <= 60; i++) {
    void cluster.send('tea', 'say', i)
    await advance(i % 7)
    if (i % 10 === 5) for (const name of THREE) cluster.world.network.reset(name, 'page-ada')
    if (i % 10 === 0) await advance(1_000)
    if (i === 33) cluster.world.crash(owner())
  }
  await advance(20_000)
  for (const { values } of streams)
    t.deepEqual(
      values,
      upTo(60).map((key) => ({ key, value: key })),
    )
})

for (const where of ['page', 'node'])
  slowTest(
    `a slow loop on a ${where} holds its stream back, also across reconnects, and skips nothing (E14)`,
    async (t) => {
      const { cluster, evaluated, visit, advance, ask } = await setUp()
      await ask('fill', [400, 'x'.repeat(5_000)])
      const room = where === 'page' ? (await visit('ada')).room : cluster.ref('tea')
      const keys = []
      let release = () => {}
      const held = new Promise((resolve) => (release = resolve))
      const loop = (async () => {
        for await (const { key } of room.stream('lines'))
          if (keys.push(key) === 400) break
          else await held
      })()
      for (const _ of upTo(4)) {
        await advance(3_000)
        if (where === 'page') cluster.world.network.reset('a', 'page-ada')
      }
      await advance(3_000)
      t.deepEqual([keys, await ask('count')], [[1], 1])
      t.true(Math.max(...evaluated.filter(Number.isInteger)) <= 60, 'at most 256 KiB and one reply are in flight')
      release()
      await cluster.during(loop)
      t.deepEqual(keys, upTo(400))
    },
  )

slowTest('a page with a stalled socket holds back no other, and skips nothing (E14)', async (t) => {
  const { cluster, visit, advance } = await setUp({ system: { heartbeatMs: 60_000 } })
  const pages = [await visit('ada', { heartbeatMs: 60_000 }), await visit('bob', { heartbeatMs: 60_000 })]
  const [stalled, other] = pages.map(({ room }) => collect(room.stream('lines')))
  await advance()
  cluster.world.network.hold('page-ada', 'a')
  for (const i of upTo(200)) await cluster.ask('tea', 'say', i).then(() => advance(5))
  t.deepEqual(keysOf(other), upTo(200))
  t.true(stalled.values.length <= 128)
  cluster.world.network.release('page-ada', 'a')
  await advance()
  t.deepEqual(keysOf(stalled), upTo(200))
})

test('ctx.forget ends a stream with STREAM_RESET, also if the keys have passed its cursor meanwhile (E13)', async (t) => {
  const { cluster, visit, advance, ask } = await setUp()
  await ask('fill', [2, 'old'])
  const streams = [(await visit('ada')).room, cluster.ref('tea')].map((room) => collect(room.stream('lines')))
  await advance()
  cluster.world.pause('page-ada')
  cluster.world.network.reset('a', 'page-ada')
  await ask('forget')
  await ask('fill', [5, 'new'])
  cluster.world.resume('page-ada')
  await advance(2_000)
  t.deepEqual(streams.map(keysOf), Array(2).fill([1, 2]))
  t.deepEqual(streams.map(codeOf), Array(2).fill('STREAM_RESET'))
})

test('the error of a stream follows the rows that have arrived before it (E13)', async (t) => {
  const { cluster, visit, advance, ask } = await setUp()
  const slowly = () => new Promise((resolve) => cluster.system.after(100, resolve))
  const rooms = [(await visit('ada')).room, cluster.ref('tea')]
  const streams = rooms.map((room) => collect(room.stream('lines'), slowly))
  await ask('fill', [9, 'old'])
  await ask('forget')
  await advance(2_000)
  t.deepEqual(streams.map(keysOf), Array(2).fill(upTo(9)))
  t.deepEqual(streams.map(codeOf), Array(2).fill('STREAM_RESET'))
})

test('a reply that is not ascending rows, or a wrong cursor, ends a stream with a clear error', async (t) => {
  const { cluster, visit, advance, ask } = await setUp({ hears: false })
  const rooms = [(await visit('ada')).room, cluster.ref('tea')]
  const row = (key) => ({ key, value: 0 })
  for (const raw of ['text', [null], [{ key: 2 }], [row('2')], [row(1.5)], [row(3), row(2)], [row(1)]]) {
    await ask('set', { raw })
    const streams = rooms.map((room) => collect(room.stream('raw', 1)))
    await advance(50)
    t.deepEqual([streams.map(codeOf), streams.flatMap(keysOf)], [Array(2).fill('INVALID_STREAM'), []])
  }
  const streams = rooms.flatMap((room) => ['1', -1, Number.NaN].map((after) => collect(room.stream('lines', after))))
  await advance()
  for (const { error } of streams) t.regex(error.message, /"after"/)
})

test('streams of different callers share one evaluation, unless it reads the caller (E11)', async (t) => {
  const { evaluated, visit, advance, ask } = await setUp({ hears: false })
  const pages = [await visit('ada'), await visit('bob'), await visit('cy')]
  const [all, mine] = ['lines', 'mine'].map((name) => pages.map(({ room }) => collect(room.stream(name))))
  await advance()
  evaluated.length = 0
  await ask('say', 'hi')
  t.deepEqual([all.map(keysOf), evaluated], [Array(3).fill([1]), [0, 1]])
  t.deepEqual(
    mine.map(({ values }) => values[0].value),
    ['hi for ada', 'hi for bob', 'hi for cy'],
  )
})

test('followers that shared an answer get their own as soon as it depends on the caller (E11)', async (t) => {
  const { visit, advance, ask } = await setUp({ hears: false })
  const pages = [await visit('ada'), await visit('bob'), await visit('eve')]
  const followers = pages.map(({ room }) => collect(room.follow('secret')))
  await advance()
  await ask('set', { isPrivate: true })
  await ask('set', { isPrivate: false })
  t.deepEqual(
    followers.map(({ values, error }) => [values, error?.cause.message]),
    [
      [['text'], undefined],
      [['text', 'hidden', 'text'], undefined],
      [['text'], 'not a member'],
    ],
  )
})

test('an asynchronous allow keeps the order of a stream, and its refusal ends the stream and the follower', async (t) => {
  let isMember = true
  let calls = 0
  const allow = () => cluster.world.sleep(++calls % 2 === 0 ? 30 : 1).then(() => isMember)
  const { cluster, heard, visit, advance, ask } = await setUp({ allow })
  const stream = collect((await visit('ada')).room.stream('lines'))
  for (const i of upTo(8)) await cluster.ask('tea', 'say', i).then(() => advance(10))
  await advance()
  isMember = false
  await ask('say', 'secret')
  t.deepEqual([keysOf(stream), codeOf(stream), heard], [upTo(8), 'ACCESS_DENIED', ['+ada', '-ada']])
})

slowTest('a client can make its server push only to its own actors, and only within its limit of memory', async (t) => {
  const { cluster, visit, advance } = await setUp({
    hears: false,
    system: { clientRate: { perSecond: 1e6, burst: 1e6 } },
  })
  const { system, room } = await visit('eve')
  const gate = await cluster.during(system.find(entitiesOf(Room)))
  const asked = gate.ask('follow', ['tea', 'lines', 0, null, gate, 1, true])
  await t.throwsAsync(cluster.during(asked), { message: /an actor of this client/ })
  const followers = upTo(17).map(() => collect(room.follow('raw', new Uint8Array(1_000_000))))
  await advance(2_000)
  t.deepEqual(followers.map(codeOf).filter(Boolean), ['ACCESS_DENIED'])
})

slowTest('a caller has at most 256 subscriptions to an entity, over all its pages', async (t) => {
  const { visit, advance } = await setUp({ hears: false })
  const [eve, again, bob] = [await visit('eve'), await visit('again', { token: 'eve' }), await visit('bob')]
  const followers = upTo(256).map((n) => collect(eve.room.follow('raw', n)))
  await advance()
  const more = [again, bob].map(({ room }) => collect(room.follow('raw')))
  await advance()
  t.deepEqual([followers.some(codeOf), more.map(codeOf)], [false, ['ACCESS_DENIED', undefined]])
  followers[0].unsubscribe()
  await advance()
  const last = collect(again.room.follow('raw'))
  await advance()
  t.deepEqual(last.values, [[]])
})

test('a stream that catches up keeps to the rate limit of its caller, and skips nothing', async (t) => {
  const { visit, advance, ask } = await setUp({ hears: false, system: { clientRate: { perSecond: 5, burst: 2 } } })
  await ask('fill', [100, 'old'])
  const stream = collect((await visit('ada')).room.stream('lines'))
  await advance(500)
  t.true(stream.values.length <= 60)
  await advance(2_000)
  t.deepEqual(keysOf(stream), upTo(100))
})

// Presence

test('an entity knows each subscription, and hears it come and go in a turn (E15)', async (t) => {
  const { cluster, heard, visit, advance, ask } = await setUp({ idleMs: 50 })
  const [ada, bob] = [await visit('ada'), await visit('bob')]
  const online = collect(ada.room.follow('online'))
  await advance()
  const [ofBob, ofNode] = [collect(bob.room.stream('lines')), collect(cluster.ref('tea').stream('lines'))]
  await advance(45_000)
  t.deepEqual([online.values[0], online.values.at(-1)], [['ada'], ['ada', 'node', 'bob']])
  ofNode.unsubscribe()
  await advance(20)
  await cluster.during(bob.system.stop())
  await advance(20)
  t.deepEqual(heard, ['+ada', '+node', '+bob', '-node', '-bob'])
  t.deepEqual([online.values.at(-1), ofBob.isComplete, ofBob.error, await ask('visits')], [['ada'], true, null, 3])
  online.unsubscribe()
  await advance(12_000)
  t.deepEqual([heard.at(-1), cluster.regionOf().residents.runnerOf('tea'), cluster.log], ['-ada', undefined, []])
})

test('the first read of ctx.followers has the earlier followers', async (t) => {
  const { visit, advance, ask } = await setUp({ hears: false })
  collect((await visit('ada')).room.stream('lines'))
  await advance()
  t.deepEqual(await ask('online'), ['ada'])
})

test('a reconnect does not show, and a lost or revoked page goes after 2 s (E15)', async (t) => {
  const { cluster, heard, visit, advance } = await setUp()
  for (const id of ['ada', 'bob', 'cy']) collect((await visit(id)).room.stream('lines'))
  await advance()
  heard.length = 0
  cluster.world.network.reset('a', 'page-ada')
  await cluster.during(cluster.system.revoke({ id: 'bob' }))
  cluster.world.crash('page-cy')
  await advance(2_100)
  t.true(heard.includes('-bob'))
  await advance(6_000)
  t.deepEqual(heard.sort(), ['-bob', '-cy'])
})

slowTest('followers appear again after a move, and those of a crashed node go within 21 s (E15)', async (t) => {
  const { cluster, heard, visit, advance, owner } = await setUp({ nodes: THREE })
  const online = collect((await visit('ada')).room.follow('online'))
  await advance()
  const first = owner()
  await cluster.restart([first], 8_000)
  t.deepEqual([new Set(heard), heard.length > 1, online.values], [new Set(['+ada']), true, [['ada']]])
  await advance(30_000)
  const other = THREE.find((name) => name !== owner())
  collect((await visit('bob', {}, other)).room.stream('lines'))
  await advance(1_000)
  t.deepEqual(online.values.at(-1), ['ada', 'bob'])
  cluster.world.crash(other)
  await advance(21_000)
  t.deepEqual([heard.at(-1), online.values.at(-1)], ['-bob', ['ada']])
})

test('a throwing onFollow fails its turn only, and onFollow belongs in the setup', async (t) => {
  const { heard, visit, advance, ask } = await setUp()
  for (const id of ['ada', 'thrower', 'bob']) collect((await visit(id)).room.stream('lines'))
  await advance(1_000)
  t.deepEqual([heard.sort(), await ask('visits'), await ask('count')], [['+ada', '+bob', '+thrower'], 2, 3])
  t.regex((await ask('late')).message, /passed in the setup function/)
})

slowTest('notifyFollowers shows followers on all nodes a value that is not saved (E11)', async (t) => {
  const { cluster, advance, ask } = await setUp({ nodes: THREE, hears: false })
  const followers = THREE.map((node) => collect(cluster.ref('tea', node).follow('typing')))
  await advance(1_000)
  for (const name of ['ada', 'ada', 'bob']) await ask('type', name)

  for (const { values } of followers) t.deepEqual(values, [null, 'ada', 'bob'])
  t.is(await cluster.during(cluster.entitiesOf().count()), 0)
})

test('followers see the initial value of a variable after a restart (E11)', async (t) => {
  const { cluster, advance, ask } = await setUp({ hears: false })
  await ask('type', 'ada')
  const { values } = collect(cluster.ref('tea').follow('typing'))
  await advance()
  // This handler throws.
  await ask('late')

  t.deepEqual(values, ['ada', null])
})

test('a followed message must not notify its own followers', async (t) => {
  const { cluster, advance } = await setUp({ hears: false })
  const follower = collect(cluster.ref('tea').follow('restless'))
  await advance(1_000)

  t.regex(follower.error.message, /a read-only message/)
})

slowTest('followers that join one after the other cause few evaluations [release]', async (t) => {
  const { cluster, evaluated, advance } = await setUp()
  const followers = []
  for (const _ of upTo(1_000)) {
    followers.push(collect(cluster.ref('tea').follow('count')))
    await advance(1)
  }
  await advance(1_000)
  t.true(followers.every(({ values }) => values.at(-1) === 1_000))
  t.true(evaluated.length < 3_000)
  t.true(followers.reduce((sum, { values }) => sum + values.length, 0) < 15_000, 'not 500,000')
})

test('a follow without an inbox is refused', async (t) => {
  const { cluster, visit } = await setUp()
  const gate = await cluster.during((await visit('ada')).system.find(entitiesOf(Room)))
  await t.throwsAsync(cluster.during(gate.ask('follow', ['tea', 'raw', undefined, null])), { message: /"inbox"/ })
})

test('using ends a subscription, and removes its follower', async (t) => {
  const { heard, visit, advance } = await setUp()
  const room = entities((await visit('ada')).system, Room).get('tea')
  {
    using _ = room.follow('raw').subscribe(() => {})
    await advance(500)
  }
  await advance(500)
  t.deepEqual(heard, ['+ada', '-ada'])
})
