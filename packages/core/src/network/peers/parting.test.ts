import { SeededRandom } from '@troupe/core'
import { simulatedNetwork } from '@troupe/transport-memory/simulated'
import test from 'ava'
import { eventsOf, MIB, recorder, store, World, watcher } from '../../testing/network/world.ts'

/** A caller, and a server whose iterations of the event loop end only after `iterationMs`. */
async function connected(iterationMs = 0) {
  const world = new World()
  const network = simulatedNetwork({ random: new SeededRandom(1), model: { minLatencyMs: 1, meanLatencyMs: 1 } })
  const afterCallbacks = (task) => void world.time.scheduler.after(iterationMs, task)
  const runtime = { ...world.time, scheduler: { ...world.time.scheduler, afterCallbacks } }
  const server = await world.node('server', { runtime, transport: network.transport('server') })
  const caller = await world.node('caller', { transport: network.transport('caller') })
  await world.connect(caller, server)
  const { ref, noted } = recorder(server)
  const remote = await world.lend(ref, server, caller)
  await world.time.advance(100)
  return { world, network, server, caller, remote, noted }
}

const outcomeOf = (answer) =>
  answer.then(
    () => 'answered',
    (error) => error.outcome,
  )

for (const stallMs of [100, 499, 501, 1_500, 3_000]) {
  test(`an ask to a node that has stopped is not sent, also if the caller reads nothing for ${stallMs} ms`, async (t) => {
    const { world, network, server, caller, remote, noted } = await connected()
    t.is(await world.during(remote.ask('echo', 1)), 1)
    network.hold('server', 'caller')
    const stopped = server.system.stop()
    await world.time.advance(stallMs)

    const outcome = outcomeOf(remote.ask('echo', 2))
    await world.time.advance(0)
    network.release('server', 'caller')

    t.is(await world.during(outcome), 'not-sent')
    t.deepEqual(noted, [1])
    t.deepEqual(
      eventsOf(caller, 'peer-down').map(({ reason }) => reason),
      ['left'],
    )
    t.deepEqual(eventsOf(caller, 'peer-lost'), [])
    await world.during(stopped)
    await world.stop()
  })
}

test('asks that a stopping node reads too late are not sent, and one that it has begun is unknown', async (t) => {
  const { world, network, server, remote, noted } = await connected()
  const begun = outcomeOf(remote.ask('hold', undefined, { timeoutMs: 100 }))
  await world.time.advance(10)
  network.hold('caller', 'server')
  const late = [1, 2, 3].map((number) => outcomeOf(remote.ask('echo', number)))

  await world.during(server.system.stop())
  network.release('caller', 'server')

  t.deepEqual(await world.during(Promise.all([begun, ...late])), ['unknown', 'not-sent', 'not-sent', 'not-sent'])
  t.deepEqual(noted, [])
  await world.stop()
})

test('a handled ask whose answer does not fit into the link stays unknown', async (t) => {
  const { world, network, server, caller } = await connected()
  const remote = await world.lend(store(server).ref, server, caller)
  network.hold('server', 'caller')
  const handled = outcomeOf(remote.ask('get', 12 * MIB))
  await world.time.advance(100)
  await world.during(server.system.stop())
  const late = outcomeOf(remote.ask('note', 1))
  await world.time.advance(0)
  network.release('server', 'caller')

  t.deepEqual(await world.during(Promise.all([handled, late])), ['unknown', 'not-sent'])
  await world.stop()
})

test('a node waits only half a second for a peer that does not return its goodbye', async (t) => {
  const { world, network, server } = await connected()
  network.cut('caller', 'server')
  const startMs = world.time.clock.now()

  await world.during(server.system.stop())

  t.true(world.time.clock.now() - startMs <= 510)
  await world.stop()
})

test('a stopping node refuses the asks that arrive with a goodbye in the iteration of its own', async (t) => {
  const { world, server, remote } = await connected(4)
  const outcomes = []
  let stopped: Promise<void> | undefined
  for (let i = 0; i < 40; i++) {
    if (i === 20) stopped = server.system.stop()
    outcomes.push(outcomeOf(remote.ask('echo', i)))
    await world.time.advance(0.5)
  }
  await world.during(stopped)

  t.deepEqual([...new Set(await world.during(Promise.all(outcomes)))], ['answered', 'not-sent'])
  await world.stop()
})

/** Three members. The caller has asked the server, which has answered and stopped, and none of its frames has arrived. */
async function overtaken() {
  const world = new World()
  const network = simulatedNetwork({ random: new SeededRandom(1), model: { minLatencyMs: 1, meanLatencyMs: 1 } })
  const member = (name, seeds) => world.node(name, { membership: true, seeds, transport: network.transport(name) })
  const third = await member('third', [])
  const server = await member('server', [third.system.address])
  const caller = await member('caller', [third.system.address])
  await world.during(Promise.all([third, server, caller].map(({ system }) => system.ready({ members: 3 }))))
  const remote = await world.lend(recorder(server).ref, server, caller)
  const { reasons } = watcher(caller, remote)
  await world.time.advance(100)
  network.hold('server', 'caller')
  network.hold('third', 'caller')
  const answered = outcomeOf(remote.ask('echo', 1))
  await world.time.advance(10)
  await world.during(server.system.stop())
  await world.time.advance(2_000)
  const late = outcomeOf(remote.ask('echo', 2))
  network.release('third', 'caller')
  return { world, network, caller, reasons, outcomes: Promise.all([answered, late]) }
}

for (const leadMs of [5, 100, 400]) {
  test(`the last answers of a member count if gossip of its end overtakes them by ${leadMs} ms`, async (t) => {
    const { world, network, reasons, outcomes } = await overtaken()
    await world.time.advance(leadMs)
    network.release('server', 'caller')

    t.deepEqual(await world.during(outcomes), ['answered', 'not-sent'])
    await world.time.advance(10)
    t.deepEqual(reasons, ['stopped'])
    await world.stop()
  })
}

test('a member whose last answers do not come is down half a second after the gossip', async (t) => {
  const { world, caller, reasons, outcomes } = await overtaken()

  t.deepEqual(await world.during(outcomes, 520), ['unknown', 'unknown'])
  t.is(eventsOf(caller, 'member-down').length, 1)
  await world.time.advance(10)
  t.deepEqual(reasons, ['node-down'])
  await world.stop()
})
