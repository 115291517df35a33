import test from 'ava'
import { actor } from '../../kernel/actor/actor.ts'
import { protocol } from '../../kernel/actor/protocol.ts'
import { World } from '../../testing/network/world.ts'

/** A press that rests for a second, a shop that asks it, and a desk on another node that forwards to the shop. */
async function chain() {
  const world = new World()
  const [front, middle, back] = [await world.node('front'), await world.node('middle'), await world.node('back')]
  await world.connect(front, middle)
  await world.connect(middle, back)
  const printed = []
  const press = back.system.spawn(
    actor('press', (ctx) => ({ rest: () => ctx.sleep(1_000), order: (poster) => printed.push(poster) })),
  )
  const shop = back.system.spawn(actor('shop', (ctx) => ({ order: (poster) => ctx.ask(press, 'order', poster) })))
  const through = async (ref) => {
    const lent = await world.lend(ref, back, middle)
    return world.lend(middle.system.spawn(actor('desk', (ctx) => ({ order: () => ctx.forward(lent) }))), middle, front)
  }
  return { world, press, printed, refs: { press: await through(press), shop: await through(shop) } }
}

for (const target of ['press', 'shop']) {
  test(`an abort follows a forwarded ask over two links to the ${target}, and spares other asks (law 13)`, async (t) => {
    const { world, press, printed, refs } = await chain()
    const [aborted, patient] = [new AbortController(), new AbortController()]
    press.tell('rest')
    const ends = Promise.all([
      refs[target].ask('order', 'aborted', { signal: aborted.signal }).catch((error) => error.reason),
      refs[target].ask('order', 'wanted', { signal: patient.signal }),
    ])
    await world.time.advance(100)

    aborted.abort()

    t.deepEqual(await world.during(ends), ['aborted', 1])
    t.deepEqual(printed, ['wanted'])
    await world.stop()
  })
}

for (const runtime of ['page', 'full client'])
  test(`an abort follows the ask of a server into a ${runtime}, and its nested asks (law 13)`, async (t) => {
    const world = new World()
    const Desk = protocol('desk')
    const server = await world.node('server', { expose: [Desk] })
    const client = await (runtime === 'page' ? world.page('client') : world.node('client', { role: 'client' }))
    const printed = []
    const press = client.system.spawn(
      actor('press', (ctx) => ({ rest: () => ctx.sleep(1_000), order: (poster) => printed.push(poster) })),
    )
    const shop = client.system.spawn(actor('shop', (ctx) => ({ order: (poster) => ctx.ask(press, 'order', poster) })))
    const refs = []
    server.system.register(Desk, server.system.spawn(actor(Desk, () => ({ join: (all) => refs.push(...all) }))))
    await world.connect(client, server)
    await world.during((await world.during(client.system.find(Desk))).ask('join', [press, shop]))
    const controller = new AbortController()
    press.tell('rest')
    const ends = Promise.all([
      ...refs.map((ref) => ref.ask('order', 'aborted', { signal: controller.signal }).catch((error) => error.reason)),
      refs[1].ask('order', 'wanted'),
    ])
    await world.time.advance(100)

    controller.abort()

    t.deepEqual(await world.during(ends), ['aborted', 'aborted', 1])
    t.deepEqual(printed, ['wanted'])
    await world.stop()
  })
