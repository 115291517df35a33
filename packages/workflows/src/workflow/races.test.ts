import test from 'ava'
import { begun, Child, DAY, never, reject, Stage } from '../testing/stage.ts'

const WHILE = 1_000
const signal = (stage, ...signalled) => stage.during(stage.run.signal(...signalled))

// Signals

const races = {
  'Promise.race': (ctx) => Promise.race([ctx.waitFor('go'), ctx.sleep('patience', WHILE)]),
  'Promise.any': (ctx) => Promise.any([ctx.waitFor('go'), ctx.sleep('patience', WHILE)]),
  'a race of a list': (ctx) => Promise.race([ctx.waitFor(['go', 'stop']), ctx.sleep('patience', WHILE)]),
  'a race with a timeout': (ctx) => Promise.race([ctx.waitFor('go', { timeoutMs: DAY }), ctx.sleep('patience', WHILE)]),
  'a race of a helper': (ctx) => {
    const helper = async () => ({ by: await ctx.waitFor('go').catch(() => null) })
    return Promise.race([helper(), ctx.sleep('patience', WHILE)])
  },
  'a race by hand': (ctx) =>
    new Promise((resolve) => {
      void ctx.waitFor('go').then(resolve)
      void ctx.sleep('patience', WHILE).then(resolve)
    }),
}

for (const [name, race] of Object.entries(races))
  for (const [when, atMs] of Object.entries({ before: 1.6 * WHILE, during: 3 * WHILE }))
    test(`a signal passes the loser of ${name}, ${when} the next wait (W5)`, async (t) => {
      const stage = await begun(async (ctx) => {
        if (await race(ctx)) return 'early'
        await ctx.sleep('remind', WHILE)
        const first = await ctx.waitFor('go', { name: 'first', timeoutMs: 60 * WHILE })
        return [first, await ctx.waitFor('go', { name: 'second', timeoutMs: 60 * WHILE })]
      })
      await stage.world.advance(atMs)
      await signal(stage, 'go', 1)
      if (when === 'during') await stage.deploy()
      await signal(stage, 'go', 2)

      t.deepEqual(await stage.result(), [1, 2])
      t.deepEqual(stage.log, [])
    })

test('a signal passes the losers of many rounds (W5)', async (t) => {
  const stage = await begun(async (ctx) => {
    for (let round = 0; ; round++) {
      const wait = ctx.waitFor('go', { name: `go ${round}` })
      if (await Promise.race([wait, ctx.sleep(`poll ${round}`, 100)])) return 'approved'
    }
  })
  await stage.world.advance(3_000)
  await signal(stage, 'go')

  t.is(await stage.result(), 'approved')
})

for (const isAnew of [false, true])
  test(`a race of two signals loses none ${isAnew ? 'across continueAsNew' : 'in a loop'} (W5)`, async (t) => {
    const stage = await Stage.start(async (ctx, seen) => {
      for (let round = 0; seen.length < 5; round++) {
        const waits = ['add', 'remove'].map((one) => ctx.waitFor(one, { name: `${one} ${round}` }))
        seen.push(await Promise.race(waits))
        await ctx.sleep(`rest ${round}`, 500)
        if (isAnew) return ctx.continueAsNew(seen)
      }
      return seen
    })
    await stage.begin([])
    for (const [i, name] of ['add', 'remove', 'remove', 'add', 'remove'].entries()) await signal(stage, name, i)

    t.deepEqual(await stage.result(), [0, 1, 2, 3, 4])
  })

const keepers = {
  'is awaited again': async (ctx) => {
    const first = ctx.waitFor('go')
    await Promise.race([first, ctx.sleep('patience', 300)])
    await ctx.sleep('nap', WHILE)
    return Promise.all([first, ctx.waitFor('go', { name: 'second' })])
  },
  'is awaited later': async (ctx) => {
    const first = ctx.waitFor('go')
    await ctx.sleep('patience', 300)
    await ctx.sleep('nap', WHILE)
    return [await ctx.waitFor('go', { name: 'second' }), await first].reverse()
  },
  'has a listener': async (ctx) => {
    const seen = []
    void ctx.waitFor('go').then((value) => seen.push(value))
    await ctx.sleep('patience', 300)
    await ctx.sleep('nap', WHILE)
    seen.push(await ctx.waitFor('go', { name: 'second' }))
    return seen
  },
  'belongs to a parallel branch': async (ctx) => {
    const later = async () => {
      await ctx.sleep('patience', 300)
      await ctx.sleep('nap', WHILE)
      return ctx.waitFor('go', { name: 'second' })
    }
    return (await Promise.allSettled([ctx.waitFor('go'), later()])).map(({ value }) => value)
  },
}

for (const [name, code] of Object.entries(keepers))
  for (const atMs of [500, 2_000])
    test(`an earlier wait that ${name} keeps a signal that arrives after ${atMs} ms (W5)`, async (t) => {
      const stage = await begun(code)
      await stage.world.advance(atMs)
      for (const value of [1, 2]) await signal(stage, 'go', value)

      t.deepEqual(await stage.result(), [1, 2])
    })

// The end of the function

const leavers = {
  forEach: (ship) => ['a', 'b', 'c'].forEach(ship),
  'forEach with a catch': (ship) => ['a', 'b', 'c'].forEach((item) => void ship(item).catch(() => {})),
  'a pool of workers': (ship) => {
    const items = ['a', 'b', 'c']
    const worker = async () => {
      while (items.length > 0) await ship(items.shift())
    }
    void Promise.all([worker(), worker()])
  },
}

