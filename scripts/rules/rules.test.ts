import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import test, { type ExecutionContext } from 'ava'
import { mapFaults } from './maps.ts'
import { ambient, cycles, directions, escapes, exclusive, extensions, rounding, wrapped } from './rules.ts'
import { type Source, scan } from './source-scan.ts'

// Plain JavaScript, because the configuration of AVA loads it.
const suitesFile = new URL('../test/suites/suites.mjs', import.meta.url).href
const { filesOf, suites } = (await import(suitesFile)) as {
  readonly suites: readonly string[]
  filesOf(suite: string): readonly string[]
}

const root = resolve(import.meta.dirname, '../..')
const packages = readdirSync(join(root, 'packages'))
  .map((name) => `packages/${name}`)
  .filter((folder) => existsSync(join(root, folder, 'src')))
const sources = ['packages', 'examples', 'bench', 'sim', 'scripts'].flatMap(readSources)

test('the rules see the sources', (t) => {
  t.true(sources.some(({ path }) => path.startsWith('packages/core/src/')))
  t.true(sources.some(({ path }) => path === 'scripts/rules/rules.test.ts'))
})

test('packages import only the packages below them', (t) => {
  clean(t, directions(sources))
})
test('no files import each other by value in a circle, and no directories of packages/data', (t) => {
  clean(t, cycles(sources))
})
test('only the runtime uses clocks, random numbers, timers and files', (t) => {
  clean(t, ambient(sources))
})
test('simulated code uses only arithmetic that all releases of Node round alike', (t) => {
  const problems = (text: string): number => rounding([scan('sim/a.ts', text)]).length

  t.is(problems('a ** b; 0.2 ** b; a ** 2.5; a **= b; Math.pow(a, b); Math.tanh(a)'), 6)
  t.is(problems('2 ** n; a ** 2; Math.exp(a)'), 0)
  clean(t, rounding(sources))
})
test('cbor-x, rxjs, ws and modules of Node have one user each', (t) => {
  clean(t, wrapped(sources))
})
test('no code switches the type checker off', (t) => {
  clean(t, escapes(sources))
})
test('imports name the file that exists, .ts included', (t) => {
  clean(t, extensions(sources))
})
test('no test file uses test.only', (t) => {
  clean(t, exclusive(sources))
})

test("another package imports each name of core's private entries", (t) => {
  const namesIn = (path: string, end: string): string[] =>
    [...readFileSync(join(root, path), 'utf8').matchAll(new RegExp(`\\{([^{}]*)\\} from '${end}`, 'g'))].flatMap(
      ([, list]) => list.split(',').flatMap((item) => /\w+/.exec(item.replace('type ', '')) ?? []),
    )
  const unusedOf = (entry: string): string[] => {
    const specifier = `@troupe/core/internal/${entry}`
    const users = sources.filter(({ imports }) => imports.some((one) => one.specifier === specifier))
    const used = new Set(users.flatMap(({ path }) => namesIn(path, specifier)))
    return namesIn(`packages/core/src/internal/${entry}.ts`, '').filter((name) => !used.has(name))
  }

  t.deepEqual(['kernel', 'network', 'operations'].flatMap(unusedOf), [])
})

