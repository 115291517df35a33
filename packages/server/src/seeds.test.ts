import { HAS_STATED_SEEDS } from '@troupe/core/internal/network'
import { World } from '@troupe/testkit'
import test from 'ava'

/** @param lists the names of each node's seeds, which a test may change between its runs */
function clusterOf(lists) {
  const world = new World({ seed: 1 })
  const lines = []
  const addressOf = (node, name) => node.address.replace(`//${node.name}`, `//${name}`)
  for (const name of 'abcde')
    world.add(name, (node) => {
      const seeds = [...lists[name]].map((seed) => addressOf(node, seed))
      const log = (_level, _path, line) => void lines.push(line)
      return node.createSystem({ seeds, membership: true, [HAS_STATED_SEEDS]: true, log })
    })
  const upOn = (name) =>
    world.nodes
      .get(name)
      .system.members.filter(({ state }) => state === 'up')
      .map((member) => member.name)
  const boot = (names) => world.during(Promise.all([...names].map((name) => world.boot(name))))
  return { world, upOn, boot, lines }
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

test('a node whose only seed is another one waits for it, and says so', async (t) => {
  const { world, upOn, boot, lines } = clusterOf({ a: 'a', b: 'a' })
  await boot('b')
  await world.advance(60_000)
  t.deepEqual(upOn('b'), [])
  t.regex(lines.join('\n'), /needs a majority of its seeds, and does not reach sim:\/\/a;/)

  await boot('a')
  await world.advance(3_000)
  t.deepEqual(upOn('b'), ['a', 'b'])
})

test('a node outside the list of seeds does not count for its majority', async (t) => {
  const { world, upOn, boot } = clusterOf({ b: 'abc', c: 'abc', d: 'abc' })
  await boot('cd')
  await world.advance(20_000)
  t.deepEqual(upOn('c'), [])

  await boot('b')
  await world.advance(3_000)
  t.is(upOn('c').length, 3)
})

test('a node that lists only itself starts, also under another name', async (t) => {
  const { world, upOn, boot } = clusterOf({ a: 'a' })
  world.add('f', (node) => {
    const { transport } = node
    const dial = (_alias, signal) => transport.dial(node.address, signal)
    const aliased = {
      name: 'aliased',
      dial,
      listen: (...args) => transport.listen(...args),
      close: () => transport.close(),
    }
    const membership = true
    return node.createSystem({
      seeds: ['sim://alias'],
      transport: aliased,
      membership,
      [HAS_STATED_SEEDS]: true,
      log: false,
    })
  })
  await boot('af')
  await world.advance(7_000)

  t.deepEqual([upOn('a'), upOn('f')], [['a'], ['f']])
})
