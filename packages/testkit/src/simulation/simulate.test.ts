import { execFile } from 'node:child_process'
import nodeCrypto, { generateKeyPairSync, randomUUID } from 'node:crypto'
import { existsSync, promises } from 'node:fs'
import { readFile } from 'node:fs/promises'
import http from 'node:http'
import os from 'node:os'
import perfHooks from 'node:perf_hooks'
import timers from 'node:timers'
import timersPromises from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import util, { promisify } from 'node:util'
import v8 from 'node:v8'
import { runInThisContext } from 'node:vm'
import { isMainThread } from 'node:worker_threads'
import { deflate } from 'node:zlib'
import {
  actor,
  alwaysRestart,
  alwaysResume,
  InvalidOptionError,
  protocol,
  type Supervision,
  stopOnFailure,
  UnknownOptionError,
} from '@troupe/core'
import { nodeOptions } from '@troupe/test-tools/node-options'
import { slowTest, times } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import { registerModel } from '../checkers/models/register.ts'
import { fuzzed } from '../fuzz/fuzz.ts'
import { counting } from '../testing/counting.ts'
import { bookkeeping } from '../testing/ledger.ts'
import type { Run, SimulateOptions } from './run.ts'
import { type Scenario, scenario } from './scenario.ts'
import { simulate } from './simulate.ts'
import { AmbientCallError } from './simulation-error.ts'
import type { Violation } from './violation.ts'
import { World } from './world.ts'

const SEEDS = [1, 2, 3, 4, 5]
/** The first runs of {@link SEEDS}, with which later ones are compared. */
let first: Promise<Run[]> | null = null

function counted(seed: number, options: Partial<SimulateOptions> = {}): Promise<Run> {
  return simulate({ scenario: counting, seed, ...options })
}

function firstRuns(): Promise<Run[]> {
  first ??= runSeedsInTurn()
  return first
}

async function runSeedsInTurn(): Promise<Run[]> {
  const runs: Run[] = []
  for (const seed of SEEDS) runs.push(await counted(seed))
  return runs
}

async function firstHashes(): Promise<string[]> {
  return (await firstRuns()).map(({ hash }) => hash)
}

/** A scenario of one node that runs for a second. */
function alone(parts: Partial<Scenario>): Scenario {
  return { name: 'alone', nodes: 1, durationMs: 1_000, faults: false, start: () => {}, ...parts }
}

async function violationOf(parts: Partial<Scenario>): Promise<unknown> {
  const { violations } = await simulate({ scenario: alone(parts), seed: 1 })
  return violations[0]
}

function messageOf(violation: unknown): string {
  return (violation as Violation | undefined)?.message ?? ''
}

slowTest('a cluster serves requests while nodes crash and links break, and converges after the repair', async (t) => {
  const runs = await firstRuns()

  const acknowledged = runs.map(({ history }) => history.filter(({ type }) => type === 'ok').length)
  const faults = new Set(runs.flatMap(({ nemesis }) => nemesis.map(({ op }) => op)))
  t.deepEqual(
    runs.flatMap(({ violations }) => violations),
    [],
  )
  t.true(Math.min(...acknowledged) > 10, acknowledged.join())
  t.true(faults.size > 5, [...faults].join())
})

slowTest(
  'malformed frames harm no cluster, and a payload that stops or restarts an actor is a violation',
  async (t) => {
    for (const seed of [1, 2]) {
      const { violations, history, nemesis } = await simulate({ scenario: fuzzed(counting), seed })
      t.deepEqual(violations, [])
      t.true(history.filter(({ type }) => type === 'ok').length > 10)
      t.true(nemesis.some(({ op }) => op === 'fuzz'))
    }

    const Till = protocol<{ pay: (bill: { amount: number }) => number }>('till')
    const paid = async (supervise?: Supervision): Promise<readonly Violation[]> => {
      const trusting = alone({
        durationMs: 20_000,
        async start(node) {
          const system = await node.createSystem(supervise && { supervise })
          system.register(Till, system.spawn(actor(Till, () => ({ pay: ({ amount }) => amount }))))
        },
      })
      return (await simulate({ scenario: fuzzed(trusting, { messages: ['pay'] }), seed: 1 })).violations
    }
    for (const supervise of [stopOnFailure, alwaysRestart]) {
      const [violation] = await paid(supervise)
      t.like(violation, { kind: 'crash', node: 'n1' })
      t.regex(messageOf(violation), /^TypeError: .*amount/)
    }
    for (const supervise of [undefined, alwaysResume]) t.deepEqual(await paid(supervise), [])
  },
)

slowTest('synced data survives crashes and disk faults, and a scenario that does not sync is reported', async (t) => {
  const found = async (syncs: boolean): Promise<string[]> => {
    const names: string[] = []
    for (let seed = 1; seed <= times(3, 15); seed++) {
      const { violations } = await simulate({ scenario: bookkeeping(syncs), seed })
      names.push(...violations.map(({ name }) => name))
    }
    return names
  }

  t.deepEqual(await found(true), [])
  t.deepEqual([...new Set(await found(false))], ['ledger'])
})

