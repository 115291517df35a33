import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import {
  type ActorSystem,
  actor,
  alwaysResume,
  createSystem,
  oneForOne,
  type Protocol,
  protocol,
  type Ref,
  stopOnFailure,
  type Terminated,
} from '@troupe/core'
import { createSystem as createClient } from '@troupe/core/client'
import { nodeDisk } from '@troupe/core/node-disk'
import { slowTest, times } from '@troupe/test-tools/slow-suite'
import { webSocketTransport } from '@troupe/transport-ws'
import test, { type ExecutionContext } from 'ava'
import { firstValueFrom, from, take, tap, toArray } from 'rxjs'
import {
  type AlarmTime,
  type Entities,
  type EntitiesOptions,
  type Entity,
  type EntityOptions,
  type EntityRef,
  entities,
  entitiesOf,
  entity,
  type Live,
} from '../index.ts'
import { simulatedEntities } from '../testing/simulated-entities.ts'
import { entities as clientEntities } from './clients/client.ts'

interface Cart {
  add: (tea: string) => number
  list: () => readonly string[]
  fail: (tea: string) => void
  refuse: (why: string) => void
  empty: () => void
  addLater: (tea: string) => number
  key: () => string
}
const Cart: Protocol<Cart> = protocol<Cart>('cart')

const cart = entity(Cart, (ctx) => {
  const state = ctx.state({ teas: [] as string[] })
  const add = (tea: string): number => state.teas.push(tea)
  return {
    add,
    list: () => state.teas,
    fail: (tea) => {
      add(tea)
      throw new Error(`no ${tea}`)
    },
    refuse: (why) => ctx.replyError(new Error(why)),
    empty: () => ctx.forget(),
    addLater: async (tea) => {
      await ctx.sleep(1)
      return add(tea)
    },
    key: () => ctx.key,
  }
})

async function alone(t: ExecutionContext, options?: EntitiesOptions): Promise<Entities<Cart>> {
  const system = await createSystem({ name: 'alone', log: false })
  t.teardown(() => system.stop())
  return entities(system, cart, { inMemory: true, ...options })
}

const ASK = { timeoutMs: 60_000 } as const

test.serial(
  'the first message starts the entity of a key, and each key has a state of its own [real time]',
  async (t) => {
    const carts = await alone(t)
    const ada = carts.get('ada')
    t.is(await ada.ask('add', 'oolong', ASK), 1)
    t.is(await ada.ask('addLater', 'sencha', ASK), 2)
    t.deepEqual(await ada.ask('list'), ['oolong', 'sencha'])
    t.deepEqual(await carts.get('bob').ask('list'), [])
    t.is(await carts.get('bob').ask('key'), 'bob')
  },
)

test.serial('a handler that throws changes nothing, and its error reaches the asker [real time]', async (t) => {
  const ada = (await alone(t)).get('ada')
  await ada.ask('add', 'oolong', ASK)
  const failed = await t.throwsAsync(ada.ask('fail', 'coffee'))
  t.like(failed, { code: 'ASK_FAILED' })
  t.regex(String((failed.cause as Error).message), /no coffee/)
  t.deepEqual(await ada.ask('list'), ['oolong'])
  t.like(await t.throwsAsync(ada.ask('refuse', 'closed')), { outcome: 'failed', reason: 'refused' })
  t.like(await t.throwsAsync(ada.ask('toString' as 'list')), { outcome: 'not-sent', reason: 'unhandled' })
})

test.serial('after forget the next message finds a new entity [real time]', async (t) => {
  const ada = (await alone(t)).get('ada')
  await ada.ask('add', 'oolong', ASK)
  const [, list] = await Promise.all([ada.ask('empty'), ada.ask('list')])
  t.deepEqual(list, [])
  t.is(await ada.ask('add', 'sencha'), 1)
})

