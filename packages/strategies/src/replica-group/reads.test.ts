// [slow]
import { actor, protocol, SeededRandom } from '@troupe/core'
import { times } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import { balancer, LeastLoaded, node, RoundRobin } from '../balancing/index.ts'
import { Asynchronous, Majority, query, replicaGroup, replicated, Synchronous } from '../replication/index.ts'
import { GroupSite } from '../testing/group-site.ts'

/** A counter whose query names the node that answers. `d` holds no replica. */
function counterSite({ names = 'abcd', seed, ...options } = {}) {
  const join = (node) => {
    const counter = replicated(protocol('counter'), (ctx) => {
      const state = ctx.state({ count: 0 })
      return {
        add: () => ++state.count,
        read: query((costMs = 0) => {
          node.compute(costMs)
          return { count: state.count, node: node.name }
        }),
      }
    })
    const { system, disk, name } = node
    return replicaGroup(system, counter, { reads: 'any', disk, holdsCopies: name !== 'd', ...options })
  }
  return new GroupSite(names, join, seed).start()
}

test('a node with a replica reads without a message, also after a long pause', async (t) => {
  const site = await counterSite()
  await site.ask('d', 'add')
  await site.world.advance(60_000)
  for (const node of 'abc') site.isolate(node)

  for (const node of 'abc') t.deepEqual(await site.ask(node, 'read'), { count: 1, node })
  await t.throwsAsync(site.ask('a', 'read', -1), { message: /compute/ })
})

test('a query sees exactly the writes that were told before it, and the local replica answers it (R8, R12)', async (t) => {
  const site = await counterSite()
  const [, backup] = await site.roles()
  const answers = Array.from({ length: 20 }, () => {
    site.refs[backup].tell('add')
    return site.refs[backup].ask('read')
  })

  t.deepEqual(
    await site.world.during(Promise.all(answers)),
    answers.map((_, i) => ({ count: i + 1, node: backup })),
  )
})

test('three replicas answer at least 2.6 times as many costly queries as the primary, while another node writes [release]', async (t) => {
  const answeredBy = async (reads) => {
    const { world, refs } = await counterSite({ reads })
    let count = 0
    const read = () => refs.d.ask('read', 5).then(() => read(count++), Boolean)
    const write = () => refs.a.ask('add').then(write, Boolean)
    for (let i = 0; i < 24; i++) read()
    write()
    await world.advance(3_000)
    return count
  }
  const ratio = (await answeredBy('any')) / (await answeredBy('primary'))

  t.log(`ratio ${ratio.toFixed(2)}`)
  t.true(ratio >= 2.6, `${ratio}`)
})

for (const role of [0, 1])
  test(`a ${role === 0 ? 'primary' : 'backup'} that is cut off stops answering within 2 s, and answers again later (R13)`, async (t) => {
    const site = await counterSite()
    const node = (await site.roles())[role]
    site.isolate(node)
    await site.world.advance(2_000)
    await site.ask('d', 'add')

    await t.throwsAsync(site.ask(node, 'read'), { message: /no reply/ })
    site.world.network.heal()
    await site.world.advance(5_000)
    t.deepEqual(await site.ask(node, 'read'), { count: 1, node })
  })

test('local queries continue without a wait through a failover', async (t) => {
  const site = await counterSite()
  const [primary, backup] = await site.roles()
  site.world.crash(primary)

  for (let i = 0; i < 50; i++) {
    const sinceMs = site.world.nowMs
    await site.ask(backup, 'read')
    t.true(site.world.nowMs - sinceMs < 5)
    await site.world.advance(100)
  }
})

test('replicas without the option answer a node that has it, and the group quiesces afterwards', async (t) => {
  const counter = replicated(protocol('counter'), () => ({ read: query(() => 1) }))
  const join = ({ system, name }) =>
    replicaGroup(system, counter, name === 'd' ? { reads: 'any', holdsCopies: false } : {})
  const site = await new GroupSite('abcd', join).start()
  const eventsIn = async (ms) => {
    const before = site.world.trace.count
    await site.world.advance(ms)
    return site.world.trace.count - before
  }
  const idle = await eventsIn(5_000)
  for (let i = 0; i < 3; i++) t.is(await site.ask('d', 'read'), 1)
  await site.world.advance(15_000)

  t.true((await eventsIn(5_000)) <= 1.2 * idle)
})

