// [slow]
import { execFile, execFileSync, spawn } from 'node:child_process'
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join, relative, resolve } from 'node:path'
import { createInterface } from 'node:readline'
import { promisify } from 'node:util'
import { freePort } from '@troupe/test-tools/free-port'
import { nodeOptions } from '@troupe/test-tools/node-options'
import { codeOf, projectOf, QUOTING_PAGES, SENTRY_GUIDE, TEACHING_PAGES } from '@troupe/test-tools/page-code'
import { printed } from '@troupe/test-tools/printed'
import { isSlow, slowTest } from '@troupe/test-tools/slow-suite'
import test, { type ExecutionContext } from 'ava'
import { explain } from '../../packages/console/src/manual.ts'
import { checkMembershipOptions } from '../../packages/core/src/cluster/membership/options.ts'
import { checkSystemOptions } from '../../packages/core/src/system-options.ts'
import { examplePages, exampleTables } from './example-pages.mjs'
import { anchorOf, contents, entryPoints } from './manual.mjs'

const root = resolve(import.meta.dirname, '../..')
const folders = ['packages', 'examples'].flatMap((parent) => foldersIn(join(root, parent)))
const pages = ['.', 'docs', 'docs/concepts', 'docs/guides', 'docs/operate', 'examples', '.changeset', 'bench', 'sim']
  .map((folder) => join(root, folder))
  .concat(folders)
  .flatMap((folder) => readdirSync(folder).map((name) => join(folder, name)))
  .filter((file) => file.endsWith('.md'))

test('every link of a page leads to a file, and to a heading if it names one', (t) => {
  t.true(pages.length > 20)
  const broken = pages.flatMap((page) =>
    linksOf(page)
      .filter((link) => !leadsSomewhere(page, link))
      .map((link) => `${relative(root, page)}: ${link}`),
  )
  t.deepEqual(broken, [])
})

const manual = join(root, 'docs')
const manualPages = pages.filter((page) => page.startsWith(manual))

test('the manual links no file outside of docs/, which the site and the package lack', (t) => {
  const outside = [...manualPages, join(root, 'README.md'), join(root, 'CHANGELOG.md')].flatMap((page) =>
    linksOf(page)
      .filter((link) => !link.startsWith('#') && link !== 'CHANGELOG.md')
      .filter((link) => !join(dirname(page), link).startsWith(manual))
      .map((link) => `${relative(root, page)}: ${link}`),
  )
  t.deepEqual(outside, [], 'Name such a file as code, without a link.')
})

test('docs/README.md lists each page of the manual once', (t) => {
  const listed = contents().flatMap((section) => section.pages.map(({ path }) => join(manual, path)))
  t.deepEqual([join(manual, 'README.md'), ...listed].sort(), manualPages.toSorted())
})

test('docs/reference.md lists each public entry point once, which gives it a page in the API reference', (t) => {
  const { exports } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'))
  const names = Object.keys(exports).map((entry) => `troupe${entry.slice(1)}`)
  const listed = entryPoints().flatMap(({ entries }) => entries.map(({ name }) => name))
  t.deepEqual(listed.sort(), names.sort())
})

test('the page of each example has a summary, a command and a link into the manual', (t) => {
  const examples = examplePages()
  t.true(examples.length > 20)
  for (const { name, summary, text } of examples) {
    t.regex(summary, /\w.+\.$/, name)
    t.true(text.includes(`npm run example -- ${name}`), name)
    t.regex(text, /\]\(\.\.\/[\w/-]+\.md/, name)
  }
})

test('examples/README.md lists each example with its summary', (t) => {
  const index = readFileSync(join(root, 'examples', 'README.md'), 'utf8')
  t.is(index.slice(index.indexOf('## Applications')), exampleTables())
})

test('the examples import Troupe as users do', (t) => {
  const files = readdirSync(join(root, 'examples'))
    .filter((name) => !name.startsWith('.') && name !== 'node_modules')
    .map((name) => join(root, 'examples', name))
    .flatMap((path) =>
      statSync(path).isDirectory()
        ? readdirSync(path, { recursive: true, encoding: 'utf8' }).map((file) => join(path, file))
        : [path],
    )
    .filter((file) => /(?<!\.test|\.browser|page.behaviour)\.tsx?$/.test(file))
  t.true(files.length > 50)
  t.deepEqual(
    files.filter((file) => readFileSync(file, 'utf8').includes("from '@troupe/")),
    [],
    'Import from troupe, because the package ships these files.',
  )
})

