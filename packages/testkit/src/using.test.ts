import { actor, createSystem } from '@troupe/core'
import test from 'ava'
import { behave, manualRuntime, probe, scenario, World } from './index.ts'

test('await using stops an actor of behave and its system, also after a stop', async (t) => {
  let stops = 0
  const door = actor('door', (ctx) => {
    ctx.onStop(() => void stops++)
    return {}
  })
  for (const stopsFirst of [false, true]) {
    let system = null
    {
      await using alone = await behave(door)
      system = alone.system
      if (stopsFirst) await alone.stop()
    }
    t.true(system.stopped)
  }
  t.is(stops, 2)
})

test('await using stops a probe, also after its system has stopped', async (t) => {
  const runtime = manualRuntime()
  const system = await createSystem({ name: 'a', runtime, log: false })
  await using watcher = probe(system, runtime)
  let ref = null
  {
    await using watched = probe(system, runtime)
    ref = watched.ref
    await watcher.watch(ref)
  }
  t.like(await watcher.expectTerminated(ref), { reason: 'stopped' })
  await system.stop()
})

test.serial('await using ends all processes of a world, also paused and restarting ones', async (t) => {
  const world = new World({ restartMs: 1_000 })
  let ticks = 0
  {
    await using _ = world
    for (const name of 'abc') world.add(name, ({ runtime }) => runtime.scheduler.after(2_000, () => ticks++))
    await world.start()
    world.pause('b')
    world.nodes.get('c').exit('it has failed')
  }
  await world.advance(5_000)
  t.deepEqual([world.nodes.size, ticks], [0, 0])
})

test.serial('behave, World, scenario and a simulated node reject an unknown option', async (t) => {
  const unknown = { code: 'UNKNOWN_OPTION', message: /defaults/ }
  const options = { defaults: '0.5' }
  await t.throwsAsync(
    behave(
      actor('door', () => ({})),
      options,
    ),
    unknown,
  )
  t.throws(() => new World(options), unknown)
  t.throws(() => scenario({ name: 'a', start() {}, ...options }), unknown)
  const world = new World()
  world.add('a', (node) => t.throwsAsync(node.createSystem(options), unknown))
  await world.start()
})
