import { protocol, SeededRandom } from '@troupe/core'
import { times } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import { RUNNER } from '../../consensus/raft/runner.ts'
import { query, replicated } from '../../replication/index.ts'
import { describeState, initialState, write } from '../../testing/generated-writes.ts'
import { codec } from '../state/copies.ts'
import { actorProgram } from './actor-machine.ts'

const clock = { now: () => 0, wall: () => 1 }
const stored = (value) => codec.decode(codec.encode(value).slice())

/** A primary and a backup, without Raft. */
function pair(setup, before = () => {}, maxBytes = 1e6) {
  const errors = []
  const program = actorProgram(replicated(protocol('x'), setup), 'x', clock, {
    error: (_, error) => errors.push(error),
  })
  const [primary, backup] = [program.machine(), program.machine()]
  backup.restore(stored(primary.snapshot()))
  before(primary, backup)
  const activation = primary[RUNNER].activation(maxBytes)
  for (const machine of [primary, backup]) machine[RUNNER].activate(stored(activation))
  const propose = (message, term = 1) => {
    const effect = primary[RUNNER].run(message, term, 0)
    const entry = codec.encode(effect).slice()
    primary[RUNNER].proposed(effect)
    return entry
  }
  const apply = (machine, entry) => {
    try {
      return machine.apply(codec.decode(entry))
    } catch (error) {
      return error.code ?? error.message
    }
  }
  const commit = (entry) => {
    apply(primary, entry)
    return apply(backup, entry)
  }
  return { primary, backup, errors, propose, commit, ask: (...message) => commit(propose(message)) }
}

const generated = (ctx) => {
  const state = ctx.state(initialState())
  return {
    write({ seed, fails }) {
      const seen = write(state, seed)
      if (fails) throw new Error('failed')
      return seen
    },
    describe: query(() => describeState(state)),
  }
}

test('a long array in a new field is logged whole, although the same write has changed its front', (t) => {
  const setup = (ctx) => {
    const state = ctx.state(isUpdated ? { queue: Array.from({ length: 2_000 }, (_, i) => i) } : {})
    return { add: () => state.queue.unshift(-1), ends: query(() => [state.queue.length, state.queue[1]]) }
  }
  let isUpdated = false
  const { primary, backup, ask } = pair(setup)
  isUpdated = true
  primary.restore(stored(primary.snapshot()))
  ask('add')

  for (const machine of [primary, backup]) t.deepEqual(machine.query(['ends']), [2_001, 0])
})

test('generated writes give the answers and the state of a plain object, ahead of the commit and through lost terms (R9)', (t) => {
  const first = Number(process.env.TROUPE_FIRST_SEED ?? 1)
  for (let seed = first; seed < first + times(40, 2_000); seed++) {
    const random = new SeededRandom(seed)
    const { primary, backup, errors, propose, commit } = pair(generated)
    const plain = initialState()
    let [open, term] = [[], 1]
    for (let step = 0; step < 80; step++) {
      const action = random.below(20)
      if (action < 10) {
        const request = { seed: random.below(1e9), fails: random.below(5) === 0 }
        open.push({ ...request, entry: propose(['write', request], term) })
      } else if (action < 17 && open.length > 0) {
        const { entry, seed: own, fails } = open.shift()
        t.deepEqual(commit(entry), fails ? 'failed' : write(plain, own), `seed ${seed}`)
      } else if (action === 17) t.is(primary.query(['describe']), describeState(plain), `seed ${seed}`)
      else if (action === 18) backup.restore(stored(primary.snapshot()))
      else if (random.below(3) === 0) [open, term] = [[], term + 1]
    }
    for (const machine of [primary, backup]) t.is(machine.query(['describe']), describeState(plain), `seed ${seed}`)
    t.deepEqual(
      errors.filter(({ message }) => message !== 'failed'),
      [],
    )
  }
})

