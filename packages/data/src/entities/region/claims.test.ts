// [slow]
import { protocol } from '@troupe/core'
import test from 'ava'
import { entity } from '../../index.ts'
import { simulatedEntities } from '../../testing/simulated-entities.ts'

const NODES = ['a', 'b', 'c']

function latch(node) {
  return entity(protocol('latch'), (ctx) => {
    const state = ctx.state({ isOpen: false })
    return {
      where: () => node,
      wait: () => (state.isOpen ? node : ctx.reply()),
      open: () => {
        state.isOpen = true
        return node
      },
    }
  })
}

test('a waiting request follows its entity, although its node has missed the announcement of the move (E12)', async (t) => {
  const { world, on, during } = await simulatedEntities(NODES, latch)
  const ask = (node, name) => on(node).get('door').ask(name, undefined, { timeoutMs: 30_000 })
  await during(world.sleep(5_000))
  const former = await during(ask('a', 'where'))
  const others = NODES.filter((node) => node !== former)
  const waiting = ask(former, 'wait')
  await during(world.sleep(100))

  const links = others.flatMap((other) => [
    [former, other],
    [other, former],
  ])
  for (const link of links) world.network.hold(...link)
  const next = await during(ask(others[0], 'open'))
  for (const link of links) world.network.reset(...link)
  for (const link of links) world.network.release(...link)
  const healedMs = world.nowMs

  t.not(next, former)
  t.is(await during(waiting), next)
  t.true(world.nowMs - healedMs < 4_000)
})