slowTest('a seed determines the run', async (t) => {
  const hashes = await firstHashes()

  t.deepEqual(
    (await runSeedsInTurn()).map(({ hash }) => hash),
    hashes,
  )
  t.is(new Set(hashes).size, SEEDS.length)
})

slowTest('a run is the same in a new process as in a worker thread [real time]', async (t) => {
  const here = await firstHashes()
  const file = fileURLToPath(new URL('../testing/print-hashes.ts', import.meta.url))

  const { stdout } = await promisify(execFile)(process.execPath, [...nodeOptions, file, ...SEEDS.map(String)])

  t.is(stdout.trim(), here.join('\n'))
  t.is(isMainThread, process.env.AVA_PROCESSES === '1')
})

slowTest('concurrent runs do not affect each other', async (t) => {
  const together = await Promise.all(SEEDS.map((seed) => counted(seed)))

  t.deepEqual(
    together.map(({ hash }) => hash),
    await firstHashes(),
  )
})

slowTest('the lists of faults of a run replay it without random numbers', async (t) => {
  const network = { minLatencyMs: 1, resetPerMillion: 20_000 }
  for (let seed = 1; seed <= times(1, 8); seed++) {
    const run = await simulate({ scenario: { ...counting, network }, seed })
    const { nemesis, messageFaults } = JSON.parse(JSON.stringify(run)) as Run

    const again = await simulate({ scenario: { ...counting, network }, seed, nemesis, messageFaults })

    t.true(run.messageFaults.length > 0)
    t.is(again.hash, run.hash)
  }
})

slowTest('removing a fault from the list leaves the others unchanged', async (t) => {
  const run = await counted(2)
  const nemesis = run.nemesis.filter((_, i) => i !== 1)

  const fewer = await counted(2, { nemesis })

  t.deepEqual(fewer.nemesis, nemesis)
  t.not(fewer.hash, run.hash)
})

test('a run can be repeated with fewer nodes, clients and operations, and an earlier end', async (t) => {
  const run = await counted(3, { nodes: 2, clients: 1, operations: 4, durationMs: 3_000 })

  t.deepEqual(run.draws, { nodes: 2, clients: 1, durationMs: 3_000, operations: 6 }, 'two of them are final ones')
  t.deepEqual(run.nodes, ['n1', 'n2'])
  t.deepEqual(run.violations, [])
})

test('the seed can choose the number of nodes, and a scenario their names', async (t) => {
  const sizes = new Set<number>()
  for (const seed of SEEDS) {
    sizes.add((await simulate({ scenario: alone({ nodes: { min: 2, max: 4 } }), seed })).nodes.length)
  }
  const named = await simulate({ scenario: alone({ nodes: ['oslo', 'rome'] }), seed: 'deadbeef' })

  t.true(sizes.size > 1 && [...sizes].every((size) => size >= 2 && size <= 4), [...sizes].join())
  t.deepEqual([named.nodes, named.seed], [['oslo', 'rome'], 'deadbeef'])
})

slowTest('a text of digits is the same seed as the number, and any other text is a seed too', async (t) => {
  const number = await counted(7)
  const digits = await counted(7, { seed: '7' })
  const text = await counted(7, { seed: 'seven' })

  t.is(digits.hash, number.hash)
  t.not(text.hash, number.hash)
})

test('in fifo mode events due at the same time happen in the order in which they were scheduled', async (t) => {
  const order: number[] = []
  const start: Scenario['start'] = ({ runtime }) => {
    for (let i = 0; i < 8; i++) runtime.scheduler.after(5, () => order.push(i))
  }

  await simulate({ scenario: alone({ start }), seed: 1, mode: 'fifo' })
  const inOrder = order.splice(0)
  await simulate({ scenario: alone({ start }), seed: 1 })

  t.deepEqual(inOrder, [0, 1, 2, 3, 4, 5, 6, 7])
  t.notDeepEqual(order, inOrder)
  t.deepEqual(
    order.toSorted((a, b) => a - b),
    inOrder,
  )
})

slowTest('a recorded run has all events, and any other only the hash', async (t) => {
  const recorded = await counted(1, { record: true })
  const bare = await counted(1)

  const kinds = new Set(recorded.trace.map(({ kind }) => kind))
  t.is(recorded.hash, bare.hash)
  t.deepEqual(bare.trace, [])
  for (const kind of ['started', 'dialled', 'linked', 'sent', 'received', 'invoke', 'ok', 'nemesis'] as const)
    t.true(kinds.has(kind), kind)
  t.is(bare.checkpoints.length, Math.floor(bare.events / 1_024))
})

test('the hash depends on all inputs and outputs of clients, all reasons, and all bytes on disks', async (t) => {
  const self: unknown[] = []
  self.push(self)
  const hashOf = async (value: unknown, reason: string, byte: number): Promise<string> => {
    const start: Scenario['start'] = async ({ disk }) => (await disk.open('file')).append(Uint8Array.of(byte))
    const settle: Scenario['settle'] = async (cluster) => {
      await cluster.operation('get', {}, async () => value)
      await cluster.operation('put', {}, () => Promise.reject(new Error(reason)))
    }
    return (await simulate({ scenario: alone({ start, settle }), seed: 1 })).hash
  }
  const values = [1, 2, '1', null, 1n, [1], [[1]], { a: 1 }, { a: 2 }, { b: 1 }, new Set([1]), new Map([[1, 1]]), self]
  const hashes = [await hashOf(1, 'no', 2), await hashOf(1, 'yes', 1)]
  for (const value of [...values, Uint8Array.of(1), Uint8Array.of(2)]) hashes.push(await hashOf(value, 'no', 1))

  t.is(new Set(hashes).size, hashes.length)
  t.is(await hashOf({ a: 2 }, 'no', 1), await hashOf({ a: 2 }, 'no', 1))
})