test.serial(
  'messages of one sender are handled in order, also those that wait for the first start [real time]',
  async (t) => {
    const ada = (await alone(t)).get('ada')
    const teas = Array.from({ length: 100 }, (_, i) => `${i}`)
    const sizes = await Promise.all(teas.map((tea) => ada.ask(tea === '50' ? 'addLater' : 'add', tea, ASK)))
    t.deepEqual(
      sizes,
      teas.map((_, i) => i + 1),
    )
    ada.tell('add', 'last')
    t.deepEqual(await ada.ask('list'), [...teas, 'last'])
  },
)

slowTest('with a disk states outlive a restart of all nodes [real time]', async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'troupe-entities-'))
  t.teardown(() => rmSync(folder, { recursive: true }))
  for (const start of [1, 2, 3]) {
    const system: ActorSystem = await createSystem({ name: 'alone', log: false })
    const ada = entities(system, cart, { disk: nodeDisk(folder) }).get('ada')
    t.is(await ada.ask('add', 'oolong', ASK), start)
    await system.stop()
  }
})

test.serial('an entity asks, tells and forwards to actors, and answers later [real time]', async (t) => {
  interface Stock {
    take: (tea: string) => string
    note: (tea: string) => void
  }
  interface Shop {
    order: (count: number) => number
    pass: (tea: string) => string
    later: (tea: string) => string
  }
  const [Stock, Shop] = [protocol<Stock>('stock'), protocol<Shop>('shop')]
  const system = await createSystem({ name: 'alone', log: false })
  t.teardown(() => system.stop())
  const notes: string[] = []
  const stock = system.spawn(
    actor(Stock, () => ({ take: (tea) => `a bag of ${tea}`, note: (tea) => void notes.push(tea) })),
  )
  const shop = entity(Shop, (ctx) => {
    const state = ctx.state({ bags: [] as string[] })
    return {
      order: async (count) => {
        for (let i = 0; i < count; i++) state.bags.push(await ctx.ask(stock, 'take', 'oolong'))
        ctx.tell(stock, 'note', `${count}`)
        return state.bags.length
      },
      pass: (tea) => ctx.forward(stock, 'take', tea),
      later: (tea) => {
        const reply = ctx.reply<string>()
        void ctx.sleep(1).then(() => reply.resolve(`${tea} at last`))
        return reply
      },
    }
  })
  const warnings: unknown[] = []
  const warn = (warning: unknown): void => void warnings.push(warning)
  process.on('warning', warn)
  t.teardown(() => process.off('warning', warn))
  const one = entities(system, shop, { inMemory: true }).get('x')
  t.is(await one.ask('order', 20, ASK), 20)
  t.is(await one.ask('pass', 'sencha'), 'a bag of sencha')
  t.is(await one.ask('later', 'sencha'), 'sencha at last')
  t.deepEqual(notes, ['20'])
  t.deepEqual(warnings, [])
})

test('a newer version of a program migrates states, and an older one does not touch them', async (t) => {
  interface Tally {
    add: () => number
  }
  const Tally: Protocol<Tally> = protocol<Tally>('tally')
  const first = entity(Tally, (ctx) => {
    const state = ctx.state({ n: 0 })
    return { add: () => ++state.n }
  })
  const second = entity(Tally, (ctx) => {
    const migrate = (saved: unknown, version: number) => ({ marks: '|'.repeat((saved as { n: number }).n * version) })
    const state = ctx.state({ marks: '' }, { version: 2, migrate })
    return {
      add: () => {
        state.marks += '|'
        return state.marks.length
      },
    }
  })
  let definition = first
  const { world, on, during } = await simulatedEntities(['a'], () => definition)
  const restart = async (next: typeof first): Promise<void> => {
    definition = next
    world.crash('a')
    await during(world.boot('a'))
  }
  await during(on('a').get('x').ask('add', undefined, ASK))
  t.is(await during(on('a').get('x').ask('add', undefined, ASK)), 2)
  await restart(second)
  t.is(await during(on('a').get('x').ask('add', undefined, ASK)), 3)
  await restart(first)
  t.like(await t.throwsAsync(during(on('a').get('x').ask('add'))), { reason: 'timeout' })
  await restart(second)
  t.is(await during(on('a').get('x').ask('add', undefined, ASK)), 4)
})

