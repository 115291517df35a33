// [slow]
import { fork } from 'node:child_process'
import { actor, createSystem, protocol } from '@troupe/core'
import { slowTest } from '@troupe/test-tools/slow-suite'
import { webSocketTransport } from '@troupe/transport-ws'

slowTest('process.exit sends the messages that wait for the end of the iteration', async (t) => {
  const transport = webSocketTransport({ host: '127.0.0.1', port: 0 })
  const system = await createSystem({ name: 'receiver', transport, heartbeatMs: 60_000, log: false })
  t.teardown(() => system.stop())
  const Sink = protocol('sink')
  const seen = []
  const sink = system.spawn(actor(Sink, () => ({ put: (n) => void seen.push(n), seen: () => seen })))
  system.register(Sink, sink)
  const execArgv = ['--conditions=@troupe/source', '--import=tsx']
  fork(new URL('testing/exiting-sender.ts', import.meta.url), [system.address], { execArgv })
  await new Promise((resolve) => system.events.subscribe(({ type }) => type === 'peer-lost' && resolve()))
  t.deepEqual(await sink.ask('seen'), [0, 1, 2, 3, 4, 5])
})