test('a failed operation has a reason in the history, whatever was thrown', async (t) => {
  const client: Scenario['client'] = async (each) => {
    await each.operation('get', { read: true }, () => Promise.reject(new Error('')))
    await each.operation('get', { read: true }, () => Promise.reject(''))
  }
  const { history } = await simulate({ scenario: alone({ clients: 1, client }), seed: 1 })

  const reasons = new Set(history.filter(({ type }) => type === 'fail').map(({ error }) => error))
  t.deepEqual([...reasons], ['Error', 'rejected'])
})

test('an operation with an unknown option is rejected', async (t) => {
  const options: object = { valeu: 1 }
  const client: Scenario['client'] = async (each) => void (await each.operation('put', options, async () => {}))

  const violation = await violationOf({ clients: 1, client })

  t.like(violation, { kind: 'crash' })
  t.regex(JSON.stringify(violation), /unknown option ..valeu..; did you mean ..value..\?/)
})

test('a broken invariant is a safety violation, and ends the run', async (t) => {
  const run = await simulate({
    scenario: alone({ invariant: ({ nowMs }) => (nowMs > 500 ? 'time has passed' : null) }),
    seed: 1,
  })

  t.deepEqual(run.violations, [{ kind: 'safety', name: 'invariant', message: 'time has passed', atMs: 600 }])
  t.is(run.simulatedMs, 600)
})

test('a cluster that does not converge, and final work that fails or hangs, are liveness violations', async (t) => {
  t.like(await violationOf({ converged: () => false, convergeMs: 2_000 }), {
    kind: 'liveness',
    name: 'not-converged',
    message:
      'converged did not return true within 2000 ms after all faults were healed; if it only needs more time, raise convergeMs',
    atMs: 3_000,
  })
  const failed = await violationOf({ settle: () => Promise.reject(new Error('no answer')) })
  t.like(failed, { kind: 'liveness', name: 'not-settled' })
  t.regex(messageOf(failed), /^settle failed: Error: no answer\n {4}at .*simulate\.test\.ts/)
  t.regex(
    messageOf(
      await violationOf({
        converged: () => {
          throw new Error('oops')
        },
      }),
    ),
    /^converged failed: Error: oops\n/,
  )
  const starting = await violationOf({ nodes: 2, start: ({ name }) => (name === 'n2' ? new Promise(() => {}) : null) })
  t.regex(messageOf(starting), /^start did not finish on n2 within /)
  t.like(await violationOf({ settle: () => new Promise(() => {}) }), { kind: 'liveness', name: 'not-settled' })
})

test('a checker that throws, and an invariant that returns no text, are crash violations', async (t) => {
  const check = (): never => {
    throw new RangeError('oops')
  }
  const thrown = await violationOf({ checkers: [{ name: 'mine', check }] })
  t.like(thrown, { kind: 'crash', name: 'checker mine threw' })
  t.regex(messageOf(thrown), /^RangeError: oops\n {4}at .*simulate\.test\.ts/)

  const odd = await violationOf({ invariant: () => true as never })
  t.like(odd, { kind: 'crash', name: 'invariant: no message' })
  t.regex(messageOf(odd), /returned true; an invariant must return null/)
})

test('a run has the results of clients, and tells whether two nodes were connected', async (t) => {
  const { coverage } = await counted(1)
  t.true(coverage.ok > 10 && coverage.isLinked)

  const parts: Partial<Scenario> = {
    clients: 1,
    async client(client) {
      await client.operation('try', {}, () => Promise.reject(new Error('no luck')))
    },
  }
  const alike = await simulate({ scenario: alone({ ...parts, nodes: 2 }), seed: 1 })
  const message = 'too long'
  const checkers = [{ name: 'slow', check: () => ({ verdict: 'unknown', message }) as const }]
  t.is((await simulate({ scenario: alone({ checkers }), seed: 1 })).coverage.undecided, 'slow: too long')
  t.like(alike.coverage, { ok: 0, fail: 0, error: 'no luck', isLinked: false })
  t.true(alike.coverage.info > 0)
})

test('the seed chooses the majority of nodes that is repaired in the end', async (t) => {
  const cores = new Set<string>()
  for (const seed of SEEDS) {
    let core: string[] = []
    const converged: Scenario['converged'] = ({ nodes }) => {
      core = [...nodes.keys()]
      return core.length === 3
    }
    const { violations } = await simulate({ scenario: alone({ nodes: 5, heals: 'majority', converged }), seed })
    t.deepEqual(violations, [])
    cores.add(core.join())
  }

  t.true(cores.size > 1, [...cores].join(' '))
})