test('an entity of events keeps the latest ones, saved with the state, until it is forgotten', async (t) => {
  interface Account {
    pay: (amount: number) => number
    log: (after: number) => readonly (readonly [number: number, amount: number])[]
    close: () => void
  }
  const Account: Protocol<Account> = protocol<Account>('account')
  const account = entity(Account, (ctx) => {
    const apply = (state: { sum: number }, amount: number): void => {
      state.sum += amount
    }
    const { state, add, read } = ctx.events({ sum: 0 }, apply, { keep: 3 })
    return {
      pay: (amount) => {
        add(amount)
        if (amount < 0) throw new Error('a negative amount')
        return state.sum
      },
      log: async (after) => (await read(after)).map(({ number, event }) => [number, event] as const),
      close: () => ctx.forget(),
    }
  })
  const { world, on, during } = await simulatedEntities(['a'], () => account)
  const pay = (amount: number): Promise<number> => during(on('a').get('x').ask('pay', amount, ASK))
  const log = (after: number): Promise<unknown> => during(on('a').get('x').ask('log', after, ASK))
  for (const amount of [1, 2, 3, 4]) await pay(amount)
  await t.throwsAsync(pay(-1))
  t.is(await pay(5), 15)
  world.crash('a')
  await during(world.boot('a'))
  for (const after of [0, 1]) await t.throwsAsync(log(after), { message: /the events \d to 2 of .* are deleted/ })
  t.deepEqual(await log(2), [
    [3, 3],
    [4, 4],
    [5, 5],
  ])
  t.deepEqual(await log(4), [[5, 5]])
  await during(on('a').get('x').ask('close'))
  t.deepEqual(await log(0), [])
  t.is(await pay(1), 1)
})

test('an idle entity leaves memory, and is there again with its next message', async (t) => {
  let starts = 0
  const counted = entity(Cart, (ctx) => {
    starts++
    return cart.setup(ctx)
  })
  const { world, on, during } = await simulatedEntities(['a'], () => counted, { idleMs: 1_000 })
  const ada = on('a').get('ada')
  await during(ada.ask('add', 'oolong', ASK))
  await world.advance(500)
  await during(ada.ask('list'))
  t.is(starts, 1)
  await world.advance(3_000)
  t.deepEqual(await during(ada.ask('list')), ['oolong'])
  t.is(starts, 2)
})

slowTest('above maxActive the entities leave memory that were used least recently', async (t) => {
  const starts: string[] = []
  const counted = entity(Cart, (ctx) => {
    starts.push(ctx.key)
    return cart.setup(ctx)
  })
  const { world, on, during } = await simulatedEntities(['a'], () => counted, { maxActive: 10 })
  const carts = on('a')
  for (let i = 0; i < 20; i++) {
    await during(carts.get(`${i}`).ask('add', 'oolong', ASK))
    await during(carts.get('0').ask('list'))
    await world.advance(10)
  }
  await world.advance(2_000)
  starts.length = 0
  for (let i = 0; i < 20; i++) t.is((await during(carts.get(`${i}`).ask('list'))).length, 1)
  t.deepEqual(
    starts,
    Array.from({ length: 10 }, (_, i) => `${i + 1}`),
  )
})

slowTest('a follower gets the latest state while nodes crash in turn', async (t) => {
  const names = ['a', 'b', 'c']
  const { world, on, during } = await simulatedEntities(names, () => cart)
  for (const [i, name] of names.entries()) {
    const client = names[(i + 1) % names.length]!
    const seen: number[] = []
    const subscription = on(client)
      .get('ada')
      .follow('list')
      .subscribe(({ length }) => void seen.push(length))
    await during(on(client).get('ada').ask('add', 'oolong', ASK))
    world.crash(name)
    t.is(await during(on(client).get('ada').ask('add', 'sencha', ASK)), 2 * (i + 1))
    await world.advance(2_000)
    subscription.unsubscribe()
    t.is(seen.at(-1), 2 * (i + 1))
    t.deepEqual(
      seen,
      [...new Set(seen)].sort((a, b) => a - b),
    )
    await during(world.boot(name))
    await world.advance(20_000)
  }
})

