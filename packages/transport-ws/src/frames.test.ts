// [slow] [real time]
import { setImmediate as nextCallback } from 'node:timers/promises'
import { actor, createSystem, protocol } from '@troupe/core'
import test from 'ava'
import { webSocketTransport } from './index.ts'

async function connected(t) {
  const Echo = protocol('echo')
  const options = { log: false, askTimeoutMs: 60_000, heartbeatMs: 60_000 }
  const back = await createSystem({ ...options, name: 'back', transport: webSocketTransport({ port: 0 }) })
  back.register(Echo, back.spawn(actor(Echo, () => ({ echo: (value) => value }))))
  const transport = webSocketTransport()
  const dial = transport.dial.bind(transport)
  const sent = { frames: 0 }
  transport.dial = async (...args) => {
    const link = await dial(...args)
    const send = link.send.bind(link)
    link.send = (frame) => {
      sent.frames++
      return send(frame)
    }
    return link
  }
  const front = await createSystem({ ...options, name: 'front', transport, seeds: [back.address] })
  t.teardown(() => Promise.all([front.stop(), back.stop()]))
  return { echo: await front.find(Echo, { timeoutMs: 60_000 }), sent }
}

test('asks from the callbacks of one iteration share their frames', async (t) => {
  const { echo, sent } = await connected(t)
  const numbers = Array.from({ length: 500 }, (_, i) => i)

  t.deepEqual(await Promise.all(numbers.map((i) => nextCallback().then(() => echo.ask('echo', i)))), numbers)
  t.true(sent.frames > 0 && sent.frames < 250, `${sent.frames} frames`)
})

test('frames around 126 and 4,000 bytes, where their writing changes, arrive in both directions', async (t) => {
  const { echo } = await connected(t)
  for (const limit of [126, 4_000])
    for (let length = limit - 35; length < limit; length++)
      t.is(await echo.ask('echo', 'x'.repeat(length)), 'x'.repeat(length))
})
