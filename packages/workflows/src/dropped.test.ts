// [slow]
// The section "A dropped type" of docs/operate/update.md, for workflows and queues.
import { protocol } from '@troupe/core'
import { store } from '@troupe/data'
import { World } from '@troupe/testkit'
import test from 'ava'
import { queue, workflow, workflows } from './index.ts'

/** Nodes whose program either opens a workflow and a queue, or has only a store. */
class Cluster {
  world = new World({ seed: 1 })
  on = {}
  /** The steps and jobs that have run. */
  runs = []
  #programs = {}

  done(work) {
    return this.world.during(work, 120_000)
  }

  async start(names, program) {
    for (const name of names) {
      this.#programs[name] = program
      if (!this.world.has(name)) this.world.add(name, (node) => this.#boot(node))
    }
    await this.done(Promise.all([...names].map((name) => this.world.boot(name))))
    await this.world.advance(20_000)
  }

  async #boot(node) {
    const system = await node.createSystem({ seeds: node.others, membership: { minMembers: 2 }, log: () => {} })
    this.on[node.name] = { data: store(system, { disk: node.disk }) }
    if (this.#programs[node.name] === 'store') return
    const order = workflow(protocol('order'), async (ctx, item) => {
      await ctx.step('reserve', () => void this.runs.push(`reserve ${item}`))
      await ctx.sleep('wait', 60_000)
      await ctx.step('ship', () => void this.runs.push(`ship ${item}`))
      return item
    })
    const mails = queue(system, 'mails', { shards: 1 })
    mails.work((mail) => void this.runs.push(mail))
    Object.assign(this.on[node.name], { mails, orders: workflows(system, order, { shards: 1 }) })
  }

  async droppedOn(name) {
    return (await this.done(this.on[name].data.status())).dropped
  }
}

/** A run and a job wait on `a`, `b` and `c`. New machines without either type then replace those nodes. */
async function rolledBack() {
  const cluster = new Cluster()
  await cluster.start('abc', 'all')
  await cluster.done(cluster.on.a.orders.start('1', 'book'))
  await cluster.done(cluster.on.a.mails.add('receipt', { delayMs: 60_000 }))
  await cluster.start('def', 'store')
  for (const name of 'abc') {
    await cluster.done(cluster.world.stop(name))
    cluster.world.retire(name)
  }
  await cluster.world.advance(120_000)
  return cluster
}

test('a run and a job outlast new machines that do not open their types, and continue when those return', async (t) => {
  const cluster = await rolledBack()
  t.deepEqual(cluster.runs, ['reserve book'])
  t.deepEqual(
    (await cluster.droppedOn('d')).map(({ risk }) => risk),
    [null, null],
  )

  await cluster.start('g', 'all')

  t.is(await cluster.done(cluster.on.g.orders.get('1').result()), 'book')
  t.deepEqual(cluster.runs.sort(), ['receipt', 'reserve book', 'ship book'])
})

test('deleteType deletes a workflow and a queue with their waiting work', async (t) => {
  const cluster = await rolledBack()
  for (const { name } of await cluster.droppedOn('d')) await cluster.done(cluster.on.d.data.deleteType(name))

  await cluster.start('g', 'all')
  await cluster.done(cluster.on.g.mails.add('welcome'))
  await cluster.world.advance(5_000)

  t.deepEqual(cluster.runs, ['reserve book', 'welcome'])
})