interface Lamp {
  switchOnIn: (afterMs: number) => void
  switchOn: (at: string) => void
  cancel: () => void
  log: () => readonly string[]
}
const Lamp: Protocol<Lamp> = protocol<Lamp>('lamp')

slowTest('an alarm comes at its time, on another node if need be, and again until its handler ends well', async (t) => {
  let failures = 2
  const lamp = entity(Lamp, (ctx) => {
    const state = ctx.state({ log: [] as string[] })
    return {
      switchOnIn: (afterMs) => ctx.alarm('switchOn', { afterMs }, `${afterMs}`),
      switchOn: async (at) => {
        await ctx.sleep(16)
        if (failures-- > 0) throw new Error('no power')
        state.log.push(at)
      },
      cancel: () => ctx.alarm('switchOn', null),
      log: () => state.log,
    }
  })
  const names = ['a', 'b', 'c']
  const { world, on, during } = await simulatedEntities(names, () => lamp, { idleMs: 1_000 })
  const delayMs = times(110_000, 3_600_000)
  await during(on('a').get('porch').ask('switchOnIn', delayMs, ASK))
  await during(on('a').get('hall').ask('switchOnIn', delayMs))
  await during(on('a').get('hall').ask('cancel'))
  await world.advance(delayMs - 100_000)
  for (const name of names) {
    world.crash(name)
    await during(world.boot(name))
    await world.advance(20_000)
  }
  t.deepEqual(await during(on('a').get('porch').ask('log', undefined, ASK)), [])
  await world.advance(50_000)
  t.deepEqual(await during(on('a').get('porch').ask('log', undefined, ASK)), [`${delayMs}`])
  t.deepEqual(await during(on('a').get('hall').ask('log', undefined, ASK)), [])
})

interface Door {
  enter: (guest: string) => number
  open: () => void
  fail: () => void
  about: () => { fence: number; node: string }
}
const Door: Protocol<Door> = protocol<Door>('door')

function door(node: string, options?: EntityOptions<Door>): Entity<Door> {
  return entity(
    Door,
    (ctx) => {
      const state = ctx.state({ isOpen: false, guests: [] as string[] })
      return {
        enter: (guest) => (state.isOpen ? state.guests.push(guest) : ctx.stash()),
        open: () => {
          state.isOpen = true
          ctx.unstash()
        },
        fail: () => {
          state.guests.push('nobody')
          throw new Error('stuck')
        },
        about: () => ({ fence: ctx.fence, node }),
      }
    },
    options,
  )
}

slowTest('the fence of an entity grows with each move to another node', async (t) => {
  const { world, on, during } = await simulatedEntities(['a', 'b', 'c'], door)
  let before = await during(on('a').get('front').ask('about', undefined, ASK))
  for (let move = 0; move < 2; move++) {
    world.crash(before.node)
    const asker = on(before.node === 'a' ? 'b' : 'a')
    const after = await during(asker.get('front').ask('about', undefined, ASK))
    t.true(after.fence > before.fence, `${before.fence}, then ${after.fence}`)
    await during(world.boot(before.node))
    before = after
  }
})

slowTest(
  'stashed requests of an entity are answered in order after unstash, also if its node has crashed meanwhile',
  async (t) => {
    const { world, on, during } = await simulatedEntities(['a', 'b', 'c'], door)
    const { node } = await during(on('a').get('front').ask('about', undefined, ASK))
    const front = on(node === 'a' ? 'b' : 'a').get('front')
    const guests = ['ada', 'bob'].map((guest) => front.ask('enter', guest, ASK))
    await during(front.ask('about'))
    world.crash(node)
    await during(front.ask('open', undefined, ASK))
    t.deepEqual(await during(Promise.all(guests)), [1, 2])
  },
)