test('an illegal history is a safety violation with its conflict, and an undecided one is none', async (t) => {
  const conflict = [{ process: 1, type: 'invoke', f: 'read' }] as const
  const checker = (verdict: 'illegal' | 'unknown') => ({
    name: 'register',
    check: () => ({ verdict, message: 'cannot be', conflict }),
  })

  t.like(await violationOf({ checkers: [checker('illegal')] }), {
    kind: 'safety',
    name: 'register',
    message: 'cannot be',
    conflict,
  })
  t.is(await violationOf({ checkers: [checker('unknown')] }), undefined)
  const { coverage } = await simulate({ scenario: alone({ checkers: [checker('unknown')] }), seed: 1 })
  t.is(coverage.undecided, 'register: cannot be')
})

test('an uncaught error or rejection is a crash violation that names the node', async (t) => {
  const oops = (): never => {
    throw new RangeError('oops')
  }
  const cases: Record<string, (node: Parameters<Scenario['start']>[0]) => unknown> = {
    'start: RangeError in oops (simulate.test.ts)': oops,
    'uncaught-exception: RangeError in oops (simulate.test.ts)': ({ runtime }) => runtime.scheduler.after(5, oops),
    'unhandled-rejection: RangeError in later (simulate.test.ts)': ({ runtime }) =>
      runtime.scheduler.after(5, function later() {
        void Promise.reject(new RangeError('oops'))
      }),
  }
  for (const [name, start] of Object.entries(cases)) {
    const violation = await violationOf({ start })
    t.like(violation, { kind: 'crash', name, node: 'n1' })
    t.regex((violation as { readonly message: string }).message, /oops[\s\S]*simulate\.test\.ts/)
  }
})

test('a client may fail with errors of an unavailable cluster, and any other error is a violation', async (t) => {
  const Absent = protocol<{ ask: () => void }>('absent')
  const calls: string[] = []
  const violation = await violationOf({
    clients: 1,
    async client({ system }) {
      calls.push('find')
      await system.find(Absent, { timeoutMs: 10 })
    },
  })
  t.is(violation, undefined)
  t.true(calls.length > 1)

  t.like(await violationOf({ clients: 1, client: () => Promise.reject(new RangeError('oops')) }), {
    kind: 'crash',
    name: 'client: RangeError in client (simulate.test.ts)',
    node: 'c1',
  })
  const thrown = await violationOf({ clients: 1, client: () => Promise.reject(new RangeError('oops')) })
  t.regex(messageOf(thrown), /oops[\s\S]*a client may reject only with an AskError/)
})

slowTest(
  'an endless series of turns, or of messages in one turn, at one instant is a violation [real time]',
  async (t) => {
    t.like(
      await violationOf({
        start({ runtime: { scheduler } }) {
          const again = (): void => scheduler.yield(again)
          again()
        },
      }),
      { kind: 'crash', name: 'livelock', node: 'n1' },
    )
    t.like(
      await violationOf({
        start({ runtime: { scheduler } }) {
          const again = (): void => scheduler.defer(again)
          again()
        },
      }),
      { kind: 'crash', name: 'livelock', node: 'n1' },
    )
    // With long turns a million of them would take minutes.
    const heavy = alone({
      start({ runtime: { scheduler } }) {
        const again = (): void => {
          for (let i = 0; i < 1_000_000; i++);
          scheduler.yield(again)
        }
        again()
      },
    })
    const { violations } = await simulate({ scenario: heavy, seed: 1, turnLimitMs: 200 })
    t.like(violations, [{ kind: 'crash', name: 'livelock', node: 'n1' }])
    t.regex(violations[0]!.message, /the turns at one virtual instant did not finish within 200 ms/)
    t.like(
      await violationOf({
        start({ runtime: { clock } }) {
          const startMs = clock.now()
          while (clock.now() < startMs + 1) {}
        },
      }),
      { kind: 'crash', name: 'livelock', node: 'n1' },
    )
  },
)

slowTest(
  'an endless loop, or an endless chain of promises, is aborted, with the same run each time [real time]',
  async (t) => {
    const Loop = protocol<{ sync: () => void; async: () => Promise<void> }>('loop')
    for (const how of ['sync', 'async'] as const) {
      const hanging = alone({
        durationMs: 1_000,
        async start(node) {
          const system = await node.createSystem()
          const loop = actor(Loop, () => ({
            sync: () => {
              for (;;);
            },
            async: async () => {
              for (;;) await null
            },
          }))
          const ref = system.spawn(loop, { name: 'one' })
          node.runtime.scheduler.after(500, () => ref.tell(how))
        },
      })

      const run = await simulate({ scenario: hanging, seed: 1, turnLimitMs: 300 })
      const again = await simulate({ scenario: hanging, seed: 1, turnLimitMs: 250 })

      t.like(run.violations[0], { kind: 'crash', name: 'livelock', node: 'n1' })
      t.regex(
        run.violations[0]!.message,
        /a turn did not finish within 300 ms of CPU time \(last active: \/user\/one with "a?sync"/,
      )
      t.deepEqual([again.hash, again.events, again.simulatedMs], [run.hash, run.events, run.simulatedMs])
    }
  },
)

test.serial('a turn that a stall of the machine has delayed is no livelock [real time]', async (t) => {
  let runs = 0
  const stalled = alone({
    start() {
      // Takes real time and no CPU time, like a process that is not scheduled.
      if (++runs === 1) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 5_000)
    },
  })
  const { violations } = await simulate({ scenario: stalled, seed: 1, turnLimitMs: 1_000, trap: false })
  t.deepEqual({ violations, runs }, { violations: [], runs: 2 })
})

