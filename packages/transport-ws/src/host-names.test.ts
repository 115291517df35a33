// [slow] [real time]
import dns from 'node:dns'
import { setImmediate as turn } from 'node:timers/promises'
import { DialError } from '@troupe/core'
import { manualRuntime } from '@troupe/core/testing'
import test from 'ava'
import { webSocketTransport } from './index.ts'

test('dials share a slow lookup, outlast it, and use its answer while the name server is slow or fails', async (t) => {
  const { lookup } = dns
  const questions = []
  dns.lookup = (host, ...rest) => (host === 'a.nodes.test' ? questions.push(rest) : lookup(host, ...rest))
  t.teardown(() => (dns.lookup = lookup))
  const answer = () =>
    new Promise((resolve) => {
      const [options, callback] = questions.shift()
      lookup('127.0.0.1', options, (...result) => resolve(callback(...result)))
    })
  const fail = (code) => questions.shift()[1](Object.assign(new Error(code), { code }))
  const runtime = manualRuntime()
  const [a, b] = [webSocketTransport({ port: 0 }), webSocketTransport()]
  const address = (await a.listen((link) => link.close('normal', ''), runtime)).replace('127.0.0.1', 'a.nodes.test')
  await b.listen(() => {}, runtime)
  t.teardown(() => Promise.all([a.close(), b.close(), turn().then(() => runtime.advance(5_000))]))
  /** Starts a dial, and calls `meanwhile` once it waits for the name. */
  const dial = async (meanwhile) => {
    const abort = new AbortController()
    const [link] = await Promise.all([b.dial(address, abort.signal), turn().then(() => meanwhile(abort))])
    return link
  }

  for (let i = 0; i < 2; i++)
    await t.throwsAsync(
      dial((abort) => abort.abort()),
      { instanceOf: DialError },
    )
  t.is(questions.length, 1)
  await answer()

  await t.notThrowsAsync(dial(() => runtime.advance(500)))
  await t.notThrowsAsync(dial(() => fail('EAI_AGAIN')))
  await t.throwsAsync(
    dial(() => fail('ENOTFOUND')),
    { message: /ENOTFOUND/ },
  )
})
