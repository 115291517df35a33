import test from 'ava'
import { BusyTime, HandlerCost } from './busy-time.ts'

/** One shard on a node whose time passes only by `pass`. */
function shardOnNode() {
  const time = { nowMs: 0, busyMs: 0 }
  const extensions = new Map()
  const system = {
    clock: { now: () => time.nowMs, busyMs: () => time.busyMs },
    extension: (key) => extensions.get(key) ?? extensions.set(key, key.create(system)).get(key),
  }
  const cost = new HandlerCost()
  const busy = new BusyTime(system, cost)
  const pass = (ms, share) => {
    time.nowMs += ms
    time.busyMs += share * ms
  }
  /** @param rest the time after an `await` */
  const call = async (computeMs, rest?) => {
    const isTimed = busy.start()
    pass(computeMs, 1)
    const ended = rest === undefined ? null : Promise.resolve().then(rest)
    if (isTimed) busy.returned('key', ended)
    await ended
    busy.age(time.nowMs)
  }
  return { busy, cost, pass, call }
}

async function after(calls, step) {
  const shard = shardOnNode()
  for (let i = 0; i < calls; i++) await step(shard, i)
  return {
    isCostly: shard.cost.isCostly,
    isHot: shard.busy.hotKeys.length > 0,
    isStarved: BusyTime.isStarved([shard.busy]),
  }
}

test('a few costly calls show the cost of a type, also after an await (P8)', async (t) => {
  const direct = await after(4, ({ pass, call }) => pass(60_000, 0.01) ?? call(50))
  const later = await after(5, ({ pass, call }) => pass(1_000, 0.01) ?? call(0, () => pass(50, 1)))
  t.deepEqual([direct.isCostly, later.isCostly], [true, true])
})

test('costly calls show after many cheap ones, which are only sampled (P8)', async (t) => {
  const { busy, cost, call } = shardOnNode()
  for (let i = 0; i < 100; i++) if (busy.start()) busy.returned('key', null)
  for (let i = 0; i < 6; i++) await call(50)
  t.true(cost.isCostly)
})

test('a key that computes most of the time is hot (P4)', async (t) => {
  t.like(await after(100, ({ call }) => call(100)), { isHot: true, isStarved: false })
})

test('a key that waits on a starved node is neither hot nor costly (P4, P7)', async (t) => {
  t.like(await after(100, ({ pass, call }) => call(0, () => pass(100, 1))), { isHot: false, isCostly: false })
})

test('a cheap key on a starved node is not blamed for its refusals (P4)', async (t) => {
  t.like(await after(100, ({ pass, call }) => pass(100, 1) ?? call(0.05)), { isHot: false, isStarved: true })
})

test('one pause inside a handler makes its key neither hot nor costly (P4)', async (t) => {
  t.like(await after(10, ({ call }, i) => call(i === 5 ? 20_000 : 0.05)), { isHot: false, isCostly: false })
})