test.serial('state that a cut-off turn has left behind causes no violation of its own [real time]', async (t) => {
  let isBusy = false
  const start = () => {
    if (isBusy) throw new Error('left behind')
    isBusy = true
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0)
  }
  const { violations } = await simulate({ scenario: alone({ start }), seed: 1, turnLimitMs: 300, trap: false })
  t.like(violations, [{ name: 'livelock' }])
})

test.serial('a turn that blocks its thread in every run is a livelock [real time]', async (t) => {
  const blocked = alone({ start: () => void Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0) })
  t.like((await simulate({ scenario: blocked, seed: 1, turnLimitMs: 1_000, trap: false })).violations, [
    { name: 'livelock' },
  ])
})

slowTest(
  'actors that send each other messages for ever at one instant are a violation that names the messages [real time]',
  async (t) => {
    const Circle = protocol<{ tell: () => void; wait: () => Promise<void> }>('circle')
    // With promises in between, only the limit of a million turns ends it.
    for (const how of (['tell', 'wait'] as const).slice(0, times(1, 2))) {
      const circling = alone({
        async start(node) {
          const system = await node.createSystem()
          const circle = actor(Circle, (context) => ({
            tell: () => context.self.tell('tell'),
            wait: async () => {
              await null
              context.self.tell('wait')
            },
          }))
          const ref = system.spawn(circle, { name: 'one' })
          node.runtime.scheduler.after(500, () => ref.tell(how))
        },
      })

      const unhurried = { turnLimitMs: 600_000 }
      const { violations, hash } = await simulate({ scenario: circling, seed: 1, ...unhurried })

      t.like(violations[0], { kind: 'crash', name: 'livelock', node: 'n1' })
      t.regex(violations[0]!.message, new RegExp(`1,000,000 .*last active: /user/one with "${how}"`))
      const cutOff = await simulate({ scenario: circling, seed: 1, turnLimitMs: 250 })
      t.is(cutOff.hash, hash)
    }
  },
)

test.serial('a run is aborted after its limit of real time, however short its turns are [real time]', async (t) => {
  const busy = alone({
    durationMs: 1_000_000_000,
    start({ runtime: { scheduler } }) {
      const again = (): void => void scheduler.after(1, again)
      again()
    },
  })

  const error = await t.throwsAsync(simulate({ scenario: busy, seed: 1, runLimitMs: 30 }), { code: 'RUN_LIMIT' })

  t.regex(error!.message, /30 ms/)
  t.deepEqual((await simulate({ scenario: busy, seed: 1, durationMs: 10, runLimitMs: 60_000 })).violations, [])
})

test('an invariant can name the events that a drawing of the run highlights', async (t) => {
  const told = alone({
    clients: 1,
    thinkMs: 5,
    client: async (client) => void (await client.operation('count', { value: client.unique() }, async () => {})),
    invariant({ history }) {
      const conflict = history.filter(({ value }) => value === 3)
      return conflict.length === 0 ? null : { message: 'there is a third', conflict }
    },
  })

  const [violation] = (await simulate({ scenario: told, seed: 1 })).violations

  t.like(violation, { kind: 'safety', name: 'invariant', message: 'there is a third' })
  t.is(violation!.conflict![0]!.type, 'invoke')
})

test('omitted operations are neither run nor recorded, and all others are unchanged', async (t) => {
  const done: number[] = []
  const counted = alone({
    clients: 2,
    thinkMs: 20,
    durationMs: 500,
    async client(client) {
      const value = client.unique()
      const answer = await client.operation('count', { value }, async () => done.push(value))
      if (answer === undefined) await client.operation('again', { value }, async () => {})
    },
  })
  const values = async (leftOut: readonly number[]): Promise<readonly unknown[]> => {
    const { history } = await simulate({ scenario: counted, seed: 3, leftOut, operations: 12 })
    return history.flatMap(({ type, f, value }) => (type === 'invoke' && f === 'count' ? [value] : []))
  }

  const all = await values([])
  done.length = 0
  const some = await values([1, 4])

  t.is(all.length, 12)
  t.deepEqual(some, done)
  // The repeated operation gets the number 2.
  t.deepEqual(some.slice(0, 3), [2, 4, 5])
})

test('a call of an ambient API is a violation that names its place, unless it is allowed', async (t) => {
  const reading = alone({ start: ({ runtime }) => runtime.scheduler.after(5, () => void Date.now()) })

  const { violations } = await simulate({ scenario: reading, seed: 1 })
  const allowed = await simulate({ scenario: reading, seed: 1, trap: false })

  t.like(violations[0], { kind: 'nondeterminism', name: 'ambient: Date.now()', node: 'n1' })
  t.regex(violations[0]!.message, /simulation\/simulate\.test\.ts:\d+:\d+/)
  t.deepEqual(allowed.violations, [])
})

