// [slow]
import { type Clock, protocol } from '@troupe/core'
import { WORK_OPTIONS } from '@troupe/core/internal/network'
import { type MemoryEngine, memoryEngine, type Outbox } from '@troupe/data'
import { slowTest } from '@troupe/test-tools/slow-suite'
import { World } from '@troupe/testkit'
import test from 'ava'
import { Cart, Checkout, openShop, type ShopNode, type ShopOptions } from './testing/shop.ts'

const DAY_MS = 86_400_000

async function shopOf(names = ['a'], options: Omit<ShopOptions, 'engine'> = {}) {
  const world = new World({ seed: 1, mode: 'fifo', turnLimitMs: 60_000, ...(options.crash && { restartMs: 500 }) })
  const nodes = new Map<string, ShopNode>()
  const log: string[] = []
  /** The name of the node for each read of the outbox. */
  const polls: string[] = []
  /** A function that replaces the look-ups in the outbox. */
  const faults = { lookUp: null }
  const database = (clock: Clock): MemoryEngine => {
    const created = memoryEngine(clock, { outbox: true })
    const connect = created.connect.bind(created)
    created.connect = (system) => {
      const { calls, ...others } = connect(system)
      const waitingCalls = (...values) => (faults.lookUp ?? others.waitingCalls)(...values)
      return { ...others, waitingCalls, calls: (...values) => calls(...values).finally(() => polls.push(system.name)) }
    }
    return created
  }
  let engine!: MemoryEngine
  for (const name of names)
    world.add(name, async (node) => {
      engine = node.outside(database)
      const system = await node.createSystem({
        membership: engine.membership,
        log: (level, _, line) => void (level === 'warn' && log.push(line)),
      })
      const crash = (): void => {
        options.crash?.()
        node.exit('out of memory')
      }
      nodes.set(name, openShop(system, { ...options, engine, crash }))
    })
  await world.start()
  await world.advance(2_000)
  const node = (): ShopNode => nodes.get([...world.nodes.keys()][0]!)!
  const during = <T>(work: Promise<T>): Promise<T> => world.during(work, 120_000)
  return {
    ...{ world, engine, log, polls, faults, nodes, node, during },
    commit: <T>(work: (outbox: Outbox) => Promise<T>) => during(engine.transaction(work)),
    items: (key = 'ada') => during(node().carts.get(key).ask('items', undefined, { timeoutMs: 60_000 })),
    backlog: async () => (await during(node().data.status())).outbox,
    work(): unknown[] {
      const done: unknown[] = []
      node().mails.work((mail) => void done.push(mail))
      return done
    },
  }
}

test('a job, a run and a message take effect if their transaction commits, and not if it rolls back', async (t) => {
  const shop = await shopOf()
  const done = shop.work()
  const order = async (outbox: Outbox, id: string): Promise<void> => {
    await outbox.add('mails', { id, at: new Date(7), cents: 1n })
    await outbox.start(Checkout, id, id)
    await outbox.tell(Cart, 'ada', 'add', id)
  }
  const declined = shop.commit((outbox) => order(outbox, 'declined').then(() => Promise.reject(new Error('no'))))
  await t.throwsAsync(declined, { message: 'no' })
  await shop.commit((outbox) => order(outbox, 'paid'))
  await shop.world.advance(100)

  t.deepEqual(done, [{ id: 'paid', at: new Date(7), cents: 1n }])
  t.deepEqual(await shop.items(), ['paid'])
  t.deepEqual(await shop.during(shop.node().checkouts.get('paid').result()), { paid: 'paid' })
  t.is(await shop.during(shop.node().checkouts.get('declined').status()), null)
  t.deepEqual([await shop.backlog(), shop.log], [[], []])
})

test('one node polls for an idle cluster, and another one continues when it stops', async (t) => {
  const shop = await shopOf(['a', 'b', 'c'])
  shop.polls.length = 0
  await shop.world.advance(2_000)
  const [relay] = shop.polls
  t.deepEqual(shop.polls, Array(50).fill(relay))
  await shop.during(shop.world.nodes.get(relay!)!.system.stop())
  await shop.world.advance(1_500)
  t.not(shop.polls.at(-1), relay)
})

test('a transaction that commits after a later one is not missed', async (t) => {
  const shop = await shopOf()
  let commit!: () => void
  const slow = shop.engine.transaction(async (outbox) => {
    await outbox.tell(Cart, 'ada', 'add', 'slow')
    await new Promise<void>((resolve) => (commit = resolve))
  })
  await shop.commit((outbox) => outbox.tell(Cart, 'ada', 'add', 'quick'))
  await shop.world.advance(200)
  t.deepEqual(await shop.items(), ['quick'])
  commit()
  await shop.during(slow)
  await shop.world.advance(200)
  t.deepEqual(await shop.items(), ['quick', 'slow'])
})

