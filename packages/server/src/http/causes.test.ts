// [slow]
import { protocol } from '@troupe/core'
import { entities, entitiesOf, entity } from '@troupe/data'
import { World } from '@troupe/testkit'
import test from 'ava'
import { httpHandler } from './handler.ts'

const Till = protocol('till')
const failure = () => new TypeError('fetch failed', { cause: new Error('the peer hung up') })
const till = entity(Till, (ctx) => {
  const state = ctx.state({ charges: 0 })
  return {
    charge() {
      throw failure()
    },
    // Its key keeps this failure, because a timer outlasts the handler.
    chargeAndRemind() {
      ctx.after(60_000, 'count')
      throw Object.assign(failure(), { retryable: true })
    },
    count: () => state.charges,
  }
})

test("a member gets the causes of an entity's failure, also for the log of an HTTP request, and its client does not", async (t) => {
  const world = new World({ seed: 1, trap: false })
  const nodes = []
  for (const name of ['a', 'b']) {
    world.add(name, async (machine) => {
      const logged = []
      const system = await machine.createSystem({
        membership: true,
        seeds: nodes.map((node) => node.system.address),
        admit: () => ({ id: 'ada' }),
        expose: [entitiesOf(Till, { messages: ['charge', 'chargeAndRemind'], allow: () => true })],
        log: (_level, _path, line, error) => logged.push({ line, error }),
      })
      nodes.push({ system, logged, tills: entities(system, till, { shards: 1 }) })
    })
    await world.during(world.boot(name))
    await world.advance(10_000)
  }

  const expected = { name: 'TypeError', cause: { message: 'the peer hung up' } }
  const messagesOf = (error) => (error === undefined ? [] : [error.message, ...messagesOf(error.cause)])
  for (const { system, logged, tills } of nodes) {
    t.like((await world.during(t.throwsAsync(tills.get('one').ask('charge')))).cause.cause, expected)
    for (const message of ['charge', 'chargeAndRemind']) {
      const init = { method: 'POST', headers: { 'idempotency-key': system.name + message } }
      const request = new Request(`http://localhost/troupe/entities/till/one/${message}`, init)
      const problem = await (await world.during(httpHandler(system).fetch(request))).json()
      const { error } = logged.find(({ line }) => line.includes(problem.errorId))
      t.is(messagesOf(error).at(-1), 'the peer hung up', `${message} on ${system.name}`)
      if (message === 'charge') t.regex(String(error.stack), /at (Object\.)?charge /, `the frames on ${system.name}`)
      t.notRegex(JSON.stringify(problem), /hung up/)
    }
  }
})
