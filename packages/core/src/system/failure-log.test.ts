import { memoryNetwork } from '@troupe/transport-memory'
import test from 'ava'
import { actor, alwaysResume, createSystem, protocol } from '../index.ts'
import { consoleSink } from '../kernel/actor/logger.ts'

const PATIENT = { timeoutMs: 60_000 }
const Billing = protocol('billing')

function resetError() {
  const cause = Object.assign(new Error('the peer hung up'), { code: 'ECONNRESET' })
  return new TypeError('fetch failed', { cause })
}

const billing = actor(Billing, (ctx) => ({
  charge() {
    throw resetError()
  },
  decline: () => ctx.replyError(resetError()),
  look(id) {
    if (id !== null) throw new Error(`no invoice ${id}`)
    return id.length
  },
}))

async function start(t, options) {
  const system = await createSystem({ name: 'a', log: false, supervise: alwaysResume, ...options })
  t.teardown(() => system.stop())
  return system
}

function printed(error) {
  const original = console.error
  let text = ''
  console.error = (line) => (text += line)
  try {
    consoleSink('a')('error', '/', 'failed', error)
  } finally {
    console.error = original
  }
  return text
}

test('the default log prints each cause of an error once, with its code, and indented', (t) => {
  const error = resetError()
  error.cause.cause = new Error('first\n[a] error forged', { cause: error })

  const text = printed(error)

  t.regex(text, /fetch failed.*\n {4}caused by \[ECONNRESET\] Error: the peer hung up.*\n {4}\[a\] error forged/s)
  t.is(text.match(/caused by/g).length, 2)
})

test('the default log prints an error whose cause is outside data, and only the ends of a long one', (t) => {
  t.regex(printed(new Error('refused', { cause: JSON.parse('{"message":{"toString":1}}') })), /refused.*caused by/s)

  const text = printed(new Error('refused', { cause: new Error(`body ${'x'.repeat(1e6)}`) }))
  t.true(text.length < 20_000)
  t.regex(text, /caused by Error: body x.*failure-log\.test/s)
})

test('input that looks like stack frames does not flood the log', async (t) => {
  let lines = 0
  const system = await start(t, { log: () => lines++ })
  const fail = (input) => {
    const error = new Error(input)
    void error.stack
    error.message = `cannot parse: ${error.message}`
    throw error
  }
  const ref = system.spawn(actor('parser', () => ({ fail })))

  for (let i = 0; i < 3_000; i++) ref.tell('fail', `\n    at x:${i}:1`)
  await t.throwsAsync(ref.ask('fail', '', PATIENT))

  t.true(lines < 1_100, `${lines} lines`)
})

test('the first failure from a new place is logged among routine ones, with its protocol and message', async (t) => {
  const lines = []
  const system = await start(t, { log: (_level, _path, line, error) => lines.push(`${line}: ${error.name}`) })
  const ref = system.spawn(billing)

  for (let id = 0; id < 150; id++) ref.tell('look', id)
  for (let i = 0; i < 5; i++) await t.throwsAsync(ref.ask('look', null, PATIENT))

  t.deepEqual(
    lines.filter((line) => line.endsWith('TypeError')),
    ['(billing, message "look") failed, directive resume: TypeError'],
  )
  t.true(lines.length < 20)
})

test('a member that has asked gets the causes of a failure where a local asker finds them, and a client does not', async (t) => {
  const network = memoryNetwork()
  const server = await start(t, { transport: network.transport(), expose: [Billing] })
  server.register(Billing, server.spawn(billing))
  const seeds = [server.address]
  const member = await start(t, { transport: network.transport(), seeds })
  const client = await start(t, { transport: network.transport(), seeds, role: 'client' })

  for (const message of ['charge', 'decline']) {
    const thrownFor = async (system) => {
      const ref = await system.find(Billing, PATIENT)
      return (await t.throwsAsync(ref.ask(message, undefined, PATIENT))).cause.cause
    }
    const expected = { name: 'TypeError', cause: { message: 'the peer hung up', code: 'ECONNRESET' } }
    t.like(await thrownFor(server), expected)
    t.like(await thrownFor(member), expected)
    t.is(await thrownFor(client), undefined)
  }
})
