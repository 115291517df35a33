import { actor, createSystem } from '@troupe/core'
import { manualRuntime } from '@troupe/core/testing'
import test from 'ava'
import { balancer, group, pool, RandomChoice } from '../index.ts'

const worker = actor('worker', (ctx) => ({ work: () => ctx.sleep(10).then(() => ctx.self.path) }))

const FRONTS = {
  balancer: (strategy, targets) => balancer({ strategy, targets }),
  pool: (strategy) => pool(worker, { size: 4, strategy }),
  group: (strategy, targets) => group(targets, { strategy }),
}

/** The paths of the workers that answer 12 concurrent asks. */
async function workersOf(front, strategy, seed = 1) {
  const runtime = manualRuntime(seed)
  const system = await createSystem({ name: 'a', runtime })
  const targets = [1, 2, 3, 4].map(() => system.spawn(worker))
  const ref = system.spawn(front(strategy, targets))
  const answers = Promise.all(Array.from({ length: 12 }, () => ref.ask('work')))
  await runtime.advance(1_000)
  return answers
}

for (const [name, front] of Object.entries(FRONTS)) {
  test(`a strategy that declares no feedback sees inFlight in a ${name}`, async (t) => {
    const fillFirst = { name: 'fill-first', pick: (targets) => targets.find(({ inFlight }) => inFlight < 4) }
    t.is(new Set(await workersOf(front, fillFirst)).size, 3)
  })

  test(`the random picks of a ${name} follow the seed of its system`, async (t) => {
    const picksOf = (seed) => workersOf(front, new RandomChoice(), seed)
    t.deepEqual(await picksOf(1), await picksOf(1))
    t.notDeepEqual(await picksOf(1), await picksOf(2))
  })
}