test('a value that cannot be stored, a kept part, and a query that writes fail, and change nothing (R9)', (t) => {
  const kept = []
  const { primary, ask } = pair((ctx) => {
    const state = ctx.state({ count: 0, items: [{}], at: new Date(0) })
    const counted = (mistake) => () => {
      state.count++
      mistake()
    }
    return {
      keep: () => kept.push(state.items[0]),
      instance: counted(() => state.items.push({ cart: new (class Cart {})() })),
      function: counted(() => state.items.push(() => {})),
      kept: counted(() => Reflect.set(kept[0], 'paid', true)),
      storesKept: counted(() => state.items.push(kept[0])),
      getter: counted(() => state.items.push(Object.defineProperty({}, 'total', { get: () => 1 }))),
      cause: counted(() => state.items.push(new Error('late', { cause: 1 }))),
      index: counted(() => Reflect.set(state.items, 4e9, 1)),
      long: counted(() => state.items.push(new Array(4e9))),
      frozen: counted(() => Object.freeze(state.items)),
      clone: counted(() => structuredClone(state.items)),
      sorts: query(() => state.items.sort()),
      setsTime: query(() => state.at.setTime(5)),
      all: query(() => ctx.copy(state)),
    }
  })
  ask('keep')

  for (const name of [
    'instance',
    'function',
    'kept',
    'storesKept',
    'getter',
    'cause',
    'index',
    'long',
    'frozen',
    'clone',
  ])
    t.is(ask(name), 'INVALID_STATE', name)
  for (const name of ['sorts', 'setsTime'])
    t.throws(() => primary.query([name]), { message: /a query changes the state/ })
  t.deepEqual(primary.query(['all']), { count: 0, items: [{}], at: new Date(0) })
})

test('a setup that takes a value out of the state is refused, and one that takes an object follows its replacement', (t) => {
  for (const read of [({ count }) => count, ({ items }) => [...items], ({ byId }) => byId.size])
    t.throws(
      () => pair((ctx) => ({ all: query(() => 0, read(ctx.state({ count: 0, items: [], byId: new Map() }))) })),
      {
        code: 'INVALID_STATE',
      },
    )
  const { backup, ask } = pair((ctx) => {
    const state = ctx.state({ items: ['old'], bytes: new Uint8Array(2) })
    const { items, bytes } = state
    return {
      drop: () => Reflect.set(state, 'items', null),
      reset: () => Reflect.set(state, 'items', []),
      add: (item) => items.push(item) + new Uint8Array(bytes.buffer)[1]++,
      all: query(() => [items, bytes[1]]),
    }
  })
  for (const message of [['add', 'a'], ['reset'], ['add', 'b']]) ask(...message)
  t.is(ask('drop'), 'INVALID_STATE')
  t.deepEqual(backup.query(['all']), [['b'], 2])
})

test('a result has maps, sets and dates of the state, and shares nothing with it', (t) => {
  const initial = () => ({ map: new Map([[1, { at: new Date(1) }]]), set: new Set(['a']), bytes: Buffer.of(1) })
  const { primary } = pair((ctx) => {
    const state = ctx.state(initial())
    return { all: query(() => state) }
  })
  primary.query(['all']).map.clear()
  t.deepEqual(primary.query(['all']), initial())
})

test('the entry of a write has the size of its change, also in a long array or a deep state', (t) => {
  const { primary, backup, propose, commit, ask } = pair((ctx) => {
    const state = ctx.state({ queue: [], top: null })
    return {
      fill() {
        for (let i = 0; i < 20_000; i++) {
          state.queue.push({ i })
          state.top = { below: state.top }
        }
      },
      rotate: () => state.queue.push(state.queue.shift()),
      sort: () => state.queue.sort((a, b) => a.i - b.i)[0].i,
    }
  })
  ask('fill')
  backup.restore(stored(primary.snapshot()))

  for (const [name, result] of [
    ['rotate', 20_000],
    ['sort', 0],
  ]) {
    const entry = propose([name])
    t.true(entry.length < 80, `${name}: ${entry.length} bytes`)
    t.is(commit(entry), result)
  }
})

test('replicas that calls have left with different objects are equal once the log holds changes (R9)', (t) => {
  const orders = (ctx) => {
    const state = ctx.state({ list: [], byId: new Map() })
    return {
      place: (note) => state.list.push(state.byId.getOrInsert(1, { isOpen: true, note })),
      cancel: () => Reflect.set(state.byId.get(1), 'isOpen', false),
      isOpen: query(() => state.list[0].isOpen),
    }
  }
  // The snapshot splits the order. The entry can have the whole state, or cannot.
  const placeAndSave = (primary, backup) => {
    primary.apply(['place', 'x'.repeat(1_000), 1])
    backup.restore(stored(primary.snapshot()))
  }
  const answers = [1e6, 100].map((maxBytes) => {
    const { primary, backup, ask } = pair(orders, placeAndSave, maxBytes)
    ask('cancel')
    return [primary, backup].map((machine) => machine.query(['isOpen']))
  })

  t.deepEqual(answers, [
    [false, false],
    [true, true],
  ])
})