test('`.ci/run release` runs every check', (t) => {
  const { scripts } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'))
  const words = readFileSync(join(root, '.ci/run'), 'utf8').split(/[\s;']+/)

  const omitted = Object.keys(scripts).filter((name) => name.startsWith('check:') && !words.includes(name))

  t.deepEqual(omitted, [])
})

test('the maps of ARCHITECTURE.md name what exists, omit no neighbour, and keep the order of imports', (t) => {
  const page = readFileSync(join(root, 'ARCHITECTURE.md'), 'utf8').replaceAll('\r\n', '\n')

  t.true(page.includes('```text\npackages/\n'))
  clean(
    t,
    mapFaults(page, sources, (path) => existsSync(join(root, path))),
  )
})

for (const name of ['core', 'strategies', 'transport-memory', 'transport-ws'])
  test(`the README of ${name} has a map that agrees with its sources`, (t) => {
    const page = readFileSync(join(root, 'packages', name, 'README.md'), 'utf8').replaceAll('\r\n', '\n')

    t.true(page.includes(`\`\`\`text\npackages/${name}/src/\n`))
    clean(
      t,
      mapFaults(page, sources, (path) => existsSync(join(root, path))),
    )
  })

test('test files that also run on pages take createSystem from testing/world.ts', (t) => {
  const read = (file: string): string => readFileSync(join(root, 'packages/core/src', file), 'utf8')
  const files = [...read('browser/client.test.ts').matchAll(/^import '\.\.\/(.+\.test\.ts)'/gm)].map(
    ([, file]) => file!,
  )
  const ofNodes = /^import \{[^}]*\bcreateSystem\b[^}]*\} from '(?![^']*\/testing\/world\.ts')/m

  t.true(files.length > 0)
  t.deepEqual(
    files.filter((file) => ofNodes.test(read(file))),
    [],
  )
})