test('a ref whose writes an asynchronous primary has lost reads again from the new one', async (t) => {
  const site = await counterSite({ strategy: new Asynchronous() })
  const [primary, backup] = await site.roles()
  await site.ask(primary, 'add')
  await site.world.advance(100)
  site.isolate(primary)
  for (let i = 0; i < 10; i++) await site.ask(primary, 'add')
  await site.ask(primary, 'read')
  await site.ask(primary, 'add')
  await site.ask(backup, 'add')
  site.world.network.heal()
  await site.world.advance(8_000)

  t.like(await site.ask(primary, 'read'), { count: 2 })
  const sinceMs = site.world.nowMs
  await site.ask(primary, 'read')
  t.true(site.world.nowMs - sinceMs < 5)
})

test('a ref sees its writes, never goes back, and misses only the last 2 s, under all faults (R12, R13)', async (t) => {
  for (let seed = 1; seed <= times(4, 80); seed++) {
    const { violations, reads } = await readUnderFaults(seed)
    t.deepEqual(violations, [], `seed ${seed}`)
    t.true(reads > 200, `seed ${seed}: ${reads} reads`)
  }
})

async function readUnderFaults(seed) {
  const random = new SeededRandom(seed)
  const names = seed % 2 === 0 ? 'abcd' : 'abcdef'
  const strategy = seed % 3 === 0 ? new Synchronous() : new Majority()
  const site = await counterSite({ names, seed, strategy, copies: names.length - 1 })
  const { world } = site
  const pick = () => names[random.below(names.length)]
  const outcome = { violations: [], reads: 0 }
  const acknowledged = []
  /** The highest count that each ref has seen. A restarted node has a new ref. */
  const seen = new Map()
  const send = (name) => {
    const ref = site.refs[name]
    const see = (count) => seen.set(ref, Math.max(count, seen.get(ref) ?? 0))
    if (random.below(4) === 0)
      return ref.ask('add').then((count) => see(count) && acknowledged.push({ count, atMs: world.nowMs }))
    const old = acknowledged.filter(({ atMs }) => atMs <= world.nowMs - 2_000).map(({ count }) => count)
    const least = Math.max(seen.get(ref) ?? 0, ...old)
    return ref.ask('read').then(({ count, node }) => {
      outcome.reads++
      see(count)
      if (count < least) outcome.violations.push(`${name} read ${count} from ${node}, but needs ${least}`)
    })
  }
  const run = async (ms) => {
    for (const untilMs = world.nowMs + ms; world.nowMs < untilMs; await world.advance(random.below(20))) {
      const name = pick()
      if (world.nodes.has(name)) send(name).catch(Boolean)
    }
  }
  const faults = [
    (node) => [world.crash(node), () => world.during(world.boot(node))],
    (node) => [world.pause(node), () => world.resume(node)],
    (node) => [site.isolate(node), () => world.network.heal()],
    (node, other) => [world.network.cut(node, other), () => world.network.heal()],
    (node, other) => [world.shapeLink(node, other, { delayMs: 300 }), () => world.shapeLink(node, other, {})],
  ]
  for (let round = 0; round < 4; round++) {
    const node = random.below(2) === 0 ? ((await site.status('d')).primary ?? 'a') : pick()
    const other = names.replace(node, '')[random.below(names.length - 1)]
    const [, end] = faults[random.below(faults.length)](node, other)
    await run(random.below(4_000))
    await end()
    await run(1_500)
  }
  return outcome
}

for (const reads of ['primary', 'any'])
  test(`a query of another node gets the state between its neighbouring writes, with reads: '${reads}'`, async (t) => {
    const queue = replicated(protocol('queue'), (ctx) => {
      const state = ctx.state({ queue: { items: [0] } })
      return {
        fill: (length) => void state.queue.items.push(...Array.from({ length }, (_, i) => i + 1)),
        take: () => state.queue.items.shift(),
        read: query(() => state.queue),
      }
    })
    const join = ({ system, disk, name }) => replicaGroup(system, queue, { reads, disk, holdsCopies: name !== 'd' })
    const site = await new GroupSite('abcd', join).start()
    const { d } = site.refs
    // A long array keeps unused slots at its front, which no answer may show.
    for (const length of [2, 2_000]) {
      const asks = [d.ask('fill', length), d.ask('read'), d.ask('take'), d.ask('read'), d.ask('take'), d.ask('read')]
      const [, full, first, shorter, second, shortest] = await site.world.during(Promise.all(asks))

      t.deepEqual(full.items, [first, ...shorter.items])
      t.deepEqual(shorter.items, [second, ...shortest.items])
      t.false(shortest.items.includes(undefined))
    }
  })

/** The default of real nodes. A simulated one checks each message, and so decodes all payloads and copies all answers. */
const UNCHECKED = { messages: 'by-reference' }