for (const supervise of [alwaysResume, stopOnFailure, oneForOne({ backoff: { minMs: 1_000 } })])
  test(`a failed handler changes no state of an entity that is supervised by ${supervise.name}`, async (t) => {
    const { world, on, during } = await simulatedEntities(['a'], (node) => door(node, { supervise }))
    const front = on('a').get('front')
    await during(front.ask('open', undefined, ASK))
    await t.throwsAsync(during(front.ask('fail')), { message: /stuck/ })
    const failedMs = world.nowMs
    t.is(await during(front.ask('enter', 'ada')), 1)
    t.is(world.nowMs - failedMs > 500, supervise.name === 'one-for-one')
  })

interface Paper {
  subscribe: (time: AlarmTime) => void
  deliver: (name: string) => void
  delivered: () => readonly string[]
}
const Paper: Protocol<Paper> = protocol<Paper>('paper')

slowTest('an alarm with a cron pattern comes again and again, once for all times that were missed', async (t) => {
  const paper = entity(Paper, (ctx) => {
    const state = ctx.state({ delivered: [] as string[] })
    return {
      subscribe: (time) => ctx.alarm('deliver', time, 'news'),
      deliver: (name) => {
        state.delivered.push(`${name} ${new Date(ctx.clock.wall()).toISOString().slice(11, 16)}`)
        if (state.delivered.length === 3) ctx.alarm('deliver', null)
      },
      delivered: () => state.delivered,
    }
  })
  const { world, on, during } = await simulatedEntities(['a'], () => paper, { idleMs: 1_000 })
  const delivered = (): Promise<readonly string[]> => during(on('a').get('x').ask('delivered', undefined, ASK))
  const subscribe = (time: AlarmTime): Promise<void> => during(on('a').get('x').ask('subscribe', time, ASK))
  await t.throwsAsync(subscribe({ cron: '61 * * * *' }), { message: /Invalid value for minute/ })
  await t.throwsAsync(subscribe({ cron: '0 0 30 2 *' }), { message: /a cron pattern that matches a future time/ })
  await t.throwsAsync(subscribe({ cron: '* * * * *', timeZone: 'Mars/One' }), { message: /Mars\/One/ })
  await subscribe({ cron: '*/2 * * * *', timeZone: 'Europe/Berlin' })
  await world.advance(120_000)
  t.is((await delivered()).length, 1)
  world.crash('a')
  await world.advance(360_000)
  await during(world.boot('a'))
  await world.advance(5_000)
  t.is((await delivered()).length, 2)
  await world.advance(360_000)
  const all = await delivered()
  t.is(all.length, 3)
  t.regex(all[0]!, /^news \d\d:\d[02468]$/)
  t.regex(all[2]!, /^news \d\d:\d[02468]$/)
})

interface Place {
  add: (n: number) => { readonly where: string; readonly sum: number }
}
const Place: Protocol<Place> = protocol<Place>('place')

slowTest(
  'a read waits until it is known that no other node has the entity, also while a change is being saved',
  async (t) => {
    const { world, on, during } = await simulatedEntities(['a', 'b', 'c'], (where) =>
      entity(Place, (ctx) => {
        const state = ctx.state({ sum: 0 })
        return {
          add: (n) => {
            state.sum += n
            return { where, sum: state.sum }
          },
        }
      }),
    )
    const add = (from: string, n: number): Promise<ReturnType<Place['add']>> => on(from).get('x').ask('add', n, ASK)
    const { where } = await during(add('a', 1))
    const others = ['a', 'b', 'c'].filter((name) => name !== where)
    // The others save the change, elect a leader and go on with the entity, while its old node hears nothing from them.
    for (const other of others) world.network.hold(other, where)
    const saved = add(where, 1)
    t.is((await during(add(others[0]!, 1))).sum, 3)
    const read = add(where, 0)
    await world.advance(1)
    for (const other of others) {
      // Their messages about the entity are lost with the connection.
      world.network.reset(other, where)
      world.network.release(other, where)
    }
    t.is((await during(saved)).sum, 2)
    t.is((await during(read)).sum, 3)
  },
)