slowTest('a call takes effect once wherever its node crashes, also if no node runs for three days', async (t) => {
  const outcomes = new Set<number>()
  // The relay polls every 40 ms, and a delivery takes about 10 ms.
  for (let crashMs = 0; crashMs < 54; crashMs += 2) {
    const shop = await shopOf()
    await shop.commit(async (outbox) => {
      for (const item of ['tea', 'milk']) await outbox.tell(Cart, 'ada', 'add', item)
    })
    await shop.world.advance(crashMs)
    shop.world.crash('a')
    await shop.world.advance(3 * DAY_MS)
    await shop.during(shop.world.boot('a'))
    await shop.world.advance(1)
    for (let left = 100; left > 0 && (await shop.backlog()) === undefined; left--) await shop.world.advance(1)
    outcomes.add((await shop.backlog())![0]?.waiting ?? 0)
    await shop.world.advance(8_000)
    t.deepEqual(await shop.items(), ['tea', 'milk'], `after a crash at ${crashMs} ms`)
  }
  t.deepEqual([...outcomes].sort(), [0, 1, 2], 'the crashes came before, between and after the deliveries')
})

slowTest(
  'the calls to an entity and to a group keep their order through retries, lost answers and a crash',
  async (t) => {
    const shop = await shopOf(['a', 'b', 'c'])
    const numbers = Array.from({ length: 300 }, (_, i) => i)
    await shop.commit(async (outbox) => {
      await outbox.tell(Cart, 'ada', 'stumble', { item: 'first', failures: 2 })
      for (const n of numbers) await outbox.tell(Cart, 'ada', 'add', n)
      for (const n of numbers.slice(0, 50)) await outbox.add('mails', n, { group: 'ada' })
    })
    await shop.world.advance(100)
    const end = shop.engine.inject('lost-answers')
    await shop.world.advance(300)
    end()
    await shop.world.advance(1_000)
    for (const name of ['b', 'c']) shop.world.crash(name)
    await shop.world.advance(20_000)
    const done = shop.work()
    await shop.world.advance(2_000)
    t.deepEqual(await shop.items(), ['first', ...numbers])
    t.deepEqual(done, numbers.slice(0, 50))
  },
)

test('a long backlog to one entity holds up no other entity', async (t) => {
  const shop = await shopOf()
  await shop.commit(async (outbox) => {
    await outbox.tell(Cart, 'busy', 'stumble', { item: 'first', failures: 5 })
    for (let i = 0; i < 1_000; i++) await outbox.tell(Cart, 'busy', 'add', i)
    await outbox.tell(Cart, 'ada', 'add', 'tea')
  })
  await shop.world.advance(100)
  t.deepEqual([await shop.items(), await shop.items('busy')], [['tea'], []])
})

test('a call that cannot be delivered stays in the outbox, is reported, and holds up no later call', async (t) => {
  const shop = await shopOf()
  const Any = (id: string) => protocol<Record<string, () => void>>(id)
  await shop.commit(async (outbox) => {
    await outbox.add('mials', 'hello')
    await outbox.tell(Any('checkout'), 'ada', '$remove')
    await outbox.tell(Cart, 'ada', 'stumble', { item: 'tea', failures: 9 })
    await outbox.tell(Any('cart'), 'ada', 'missing')
    await outbox.tell(Cart, 'ada', 'refuse', 'milk')
    await outbox.tell(Cart, 'ada', 'add', 'bread')
  })
  await shop.world.advance(75_000)

  t.deepEqual(await shop.items(), ['tea', 'milk', 'bread'])
  t.like(await shop.backlog(), [
    { type: 'cart', waiting: 0, failed: 2, error: 'milk is sold out', hasRelay: true },
    { type: 'checkout', failed: 1, error: '"checkout" is a workflow, and not an entity type' },
    { type: 'queue-mials', waiting: 1, failed: 0, hasRelay: false },
  ])
  const warnings = shop.log.filter((line) => line.includes('outbox'))
  t.is(warnings.filter((line) => /"queue-mials" are waiting, because no node/.test(line)).length, 1)
  t.true(warnings.some((line) => /"cart" have failed: "milk is sold out"/.test(line)))

  await shop.during(drained(shop.node().data.backup()))
  t.regex(shop.log.at(-1)!, /the backup lacks the undelivered calls to "cart", "checkout", "queue-mials"/)
})

async function drained(chunks: AsyncIterable<unknown>): Promise<void> {
  for await (const _ of chunks);
}

