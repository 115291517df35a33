// [slow]
import { internalsOf } from '@troupe/core/internal'
import { simulate, scenario as usersScenario } from '@troupe/testkit'
import test from 'ava'
import { constantName } from '../../packages/cli/src/simulation/scenario-file.ts'
import { ALL_DEFAULTS, scenario } from '../shared/scenario.ts'
import { scenarioNames } from '../shared/scenario-files.ts'

test.serial('every scenario draws from all values of defaults', async (t) => {
  for (const name of scenarioNames()) {
    const { defaults } = (await import(`../scenarios/${name}.ts`))[constantName(name)]
    t.deepEqual(defaults, name === 'run-programs' ? ALL_DEFAULTS.filter(Boolean) : ALL_DEFAULTS, name)
  }
})

test.serial('a seed gives all systems of a run the same defaults, and moves no other draw', async (t) => {
  const drawn = new Set()
  for (let seed = 0; seed < 4 * ALL_DEFAULTS.length; seed++) {
    const ours = await run(scenario, seed)
    const users = await run(usersScenario, seed)
    t.is(ours.releases.length, 1)
    t.deepEqual(users, { hash: ours.hash, releases: [undefined] })
    drawn.add(ours.releases[0])
  }
  t.deepEqual([...drawn].sort(), [...new Set(ALL_DEFAULTS)].sort())
  t.true(drawn.has('0.4'))
})

test.serial('scenario rejects defaults that are not a list of releases', (t) => {
  for (const defaults of ['0.3', [], ['0.1']])
    t.throws(() => usersScenario({ name: 'a', start() {}, defaults }), { message: /defaults.*a list/ })
})

async function run(define, seed) {
  const releases = new Set()
  const note = (system) => void releases.add(internalsOf(system).defaults.release)
  const options = {
    name: 'idle',
    durationMs: 2_000,
    // With more peers, the greetings depend on the defaults.
    nodes: 1,
    clients: 1,
    start: async (node) => note(await node.createSystem({ seeds: node.others })),
    client: async ({ system }) => note(system),
  }
  const { hash } = await simulate({ scenario: define(options), seed })
  return { hash, releases: [...releases] }
}
