import { World } from '@troupe/testkit'
import test from 'ava'
import { MEMBERSHIP_BY_SEEDS } from './settings.ts'

/** @param lists the names of each node's seeds, which a test may change between its runs */
function clusterOf(lists) {
  const world = new World({ seed: 1 })
  const addressOf = (node, name) => node.address.replace(`//${node.name}`, `//${name}`)
  for (const name of 'abcde')
    world.add(name, (node) => {
      const seeds = [...lists[name]].map((seed) => addressOf(node, seed))
      return node.createSystem({ seeds, membership: MEMBERSHIP_BY_SEEDS, log: false })
    })
  const upOn = (name) =>
    world.nodes
      .get(name)
      .system.members.filter(({ state }) => state === 'up')
      .map((member) => member.name)
  const boot = (names) => world.during(Promise.all([...names].map((name) => world.boot(name))))
  return { world, upOn, boot }
}

test('nodes with different lists of seeds join one cluster', async (t) => {
  const lists = { a: 'abc', b: 'abc', c: 'abc', d: 'abcde', e: 'abcde' }
  const { world, upOn, boot } = clusterOf(lists)
  await boot('abc')
  await world.advance(3_000)
  await boot('de')
  await world.during(world.stop('c'))
  lists.c = 'abcde'
  await boot('c')
  await world.advance(5_000)

  for (const name of 'abcde') t.deepEqual(upOn(name).sort(), [...'abcde'], name)
})

test('new nodes that are a majority of their seeds wait for the answer of a distant member', async (t) => {
  const { world, upOn, boot } = clusterOf({ a: 'a', b: 'abc', c: 'abc' })
  await boot('a')
  for (const name of 'bc') {
    world.shapeLink('a', name, { delayMs: 200 })
    world.shapeLink(name, 'a', { delayMs: 200 })
  }
  await boot('bc')

  for (let ms = 0; ms < 8_000; ms += 50) {
    await world.advance(50)
    t.true(upOn('b').length === 0 || upOn('b')[0] === 'a', `${upOn('b')} after ${ms} ms`)
  }
  t.is(upOn('b').length, 3)
})

test('a seed that is down does not delay the first start', async (t) => {
  const { world, upOn, boot } = clusterOf({ a: 'abc', b: 'abc' })
  await boot('ab')
  await world.advance(1_500)

  t.is(upOn('a').length, 2)
})
