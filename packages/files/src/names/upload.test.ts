import { createSystem } from '@troupe/core'
import { manualRuntime } from '@troupe/core/testing'
import test from 'ava'
import { Upload } from './upload.ts'

test('an upload that cannot protect its blocks warns, and fails with that cause', async (t) => {
  const runtime = manualRuntime()
  const warnings = []
  const log = (level, _path, line) => level === 'warn' && warnings.push(line)
  const system = await createSystem({ name: 'a', runtime, log })
  const failure = new Error('no quorum')
  const names = { put: () => Promise.reject(failure) }
  const upload = new Upload(system, names, async () => ({ blocks: new Uint8Array() }))
  upload.add('first')

  await runtime.advance(30_000)
  t.deepEqual(warnings, [])
  await runtime.advance(50_000)

  t.deepEqual(warnings, ['cannot protect the blocks of an upload; still retrying after 60 s'])
  t.is(t.throws(() => upload.add('second'), { code: 'UNAVAILABLE' }).cause, failure)
  t.is((await t.throwsAsync(upload.end(), { code: 'UNAVAILABLE' })).cause, failure)
})