test('a stashed call and a call that is never answered hold up no later call', async (t) => {
  const shop = await shopOf()
  await shop.commit(async (outbox) => {
    await outbox.tell(Cart, 'ada', 'locked', 'gold')
    await outbox.tell(Cart, 'ada', 'ponder', 'tea')
  })
  await shop.world.advance(100)
  t.deepEqual([await shop.items(), await shop.backlog()], [['tea'], []])
  shop.world.crash('a')
  await shop.commit((outbox) => outbox.tell(Cart, 'ada', 'unlock'))
  await shop.during(shop.world.boot('a'))
  await shop.world.advance(8_000)
  t.deepEqual(await shop.items(), ['tea', 'unlocked', 'gold'])
})

test('the jobs for a full queue wait in the outbox, and keep their order', async (t) => {
  const shop = await shopOf(['a'], { queue: { maxPartitionJobs: 2 } })
  await shop.commit(async (outbox) => {
    for (const n of [1, 2, 3, 4, 5]) await outbox.add('mails', n, { group: 'ada' })
  })
  await shop.world.advance(12_000)
  const [backlog] = (await shop.backlog())!
  t.like(backlog, { waiting: 3, failed: 0 })
  t.regex(backlog!.error!, /queue "mails" is full/)
  const done = shop.work()
  await shop.world.advance(20_000)
  t.deepEqual([done, await shop.backlog()], [[1, 2, 3, 4, 5], []])
})

test('a job from the outbox has its id, priority, delay and replacement', async (t) => {
  const shop = await shopOf()
  const id = await shop.commit(async (outbox) => {
    for (const mail of ['first', 'duplicate']) await outbox.add('mails', mail, { id: 'kept', priority: -5 })
    for (const mail of ['old', 'new']) await outbox.add('mails', mail, { id: 'replaced', replace: true })
    return outbox.add('mails', 'later', { delayMs: 60_000, group: 'ada' })
  })
  await shop.world.advance(200)
  const get = (id: string, group?: string) => shop.during(shop.node().mails.get({ id, group }))
  t.like(await get('kept'), { payload: 'first', priority: -5, status: 'waiting' })
  t.like(await get('replaced'), { payload: 'new' })
  t.like(await get(id, 'ada'), { payload: 'later', status: 'delayed' })
})

slowTest('a call that keeps crashing its node ends as a failed call', async (t) => {
  let crashes = 0
  const shop = await shopOf(['a'], { crash: () => void crashes++ })
  await shop.commit(async (outbox) => {
    await outbox.tell(Cart, 'ada', 'crash')
    await outbox.tell(Cart, 'ada', 'add', 'tea')
  })
  await shop.world.advance(15 * 60_000)
  t.deepEqual(await shop.items(), ['tea'])
  t.like(await shop.backlog(), [{ waiting: 0, failed: 1 }])
  t.true(crashes > 1 && crashes < 12, `${crashes} crashes`)
})

test('a rehearsal delivers no call', async (t) => {
  const shop = await shopOf(['a'], { rehearsal: true })
  await shop.commit((outbox) => outbox.tell(Cart, 'ada', 'add', 'tea'))
  await shop.world.advance(2_000)
  t.deepEqual(await shop.items(), [])
  t.like(await shop.backlog(), [{ waiting: 1 }])
})

test('the outbox rejects invalid calls before it inserts them', async (t) => {
  const shop = await shopOf()
  const invalid = { code: 'INVALID_OPTION' }
  await shop.commit(async (outbox) => {
    await t.throwsAsync(outbox.add('no spaces', 1), invalid)
    for (const options of [
      { priority: 101 },
      { id: '' },
      { replace: true },
      { at: 1, delayMs: 1 },
      { at: new Date('') },
    ])
      await t.throwsAsync(outbox.add('mails', 1, options), invalid)
    for (const key of ['a\0', '\ud83d', 'k'.repeat(513), 7])
      await t.throwsAsync(outbox.tell(Cart, key, 'unlock'), invalid)
    await t.throwsAsync(outbox.start('checkout', 'ada'), invalid)
    await t.throwsAsync(outbox.add('mails', { send() {} }), { code: 'NOT_SERIALIZABLE' })
    await t.throwsAsync(outbox.add('mails', new Uint8Array(16 * 1024 * 1024)), { code: 'KEYSPACE_LIMIT' })
  })
  t.deepEqual(await shop.backlog(), [])
})

