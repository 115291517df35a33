// [slow] [real time]
import { Worker } from 'node:worker_threads'
import { createSystem, protocol } from '@troupe/core'
import { transportContract } from '@troupe/core/testing'
import { behaviourContract, patient } from '@troupe/core/testing/internal'
import test from 'ava'
import { portTransport } from './port.ts'

function pair(one: string, other: string) {
  const { port1, port2 } = new MessageChannel()
  return [portTransport(one, [port1]), portTransport(other, [port2])]
}

transportContract(
  test,
  'port',
  () => {
    const [server, client] = pair('port://server', 'port://client')
    return { server, client, nobody: 'port://nobody', rival: (address) => portTransport(address) }
  },
  {
    cannot: {
      'listening on an address that is taken rejects with AddressInUseError, which names it':
        'threads share no list of addresses',
    },
  },
)

behaviourContract(test, 'actors over ports', async () => {
  const [theirs, ours] = pair('port://there', 'port://here')
  const there = await createSystem({ ...patient, name: 'there', transport: theirs })
  const here = await createSystem({ ...patient, name: 'here', transport: ours })
  await here.connect(there.address)
  return { here, there, close: async () => void (await Promise.all([here.stop(), there.stop()])) }
})

test('a node in a thread stays connected while it blocks beyond its heartbeats, and its link ends when it exits', async (t) => {
  const program = `
    import { parentPort } from 'node:worker_threads'
    const { actor, createSystem } = await import('${import.meta.resolve('@troupe/core')}')
    const { portTransport } = await import('${import.meta.resolve('./port.ts')}')
    const transport = portTransport('port://thread', [parentPort])
    const system = await createSystem({ name: 'thread', transport, heartbeatMs: 100, log: false })
    const block = (ms) => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms)
    system.register({ id: 'blocker' }, system.spawn(actor('blocker', () => ({ block, exit: () => process.exit() }))))
    parentPort.postMessage('not for Troupe')`
  const worker = new Worker(new URL(`data:text/javascript,${encodeURIComponent(program)}`))
  t.teardown(() => worker.terminate())
  const transport = portTransport('port://main', [worker])
  const system = await createSystem({ ...patient, name: 'main', transport, heartbeatMs: 100, seeds: ['port://thread'] })
  t.teardown(() => system.stop())
  const blocker = await system.find(protocol('blocker'))

  t.is(await blocker.ask('block', 1_500), 'timed-out')
  t.like(await t.throwsAsync(blocker.ask('exit')), { outcome: 'unknown', reason: 'link-lost' })
})

test('portTransport rejects an address of another kind, and a value that is no port', (t) => {
  t.throws(() => portTransport('ws://a'), { code: 'INVALID_OPTION' })
  t.throws(() => portTransport('port://a', [null]), { code: 'INVALID_OPTION' })
})