test('simulate rejects invalid options', async (t) => {
  await t.throwsAsync(simulate({ scenario: alone({}), seed: 1, nemesys: [] } as never), {
    instanceOf: UnknownOptionError,
    message: /did you mean "nemesis"/,
  })
  await t.throwsAsync(
    simulate({ scenario: alone({}), seed: 1, nemesis: [{ atMs: 1, op: 'advance', node: 'n1' }] as never }),
    {
      instanceOf: InvalidOptionError,
      message: /"nemesis"/,
    },
  )
  await t.throwsAsync(simulate({ scenario: alone({}), seed: -1 }), { instanceOf: InvalidOptionError })
  await t.throwsAsync(simulate({ scenario: alone({}) } as never), { instanceOf: InvalidOptionError, message: /"seed"/ })
  t.throws(() => scenario(alone({ nodes: { min: 3, max: 1 } })), { instanceOf: InvalidOptionError })
  t.throws(() => scenario(alone({ nodes: ['a', 'a'] })), { instanceOf: InvalidOptionError })
  t.throws(() => scenario(alone({ clients: 1 })), { instanceOf: InvalidOptionError, message: /"client"/ })
  t.throws(() => scenario(alone({ faults: { kinds: ['quake'] } } as never)), { message: /crash, wipe/ })
  t.throws(() => scenario(alone({ faults: { kinds: ['quake'] } } as never)), { message: /"quake" is unknown/ })
  t.throws(() => scenario(alone({ client: async () => {} })), {
    message: /"clients" must be the number of clients/,
  })
  t.throws(() => scenario(alone({ checkers: [registerModel()] } as never)), { message: /linearizable\(registerModel/ })
  t.throws(() => scenario({ name: 'nobody' } as never), { instanceOf: InvalidOptionError, message: /"start"/ })
})

const { privateKey: EC_KEY } = generateKeyPairSync('ec', { namedCurve: 'P-256' })
const EC_PEM = EC_KEY.export({ type: 'pkcs8', format: 'pem' })

/** Each function calls, on a line of its own, an API whose result does not depend on the seed. */
const AMBIENT: Record<string, () => unknown> = {
  'Date.now()': () => Date.now(),
  'new Date()': () => new Date(),
  'Date()': () => Date(),
  'Temporal.Now.instant()': () => Temporal.Now.instant(),
  'Temporal.Now.plainDateISO()': () => Temporal.Now.plainDateISO('UTC'),
  'performance.now()': () => performance.now(),
  'perf_hooks.eventLoopUtilization()': () => perfHooks.eventLoopUtilization(),
  'process.threadCpuUsage()': () => process.threadCpuUsage(),
  'v8.getHeapStatistics()': () => v8.getHeapStatistics(),
  'util.debounce()': () => util.debounce(() => {}, 1),
  'navigator.locks.request()': () => navigator.locks.request('a', () => {}),
  'crypto.sign()': () => nodeCrypto.sign('sha256', new Uint8Array(1), EC_KEY),
  'Sign.sign()': () => nodeCrypto.createSign('sha256').sign({ key: EC_PEM }),
  'ECDH.generateKeys()': () => nodeCrypto.createECDH('prime256v1').generateKeys(),
  'crypto.encapsulate()': () => nodeCrypto.encapsulate(EC_KEY),
  'crypto.subtle.encapsulateBits()': () => crypto.subtle.encapsulateBits('ML-KEM-768', null),
  'performance.timeOrigin': () => performance.timeOrigin,
  'performance.nodeTiming': () => performance.nodeTiming,
  'event.timeStamp': () => new Event('late').timeStamp,
  'process.hrtime()': () => process.hrtime(),
  'process.hrtime.bigint()': () => process.hrtime.bigint(),
  'process.uptime()': () => process.uptime(),
  'performance.mark()': () => performance.mark('here'),
  'process.cpuUsage()': () => process.cpuUsage(),
  'process.memoryUsage()': () => process.memoryUsage(),
  'process.memoryUsage.rss()': () => process.memoryUsage.rss(),
  'os.freemem()': () => os.freemem(),
  'Intl.DateTimeFormat format()': () => new Intl.DateTimeFormat('en').format(),
  'Intl.DateTimeFormat formatToParts()': () => new Intl.DateTimeFormat('en').formatToParts(),
  'WeakRef.deref()': () => new WeakRef({}).deref(),
  'FinalizationRegistry.register()': () => new FinalizationRegistry(() => {}).register({}, 1),
  'Atomics.wait()': () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1),
  'scheduler.wait()': () => timersPromises.scheduler.wait(1),
  'crypto.generateKeyPairSync()': () => generateKeyPairSync('ed25519'),
  'http.request()': () => http.request('http://localhost'),
  'Math.random()': () => Math.random(),
  'crypto.subtle.generateKey()': () => crypto.subtle.generateKey('Ed25519', true, ['sign']),
  'crypto.subtle.sign()': () => crypto.subtle.sign({ name: 'ECDSA', hash: 'SHA-256' }, null, new Uint8Array(1)),
  'crypto.subtle.encrypt()': () => crypto.subtle.encrypt('RSA-OAEP', null, new Uint8Array(1)),
  'setTimeout()': () => setTimeout(() => {}, 1),
  'setInterval()': () => setInterval(() => {}, 1),
  'setImmediate()': () => setImmediate(() => {}),
  'timers.setTimeout()': () => timers.setTimeout(() => {}, 1),
  'process.nextTick()': () => process.nextTick(() => {}),
  'fetch()': () => fetch('http://localhost'),
  'fs.existsSync()': () => existsSync('/'),
  'fs/promises.readFile()': () => readFile('/dev/null'),
}

