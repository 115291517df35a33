import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createSystem } from 'troupe'
import { httpHandler } from 'troupe/server'
import { manualRuntime, within } from 'troupe/testkit'
import { rules } from '../src/access.ts'
import { MAX_EVENTS } from '../src/protocol.ts'
import { joinServices } from '../src/services.ts'
import { PERIOD_MS } from '../src/subscription.ts'
import { receivePayment } from '../src/webhook.ts'
import { paymentRequest } from './provider.ts'

process.env.WEBHOOK_SECRET = 'secret-of-the-test'
process.env.ORIGIN = 'https://tasks.example.org'

/** A node on virtual time, with ada's team. */
async function start() {
  const runtime = manualRuntime()
  // A request names its team as its token.
  const admit = ({ token }: { token?: string | undefined }) => ({ id: `member@${token}.example.org`, team: token })
  const system = await createSystem({ name: 'test', runtime, log: false, admit, expose: [rules] })
  const sent: string[] = []
  const services = joinServices(system, async ({ to, subject }) => void sent.push(`${to}: ${subject}`))
  const run = <T>(work: Promise<T>) => within(runtime, work)
  const team = services.tenants.get('acme')
  await run(team.ask('enter', 'ada@example.org'))

  async function pay(event: object, secret?: string): Promise<number> {
    const paidAt = new Date(system.clock.wall()).toISOString()
    const request = paymentRequest(process.env.ORIGIN!, { team: 'acme', paidAt, ...event }, secret)
    const { status } = await run(receivePayment(request, services.subscriptions))
    await runtime.advance(1_000)
    return status
  }
  async function planAfter(ms: number): Promise<string> {
    await runtime.skip(ms)
    await runtime.advance(5_000)
    return (await run(team.ask('board'))).plan
  }
  return { ...services, system, runtime, sent, run, team, pay, planAfter }
}

test('a team cannot read or enter another team', async () => {
  const { system, run, team } = await start()
  await run(team.ask('add', 'a plan'))
  const handler = httpHandler(system)
  async function statusOf(token: string, message: string): Promise<number> {
    const url = `${process.env.ORIGIN}/troupe/entities/tenant/acme/${message}`
    const headers = { authorization: `Bearer ${token}`, 'content-type': 'application/json' }
    return (await run(handler.fetch(new Request(url, { method: 'POST', headers, body: '0' })))).status
  }
  for (const message of ['board', 'events'])
    assert.deepEqual([await statusOf('acme', message), await statusOf('rival', message)], [200, 403])
  assert.equal(await statusOf('rival', 'enter'), 404)
  await run(system.stop())
})

test('a payment lifts the limit once, and the plan ends 30 days after the last payment', async () => {
  const { system, sent, run, team, pay, planAfter } = await start()
  for (const title of ['a', 'b', 'c']) await run(team.ask('add', title))
  await assert.rejects(run(team.ask('add', 'd')), /room for 3 tasks/)

  assert.deepEqual([await pay({ id: 'first' }), await pay({ id: 'first' })], [202, 202])
  await run(team.ask('add', 'd'))
  assert.deepEqual(sent, ['ada@example.org: Your receipt'])

  await planAfter(PERIOD_MS / 2)
  await pay({ id: 'second' })
  assert.equal(await planAfter(PERIOD_MS * 0.75), 'pro')
  assert.equal(await planAfter(PERIOD_MS * 0.25), 'free')
  assert.deepEqual(sent.slice(2), ['ada@example.org: Your pro plan has ended'])

  // This event arrives after a later payment has expired.
  await pay({ id: 'late', paidAt: new Date(system.clock.wall() - 2 * PERIOD_MS).toISOString() })
  assert.equal(await planAfter(PERIOD_MS), 'free')
})

test('an invalid webhook starts nothing, and a payment for an unknown team fails its run', async () => {
  const { subscriptions, run, pay } = await start()
  assert.equal(await pay({ id: 'one' }, 'another secret'), 401)
  assert.equal(await pay({ id: 'one', cents: -1 }), 400)
  assert.equal(await pay({ id: 'one', note: 'x'.repeat(20_000) }), 413)
  assert.equal(await run(subscriptions.get('one').status()), null)

  assert.equal(await pay({ id: 'one', team: 'nobody' }), 202)
  await assert.rejects(run(subscriptions.get('one').result()), /does not exist/)
})

test('a team admits only invited users', async () => {
  const { runtime, sent, run, team } = await start()
  assert.equal(await run(team.ask('enter', 'bob@example.org')), false)
  await run(team.ask('invite', 'bob@example.org'))
  await runtime.advance(1_000)
  assert.equal(await run(team.ask('enter', 'bob@example.org')), true)
  assert.deepEqual(sent, ['bob@example.org: Join acme'])
})

test('a team keeps the latest lines of its activity', async () => {
  const { run, team } = await start()
  await run(team.ask('add', 'tea'))
  for (let i = 0; i < MAX_EVENTS; i++) await run(team.ask('setDone', { id: 1, isDone: i % 2 === 0 }))
  const events = await run(team.ask('events', 0))
  assert.equal(events.length, MAX_EVENTS)
  assert.deepEqual(events[0], { key: 2, value: 'The server completed “tea”' })
})