slowTest('an entity answers elsewhere within a second, mostly, once its node has crashed', async (t) => {
  const place = (where: string) =>
    entity(Place, (ctx) => {
      const state = ctx.state({ sum: 0 })
      return {
        add: (n) => {
          state.sum += n
          return { where, sum: state.sum }
        },
      }
    })
  const names = ['a', 'b', 'c']
  const { world, on, during } = await simulatedEntities(names, place)
  const add = (from: string): Promise<ReturnType<Place['add']>> => during(on(from).get('x').ask('add', 1, ASK))
  let { where } = await add('a')
  const tookMs: number[] = []
  for (let crashes = 1; crashes <= times(3, 60); crashes++) {
    const client = names.find((name) => name !== where)!
    // The group rests half of the time.
    await world.advance(20_000 + 37 * crashes)
    if (crashes % 2 === 0) await add(client)
    const answer = add(client)
    world.crash(where)
    const startMs = world.nowMs
    const first = await answer
    const next = first.where === where ? await add(client) : first
    tookMs.push(world.nowMs - startMs)
    t.not(next.where, where)
    await during(world.boot(where))
    where = next.where
  }
  tookMs.sort((a, b) => a - b)
  const [median, most] = [tookMs[tookMs.length >> 1]!, tookMs.at(-1)!]
  t.log(`median ${median.toFixed(0)} ms, 99 in 100 ${tookMs[Math.floor(0.99 * tookMs.length)]!.toFixed(0)} ms`)
  t.true(median < 700 && most < 2_000, `${median} and ${most} ms`)
})

interface Board {
  write: (note: string) => number
  notes: () => readonly string[]
  see: () => void
  clear: () => void
  befriend: (other: Ref<Board>) => void
  friendsNotes: () => readonly string[]
}
const Board: Protocol<Board> = protocol<Board>('board')

const board = entity(Board, (ctx) => {
  const state = ctx.state({ notes: [] as string[], seen: 0, friend: null as Ref<Board> | null })
  return {
    write: (note) => state.notes.push(note),
    notes: () => state.notes,
    see: () => void state.seen++,
    clear: () => ctx.forget(),
    befriend: (other) => {
      state.friend = other
    },
    friendsNotes: () => (state.friend === null ? [] : ctx.ask(state.friend, 'notes')),
  }
})

async function aloneWithBoards(t: ExecutionContext): Promise<readonly [ActorSystem, Entities<Board>]> {
  const system = await createSystem({ name: 'alone', log: false })
  t.teardown(() => system.stop())
  return [system, entities(system, board, { inMemory: true })]
}

/** Remembers what a follower gets. */
class Diary<T> {
  readonly values: T[] = []
  #wake = (): void => {}
  readonly end: () => void

  constructor(live: Live<T>) {
    const subscription = live.subscribe((value) => {
      this.values.push(value)
      this.#wake()
    })
    this.end = () => subscription.unsubscribe()
  }

  async until(isThere: (value: T) => boolean): Promise<T> {
    for (;;) {
      const found = this.values.find(isThere)
      if (found !== undefined) return found
      await new Promise<void>((resolve) => {
        this.#wake = resolve
      })
    }
  }
}

test.serial('a follower gets the present answer, and each later one that differs [real time]', async (t) => {
  const [, boards] = await aloneWithBoards(t)
  const ada = boards.get('ada')
  await ada.ask('write', 'one', ASK)
  const diary = new Diary(ada.follow('notes'))
  await diary.until((notes) => notes.length === 1)
  await ada.ask('see')
  await ada.ask('write', 'two')
  await diary.until((notes) => notes.length === 2)
  await boards.get('bob').ask('write', 'elsewhere')
  diary.end()
  await ada.ask('write', 'three')
  t.deepEqual(diary.values, [['one'], ['one', 'two']])
})

