// [slow]
// Tests of the option `clientErrors`, with entities and actors on other nodes than the client's server.
import { actor, exposed, forClients, protocol, relayed } from '@troupe/core'
import test from 'ava'
import { EntityCluster } from '../../testing/entity-cluster.ts'
import { entitiesOf } from '../api/exposure.ts'
import { loadedFailure, storedFailure } from '../format/outcome.ts'
import { entities } from './client.ts'

const [Vault, Desk] = [protocol('vault'), protocol('desk')]
const SECRET = 'postgres://app:hunter2@db'
const leak = () => {
  throw Object.assign(new Error(`cannot connect to ${SECRET}`), { name: SECRET, code: SECRET })
}
const refusal = (retryable) => Object.assign(new Error('not enough money'), { code: 'POOR', retryable })

const vault = (ctx) => {
  if (ctx.key === 'broken') leak()
  const other = ctx.entity(Vault, 'other')
  return {
    leak,
    refuse: (retryable) => ctx.replyError(refusal(retryable)),
    later: (isAccident) => {
      const reply = ctx.reply()
      reply.reject(isAccident ? new Error(SECRET) : forClients(refusal(false)))
      return reply
    },
    forward: (name) => ctx.forward(other, name),
    relay: (name) => other.ask(name).catch((error) => ctx.replyError(relayed(error))),
    repeat: (name) => other.ask(name).catch((error) => ctx.replyError(error)),
    uncaught: (name) => other.ask(name),
  }
}
const desk = actor(Desk, (ctx) => ({
  leak,
  refuse: () => ctx.replyError(refusal(false)),
  relay: () => ctx.replyError(relayed(new Error(SECRET))),
}))

async function setUp(options) {
  const messages = ['leak', 'refuse', 'later', 'forward', 'relay', 'repeat', 'uncaught']
  const expose = [
    entitiesOf(Vault, { messages, allow: () => true }),
    exposed(Desk, { messages: ['leak', 'refuse', 'relay'] }),
  ]
  const system = { admit: () => ({ id: 'ada' }), expose, ...options }
  const cluster = await EntityCluster.start({ vault }, { nodes: ['a', 'b'], system })
  const logged = cluster.log
  const page = await cluster.page('page', { token: 'ada' })
  const failureOf = (asking) => cluster.during(asking.catch((error) => error))
  const vaults = entities(page, Vault)
  const ask = (key, ...message) => failureOf(vaults.get(key).ask(...message))
  const assertHidden = (t, error, text = SECRET) => {
    t.false(JSON.stringify([error.message, error.cause.message, { ...error.cause }]).includes(text))
    t.is(error.cause.causeCode, 'INTERNAL')
    const id = error.message.split(' ').at(-1)
    t.true(logged.some((line) => line.includes(`error id ${id}`)))
  }
  return { cluster, page, vaults, logged, ask, failureOf, assertHidden }
}

test('with clientErrors: replied, a client gets an accidental error only as a code and the id that the log has', async (t) => {
  const { cluster, page, vaults, logged, ask, failureOf, assertHidden } = await setUp({ clientErrors: 'replied' })

  assertHidden(t, await ask('a', 'leak'))
  assertHidden(t, await ask('broken', 'refuse'))
  assertHidden(t, await ask('a', 'later', true))
  for (const way of ['forward', 'relay', 'repeat', 'uncaught']) assertHidden(t, await ask('a', way, 'leak'))
  assertHidden(t, await ask('a', 'uncaught', 'refuse'), 'not enough money')
  for (const _ of ['first', 'stored']) assertHidden(t, await ask('a', 'leak', undefined, { id: 'once' }))
  assertHidden(t, await failureOf(vaults.get('a').follow('leak')[Symbol.asyncIterator]().next()))
  const { system } = cluster
  system.register(Desk, system.spawn(desk))
  const ref = await cluster.during(page.find(Desk))
  for (const name of ['relay', 'leak']) assertHidden(t, await failureOf(ref.ask(name)))

  const lines = logged.filter((line) => line.includes('error id')).length
  t.like(await ask('a', 'leak'), { outcome: 'failed', reason: 'refused' })
  t.is(logged.filter((line) => line.includes('error id')).length, lines, 'an equal error shares its line')
})

test('with clientErrors: replied, a client gets what a handler has replied, and the rejections of the server', async (t) => {
  const { cluster, page, ask, failureOf } = await setUp({ clientErrors: 'replied' })
  const poor = { cause: { message: 'not enough money', causeCode: 'POOR' } }

  for (const retryable of [false, true]) t.like(await ask('a', 'refuse', retryable), { ...poor, retryable })
  t.like(await ask('a', 'later'), poor)
  for (const way of ['forward', 'relay']) t.like(await ask('a', way, 'refuse'), poor)
  t.regex((await ask('a', 'repeat', 'refuse')).message, /not enough money/)
  for (const _ of ['first', 'stored']) t.like(await ask('a', 'refuse', false, { id: 'once' }), poor)
  t.regex((await ask('a', 'later', undefined, { id: 'once' })).message, /already used/)
  t.is((await ask('a', 'unlisted')).cause.causeCode, 'ACCESS_DENIED')
  const { system } = cluster
  system.register(Desk, system.spawn(desk))
  t.like(await failureOf((await cluster.during(page.find(Desk))).ask('refuse')), poor)
})

test('without clientErrors, a WebSocket client does not get the text of a thrown error', async (t) => {
  const { ask } = await setUp({})
  t.false((await ask('a', 'leak')).message.includes(SECRET))
})

test('a failure that a node of preview 3 has stored does not count as replied', (t) => {
  const released = ['failed', 'refused', 'text', 'Error', null, false]
  t.deepEqual(storedFailure(loadedFailure(released)), released)
  t.deepEqual(storedFailure(loadedFailure([...released, true])), [...released, true])
})