async function callInRun(call: () => unknown): Promise<{ readonly caught: unknown; readonly world: World }> {
  const world = new World()
  let caught: unknown
  world.at(1, () => {
    try {
      call()
    } catch (error) {
      caught = error
    }
  })
  await world.run(2)
  return { caught, world }
}

test('a library gets random numbers from the seed and the virtual time, and still no timer', async (t) => {
  const library = (source: string) => runInThisContext(source, { filename: '/app/node_modules/some-sdk/index.js' })
  const read = library(
    '() => [Math.random(), performance.now(), Date.now(), new Date().getTime(), Temporal.Now.instant().epochMilliseconds]',
  )
  const readings = async (seed: number): Promise<number[][]> => {
    const world = new World({ seed })
    const all: number[][] = []
    for (const atMs of [1_000, 61_000]) world.at(atMs, () => void all.push(read()))
    await world.advance(62_000)
    return all
  }

  const [first, second] = await readings(1)
  t.deepEqual(await readings(1), [first, second])
  t.true(first![0]! >= 0 && first![0]! < 1)
  t.not((await readings(2))[0]![0], first![0])
  t.deepEqual(second!.map((value, i) => value - first![i]!).slice(1), [60_000, 60_000, 60_000, 60_000])
  let hours = 0
  const { caught } = await callInRun(() => {
    hours = library('() => Temporal.Now.plainDateTimeISO("+03:00").since(Temporal.Now.plainDateTimeISO("UTC")).hours')()
  })
  t.deepEqual([caught, hours], [undefined, 3])
  t.like((await callInRun(library('() => setTimeout(() => {}, 1)'))).caught, { code: 'AMBIENT_CALL' })
})

test('an ambient API throws within a run, and the violation names the API and the place', async (t) => {
  for (const [name, call] of Object.entries(AMBIENT)) {
    const { caught, world } = await callInRun(call)

    t.true(caught instanceof AmbientCallError, name)
    const { site } = caught as AmbientCallError
    t.regex(site, /simulation\/simulate\.test\.ts:\d+:\d+$/)
    t.like(world.violations, [{ kind: 'nondeterminism', name: `ambient: ${name}`, message: (caught as Error).message }])
    t.is(world.violations.length, 1)
  }
})

/** Reading these may print a warning. */
const DEPRECATED = /^(fips|prng|rng|pseudoRandomBytes)$/

/** The functions that are not replaced: they compute a result from their arguments, or describe or configure the host. */
const UNTRAPPED: readonly (readonly [owner: object, names: RegExp])[] = [
  [Temporal.Now, /^timeZoneId$/],
  [Math, /^(?!random$)/],
  [Atomics, /^(load|store|add|sub|and|or|xor|exchange|compareExchange|isLockFree|notify|pause)$/],
  [crypto, /^$/],
  [crypto.subtle, /^$/],
  [
    nodeCrypto,
    /^(create|get|set)[A-Z]|^(argon2|hkdf|pbkdf2|scrypt)Sync$|^(checkPrime(Sync)?|diffieHellman|parsePKCS12|private(De|En)crypt|publicDecrypt|timingSafeEqual|verify|hash|decapsulate|secureHeapUsed)$/,
  ],
  [perfHooks, /^(create|import)Histogram$/],
  [performance, /^(clear|getEntries|set)|^(markResourceTiming|(add|remove)EventListener|dispatchEvent)$/],
  [timers, /^clear/],
  [timersPromises, /^$/],
]

test.serial(
  'each function of time and chance in this release of Node is replaced, or known to be harmless',
  async (t) => {
    const functionsOf = (owner: object): [string, unknown][] => {
      const names = new Set(Object.getOwnPropertyNames(owner))
      for (const name in owner) names.add(name)
      return [...names]
        .filter((name) => /^[a-z]/.test(name) && !DEPRECATED.test(name) && typeof owner[name] === 'function')
        .map((name) => [name, owner[name]])
    }
    const before = UNTRAPPED.map(([owner]) => functionsOf(owner))
    let unknown: string[] | null = null
    await callInRun(() => {
      unknown = UNTRAPPED.flatMap(([owner, known], i) =>
        before[i].filter(([name, original]) => owner[name] === original && !known.test(name)).map(([name]) => name),
      )
    })
    t.deepEqual(unknown, [])
  },
)

test('a signature without random numbers is allowed', async (t) => {
  const { privateKey, publicKey } = generateKeyPairSync('ed25519')
  const data = new Uint8Array(1)
  const { caught } = await callInRun(() => {
    for (const key of [privateKey, privateKey.export({ type: 'pkcs8', format: 'pem' })])
      t.true(nodeCrypto.verify(null, data, publicKey, nodeCrypto.sign(null, data, key)))
  })
  t.is(caught, undefined)
})

