// [slow]
import { actor, exposed, protocol } from '@troupe/core'
import { proofs } from '@troupe/core/client'
import { slowTest } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import { assertNoViolations, explore } from '../explorer/explore.ts'
import { scenario } from './scenario.ts'
import { simulate } from './simulate.ts'

const Door = protocol<{ knock: () => string }>('door')
const door = actor(Door, () => ({ knock: () => 'come in' }))

/** Clients knock at the door of one node. */
function knocking(parts = {}, ofNode = {}) {
  return scenario({
    name: 'knocking',
    nodes: 1,
    clients: 2,
    durationMs: 2_000,
    faults: false,
    async start(node) {
      const system = await node.createSystem(ofNode)
      system.register(Door, system.spawn(door))
    },
    async client(client) {
      const found = await client.system.find(Door, { timeoutMs: 500 })
      await client.operation('knock', {}, () => found.ask('knock'))
    },
    invariant: () => null,
    ...parts,
  })
}

/** Explores four seeds. Those for which `isCutOff` holds have their node down until the faults end. */
function withNodeDown(isCutOff, parts = {}) {
  const nemesis = [{ atMs: 51, op: 'crash', node: 'n1' }]
  return explore(knocking({ network: { minLatencyMs: 60, meanLatencyMs: 60 }, ...parts }), {
    seeds: 4,
    recheckOneIn: 0,
    simulate: (options) => simulate(isCutOff(options.seed) ? { ...options, nemesis } : options),
  })
}

slowTest('real clients reach what a node exposes, and nothing else', async (t) => {
  const listed = await explore(knocking({ realClients: true }, { expose: [Door] }), { seeds: 2 })
  const hidden = await explore(knocking({ realClients: true }), { seeds: 2 })
  const nodes = await explore(knocking(), { seeds: 2 })

  t.deepEqual([listed.passed, hidden.passed, nodes.passed], [2, 0, 2])
  t.throws(() => assertNoViolations(hidden), {
    code: 'NOTHING_TESTED',
    message: /no client got an answer in 12 of 12 seeds \(0, 1, .*the first error was: .*door/,
  })
})

slowTest('real clients take the options of a page', async (t) => {
  const clientSecret = 'a secret of all the clients'
  const ofNode = { expose: [Door], secret: 'a secret of all the nodes', clientSecret }

  const proven = await explore(knocking({ realClients: { secret: proofs(clientSecret) } }, ofNode), { seeds: 1 })
  const unproven = await explore(knocking({ realClients: true }, ofNode), { seeds: 1 })

  t.deepEqual([proven.passed, unproven.passed], [1, 0])
  t.throws(() => knocking({ realClients: 'yes' }), { message: /realClients.*true, false, or client options/ })
})

slowTest('each real client can be another caller', async (t) => {
  const callers = new Set()
  const admit = ({ token }) => callers.add(token) && { id: token }
  const expose = [exposed(Door, { messages: ['knock'] })]
  const scenario = knocking({ realClients: (name) => ({ token: `token of ${name}` }) }, { expose, admit })

  assertNoViolations(await explore(scenario, { seeds: 1 }))

  t.deepEqual([...callers].sort(), ['token of c1', 'token of c2'])
})

slowTest('real clients run the same for a seed under all faults, and find a restarted node', async (t) => {
  const faulty = knocking({ realClients: true, durationMs: 10_000, faults: { maxDown: 1 } }, { expose: [Door] })
  const nemesis = [
    { atMs: 500, op: 'crash', node: 'n1' },
    { atMs: 1_000, op: 'start', node: 'n1' },
  ]

  assertNoViolations(await explore(faulty, { seeds: 5, recheckOneIn: 1 }))
  const { history } = await simulate({ scenario: faulty, seed: 1, nemesis, messageFaults: [] })

  t.true(history.some(({ type, at }) => type === 'ok' && at > 1_000))
})

test('a seed in which no client got an answer is reported, and replaced by a further seed', async (t) => {
  const exploration = await withNodeDown((seed) => [0, 1, 2, 4].includes(seed))

  t.like(exploration, { seeds: 4, passed: 4, unanswered: ['0', '1', '2', '4'], failures: [] })
  t.like(exploration.caveats, [{ name: 'unanswered', isFatal: false }])
  t.regex(exploration.caveats[0].message, /in 4 of 8 seeds \(0, 1, 2, 4\), which do not count as passed/)
  t.notThrows(() => assertNoViolations(exploration))
})

slowTest('an exploration fails if further seeds are unanswered too, even if settle got answers', async (t) => {
  const settle = (cluster) => cluster.operation('read', {}, async () => 1)

  const exploration = await withNodeDown((seed) => seed > 2, { settle })

  const message = /in 20 of 23 seeds .* so 3 of the 4 requested seeds passed/
  t.throws(() => assertNoViolations(exploration), { code: 'NOTHING_TESTED', message })
})

test('a violation in a further seed fails the exploration', async (t) => {
  const invariant = ({ history }) => (history.some(({ type }) => type === 'ok') ? 'the door is open' : null)

  const { failures, passed } = await withNodeDown((seed) => seed < 5, { invariant })

  t.deepEqual([failures.map(({ seed }) => seed), passed], [['5'], 0])
})

test('a seed without clients is unanswered if no operation of settle succeeds', async (t) => {
  const settle = (cluster) => cluster.operation('read', {}, () => Promise.reject(new Error('no luck')))

  const { passed, unanswered } = await explore(knocking({ clients: 0, settle }), { seeds: 1 })

  t.deepEqual([passed, unanswered.length], [0, 11])
})

test('seeds pass without clients, and with clients that record no operation', async (t) => {
  const without = await explore(knocking({ clients: 0 }), { seeds: 2 })
  const client = async ({ system }) => void (await system.find(Door)).tell('knock')
  const telling = await explore(knocking({ client }), { seeds: 2 })

  t.deepEqual([without.passed, telling.passed], [2, 2])
  for (const exploration of [without, telling]) t.notThrows(() => assertNoViolations(exploration))
})