for (const suite of suites) {
  test(`test files of ${suite} that share a thread declare their tests at once, with different titles`, (t) => {
    const texts = filesOf(suite).map((file) => [file, readFileSync(join(root, file), 'utf8')] as const)
    const waiting = texts.filter(([, text]) => /^(await|const .* = await|let .* = await) /m.test(text))
    const titles = texts.flatMap(([, text]) =>
      [...text.matchAll(/^(?:test(?:\.serial)?|nodeTest|slowTest)\(\s*'(.+)',/gm)].map(([, title]) => title!),
    )

    t.deepEqual(
      waiting.map(([file]) => file),
      [],
      'Begin them with the line `// [own thread] REASON`.',
    )
    t.true(titles.length > 50)
    t.deepEqual(
      titles.filter((title, i) => titles.indexOf(title) < i),
      [],
    )
  })
}

test('each suite has a file that imports it, and no test file is in two suites', (t) => {
  const folder = join(root, 'scripts/test/suites')
  const imported = readdirSync(folder)
    .filter((name) => name.endsWith('.test.mjs'))
    .map((name) => [name, /importSuite\('(.+)'\)/.exec(readFileSync(join(folder, name), 'utf8'))?.[1]])
  const files = suites.flatMap(filesOf)

  t.deepEqual(Object.fromEntries(imported), Object.fromEntries(suites.map((suite) => [`${suite}.test.mjs`, suite])))
  t.is(new Set(files).size, files.length)
})

test('a test file leaves its suite by a mark in its first line', (t) => {
  const files = suites.flatMap(filesOf)

  t.true(files.includes('packages/core/src/kernel/actor/actor.test.ts'))
  t.false(files.includes('packages/core/src/browser/client.test.ts'))
  t.false(files.includes('packages/core/src/threads/threads.test.ts'))
})

test('all packages share one version, the root among them', (t) => {
  const { version } = manifestOf('.')

  t.truthy(version)
  t.deepEqual(
    packages.filter((folder) => manifestOf(folder).version !== version),
    [],
  )
})

test('the package troupe has each entry, dependency and optional peer of its packages', (t) => {
  const { exports, imports, dependencies, optionalDependencies, peerDependencies, peerDependenciesMeta } =
    manifestOf('.')
  const manifests = packages.map(manifestOf)
  const entries = packages.flatMap((folder) => {
    const name = folder.slice('packages/'.length)
    return Object.entries(manifestOf(folder).exports ?? {}).map(([own, target]) => {
      // These entries are at the top, like a transport.
      const isAtTop = name === 'core' || ['./langgraph', './postgres', './react', './http-client'].includes(own)
      const entry = isAtTop ? own : `./${name}${own.slice(1)}`
      const bundle = `./dist/node/${entry.slice(2).replaceAll('/', '-') || 'index'}.js`
      return [
        entry,
        {
          '@troupe/source': target['@troupe/source']!.replace('./', `./${folder}/`),
          types: target.types!.replace('./dist/', `./dist/${name}/`),
          ...(name !== 'cli' && name !== 'files' && { node: bundle }),
          default: target.default!.replace('./dist/', `./dist/${name}/`),
        },
      ]
    })
  })
  const outside = manifests.flatMap((manifest) => Object.entries(manifest.dependencies))

  const isInternal = ([entry]) => entry.includes('/internal')
  t.deepEqual(exports, Object.fromEntries(entries.filter((one) => !isInternal(one))))
  t.deepEqual(
    imports,
    Object.fromEntries(
      entries.filter(isInternal).map(([entry, { types: _, ...code }]) => [entry.replace('./', '#'), code]),
    ),
  )
  t.deepEqual(dependencies, Object.fromEntries(outside.filter(([name]) => !name.startsWith('@troupe/'))))
  t.deepEqual(optionalDependencies, Object.assign({}, ...manifests.map((manifest) => manifest.optionalDependencies)))
  // A peer of one package needs no entry if another package installs it.
  const peers = manifests.flatMap((manifest) => Object.entries(manifest.peerDependencies ?? {}))
  t.deepEqual(peerDependencies, Object.fromEntries(peers.filter(([name]) => !(name in optionalDependencies!))))
  t.deepEqual(
    peerDependenciesMeta,
    Object.fromEntries(Object.keys(peerDependencies ?? {}).map((name) => [name, { optional: true }])),
  )
})

test('the root package is private', (t) => {
  t.true(manifestOf('.').private)
})

test('the lockfile and the packages name no registry', (t) => {
  t.notRegex(readFileSync(join(root, 'pnpm-lock.yaml'), 'utf8'), /https?:\/\/|tarball:/)
})

// Each rule shown to fail: a rule that cannot is no rule.

test('a map is reported for an unknown name, a missing folder or file, and an import from above', (t) => {
  const page = '```text\npackages/p/src/\n  a/  gone/   two folders\n     one.ts   a file\n  b/\n```'
  const files = ['a/one.ts', 'a/two.ts', 'a/two.test.ts', 'c/one.ts'].map((path) =>
    sample(`packages/p/src/${path}`, ''),
  )
  const upward = sample('packages/p/src/b/one.ts', `import type { A } from '../a/one.ts'`)

  t.deepEqual(
    mapFaults(page, [...files, upward], (path) => !path.includes('gone')),
    [
      'packages/p/src/gone/ is on a map, but does not exist',
      'packages/p/src/c/ is missing from its map',
      'packages/p/src/a/two.ts is missing from its map',
      'packages/p/src/b/one.ts:1 imports ../a/one.ts, which is above it on its map',
    ],
  )
})

test('the kernel and the system may not import the network, not even its types', (t) => {
  const problems = (folder: string): number =>
    cycles([sample(`packages/core/src/${folder}/a.ts`, `import type { A } from '../network/a.ts'`)]).length

  t.deepEqual(['host', 'kernel', 'codec', 'system', 'cluster'].map(problems), [1, 1, 1, 1, 0])
})

test('a cell calls overload control only through its gate', (t) => {
  const cells = sources.filter(({ path }) => /^packages\/core\/src\/kernel\/(cell|ask)\/[\w-]+\.ts$/.test(path))
  const called = cells
    .flatMap(({ imports }) => imports)
    .filter(({ specifier, isType }) => !isType && specifier.includes('/overload/'))

  t.deepEqual(new Set(called.map(({ specifier }) => specifier)), new Set(['../overload/gate.ts']))
})

const sibling = sample('packages/core/src/a.ts', `import { x } from '@troupe/strategies'`)
const node = sample('packages/strategies/src/a.ts', `import { x } from 'node:fs'`)
const inner = sample('packages/strategies/src/b.ts', `import { x } from '@troupe/core/testing'`)
const away = sample('packages/testkit/src/a.ts', `import { x } from '../../core/src/a.ts'`)
const stranger = sample('packages/other/src/a.ts', `import { x } from '@troupe/core'`)
for (const source of [sibling, node, inner, away, stranger]) {
  test(`an import in the wrong direction is reported: ${source.path}`, (t) => {
    t.is(directions([source]).length, 1)
  })
}

test('an import in the right direction is not reported', (t) => {
  clean(
    t,
    directions([
      sample('packages/core/src/a.ts', `import { x } from 'nanoid'\nimport { y } from './b/c.ts'`),
      sample('packages/strategies/src/a.ts', `import { x } from '@troupe/core'`),
      sample('packages/strategies/src/a.test.ts', `import { x } from '@troupe/transport-memory'\nimport 'node:fs'`),
      sample('packages/strategies/src/caching/stores/lmdb.ts', `import { x } from 'lmdb'\nimport 'node:fs'`),
      sample('packages/transport-ws/src/a.ts', `import { x } from 'ws'\nimport 'node:http'`),
      sample('packages/testkit/src/a.ts', `import { x } from '@troupe/strategies/balancing'`),
    ]),
  )
})

test('a circle through a type import between folders is reported', (t) => {
  const problems = cycles([
    sample('packages/strategies/src/a.ts', `import type { B } from './x/b.ts'`),
    sample('packages/strategies/src/x/b.ts', `export { c } from '../c.ts'`),
    sample('packages/strategies/src/c.ts', `import { a } from './a.ts'`),
  ])

  t.is(problems.length, 1)
  t.regex(problems[0]!, /a\.ts -> .*b\.ts -> .*c\.ts -> .*a\.ts/)
})

test('a circle within a folder is reported unless a type import closes it', (t) => {
  const a = sample('packages/strategies/src/a.ts', `import { b } from './b.ts'`)

  t.deepEqual(cycles([a, sample('packages/strategies/src/b.ts', `import type { A } from './a.ts'`)]), [])
  t.is(cycles([a, sample('packages/strategies/src/b.ts', `import { type A, a } from './a.ts'`)]).length, 1)
})

test('a type import may close a circle between two folders within one of src', (t) => {
  const a = sample('packages/strategies/src/x/one/a.ts', `import { b } from '../two/b.ts'`)

  t.deepEqual(cycles([a, sample('packages/strategies/src/x/two/b.ts', `import type { A } from '../one/a.ts'`)]), [])
  t.is(cycles([a, sample('packages/strategies/src/x/two/b.ts', `import { a } from '../one/a.ts'`)]).length, 1)
})

/** A file of packages/data that imports a type from each of the others. */
function dataFile(path: string, ...specifiers: string[]): Source {
  return sample(`packages/data/src/${path}`, specifiers.map((one) => `import type { T } from '${one}'`).join('\n'))
}

test('in packages/data an import from a higher floor, or from a neighbour on the same one, is reported', (t) => {
  clean(t, cycles([dataFile('shards/a.ts', '../rows/b.ts', './x/c.ts'), dataFile('index.ts', './store/a.ts')]))
  t.regex(cycles([dataFile('rows/a.ts', './b.ts', '../shards/b.ts')]).join(), /rows\/a\.ts:2: .* not on a lower floor/)
  t.is(cycles([dataFile('engine/x/a.ts', '../../embedded/b.ts')]).length, 1)
  t.is(cycles([dataFile('store/a.ts', '../index.ts')]).length, 1)
})

test('in packages/core an import from a higher floor is reported, also of a type, and by a file at the top', (t) => {
  const upward = (path: string, text: string): string => cycles([sample(`packages/core/src/${path}`, text)]).join()

  t.is(upward('system/a.ts', "import { b } from '../kernel/b.ts'\nimport { c } from '../host/errors.ts'"), '')
  t.regex(upward('kernel/a.ts', "import type { B } from '../network/b.ts'"), /not on a lower floor/)
  t.regex(upward('system-options.ts', "import type { B } from './threads/b.ts'"), /not on a lower floor/)
  t.regex(upward('cluster/a.ts', "import { b } from '../create-system.ts'"), /not on a lower floor/)
  t.regex(upward('kernel/a.ts', "import { b } from '../index.ts'"), /not on a lower floor/)
  t.regex(upward('kernel/a.ts', "import { b } from '../testing/b.ts'"), /not on a lower floor/)
})

test('in packages/data a folder without a floor is reported', (t) => {
  t.regex(cycles([dataFile('attic/a.ts')]).join(), /attic\/ has no floor/)
})

test('in packages/data a circle of directories is reported, even if no files form one', (t) => {
  const siblings = cycles([dataFile('engine/x/a.ts', '../y/b.ts'), dataFile('engine/y/c.ts', '../x/d.ts')])
  const nested = cycles([dataFile('engine/a.ts', './x/b.ts'), dataFile('engine/x/c.ts', '../d.ts')])

  t.regex(siblings.join(), /x\/a\.ts:1 imports \.\.\/y\/b\.ts, .*y\/c\.ts:1 imports \.\.\/x\/d\.ts/)
  t.is(nested.length, 1)
})

test('in packages/data tests and contract suites may import from any floor', (t) => {
  const users = ['rows/a.test.ts', 'rows/a.contract.ts', 'testing/a.ts'].map((path) => dataFile(path, '../index.ts'))

  clean(t, cycles([...users, dataFile('index.ts', './rows/b.ts')]))
})

const ambientSamples = [
  'Date.now()',
  'new Date()',
  'performance.now()',
  'globalThis.performance.now()',
  'Math.random()',
  'setTimeout(f, 1)',
  'globalThis.setInterval(f, 1)',
  'const later = setImmediate',
  'queueMicrotask(f)',
  'process.nextTick(f)',
  'crypto.randomUUID()',
  'AbortSignal.timeout(1)',
  'new WeakRef(a)',
  `import { nanoid } from 'nanoid'`,
  `import { readFileSync } from 'node:fs'`,
  `import { readFile } from 'node:fs/promises'`,
  `import { createHash } from 'node:crypto'`,
]
for (const text of ambientSamples) {
  test(`ambient time, chance or I/O is reported: ${text}`, (t) => {
    t.is(ambient([sample('packages/core/src/kernel/actor/a.ts', `\n${text}`)]).length, 1)
    t.regex(
      ambient([sample('packages/core/src/kernel/actor/a.ts', `\n${text}`)])[0]!,
      /^packages\/core\/src\/kernel\/actor\/a\.ts:2: .+; .+/,
    )
    clean(t, ambient([sample('packages/core/src/host/a.ts', text), sample('packages/core/src/a.test.ts', text)]))
  })
}

test('the same names are not reported where they read nothing ambient', (t) => {
  const text = `clock.setTimeout(f)\nif (a instanceof Date) b.performance = a.Date\nlet c: Date\nthis.#crypto.x()`

  clean(t, ambient([sample('packages/core/src/kernel/actor/a.ts', text)]))
})

test('a second user of cbor-x is reported, and ws outside its transport', (t) => {
  const library = `import { encode } from 'cbor-x/index-no-eval'`

  for (const user of ['cbor.ts', 'codec.test.ts'])
    clean(t, wrapped([sample(`packages/core/src/codec/${user}`, library)]))
  clean(t, wrapped([sample('packages/transport-ws/src/a.ts', `import { WebSocket } from 'ws'`)]))
  t.is(wrapped([sample('packages/core/src/codec/forms.ts', library)]).length, 1)
  t.is(wrapped([sample('packages/core/src/a.ts', `import { WebSocket } from 'ws'`)]).length, 1)
})

test('rxjs outside the entry rx of core is reported, and an import of that entry within core', (t) => {
  const rxjs = `import { Observable } from 'rxjs'`
  const operators = `import type { map } from 'rxjs/operators'`

  clean(
    t,
    wrapped([
      sample('packages/core/src/rx/a.ts', `${rxjs}\nimport '../index.ts'`),
      sample('packages/core/src/rx.ts', `export { a } from './rx/a.ts'`),
      sample('packages/transport-memory/src/a.test.ts', rxjs),
      sample('examples/a.ts', rxjs),
    ]),
  )
  for (const path of ['packages/core/src/system/a.ts', 'packages/core/src/rxjs.ts', 'packages/strategies/src/a.ts']) {
    t.is(wrapped([sample(path, rxjs)]).length, 1, path)
    t.is(wrapped([sample(path, operators)]).length, 1, path)
  }
  t.is(wrapped([sample('packages/core/src/index.ts', `export { a } from './rx.ts'`)]).length, 1)
  t.is(wrapped([sample('packages/core/src/system/a.ts', `import { a } from '../rx/a.ts'`)]).length, 1)
})

test('a module of Node outside the entries of core for Node is reported, and an import of these entries within core', (t) => {
  const files = `import { open } from 'node:fs/promises'`

  clean(
    t,
    wrapped([
      sample('packages/core/src/host/node-disk.ts', files),
      sample('packages/core/src/node-disk.ts', `export { nodeDisk } from './host/node-disk.ts'`),
      sample('packages/core/src/host/node-disk.test.ts', `${files}\nimport { nodeDisk } from './node-disk.ts'`),
    ]),
  )
  clean(t, wrapped([sample('packages/core/src/cluster/node/dns.ts', `import { lookup } from 'node:dns'`)]))
  clean(t, wrapped([sample('packages/core/src/cluster/node/a.ts', `import { b } from '../../host/node-disk.ts'`)]))
  t.is(wrapped([sample('packages/core/src/index.ts', `export { dnsSeeds } from './cluster/node/dns.ts'`)]).length, 1)
  t.is(wrapped([sample('packages/core/src/host/host.ts', files)]).length, 1)
  t.is(wrapped([sample('packages/core/src/index.ts', `export { nodeDisk } from './node-disk.ts'`)]).length, 1)
  t.is(wrapped([sample('packages/core/src/host/host.ts', `import { nodeDisk } from './node-disk.ts'`)]).length, 1)
})

const [ignore, expected] = ['ignore', 'expect-error'].map((word) => `// @ts-${word}\na = 1`)
test('comments and casts that switch off the type checker are reported', (t) => {
  t.is(escapes([sample('examples/a.ts', 'const a = b as any')]).length, 1)
  t.is(escapes([sample('examples/a.ts', ignore!)]).length, 1)
  t.is(escapes([sample('examples/a.ts', expected!)]).length, 1)
  clean(t, escapes([sample('packages/core/src/a.test.ts', expected!), sample('a.ts', 'let as, any')]))
})

test('imports without .ts, and test.only, are reported', (t) => {
  t.is(extensions([sample('examples/a.ts', `import './b'`)]).length, 1)
  t.is(extensions([sample('examples/a.ts', `import './b.js'`)]).length, 1)
  t.is(exclusive([sample('examples/a.test.ts', `test.serial.only('x', f)`)]).length, 1)
})

interface Manifest {
  readonly version: string
  readonly private?: boolean
  readonly exports?: Readonly<Record<string, Readonly<Record<string, string>>>>
  readonly dependencies: Readonly<Record<string, string>>
  readonly optionalDependencies?: Readonly<Record<string, string>>
  readonly peerDependencies?: Readonly<Record<string, string>>
  readonly peerDependenciesMeta?: Readonly<Record<string, { readonly optional: boolean }>>
}

function manifestOf(folder: string): Manifest {
  return JSON.parse(readFileSync(join(root, folder, 'package.json'), 'utf8')) as Manifest
}

function clean(t: ExecutionContext, problems: readonly string[]): void {
  if (problems.length > 0) t.fail(`\n${problems.join('\n')}`)
  else t.pass()
}

function sample(path: string, text: string): Source {
  return scan(path, text)
}

function readSources(folder: string): Source[] {
  const found: Source[] = []
  for (const entry of readdirSync(join(root, folder), { withFileTypes: true })) {
    // Files of other tests that run right now: gone before they are read.
    if (entry.name.startsWith('.')) continue
    const path = `${folder}/${entry.name}`
    if (entry.isDirectory() && !['node_modules', 'dist'].includes(entry.name)) found.push(...readSources(path))
    else if (entry.isFile() && entry.name.endsWith('.ts'))
      found.push(scan(path, readFileSync(join(root, path), 'utf8')))
  }
  return found
}