test('an ambient API that was imported by name throws too', async (t) => {
  for (const call of [() => generateKeyPairSync('ed25519'), () => promises.readFile('/dev/null')]) {
    const { caught } = await callInRun(call)

    t.true(caught instanceof AmbientCallError)
  }
})

test('dates with arguments and promise jobs are allowed', async (t) => {
  let order = ''
  const { caught, world } = await callInRun(() => {
    t.is(new Date(86_400_000).toISOString(), '1970-01-02T00:00:00.000Z')
    t.is(Date.UTC(1970, 0, 2), 86_400_000)
    t.true(new Date(0) instanceof Date)
    t.is(new Date(0).constructor, Date)
    t.is(new Intl.DateTimeFormat('en', { timeZone: 'UTC' }).format(0), '1/1/1970')
    queueMicrotask(() => {
      order += 'b'
    })
    order += 'a'
  })

  t.is(caught, undefined)
  t.deepEqual(world.violations, [])
  t.is(order, 'ab')
})

slowTest('a host function taken before the run works, and its callback may not enter the run', async (t) => {
  const later = setImmediate
  const digest = crypto.subtle.digest.bind(crypto.subtle)
  const bytes = new Uint8Array(1)
  const callbacks: Record<string, (back: () => void) => unknown> = {
    'a timer': (back) => later(back),
    'a promise': (back) => digest('SHA-256', bytes).then(back),
    'a compression': (back) => deflate(bytes, back),
  }
  for (const [name, call] of Object.entries(callbacks)) {
    for (const way of ['defer', 'yield', 'after'] as const) {
      const world = new World()
      world.add('a', ({ runtime: { scheduler } }) => {
        const busy = (): void => {
          scheduler.after(1, busy)
        }
        scheduler.after(1, busy)
        scheduler.after(5, () =>
          call(() => (way === 'after' ? scheduler.after(1, () => {}) : scheduler[way](() => {}))),
        )
      })
      await world.start()
      await world.run(10_000_000, () => false)

      t.like(
        world.violations,
        [{ kind: 'nondeterminism', name: 'ambient: a callback of the host', node: 'a' }],
        `${name}, ${way}`,
      )
      t.regex(world.violations[0]!.message, /at \S+simulate\.test\.ts:\d+:\d+: its result does not depend on the seed/)
    }
  }
})

test('code outside the run can use the world between turns of the host', async (t) => {
  const world = new World()
  world.add('a', ({ runtime: { scheduler } }) => {
    const busy = (): void => {
      scheduler.after(1, busy)
    }
    busy()
  })
  await world.start()
  let isOver = false
  const run = world.run(10_000_000, () => isOver)
  await new Promise((resolve) => setTimeout(resolve, 1))
  world.at(0, () => {
    isOver = true
  })
  await run

  t.deepEqual(world.violations, [])
})

slowTest('ambient APIs are restored after a run, after a failed one too, and between its turns', async (t) => {
  const before = { Date, now: Date.now, setTimeout, random: Math.random, existsSync, randomUUID }
  const listeners = process.rawListeners('unhandledRejection')
  const world = new World()
  let turnsOfTheHost = 0
  const host = setInterval(() => turnsOfTheHost++, 1)
  t.teardown(() => clearInterval(host))
  const busy = (): void => {
    // Enough work that the host gets turns in between. A run cannot measure real time.
    for (let i = 0; i < 1_000; i++) JSON.stringify({ i })
    world.at(world.nowMs + 1, busy)
  }
  world.at(0, busy)

  const run = world.run(200)
  await new Promise((resolve) => setTimeout(resolve, 1))
  t.true(Date.now() > 0)
  t.true(existsSync('/'))
  await run
  world.at(201, () => {
    throw new Error('oops')
  })
  await world.run(202)

  t.is(world.violations[0]?.kind, 'crash')
  t.deepEqual({ Date, now: Date.now, setTimeout, random: Math.random, existsSync, randomUUID }, before)
  t.false(Object.hasOwn(performance, 'now'))
  t.deepEqual(process.rawListeners('unhandledRejection'), listeners)
  t.true(turnsOfTheHost > 0)
})

test.serial('each replaced property has its former descriptor after a run', async (t) => {
  const owners = [globalThis, Date.prototype, performance, Math, process, process.hrtime, process.memoryUsage, Atomics]
  const more = [AbortSignal, crypto, crypto.subtle, WeakRef.prototype, Intl.DateTimeFormat.prototype, timersPromises]
  const modules = [timersPromises.scheduler, timers, http, os]
  const all = (): object[] => [...owners, ...more, ...modules].map((owner) => Object.getOwnPropertyDescriptors(owner))
  // Node initializes some of them at the first access.
  all()
  const before = all()
  const world = new World()
  world.at(1, () => {
    throw new Error('oops')
  })

  await world.run(2)

  const after = all()
  for (const [i, descriptors] of before.entries()) {
    t.deepEqual(Object.keys(after[i]!), Object.keys(descriptors))
    for (const [name, descriptor] of Object.entries(descriptors)) {
      const now = (after[i] as PropertyDescriptorMap)[name]!
      for (const part of ['value', 'get', 'set', 'enumerable', 'configurable', 'writable'] as const)
        t.true(Object.is(now[part], (descriptor as PropertyDescriptor)[part]), `${name}, ${part}`)
    }
  }
})
