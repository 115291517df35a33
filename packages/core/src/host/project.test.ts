import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import test from 'ava'
import { projectOf } from './project.ts'

test('a project has the name of its package, whichever script starts it, and else that of its folder', (t) => {
  const root = mkdtempSync(join(tmpdir(), 'troupe-project-'))
  t.teardown(() => rmSync(root, { recursive: true }))
  const manifests = {
    'release-7': { name: 'shop' },
    'release-7/dist': { type: 'module' },
    'release-7/node_modules/next': { name: 'next' },
    blog: { type: 'module' },
  }
  for (const [folder, manifest] of Object.entries(manifests)) {
    const file = join(root, folder, 'package.json')
    mkdirSync(dirname(file), { recursive: true })
    writeFileSync(file, JSON.stringify(manifest))
  }
  for (const script of ['', 'src/main.ts', 'dist/main.js', 'node_modules/next/bin/next', 'node_modules/.bin/next'])
    t.is(projectOf(join(root, 'release-7', script)), 'shop')
  t.is(projectOf(join(root, 'blog/src/main.ts')), 'blog')
  t.is(projectOf(join(root, 'wiki/main.ts')), 'wiki')
})
