// [slow] [release] [real time]
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { get, request } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import { createSystem } from '@troupe/core'
import { nodeDisk } from '@troupe/core/node-disk'
import { store } from '@troupe/data'
import test from 'ava'
import { joinFileSystem } from '../join.ts'
import { BLOCK_BYTES, blockIdOf } from '../model/block.ts'
import { startGateway } from './gateway.ts'

/** A gateway that stores one file on its own disk. */
async function host(t, content) {
  const folder = await mkdtemp(join(tmpdir(), 'troupe-downloads-'))
  const system = await createSystem({ name: 'a' })
  store(system, { disk: nodeDisk(join(folder, 'names')) })
  const files = await joinFileSystem(system, { folder: join(folder, 'blocks') })
  const gateway = await startGateway(files, { port: 0 })
  t.teardown(async () => {
    await gateway.close(0)
    await system.stop()
    await rm(folder, { recursive: true })
  })
  const entry = await files.put('file', [content], 'text/plain')
  const open = async (range) => {
    const [response] = await once(get(`${gateway.url}/file`, { headers: { range: `bytes=${range}` } }), 'response')
    return response
  }
  return { folder, files, entry, open, gateway }
}

test('a reused buffer changes no byte of a paused, a concurrent or a cached download', async (t) => {
  const content = randomBytes(24 * BLOCK_BYTES)
  const { files, entry, open } = await host(t, content)
  const [slow, fast] = [1, 2].map(() => files.read(entry, 0, content.length, { borrows: true }))
  const [held] = await Promise.all([slow.next(), fast.next()])
  await fast.next()
  const paused = await open('0-')
  await buffer(await open(`${10 * BLOCK_BYTES}-${12 * BLOCK_BYTES}`))

  for (const start of [0, BLOCK_BYTES - 1])
    t.true(content.subarray(start).equals(await buffer(await open(`${start}-`))))
  t.true(content.equals(await buffer(paused)))
  t.true(content.subarray(0, BLOCK_BYTES).equals(held.value))
})

test('a download from the local disk ends before a corrupt block', async (t) => {
  const content = randomBytes(6 * BLOCK_BYTES)
  const { folder, open } = await host(t, content)
  const id = blockIdOf(content.subarray(5 * BLOCK_BYTES))
  await writeFile(join(folder, 'blocks', id.slice(0, 2), id), randomBytes(BLOCK_BYTES))
  const chunks = []
  await t.throwsAsync(async () => {
    for await (const chunk of await open('0-')) chunks.push(chunk)
  })
  const received = Buffer.concat(chunks)
  t.true(content.subarray(0, received.length).equals(received))
})

test('a closing gateway ends a paused download, and waits for a slow upload', async (t) => {
  const { open, gateway } = await host(t, Buffer.alloc(24 * BLOCK_BYTES))
  const paused = await open('0-')
  const upload = request(`${gateway.url}/slow`, { method: 'PUT', headers: { expect: '100-continue' } })
  await once(upload, 'continue')
  const startMs = performance.now()
  const closed = gateway.close(60_000)
  while (performance.now() < startMs + 2_500) {
    upload.write('x')
    await sleep(100)
  }
  t.like(await once(upload.end(), 'response'), [{ statusCode: 201 }])
  await closed
  t.true(performance.now() < startMs + 30_000)
  await t.throwsAsync(buffer(paused), { code: 'ECONNRESET' })
})
