import { protocol } from '@troupe/core'
import { memoryEngine, store } from '@troupe/data'
import { slowTest } from '@troupe/test-tools/slow-suite'
import { World } from '@troupe/testkit'
import { queue, workflow, workflows } from './index.ts'

/** The largest byte string: its length takes 5 bytes. */
const LARGEST = 15 * 1024 * 1024 - 5
const ASK = { timeoutMs: 60_000 }

const bytesOf = (length, mark) => new Uint8Array(length).fill(mark, -1)
const markOf = (bytes) => bytes && [bytes.length, bytes.at(-1)]

/** Node `a` runs the entities of `join`, and node `b` uses them. */
async function start(hasEngine, join) {
  const world = new World({ seed: 1, mode: 'fifo', turnLimitMs: 60_000 })
  const nodes = {}
  for (const name of 'ab')
    world.add(name, async (node) => {
      const membership = { minMembers: 2, foundAfterMs: 100 }
      const system = await node.createSystem({ seeds: node.others, membership, messages: 'by-reference', log: false })
      store(system, hasEngine ? { engine: node.outside(memoryEngine) } : { copies: 1 })
      nodes[name] = join(system, { shards: 1, runsEntities: name === 'a', idleMs: 100 })
    })
  await world.start()
  await world.advance(4_000)
  return { world, used: nodes.b, during: (work) => world.during(work, 300_000) }
}

for (const hasEngine of [false, true]) {
  const where = hasEngine ? 'on an engine' : 'in the embedded store'

  slowTest(`the input, a signal and the result of a run and its child have 15 MiB ${where} [release]`, async (t) => {
    const Child = protocol('child')
    const parent = workflow(protocol('parent'), async (ctx, input) =>
      ctx.child('child', Child, markOf(input) && (await ctx.waitFor('go'))),
    )
    const child = workflow(Child, (ctx, input) => ctx.step('echo', () => input))
    const { world, used, during } = await start(hasEngine, (system, options) => {
      workflows(system, child, options)
      return workflows(system, parent, options)
    })
    await during(used.start('r', bytesOf(LARGEST, 1), ASK))
    await during(used.get('r').signal('go', bytesOf(LARGEST, 2), ASK))
    t.deepEqual(markOf(await during(used.get('r').result())), [LARGEST, 2])
    await world.advance(2_000)
    const values = (await during(used.get('r').history(ASK))).flatMap(({ value }) => markOf(value)?.[1] ?? [])
    t.deepEqual(values, [1, 2, 2])
    await t.throwsAsync(used.start('s', bytesOf(LARGEST + 1, 1)), { message: /at most 15 MiB/ })
  })

  slowTest(`jobs of 15 MiB run in order beside small ones, and are listed as dead letters ${where}`, async (t) => {
    const { world, used, during } = await start(hasEngine, (system, options) =>
      queue(system, 'jobs', { ...options, attempts: 1 }),
    )
    const jobs = [
      [1, 1],
      [LARGEST, 2],
      [1, 3],
      [LARGEST, 4],
    ]
    await during(Promise.all(jobs.map((job) => used.add(bytesOf(...job), { group: 'one' }))))
    const ran = []
    used.work((payload) => {
      ran.push(markOf(payload))
      throw new Error('no luck')
    })
    await world.advance(3_000)
    const dead = async () => {
      const marks = []
      for await (const { payload } of used.deadLetters()) marks.push(markOf(payload))
      return marks
    }
    t.deepEqual([ran, await during(dead())], [jobs, jobs])
  })
}