test('each node finds a run and a job immediately after their commit', async (t) => {
  const { nodes, engine, during, work, world } = await shopOf(['a', 'b'], { queue: { keepMs: DAY_MS } })
  const done = work()
  let count = 0
  for (const { checkouts, mails } of nodes.values()) {
    const ofRun = (input, use, id = `run ${++count}`) =>
      during(engine.transaction((outbox) => outbox.start(Checkout, id, input)).then(() => use(checkouts.get(id), id)))
    const ofJob = (options, use) => during(engine.transaction((outbox) => outbox.add('mails', 1, options)).then(use))
    t.deepEqual(await ofRun('now', (run) => run.result()), { paid: 'now' })
    t.deepEqual(await ofRun('wait', (run) => run.signal('pay').then(() => run.result())), { paid: 'wait' })
    t.like(await ofRun('wait', (run) => run.status()), { status: 'running' })
    t.like(await ofRun('wait', (run) => run.follow()[Symbol.asyncIterator]().next()), { value: { status: 'running' } })
    t.true(await ofRun('wait', (run) => run.cancel()))
    t.true(await ofRun('wait', (run) => run.terminate()))
    t.false(await ofRun('wait', (_, id) => checkouts.start(id, 'wait')))
    t.is(await ofJob({}, (id) => mails.result({ id })), undefined)
    t.like(await ofJob({ group: 'g', delayMs: DAY_MS }, (id) => mails.get(id)), { group: 'g' })
    t.true(await ofJob({ delayMs: 500 }, (id) => mails.cancel({ id })))
    t.true(await ofJob({ delayMs: 500 }, (id) => mails.remove({ id })))
    await during(mails.add(0, { id: 'old', delayMs: DAY_MS, replace: true }))
    t.like(await ofJob({ id: 'old', delayMs: DAY_MS, replace: true }, (id) => mails.get({ id })), { payload: 1 })
    const inOrder = [mails.remove({ id: 'old' }), mails.add(2, { id: 'old', delayMs: DAY_MS })]
    t.like(await during(Promise.all(inOrder)), [true, { isNew: true }])
  }
  await world.advance(1_000)
  t.is(done.length, 2)
})

test('a request for a job that a full queue refuses says so, holds up no other one, and ends at a stop', async (t) => {
  const { node, commit, during } = await shopOf(['a'], { queue: { maxPartitionJobs: 1 } })
  const { mails, system } = node()
  const [first, second, third] = ['1', '2', '3'].map((id) => ({ id, group: 'g' }))
  for (const job of [first, second, third]) await commit((outbox) => outbox.add('mails', 1, job))
  const error = await t.throwsAsync(during(mails.cancel(second)), {
    message: /"2" is committed, but still in the outbox/,
  })
  t.is(error.outcome, 'not-sent')
  const stopped = t.throwsAsync(mails.get(third), { message: /stop/ })
  t.true(await during(mails.remove(first)))
  await during(Promise.all([system.stop(), stopped]))
})

test('the outbox refuses each option that it cannot pass on', async (t) => {
  const { commit } = await shopOf()
  const passedOn = ['delayMs', 'at', 'priority', 'group', 'replace', 'attempts']
  for (const name of [...WORK_OPTIONS, 'delay']) {
    const refuses = (work) => t.throwsAsync(commit(work), { message: new RegExp(`"${name}"`) })
    await refuses((outbox) => outbox.start(Checkout, 'a', 1, { [name]: 1 }))
    await refuses((outbox) => outbox.tell(Cart, 'a', 'add', 1, { [name]: 1 }))
    if (!passedOn.includes(name)) await refuses((outbox) => outbox.add('mails', 1, { [name]: 1 }))
  }
})

test('the outbox accepts options that ask for nothing', async (t) => {
  const { commit, node, during } = await shopOf()
  const options = { delayMs: 0, priority: 0, group: null, at: null, replace: false }
  await commit((outbox) => outbox.start(Checkout, 'a', 'now', options))
  await commit((outbox) => outbox.tell(Cart, 'a', 'add', 1, options))
  t.deepEqual(await during(node().checkouts.get('a').result()), { paid: 'now' })
})

test('a read whose look-up fails holds up no add and no worker, and a change only until its timeout', async (t) => {
  const { node, world, faults, work, during } = await shopOf(['a'], { queue: { keepMs: DAY_MS } })
  const { mails } = node()
  const done = work()
  const job = { id: 'a', group: 'g' }
  faults.lookUp = () => Promise.reject(new Error('the table is locked'))
  const result = mails.result(job)
  const added = mails.add(1, job)
  await world.advance(500)
  t.deepEqual(done, [1])
  const other = { id: 'b', group: 'g' }
  const failed = t.throwsAsync(mails.cancel(other), { message: /the table is locked/ })
  await during(Promise.all([added, failed, mails.add(2, other)]))
  faults.lookUp = null
  await during(result)
  await world.advance(500)
  t.deepEqual(done, [1, 2])
})

test('an add stays behind the cancel of a committed job with its id', async (t) => {
  const { node, engine, during } = await shopOf()
  const { mails } = node()
  const job = { id: 'a' }
  const committed = engine.transaction((outbox) => outbox.add('mails', 'old', job))
  const calls = committed.then(() => Promise.all([mails.cancel(job), mails.add('new', job), mails.get(job)]))
  t.like(await during(calls), [true, { isNew: true }, { payload: 'new' }])
})
