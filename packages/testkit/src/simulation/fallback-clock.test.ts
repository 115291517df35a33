import test from 'ava'
import { World } from './world.ts'

async function started() {
  const world = new World({ seed: 1 })
  for (const name of 'abc')
    world.add(name, async (node) => {
      const system = await node.createSystem({ seeds: node.others, log: false })
      const pause = () => new Promise((resolve) => system.after(300, resolve))
      system.onStop('before-stop', 'pause', pause)
      await pause()
    })
  await world.start()
  await world.advance(1_000)
  return world
}

test.serial('an awaited stop or boot advances time as far as during does', async (t) => {
  const [world, twin] = [await started(), await started()]
  const realTimer = setTimeout
  await world.stop('a')
  t.is(setTimeout, realTimer, 'the test continues outside of the run')
  t.false(world.nodes.has('a'))
  await world.boot('a')
  await Promise.all([world.stop('b'), world.stop('c')])
  await world.advance(10)
  await twin.during(twin.stop('a'))
  await twin.during(twin.boot('a'))
  await twin.during(Promise.all([twin.stop('b'), twin.stop('c')]))
  await twin.advance(10)
  t.deepEqual([[...world.nodes.keys()], world.nowMs], [['a'], twin.nowMs])
})

test.serial('a stop advances no time unless it is awaited, nor once the test has advanced time', async (t) => {
  const world = await started()
  const { nowMs } = world
  void world.stop('a')
  await new Promise(setImmediate)
  const stopped = world.stop('b').then(() => 'stopped')
  await world.advance(1)
  await new Promise(setImmediate)
  t.is(world.nowMs, nowMs + 1)
  t.is(await world.during(stopped), 'stopped')
})

test.serial('an awaited stop that cannot end is rejected', async (t) => {
  const world = await started()
  world.pause('a')
  await t.throwsAsync(world.stop('a'), { code: 'NOT_IN_TIME', message: /a did not stop/ })
})
