// [slow] [real time]
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { nodeOptions } from '@troupe/test-tools/node-options'
import test from 'ava'

/** Sends blocks of 1 MiB from one node to another, and prints the number of full collections. */
const PROGRAM = `
  import { GCProfiler } from 'node:v8'
  import { actor, createSystem, protocol } from '@troupe/core'
  import { webSocketTransport } from '@troupe/transport-ws'
  import { collectLessOften } from './garbage-collection.ts'

  collectLessOften()
  const start = (name, seeds) =>
    createSystem({ name, seeds, transport: webSocketTransport({ port: 0 }), secret: 'x'.repeat(40), log: false })
  const a = await start('a', [])
  const b = await start('b', [a.address])
  const Sink = protocol('sink')
  a.register(Sink, a.spawn(actor(Sink, () => ({ put: (block) => block.length }))))
  const sink = await b.find(Sink, { timeoutMs: 60_000 })

  const block = new Uint8Array(2 ** 20)
  const profiler = new GCProfiler()
  profiler.start()
  const send = async () => {
    for (let i = 0; i < 100; i++) await sink.ask('put', block, { timeoutMs: 60_000 })
  }
  await Promise.all(Array.from({ length: 4 }, send))
  console.log(profiler.stop().statistics.filter(({ gcType }) => gcType === 'MarkSweepCompact').length)
  await Promise.all([a.stop(), b.stop()])
`

async function fullCollections(t, ...flags) {
  const args = [...nodeOptions, ...flags, '--input-type=module', '--eval', PROGRAM]
  const { stdout, stderr } = await promisify(execFile)(process.execPath, args, { cwd: import.meta.dirname })
  t.notRegex(stderr, /unrecognized flag/)
  return Number(stdout)
}

test('blocks cause under half as many full collections as when the user turns the flag for buffers off', async (t) => {
  const own = await fullCollections(t)
  const other = await fullCollections(t, '--no-external-memory-accounted-in-global-limit')
  t.true(own < other / 2, `${own} and ${other} full collections`)
})
