// [slow] [release] [real time]
import { fileURLToPath, pathToFileURL } from 'node:url'
import { bundlePrograms } from '@troupe/test-tools/bundle-programs'
import test from 'ava'

test('a server that esbuild has split into chunks reads the answers of a bucket', async (t) => {
  const programs = await bundlePrograms([fileURLToPath(new URL('xml.ts', import.meta.url))])
  t.teardown(programs.remove)
  const { parseXml, field } = await import(pathToFileURL(programs.path('xml.ts')).href)

  t.is(field(await parseXml('<Error><Code>NoSuchKey</Code></Error>'), 'Code'), 'NoSuchKey')
})
