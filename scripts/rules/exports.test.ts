// [slow] [own thread] It loads a compiler.
import { readFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import test from 'ava'
import { build } from 'esbuild'
import { exportsOf, shownNames } from './exports.ts'

const root = resolve(import.meta.dirname, '../..')
const { exports } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'))
const sourceOf = (entry) => join(root, exports[entry]['@troupe/source'])

test('the package troupe exports only the names that the manual shows, and the types that those need', (t) => {
  const shown = shownNames(root)
  const all = exportsOf(
    new Map(Object.keys(exports).map((entry) => [`troupe${entry.slice(1)}`, sourceOf(entry)])),
    shown,
  )
  const unshown = all.filter(({ name }) => !shown.has(name))

  t.true(all.length > 500 && unshown.length > 100)
  t.deepEqual(
    unshown.filter(({ isValue, isNeeded }) => isValue || !isNeeded).map(({ entry, name }) => `${name} of ${entry}`),
    [],
    'Show it in the manual, or export it from an internal entry. A class that only a signature needs is exported as a type.',
  )
})

test('the entry points for pages use no method that Safari 18.2 lacks', async (t) => {
  const entries = ['client', 'transport-ws/browser', 'data/client', 'workflows/client', 'http-client', 'react', 'rx']
  const { outputFiles } = await build({
    entryPoints: entries.map((entry) => sourceOf(`./${entry}`)),
    bundle: true,
    minifyWhitespace: true,
    format: 'esm',
    conditions: ['@troupe/source'],
    external: ['react'],
    outdir: 'unused',
    write: false,
  })

  t.is(outputFiles.length, entries.length)
  for (const { path, text } of outputFiles) t.is(text.match(/.{40}(\.getOrInsert|Error\.isError).{40}/g), null, path)
})