function git(...args: string[]): string {
  return execFileSync('git', args, { cwd: root, encoding: 'utf8', maxBuffer: 2 ** 28 })
}

const historyTest = existsSync(join(root, '.git')) ? test : test.skip

test('troupe explain has a text for each code, whose links lead into the manual', (t) => {
  const errors = join(manual, 'errors.md')
  const texts = proseOf(errors)
    .match(/(?<=^### `)\w+/gm)!
    .map((code) => explain(code).text)
  const links = texts.join('\n').match(/(?<=\]\()[\w./#-]+(?=\))/g)!

  t.false(texts.includes(null))
  t.true(links.some((link) => link.startsWith('operate/')))
  t.deepEqual(
    links.filter((link) => !leadsSomewhere(errors, link)),
    [],
  )
})

test('Troubleshooting has an entry and a row for each kind of fault, and for no other', (t) => {
  const source = readFileSync(join(root, 'packages', 'console', 'src', 'health', 'fault.ts'), 'utf8')
  const kinds = /type FaultKind =(.+?)\n\n/s.exec(source)![1]!.match(/[a-z][a-z-]+/g)!
  const page = proseOf(join(manual, 'operate', 'troubleshooting.md'))

  t.true(kinds.length > 10)
  t.deepEqual(page.match(/(?<=^### `)[a-z-]+(?=`\n\n\*\*(?:Critical|Warning|Notice)\.)/gm)!.sort(), kinds.sort())
  t.deepEqual(page.match(/(?<=\| \[`)[a-z-]+(?=`\]\(#)/g)!.sort(), kinds.sort())
})

historyTest('only the table of formats names commits', (t) => {
  const commits = new Set(git('rev-list', 'HEAD').match(/^.{7}/gm))
  const lines = git('grep', '-InE', '[0-9a-f]{7}', '--', '.', ':!*lock*').split('\n')
  const naming = lines
    .filter((line) => !/^docs\/formats\.md:\d+:\|.* \| [0-9a-f]+ \|$/.test(line))
    .filter((line) => {
      // A string without spaces is a value of a program.
      const words = line.replace(/'[\w=+-]+'/g, '').match(/\b(?=\d*[a-f])[0-9a-f]{7,40}\b/g) ?? []
      return words.some((word) => commits.has(word.slice(0, 7)))
    })
  t.deepEqual(naming, [], 'Name the release, such as 0.1.0 or preview 2.')
})

test('the changelog starts with the version of the packages, or with the next one above it', (t) => {
  const { version } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'))
  const versions = readFileSync(join(root, 'CHANGELOG.md'), 'utf8').match(/(?<=^## )\S+/gm)!
  const isPending = readdirSync(join(root, '.changeset')).some((name) => name.endsWith('.md'))
  t.true(versions.slice(0, isPending ? 2 : 1).includes(version))
})

test('each cell of the table of speed in README.md has one figure, from the section that its row links', (t) => {
  const sections = readFileSync(join(manual, 'performance.md'), 'utf8').split(/^## /m)
  const table = /^## Speed$.*?^\| ---.*?\n(.+?)\n\n/ms.exec(readFileSync(join(root, 'README.md'), 'utf8'))![1]!

  for (const row of table.split('\n')) {
    const [, work, , ...cells] = row.split('|').map((cell) => cell.trim())
    const section = sections.find((text) => work!.endsWith(`performance.md#${anchorOf(text.split('\n')[0]!)})`))
    const figures: string[] = section?.match(/\d+(?:[.,]\d+)*/g) ?? []
    t.deepEqual(
      cells.filter((cell) => cell !== '' && !figures.includes(cell)),
      [],
      work,
    )
  }
})

for (const [page, project] of QUOTING_PAGES) {
  test(`the code of ${page} is that of ${project}`, (t) => {
    const guide = readFileSync(join(root, page), 'utf8')
    const blocks = [...guide.matchAll(/^```(?:tsx?|js)\n\/\/ (\S+)\n(.*?)^```$/gms)]
    const unindented = (code: string): string => code.replace(/^ +/gm, '')

    t.is(blocks.length, guide.match(/^```[tj]s/gm)!.length)
    for (const [, file, code] of blocks) {
      const source = unindented(readFileSync(join(root, project, file!), 'utf8'))
      for (const part of unindented(code!).split('// ...\n')) t.true(source.includes(part), `${file} lacks\n${part}`)
    }
  })
}

function foldersIn(parent: string): string[] {
  return readdirSync(parent)
    .filter((name) => !name.startsWith('.') && name !== 'node_modules')
    .map((name) => join(parent, name))
    .filter((path) => statSync(path).isDirectory())
}

/** @returns the links of a page, except web addresses */
function linksOf(page: string): string[] {
  const text = proseOf(page).replace(/`[^`\n]*`/g, '')
  return [...text.matchAll(/\]\(([^)\s]+)\)/g)].map((match) => match[1]!).filter((link) => !/^\w+:/.test(link))
}

function leadsSomewhere(page: string, link: string): boolean {
  const [path = '', heading] = link.split('#')
  const file = path === '' ? page : join(dirname(page), path)
  if (!existsSync(file)) return false
  return heading === undefined || !file.endsWith('.md') || headingsOf(file).includes(heading)
}

/** @returns the anchors of the page's headings */
function headingsOf(page: string): string[] {
  return [...proseOf(page).matchAll(/^#+ (.+)$/gm)].map(([, heading]) => anchorOf(heading!))
}

/** @returns the text of a page, without its code blocks */
function proseOf(page: string): string {
  return readFileSync(page, 'utf8').replace(/^```[\s\S]*?^```/gm, '')
}

test('every error code has a heading in docs/errors.md, and every such heading has an error', (t) => {
  const codes = librarySources()
    .flatMap(
      (text) =>
        text.match(
          /^\s*(?:override )?readonly code(?:: [^=\n]+)? = '([A-Z_]+)'|^\s*readonly code: '[A-Z_]+'(?: \| '[A-Z_]+')*/gm,
        ) ?? [],
    )
    .flatMap((declaration) => [...declaration.matchAll(/'([A-Z_]+)'/g)].map((match) => match[1]!))
  const headings = readFileSync(join(root, 'docs', 'errors.md'), 'utf8').matchAll(/^#+ `?([A-Z][A-Z_]+)`?\s*$/gm)

  t.true(codes.length > 0)
  t.deepEqual([...headings].map((match) => match[1]!).sort(), [...new Set(codes)].sort())
})

test('every error class has a brand, by which instanceof knows errors of other copies of Troupe', (t) => {
  const classes = librarySources().flatMap((text) => [...text.matchAll(/class (\w+) extends TroupeError \{\n(.*)\n/g)])

  t.true(classes.length > 50)
  for (const [, name, line] of classes)
    t.is(line, `  static override readonly brand: symbol = Symbol.for('troupe.${name}')`)
})

/** Omits the file system, which has errors of its own. */
function librarySources(): string[] {
  return readdirSync(join(root, 'packages'))
    .filter((name) => name !== 'files' && name !== 'test-tools')
    .flatMap((name) => sources(join(root, 'packages', name, 'src')))
}

function sources(folder: string): string[] {
  return readdirSync(folder, { recursive: true, encoding: 'utf8' })
    .filter((file) => !file.includes('node_modules') && file.endsWith('.ts') && !file.endsWith('.test.ts'))
    .map((file) => readFileSync(join(folder, file), 'utf8'))
}

const [systemPart = '', membershipPart = ''] = readFileSync(join(root, 'docs', 'reference.md'), 'utf8')
  .split('\n## Terms')[0]!
  .split('\n### Options of `membership`')

const tables = [
  {
    name: 'createSystem',
    part: systemPart,
    file: 'system-options.ts',
    types: ['CreateSystemOptions'],
    defaults: checkSystemOptions({ name: 'a' }),
  },
  {
    name: 'membership',
    part: membershipPart,
    file: 'cluster/membership/options.ts',
    types: ['MembershipOptions', 'TableMembershipOptions'],
    defaults: checkMembershipOptions(true),
  },
]
for (const { name, part, file, types, defaults } of tables) {
  test(`docs/reference.md lists every option of ${name}, with its default`, (t) => {
    const source = readFileSync(join(root, 'packages', 'core', 'src', file), 'utf8')
    const declared = types.map((type) => source.slice(source.indexOf(`export interface ${type} `)).split('\n}\n')[0])
    const options = [...declared.join('\n').matchAll(/^ {2}readonly (\w+)\??:/gm)].map((match) => match[1]!)
    const rows = [...part.matchAll(/^\| `(\w+)` \| .+? \| (.+?) \| .+ \|$/gm)].map(([, option, cell]) => [
      option!,
      cell!,
    ])

    t.true(options.length > 10)
    t.deepEqual(rows.map(([option]) => option).sort(), options.sort())
    for (const [option, cell] of rows) {
      const value: unknown = Reflect.get(defaults, option!)
      // Only sizes and times are compared. The table describes other defaults in words.
      if (typeof value === 'number' && /^\d/.test(cell!)) t.is(numberOf(cell!), value, option)
    }
  })
}

/** Parses `5,000` and `1 MiB`. */
function numberOf(cell: string): number {
  return Number.parseFloat(cell.replaceAll(',', '')) * (cell.endsWith(' MiB') ? 1024 * 1024 : 1)
}

slowTest('npm run docs:api prints no warning [real time] [release]', async (t) => {
  t.timeout(300_000)
  const typedoc = join(root, 'docs', 'api', 'node_modules', 'typedoc', 'bin', 'typedoc')
  const args = [typedoc, '--options', join(root, 'docs', 'api'), '--emit', 'none', '--treatWarningsAsErrors']
  await t.notThrowsAsync(promisify(execFile)(process.execPath, args, { cwd: root }))
})

/** Pages whose code blocks are programs that run as they are. */
const programPages = [
  'README.md',
  'docs/getting-started.md',
  'docs/actors.md',
  'docs/testing.md',
  'docs/clients.md',
  'docs/operate/backup.md',
  'docs/operate/monitor.md',
  'docs/operate/settings.md',
  'docs/cluster.md',
  'docs/caching.md',
  'docs/balancing.md',
  'docs/keyspaces.md',
  'docs/entities.md',
  'docs/workflows.md',
  'docs/queues.md',
  'docs/http.md',
  'docs/engines.md',
  'docs/files.md',
  'docs/building-blocks.md',
  'docs/raft.md',
  'docs/operate/groups.md',
  'docs/overload.md',
  'packages/core/README.md',
  'packages/transport-memory/README.md',
  'packages/transport-ws/README.md',
  'packages/strategies/README.md',
].map((path) => {
  const text = readFileSync(join(root, path), 'utf8')
  const blocks = [...text.matchAll(/^```(\w*)\n(.*?)^```$/gms)]
    .map(([, language, code]) => ({ language: language!, code: code! }))
    // These are commands, output and settings. A `typescript` block is a fragment, or a long-running program with its own test.
    .filter(({ language }) => !['sh', 'sql', 'text', 'yaml', 'typescript'].includes(language))
  return { path, blocks }
})
const programs = programPages.flatMap(({ path, blocks }) =>
  blocks.map(({ code }, i) => ({
    title: `code block ${i + 1} of ${path}`,
    code,
    // A simulation takes a second, so only the slow suite runs it.
    isLong: /\b(explore|simulate)\(/.test(code),
  })),
)

for (const { path, blocks } of programPages) {
  test(`every code block of ${path} is a program, and there is at least one`, (t) => {
    t.true(blocks.length >= 1)
    t.deepEqual([...new Set(blocks.map(({ language }) => language))], ['ts'])
  })
}

for (const [i, { title, code: whole, isLong }] of programs.entries()) {
  const code = isSlow ? whole : hurried(whole)
  const declare = isLong ? slowTest : test
  declare(`${title} prints what it says it prints [real time]`, async (t: ExecutionContext) => {
    // Below examples/, where the packages resolve as they do for a user.
    const file = join(root, 'examples', `.readme-${process.pid}-${i + 1}.ts`)
    const promised = [...code.matchAll(/\/\/ → (.*)$/gm)].map(([, text]) => text)
    t.teardown(() => rmSync(file, { force: true }))
    writeFileSync(file, withDataIn(dataFolder(t), code))

    const text = await printed(file)

    t.true(promised.length > 0)
    t.deepEqual(text.trimEnd().split('\n'), promised)
  })
}

test('the entity of README.md continues from its disk in a second run [real time]', async (t) => {
  const program = programs.find(({ title, code }) => title.endsWith(' README.md') && code.includes('nodeDisk('))!
  const code = withDataIn(dataFolder(t), program.code)
  for (const run of [1, 2]) {
    const file = join(root, 'examples', `.readme-${process.pid}-run-${run}.ts`)
    t.teardown(() => rmSync(file, { force: true }))
    writeFileSync(file, code)
    t.is(await printed(file), `${run}\n`)
  }
})

function dataFolder(t: ExecutionContext): string {
  const folder = mkdtempSync(join(tmpdir(), 'troupe-docs-'))
  t.teardown(() => rmSync(folder, { recursive: true, force: true, maxRetries: 5 }))
  return folder
}

/** Keeps the folder `data` of a program out of the repository. */
function withDataIn(folder: string, code: string): string {
  return code.replace(/(?<=nodeDisk\(['`])(?=data\b)/g, `${folder.replaceAll('\\', '/')}/`)
}

/**
 * Saves the program of a page that is started several times.
 *
 * @returns a function that starts the program on a port
 */
function startsOf(t: ExecutionContext, page: string, edited: (code: string) => string) {
  const file = join(root, 'examples', `.readme-${process.pid}-${page.replaceAll(/\W/g, '-')}.ts`)
  writeFileSync(file, edited(/^```typescript\n(.*?)^```$/ms.exec(readFileSync(join(root, page), 'utf8'))![1]!))
  t.teardown(() => rmSync(file, { force: true }))
  return (port: number) => {
    const node = spawn(process.execPath, [...nodeOptions, file, String(port)], { stdio: ['ignore', 'pipe', 'inherit'] })
    t.teardown(() => node.kill('SIGKILL'))
    return node
  }
}

for (const place of ['in memory', 'on disks'])
  slowTest(
    `the count of docs/keyspaces.md, ${place}, stays exact while a node is killed and one is added [real time] [release]`,
    async (t) => {
      t.timeout(170_000)
      const folder = mkdtempSync(join(tmpdir(), 'troupe-count-'))
      t.teardown(() => rmSync(folder, { recursive: true, force: true }))
      const ports = await Promise.all([1, 2, 3, 4, 5].map(freePort))
      const onDisks = (code: string): string =>
        `import { nodeDisk } from 'troupe/node-disk'\n${code}`.replace(
          "'counts', { inMemory: true }",
          `'counts', { disk: nodeDisk(\`${folder}/\${port}\`) }`,
        )
      const start = startsOf(t, 'docs/keyspaces.md', (code) =>
        (place === 'in memory' ? code : onDisks(code))
          .replace('7001, 7002, 7003, 7004', ports.slice(0, 4).join(', '))
          .replace('1_000', '50')
          // The first nodes must stay, because the fifth may start after they have finished, and has no quorum alone.
          .replace('await system.stop()', ''),
      )
      const counts: number[] = []
      const count = async (port: number, isKilled = false): Promise<void> => {
        const node = start(port)
        let own = 0
        for await (const line of createInterface(node.stdout!)) {
          counts.push(Number(line))
          if (++own === 50) break
          if (isKilled && own === 10) node.kill('SIGKILL')
        }
        t.true(own === 50 || isKilled)
      }
      const first = ports.slice(0, 4).map((port, i) => count(port, i === 2))
      await first[2]
      await Promise.all([...first, count(ports[4]!)])
      t.is(new Set(counts).size, counts.length)
      // The killed process may not have printed its last one.
      t.true(Math.max(...counts) - counts.length <= 1)
    },
  )

/** Starts the search for a fault at a seed that fails and shrinks quickly. That takes one second instead of five. */
function hurried(code: string): string {
  return code.replace('seeds: 200', 'seeds: 200, from: 133')
}

slowTest('the code of these pages and of the guides passes the type checker [real time]', async (t) => {
  const files = new Map(programs.map(({ code }, i) => [`docs/block-${i + 1}.ts`, code]))
  const deployed = /^```typescript\n(.*?)^```$/ms.exec(readFileSync(join(manual, 'operate', 'deploy.md'), 'utf8'))
  files.set('docs/deploy.ts', deployed![1]!)
  for (const page of TEACHING_PAGES.filter((one) => one !== SENTRY_GUIDE)) {
    const code = codeOf(page)
    for (const [i, project] of [...code.programs, code.files].entries())
      for (const [name, text] of Object.entries(project)) files.set(`${page}-${i + 1}/${name}`, text)
  }
  const compilerOptions = { lib: ['esnext', 'dom', 'dom.iterable'], jsx: 'react-jsx' }
  const config = { extends: '../../tsconfig.check.json', compilerOptions, include: ['docs'], exclude: [] }
  const folder = projectOf(t, { ...Object.fromEntries(files), 'tsconfig.json': JSON.stringify(config) })

  const tsc = join(root, 'node_modules', 'typescript', 'bin', 'tsc')
  await t.notThrowsAsync(promisify(execFile)(process.execPath, [tsc, '-p', folder]))
})
