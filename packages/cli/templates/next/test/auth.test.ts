// Better Auth reads the real clock, so these tests do not run on virtual time.
import assert from 'node:assert/strict'
import { EventEmitter, once } from 'node:events'
import { type TestContext, test } from 'node:test'
import { createSystem } from 'troupe'
import { store } from 'troupe/data'
import { Sessions } from '../src/auth.ts'
import { expiringStore } from '../src/auth-store.ts'
import { joinServices } from '../src/services.ts'

process.env.ORIGIN = 'https://tasks.example.org'
const ADA = 'ada@example.org'
const NONE = new Headers()

async function start(t: TestContext) {
  const system = await createSystem({ name: 'test', log: false })
  store(system, { inMemory: true })
  t.after(() => system.stop())
  const inbox = new EventEmitter()
  const services = joinServices(system, async ({ to, text }) => void inbox.emit(to, text))
  const sessions = new Sessions(system, services)
  async function tokenFor(email: string): Promise<string> {
    const [[text]] = await Promise.all([once(inbox, email), sessions.sendLink({ email, team: 'acme' }, NONE)])
    return /token=(\w+)/.exec(text)![1]!
  }
  return { sessions, tokenFor }
}

test('a link signs in once, and a sign-out ends its session', async (t) => {
  const { sessions, tokenFor } = await start(t)
  const token = await tokenFor(ADA)
  const outcomes = await Promise.all([sessions.start(token, 'acme', NONE), sessions.start(token, 'acme', NONE)])
  assert.equal(outcomes.filter((outcome) => outcome === 'expired').length, 1)
  const [cookie = ''] = outcomes.find((outcome) => outcome instanceof Headers)!.getSetCookie()
  assert.match(cookie, /HttpOnly; Secure; SameSite=Lax/)

  const request = new Headers({ cookie: cookie.split(';')[0]! })
  const session = await sessions.of(request)
  assert.deepEqual([session?.id, session?.team], [ADA, 'acme'])
  await sessions.end(request)
  assert.equal(await sessions.of(request), null)
})

test('a stranger, a wrong token and a link after 15 minutes get no session', async (t) => {
  const { sessions, tokenFor } = await start(t)
  await sessions.start(await tokenFor(ADA), 'acme', NONE)
  assert.equal(await sessions.start(await tokenFor('eve@example.org'), 'acme', NONE), 'stranger')
  assert.equal(await sessions.start('x'.repeat(10_000), 'acme', NONE), 'expired')

  const late = await tokenFor('bob@example.org')
  t.mock.timers.enable({ apis: ['Date'], now: Date.now() + 16 * 60_000 })
  assert.equal(await sessions.start(late, 'other', NONE), 'expired')
})

test('a user signs in again, but gets one link in a minute', async (t) => {
  t.mock.timers.enable({ apis: ['Date'], now: Math.ceil(Date.now() / 60_000) * 60_000 })
  const { sessions, tokenFor } = await start(t)
  await sessions.start(await tokenFor(ADA), 'acme', NONE)
  assert.equal(await sessions.sendLink({ email: ADA, team: 'acme' }, NONE), false)
  t.mock.timers.tick(60_000)
  assert.ok((await sessions.start(await tokenFor(ADA), 'acme', NONE)) instanceof Headers)
})

test('concurrent requests each increment a counter of the rate limit', async (t) => {
  const system = await createSystem({ name: 'test', log: false })
  store(system, { inMemory: true })
  t.after(() => system.stop())
  const counters = expiringStore(system)
  const counts = await Promise.all([1, 2, 3].map(() => counters.increment('key', 600)))
  assert.deepEqual(counts.toSorted(), [1, 2, 3])
})
