import test from 'ava'
import { actor } from '../../actor/actor.ts'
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