test.serial('rxjs and for await take what a follower gets [real time]', async (t) => {
  const [system, boards] = await aloneWithBoards(t)
  const ada = boards.get('ada')
  const first = Promise.withResolvers<unknown>()
  const all = firstValueFrom(from(ada.follow('notes')).pipe(tap(first.resolve), take(2), toArray()))
  await first.promise
  await ada.ask('write', 'one')
  t.deepEqual(await all, [[], ['one']])
  const seen: number[] = []
  for await (const { length } of ada.follow('notes')) {
    seen.push(length)
    if (length === 1) void ada.ask('write', 'two')
    else void system.stop()
  }
  t.deepEqual(seen, [1, 2])
})

test.serial('a message that changes the state cannot be followed [real time]', async (t) => {
  const [, boards] = await aloneWithBoards(t)
  const ada = boards.get('ada')
  const error = await new Promise<unknown>((resolve) => {
    ada.follow('write', 'again').subscribe({ error: resolve })
  })
  t.regex(String(((error as Error).cause as Error).message), /must be a read-only message/)
  t.deepEqual(await ada.ask('notes'), [])
})

interface Guard {
  watch: (ref: Ref<Board>) => void
  ended: (notice: Terminated) => void
  reasons: () => readonly string[]
}
const Guard: Protocol<Guard> = protocol<Guard>('guard')

test.serial('ctx.watch tells when an entity is forgotten, and at once if it has no state [real time]', async (t) => {
  const [system, boards] = await aloneWithBoards(t)
  const told: ((reason: string) => void)[] = []
  const guard = system.spawn(
    actor(Guard, (ctx) => ({
      watch: (ref) => ctx.watch(ref, 'ended'),
      ended: ({ reason, ref }) => void told.shift()?.(`${ref.path} ${reason}`),
      reasons: () => [],
    })),
  )
  const next = (): Promise<string> => new Promise((resolve) => void told.push(resolve))
  const first = next()
  guard.tell('watch', boards.get('nobody'))
  t.is(await first, '/entities/board/nobody not-found')
  await boards.get('ada').ask('write', 'one')
  const second = next()
  await guard.ask('watch', boards.get('ada'))
  await boards.get('ada').ask('write', 'two')
  await boards.get('ada').ask('clear')
  t.is(await second, '/entities/board/ada stopped')
})

slowTest('a state may hold refs to entities, which outlive a restart [real time]', async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'troupe-refs-'))
  t.teardown(() => rmSync(folder, { recursive: true }))
  const start = async (): Promise<readonly [ActorSystem, Entities<Board>]> => {
    const system = await createSystem({ name: 'alone', log: false })
    return [system, entities(system, board, { disk: nodeDisk(folder) })]
  }
  const [before, old] = await start()
  await old.get('bob').ask('write', 'hello', ASK)
  await old.get('ada').ask('befriend', old.get('bob'))
  await before.stop()
  const [after, boards] = await start()
  t.deepEqual(await boards.get('ada').ask('friendsNotes', undefined, ASK), ['hello'])
  await after.stop()
})

test.serial('a ref to an entity can be sent to a client while the node stops [real time]', async (t) => {
  const [system, boards] = await aloneWithBoards(t)
  const ada = boards.get('ada')
  const [, , , there] = ada.toClient()
  t.true(there > 0)
  t.deepEqual(ada.toClient()[3], there)
  const stopped = system.stop()
  t.deepEqual(boards.get('bob').toClient(), ['', system.uid, '/entities/board/bob', -1])
  await stopped
})

test.serial('a client copies the payload of a message before it looks for a server (E1) [real time]', async (t) => {
  const system = await createSystem({ name: 'alone', log: false })
  t.teardown(() => system.stop())
  entities(system, board, { inMemory: true })
  const ada = clientEntities(system, Board).get('ada')
  const note = ['one']
  const written = ada.ask('write', note, ASK)
  ada.tell('write', note)
  note[0] = 'changed'
  await written
  t.deepEqual(await ada.ask('notes', undefined, ASK), [['one'], ['one']])
})

