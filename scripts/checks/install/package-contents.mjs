// Checks what ARCHITECTURE.md says about the files of the installed package `troupe`. Part of `npm run check:install`.
import assert from 'node:assert/strict'
import { readdirSync, readFileSync, statSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import { build } from 'esbuild'

const root = resolve(import.meta.dirname, '../../..')
const MAX_BYTES = 16 * 2 ** 20
/** The block size of most file systems. The size is computed as `du` would find it there, so it is the same on each machine. */
const BLOCK_BYTES = 4096
/** The imports of typical pages. */
const PAGES = [
  "export { createSystem } from 'troupe/client'; export * from 'troupe/transport-ws/browser'",
  "export { entities } from 'troupe/data/client'; export * from 'troupe/workflows/client'",
  "export * from 'troupe/http-client'; export * from 'troupe/react'",
  "export { protocol } from 'troupe'",
  "export { actor, createSystem } from 'troupe'",
]

/**
 * @param project has installed the package
 * @param entries the entry points that load there
 */
export async function checkContents(project, entries) {
  const home = join(project, 'node_modules', 'troupe')
  const { exports, dependencies } = JSON.parse(readFileSync(join(home, 'package.json'), 'utf8'))
  const targets = entries.map((entry) => exports[entry.replace('troupe', '.')])
  const load = (file) => import(pathToFileURL(join(home, file)).href)
  const files = readdirSync(home, { recursive: true }).map((file) => file.replaceAll('\\', '/'))
  const textsOf = (pattern) =>
    files.filter((file) => pattern.test(file)).map((file) => readFileSync(join(home, file), 'utf8'))

  checkFiles(home, files)
  assert.deepEqual(
    Object.keys(exports).filter((entry) => entry.includes('internal')),
    [],
  )
  const forNode = textsOf(/^dist\/node\/.*\.js$/).join('\n')
  const forPages = textsOf(/^dist\/(?!node|cli|files|templates).*\.js$/).join('\n')
  const types = textsOf(/^dist\/(?!templates).*\.d\.ts$/).join('\n')
  checkClassesOnce([forNode, forPages, types])
  assert.ok(/\*\/\ndeclare function createSystem\b/.test(types), 'the types have lost their comments')
  await checkExports(targets, load)
  for (const form of ['node', 'default']) checkStackTrace(await load(exports['.'][form]))
  for (const page of PAGES) await checkPage(page, project, Object.keys(dependencies))
}

function checkFiles(home, files) {
  const blocks = files.map((file) => Math.max(1, Math.ceil(statSync(join(home, file)).size / BLOCK_BYTES)))
  const bytes = blocks.reduce((sum, count) => sum + count, 1) * BLOCK_BYTES
  console.log(`the package takes ${bytes / 1024} KiB on disk, of at most ${MAX_BYTES / 1024}`)
  assert.ok(bytes <= MAX_BYTES, 'the package is too large')
  const unwanted = files.filter(
    (file) =>
      !/^dist\/templates\/|^examples\/in-a-page|^examples\/(?!.*\.(test|browser)\.)/.test(file) &&
      /\.test\.|(^|\/)(sim|bench|scripts)(\/|$)|(?<!\.d)\.ts$/.test(file),
  )
  assert.deepEqual(unwanted, [], 'the package holds what no user needs')
}

/** No form declares a class more often than the sources do, or imports `troupe`, which could resolve to another form. */
function checkClassesOnce(forms) {
  const inSources = countClasses(sources().join('\n'))
  for (const text of forms) {
    const counts = countClasses(text)
    assert.equal(counts.get('AskError'), 1)
    for (const [name, count] of counts)
      assert.ok(count <= inSources.get(name), `the class ${name} exists ${count} times`)
    assert.equal(/^(import|export) .*['"](troupe\b|[./]+\/node\/).*/m.exec(text)?.[0], undefined)
  }
}

function sources() {
  const { references } = JSON.parse(readFileSync(join(root, 'tsconfig.build.json'), 'utf8'))
  return references.flatMap(({ path }) =>
    readdirSync(join(root, path, 'src'), { recursive: true })
      .filter((file) => /(?<!\.test)\.ts$/.test(file))
      .map((file) => readFileSync(join(root, path, 'src', file), 'utf8')),
  )
}

function countClasses(text) {
  const counts = new Map()
  for (const [, name] of text.matchAll(/^(?:export |declare |abstract |let \S+ = )*class (\w+)/gm))
    counts.set(name, (counts.get(name) ?? 0) + 1)
  return counts
}

/** Both forms have the same exports, with the same names of classes. What is one object in one form is one object in the other. */
async function checkExports(targets, load) {
  const twins = new Map()
  for (const target of targets) {
    const forNode = await load(target.node ?? target.default)
    const forPages = await load(target.default)
    assert.deepEqual(Object.keys(forNode), Object.keys(forPages), target.default)
    for (const [name, value] of Object.entries(forPages)) {
      if (typeof value !== 'function') continue
      const twin = forNode[name]
      if (/^class /.test(String(value))) assert.equal(twin.name, value.name)
      if (!twins.has(value) && !twins.has(twin)) twins.set(value, twin).set(twin, value)
      assert.ok(twins.get(value) === twin, `${name} of ${target.default} exists twice`)
    }
  }
}

/** A frame names its function and its place in the sources, and leads to a line as it was written. */
function checkStackTrace({ protocol }) {
  assert.throws(
    () => protocol(''),
    ({ stack }) => {
      const frame = /at protocol \((file:.*\/core-kernel-actor[^/]*):(\d+):\d+\)/
      assert.match(stack, frame)
      const [, url, line] = frame.exec(stack)
      assert.match(
        readFileSync(new URL(url), 'utf8').split('\n')[line - 1],
        /^\t+throw new InvalidOptionError\('protocol', .*, id\);$/,
      )
      return true
    },
  )
}

/** A page is no larger than one that is bundled from the sources. The minifier's choice of names moves a size by a few bytes. */
async function checkPage(contents, project, dependencies) {
  // The project may have newer dependencies than the lockfile. esbuild resolves an alias in its working directory, so both get those.
  const installed = { absWorkingDir: project, alias: Object.fromEntries(dependencies.map((name) => [name, name])) }
  const sizeOf = async (resolveDir, conditions) => {
    const options = { bundle: true, minify: true, format: 'esm', target: 'es2023', external: ['react'], write: false }
    const { outputFiles } = await build({ stdin: { contents, resolveDir }, conditions, ...options, ...installed })
    return outputFiles[0].contents.length
  }
  const packed = await sizeOf(project, [])
  const fromSources = await sizeOf(root, ['@troupe/source'])
  assert.ok(packed <= fromSources * 1.005, `${packed} bytes instead of ${fromSources} for: ${contents}`)
}
