// [slow]
// A balancer passes an ask on only if no handler has run for it, wherever its targets are.
import * as core from '@troupe/core'
import test from 'ava'
import { previousRelease, virtualNodes } from '../testing/virtual-nodes.ts'
import * as balancing from './index.ts'

const CURRENT = { ...core, ...balancing }
const Shop = core.protocol('shop')
const Empty = core.protocol('empty')

const HOSTS = {
  'a plain actor': (_, shop) => shop,
  'a node': ({ node }, shop) => node(shop),
  'a pool': ({ pool, RoundRobin }, shop) => pool(shop, { size: 2, strategy: new RoundRobin() }),
  'a pool that counts its asks, in a node': ({ node, pool, LeastConnections }, shop) =>
    node(pool(shop, { size: 2, strategy: new LeastConnections() })),
}

/** Each handler has an effect, and then hands its ask to an actor without a handler. Only the second shop has `quote`. */
function shopOf({ actor, relayed }, isUpdated, effects) {
  return actor(Shop, (ctx) => {
    const near = ctx.spawn(actor(Empty, () => ({})))
    const acting = (handOver) => (far) => {
      effects.count++
      return handOver(far)
    }
    return {
      forward: acting(() => ctx.forward(near)),
      forwardFar: acting((far) => ctx.forward(far)),
      relay: acting(() => near.ask('relay').catch((error) => ctx.replyError(relayed(error)))),
      ...(isUpdated && { quote: () => 'quoted' }),
    }
  })
}

async function site(host, { isRemote, front = CURRENT, back = CURRENT }) {
  const { runtime, done, boot } = virtualNodes()
  const effects = { count: 0 }
  const other = isRemote ? await boot('back', [], back) : null
  const system = await boot('front', isRemote ? ['back'] : [], front)
  const home = other ?? system
  for (const isUpdated of [false, true]) home.register(Shop, home.spawn(host(back, shopOf(back, isUpdated, effects))))
  await runtime.advance(1_000)
  const targets = system.findAll(Shop)
  const far = system.spawn(front.actor(Empty, () => ({})))
  const balancer = (to) => system.spawn(front.balancer({ strategy: new front.RoundRobin(), targets: to }))
  const fronts = [
    balancer(targets),
    front.balanced(targets, new front.RoundRobin(), runtime),
    balancer(targets.map((target) => balancer([target]))),
  ]
  /** Asks each kind of balancer twice, so that each target is picked. */
  const outcomes = async (name) => {
    const all = []
    for (const ref of [...fronts, ...fronts])
      all.push(await done(ref.ask(name, far).catch(({ outcome, reason }) => `${outcome} ${reason}`)))
    return [...new Set(all)].sort()
  }
  return { effects, outcomes }
}

async function passesOnlyUnhandled(t, host, layout, quotes) {
  const { effects, outcomes } = await site(host, layout)
  t.deepEqual(await outcomes('quote'), quotes)
  for (const name of ['forward', 'forwardFar', 'relay']) {
    effects.count = 0
    const ends = await outcomes(name)
    t.is(effects.count, 6, name)
    // The previous release reports not-sent, and knows no other reason of an unknown outcome.
    if (!('front' in layout || 'back' in layout)) t.deepEqual(ends, ['unknown unhandled'], name)
  }
}

for (const [kind, host] of Object.entries(HOSTS)) {
  const title = `a balancer passes on no ask for which a handler has run in ${kind}`
  for (const isRemote of [false, true])
    test(`${title}, remote: ${isRemote}`, (t) => passesOnlyUnhandled(t, host, { isRemote }, ['quoted']))
  for (const older of ['front', 'back'])
    test(`${title}, with a ${older} node of the previous release [release]`, async (t) =>
      passesOnlyUnhandled(t, host, { isRemote: true, [older]: await previousRelease() }, ['quoted']))
}