for (const [name, leave] of Object.entries(leavers))
  for (const ending of ['returns', 'first wins a race', 'continues as new'])
    test(`a run finishes the steps of ${name} if its function ${ending} (W12)`, async (t) => {
      const done = new Set()
      const stage = await Stage.start(async (ctx, isNext) => {
        if (isNext) return done.size
        leave(async (item) => {
          const { label } = await ctx.step(`pack ${item}`, () => stage.world.sleep(WHILE).then(() => ({ label: item })))
          await ctx.step(`ship ${label}`, () => void done.add(label))
        })
        if (ending === 'first wins a race') await Promise.race([ctx.step('hang', never), ctx.sleep('limit', 100)])
        return ending === 'continues as new' ? ctx.continueAsNew(true) : 3
      })
      await stage.begin()
      await stage.deploy()

      t.is(await stage.result(), 3)
      t.is(done.size, 3)
      t.deepEqual(stage.log, [])
    })

test('a run finishes a child that it has not awaited (W12)', async (t) => {
  const stage = await begun(
    async (ctx) => void ctx.child('child', Child, null),
    (ctx) => ctx.sleep('nap', WHILE),
  )
  await stage.result()

  t.deepEqual(await stage.timeline(), ['child child completed'])
})

test('a run finishes more steps than it can start at once (W12)', async (t) => {
  let count = 0
  const stage = await begun(async (ctx) => {
    for (let i = 0; i < 600; i++) void ctx.step(`step ${i}`, () => void count++)
  })
  await stage.result()

  t.is(count, 600)
})

const losers = {
  'Promise.race': (ctx, limit) => Promise.race([ctx.step('hang', never), limit]),
  'Promise.any': (ctx, limit) => Promise.any([ctx.step('hang', never).catch(reject), limit]),
  'a race of allSettled': (ctx, limit) =>
    Promise.race([Promise.allSettled([ctx.step('hang', never), ctx.step('too', never)]), limit]),
  'a failed Promise.all': (ctx, limit) =>
    Promise.all([ctx.step('hang', never), limit.then(() => reject('no'))]).catch(() => {}),
  'a race of a reminder': (ctx, limit) =>
    Promise.race([ctx.sleep('day', DAY).then(() => ctx.step('remind', never)), limit]),
  'a race of a polling loop': (ctx, limit) => {
    const poll = async () => {
      for (let i = 0; !(await ctx.step(`poll ${i}`, () => false)); i++) await ctx.sleep(`rest ${i}`, 90)
    }
    return Promise.race([poll(), limit])
  },
}

for (const [name, race] of Object.entries(losers))
  test(`a run cancels the loser of ${name}, and its idle waits (W12)`, async (t) => {
    const stage = await begun(async (ctx) => {
      void ctx.waitFor('go')
      await race(ctx, ctx.sleep('limit', 100))
      await ctx.sleep('nap', WHILE)
      return 'over'
    })

    t.is(await stage.result(), 'over')
    t.true((await stage.timeline()).filter((line) => line.endsWith('cancelled')).length >= 2)
    t.deepEqual(stage.log, [])
  })

test('a sleep that leads to a step blocks a run that has not awaited it, until it ends (W12)', async (t) => {
  const stage = await begun(async (ctx) => void ctx.sleep('nap', WHILE).then(() => ctx.step('mail', () => {})))
  t.regex((await stage.error(t)).message, /ended without awaiting "nap", which leads to further steps/)
  await stage.world.advance(2 * WHILE)

  t.like(await stage.status(), { status: 'completed', steps: 2 })
})

for (const when of ['before', 'after'])
  for (const isCaught of [false, true])
    test(`a step that fails ${when} the end ${isCaught ? 'and is caught completes' : 'unhandled blocks'} its run (W12)`, async (t) => {
      const stage = await begun(async (ctx) => {
        const mail = ctx.step('mail', () => reject('no such address'))
        if (isCaught) void mail.catch(() => ctx.step('letter', () => {}))
        else if (when === 'after') void (async () => await mail)()
        if (when === 'before') await ctx.sleep('nap', 100)
      })

      if (isCaught) t.true((await stage.timeline()).includes('step letter completed'))
      else t.regex((await stage.error(t)).message, /without handling an error: step "mail" .*no such address/)
      t.is((await stage.status()).status, isCaught ? 'completed' : 'blocked')
    })

test('an invalid call after the end of the function blocks its run (W12)', async (t) => {
  const stage = await begun(async (ctx) => void ctx.step('a', () => {}).then(() => ctx.step('a', () => {})))

  t.regex((await stage.error(t)).message, /two calls have the name "a"/)
})

test('a branch that throws after the end of the function blocks its run, until a fix (W12)', async (t) => {
  let isFixed = false
  const stage = await begun(async (ctx) => {
    void ctx.step('pack', () => null).then((parcel) => ctx.step(isFixed ? 'ship' : `ship ${parcel.label}`, () => {}))
  })
  t.regex((await stage.error(t)).message, /without handling an error: .*reading 'label'/)
  await stage.deploy()
  t.like(await stage.status(), { status: 'blocked' })
  isFixed = true
  await stage.deploy()
  await stage.world.advance(120 * WHILE)

  t.like(await stage.status(), { status: 'completed', steps: 2 })
})

test('a run tells the loser of a race from many unawaited steps of the same helper (W12)', async (t) => {
  const done = new Set()
  const stage = await Stage.start(async (ctx) => {
    const send = (name, ms) => ctx.step(name, () => stage.world.sleep(ms).then(() => void done.add(name)))
    for (let i = 0; i < 40; i++) void send(`mail ${i}`, WHILE)
    await Promise.race([send('slow', DAY), ctx.sleep('limit', 100)])
  })
  await stage.begin()
  await stage.result()

  t.is(done.size, 40)
  t.true((await stage.timeline()).includes('step slow cancelled'))
})