slowTest('followers that have seen the same cost an entity one answer for each change [real time]', async (t) => {
  const system = await createSystem({ name: 'alone', log: false })
  t.teardown(() => system.stop())
  let answers = 0
  const counted = entity(Board, (ctx) => {
    const handlers = board.setup(ctx)
    return {
      ...handlers,
      notes: () => {
        answers++
        return handlers.notes() as readonly string[]
      },
    }
  })
  const ada = entities(system, counted, { inMemory: true }).get('ada')
  await ada.ask('write', 'one', ASK)
  const followers = Array.from({ length: 1_000 }, () => ada.follow('notes')[Symbol.asyncIterator]())
  const next = () => Promise.all(followers.map((follower) => follower.next()))
  await next()
  answers = 0
  await ada.ask('write', 'two', ASK)
  for (const { value } of await next()) t.deepEqual(value, ['one', 'two'])
  t.is(answers, 1)
})

interface Desk {
  /** Passes a ref on. */
  board: (key: string) => Ref<Board>
  notesOf: (ref: Ref<Board>) => readonly string[]
}
const Desk: Protocol<Desk> = protocol<Desk>('desk')

slowTest(
  'over WebSockets: refs travel to nodes and clients, and a client follows over the loss of its server [real time]',
  async (t) => {
    const seeds: string[] = []
    const start = async (name: string): Promise<readonly [ActorSystem, Entities<Board>]> => {
      const system = await createSystem({
        name,
        log: false,
        transport: webSocketTransport({ port: 0 }),
        seeds: [...seeds],
        membership: { minMembers: 2, foundAfterMs: 200 },
        expose: [Desk, entitiesOf(Board)],
      })
      t.teardown(() => system.stop())
      seeds.push(system.address)
      const boards = entities(system, board, { inMemory: true, shards: 1 })
      const desk = actor(Desk, (ctx) => ({
        board: (key) => boards.get(key),
        notesOf: (ref) => ctx.ask(ref, 'notes'),
      }))
      system.register(Desk, system.spawn(desk))
      return [system, boards]
    }
    const nodes = [await start('a'), await start('b'), await start('c')]
    const [a, boards] = nodes[0]!
    await boards.get('ada').ask('write', 'one', ASK)

    const desks = a.findAll(Desk)
    t.is(desks.length, 3)
    for (const desk of desks) {
      const ref = (await desk.ask('board', 'ada')) as EntityRef<Board>
      t.is(ref.path, '/entities/board/ada')
      t.deepEqual(await ref.follow('notes')[Symbol.asyncIterator]().next(), { done: false, value: ['one'] })
      t.deepEqual(await desk.ask('notesOf', boards.get('ada')), ['one'])
    }

    const page = await createClient({ name: 'page', log: false, transport: webSocketTransport(), seeds })
    t.teardown(() => page.stop())
    const received = await (await page.find(Desk)).ask('board', 'ada')
    t.deepEqual(await received.ask('notes'), ['one'])
    t.is(await received.ask('write', 'two'), 2)

    const ada = clientEntities(page, Board).get('ada')
    const diary = new Diary(ada.follow('notes'))
    await diary.until((notes) => notes.length === 2)
    const server = page.peers[0]!.uid
    await nodes.find(([{ uid }]) => uid === server)![0].stop()
    t.is(await ada.ask('write', 'three', ASK), 3)
    t.deepEqual(await diary.until((notes) => notes.length === 3), ['one', 'two', 'three'])
    t.like(await t.throwsAsync(ada.ask('$request' as 'notes')), { outcome: 'failed', reason: 'refused' })
    t.like(await t.throwsAsync(ada.ask('lacking')), {
      reason: 'unhandled',
      target: '/entities/board/ada',
      messageName: 'lacking',
    })
    for (const _ of [1, 2]) t.is(await ada.ask('write', 'four', { id: 'four' }), 4)
  },
)