test('an answer that passes a group and a node in its bytes reaches its caller whole, and a local caller gets a copy', async (t) => {
  const Notes = protocol('notes')
  const notes = replicated(Notes, (ctx) => {
    const state = ctx.state({ note: { text: 'x'.repeat(100), at: new Date(5), tags: ['a'] } })
    return { tag: (tag) => void state.note.tags.push(tag), read: query(() => state.note) }
  })
  const systems = {}
  const join = ({ system, disk, name }) => {
    const group = replicaGroup(system, notes, { reads: 'any', disk, holdsCopies: name !== 'd' })
    const service = actor(Notes, (ctx) => ({ read: () => ctx.forward(group) }))
    system.register(protocol(name), system.spawn(node(service)))
    systems[name] = system
    return group
  }
  const { world, refs } = await new GroupSite('abcd', join, 1, UNCHECKED).start()
  await world.during(refs.d.ask('tag', 'b'))
  await world.advance(1_000)

  for (const [from, to] of ['ad', 'dd', 'da', 'aa'])
    for (const strategy of [new RoundRobin(), new LeastLoaded()]) {
      const targets = [await world.during(systems[from].find(protocol(to)))]
      const front = systems[from].spawn(balancer({ strategy, targets }))
      for (let i = 0; i < 3; i++) {
        const note = await world.during(front.ask('read'))
        t.deepEqual(note, { text: 'x'.repeat(100), at: new Date(5), tags: ['a', 'b'] })
        note.tags.push('changed by the caller')
      }
    }
})

test('a write that passes a node and a group in its bytes is applied whole, on whichever node the primary is', async (t) => {
  const Notes = protocol('notes')
  const notes = replicated(Notes, (ctx) => {
    const state = ctx.state({ notes: [] })
    return { add: (note) => state.notes.push(note), read: query(() => state.notes) }
  })
  const systems = {}
  const join = ({ system, disk, name }) => {
    const group = replicaGroup(system, notes, { disk, holdsCopies: name !== 'd' })
    const service = actor(Notes, (ctx) => ({ add: () => ctx.forward(group) }))
    system.register(protocol(name), system.spawn(node(service, { maxInFlight: 1 })))
    systems[name] = system
    return group
  }
  const { world, refs } = await new GroupSite('abcd', join, 1, UNCHECKED).start()
  const sent = []
  const noteOf = (length) => sent[sent.push({ text: 'x'.repeat(length), at: new Date(sent.length) }) - 1]

  for (const name of 'abc') {
    const target = await world.during(systems.d.find(protocol(name)))
    await world.during(target.ask('add', noteOf(100)))
    target.tell('add', noteOf(100))
    await world.during(Promise.all([100, 100, 70_000].map((length) => target.ask('add', noteOf(length)))))
  }

  t.deepEqual(await world.during(refs.d.ask('read')), sent)
})

test('a query whose answer has no encoding fails on each node, and the group continues', async (t) => {
  const ring = replicated(protocol('ring'), (ctx) => {
    const state = ctx.state({ link: { next: null } })
    return {
      close: () => {
        state.link.next = state.link
      },
      read: query(() => state.link),
    }
  })
  const site = await new GroupSite(
    'abc',
    ({ system, disk }) => replicaGroup(system, ring, { disk }),
    1,
    UNCHECKED,
  ).start()
  await site.ask('a', 'close')

  for (const name of 'abc') {
    const { outcome, cause } = await t.throwsAsync(site.ask(name, 'read'))
    t.deepEqual([outcome, cause.causeCode], ['failed', 'NOT_SERIALIZABLE'])
    await site.ask(name, 'close')
  }
})

test('the dead letter of a write that has passed in its bytes holds its value', async (t) => {
  const Notes = protocol('notes')
  const notes = replicated(Notes, (ctx) => {
    const state = ctx.state({ notes: [] })
    return { add: (note) => state.notes.push(note) }
  })
  const systems = {}
  const join = ({ system, disk, name }) => {
    const group = replicaGroup(system, notes, { disk, holdsCopies: name !== 'd' })
    if (name === 'd') system.register(Notes, system.spawn(actor(Notes, (ctx) => ({ add: () => ctx.forward(group) }))))
    systems[name] = system
    return group
  }
  const site = await new GroupSite('abcd', join, 1, UNCHECKED).start()
  const [primary, other] = await site.roles()
  const target = await site.world.during(systems[other].find(Notes))
  const operations = []
  systems.d.events.subscribe(({ message, payload }) => message === '$write' && operations.push(payload.operation))
  const note = { text: 'x'.repeat(100_000) }
  await site.world.during(target.ask('add', note))

  site.isolate(primary)
  for (let i = 0; i < 40; i++) target.ask('add', note, { timeoutMs: 60_000 }).catch(() => {})
  await site.world.advance(30_000)

  t.true(operations.length > 0)
  t.true(operations.every(([name, { text }]) => name === 'add' && text === note.text))
})
