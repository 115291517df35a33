// `npm run check:tools -- [--tarball FILE] [NAME...]`: runs each row of the table of tools in docs/stability.md, with the real tool and
// the packed package. The tools are installed only for this check, in a folder that Git ignores.
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { tmpdir } from 'node:os'
import { delimiter, join, resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import { parseArgs } from 'node:util'
import { transformSync } from 'esbuild'
import { packRoot } from '../../build/built-branch.mjs'
import { COMMANDS, DISK, FRAMEWORKS, PAGE } from './programs.mjs'

const root = resolve(import.meta.dirname, '../../..')
const TOOLS = join(root, 'scripts', 'dist', 'tools')
const VERSIONS = {
  '@yarnpkg/cli-dist': '4.19.0',
  bun: '1.5.0',
  deno: '2.9.6',
  esbuild: '0.28.2',
  pnpm: '12.31.0',
  typescript: '5.7.3',
  vite: '8.4.6',
}
/** Their types meet those of the HTTP handler. */
const FRAMEWORK_PACKAGES = 'hono@5.0.9 @hono/node-server@2.2.0 fastify@5.12.10 @types/node@26.6.13'
const TIMEOUT_MS = 300_000

/** By the first cell of their row. */
const ROWS = {
  [`Bun ${minorOf('bun')}`]: checkBun,
  [`Deno ${minorOf('deno')}`]: checkDeno,
  [`pnpm ${minorOf('pnpm')}`]: checkPnpm,
  [`Yarn ${minorOf('@yarnpkg/cli-dist')}, Plug'n'Play`]: () => checkYarn('pnp'),
  [`Yarn ${minorOf('@yarnpkg/cli-dist')}, node-modules`]: () => checkYarn('node-modules'),
  [`esbuild ${minorOf('esbuild')}`]: checkEsbuild,
  [`Vite ${minorOf('vite')}`]: checkVite,
  [`TypeScript ${minorOf('typescript')}`]: checkTypeScript,
}

const read = (page) => readFileSync(join(root, page), 'utf8')
const programsOf = (page) => read(page).match(/(?<=^```ts\n).*?(?=^```$)/gms)
/** Entities, a disk, WebSockets and a workflow. Each has its output in comments. */
const PROGRAMS = [DISK, ...programsOf('docs/entities.md'), programsOf('docs/workflows.md')[0]]

const { values, positionals } = parseArgs({ options: { tarball: { type: 'string' } }, allowPositionals: true })
const isNamed = (row) => positionals.some((name) => row.toLowerCase().includes(name.toLowerCase()))
const selected = Object.keys(ROWS).filter((row) => positionals.length === 0 || isNamed(row))
assert.ok(selected.length > 0, `no row has such a name; the rows are: ${Object.keys(ROWS).join('; ')}`)

const folder = mkdtempSync(join(tmpdir(), 'troupe-tools-'))
process.on('exit', () => rmSync(folder, { recursive: true, force: true, maxRetries: 5 }))
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => process.exit(1))
const tarball = values.tarball === undefined ? packRoot(folder) : resolve(values.tarball)
let npmProject = null

mkdirSync(TOOLS, { recursive: true })
write(TOOLS, { 'package.json': JSON.stringify({ private: true, dependencies: VERSIONS }) })
run('npm install --no-audit --no-fund', TOOLS)

let hasFailed = false
for (const row of selected) {
  try {
    assert.ok(read('docs/stability.md').includes(`\n| ${row}`), 'docs/stability.md has no such row')
    console.log(`${row}: ${(await ROWS[row]()) ?? 'holds'}`)
  } catch (error) {
    hasFailed = true
    console.log(`${row}: FAILS: ${error.message}`)
  }
}
process.exit(hasFailed ? 1 : 0)

function checkBun() {
  const home = project()
  run(`bun add "${tarball}"`, home)
  runPrograms(home, 'bun program.ts')
}

function checkDeno() {
  runPrograms(installedByNpm(), 'deno run -A program.ts')
}

function checkPnpm() {
  assert.match(run(`pnpm add "${tarball}"`, project(), 1).all, /ERR_PNPM_IGNORED_BUILDS/)
  const home = project({ 'pnpm-workspace.yaml': settingIn('pnpm', /allowBuilds: .*?\}/) })
  run(`pnpm add "${tarball}"`, home)
  runOnNode(home, 'node')
}

function checkYarn(linker) {
  const registry = run('npm config get registry', TOOLS).stdout.trim()
  const home = project({ '.yarnrc.yml': `nodeLinker: ${linker}\nnpmRegistryServer: ${registry}\n`, 'yarn.lock': '' })
  run(`yarn add "troupe@file:${tarball}"`, home)
  runOnNode(home, 'yarn node')
}

/** Each bundle runs outside the project, so it finds no `lmdb`. */
function checkEsbuild() {
  const home = installedByNpm()
  const flags = `${settingIn('esbuild', /--bundle [^`]*/)} ${settingIn('esbuild', /--banner[^`]*/)}`
  for (const program of PROGRAMS) {
    const elsewhere = project()
    write(home, { 'program.ts': program })
    run(`esbuild program.ts ${flags} --outfile="${join(elsewhere, 'program.js')}"`, home)
    expectOutput(program, run('node program.js', elsewhere).stdout)
  }
}

async function checkVite() {
  const executablePath = process.env.CHROMIUM ?? '/usr/bin/chromium'
  if (!existsSync(executablePath)) return 'SKIPPED, it needs Chromium at /usr/bin/chromium or in CHROMIUM'
  const home = installedByNpm()
  write(home, { ...PAGE, 'vite.config.js': `export default { ${settingIn('Vite', /worker: .*?\}/)} }` })
  run('vite build', home)
  const vite = await import(pathToFileURL(createRequire(join(TOOLS, 'package.json')).resolve('vite')))
  const { chromium } = createRequire(join(root, 'examples', 'package.json'))('playwright-core')
  const address = { host: '127.0.0.1', port: 0 }
  const config = { root: home, logLevel: 'error', server: address, preview: address }
  const browser = await chromium.launch({ executablePath })
  try {
    for (const serve of [() => vite.preview(config), async () => (await vite.createServer(config)).listen()]) {
      const server = await serve()
      try {
        const page = await browser.newPage()
        page.on('pageerror', (error) => console.log(error))
        await page.goto(server.resolvedUrls.local[0], { timeout: TIMEOUT_MS })
        await page.waitForFunction('document.title !== ""', null, { timeout: TIMEOUT_MS })
        assert.equal(await page.title(), '5 in a DedicatedWorkerGlobalScope')
      } finally {
        await server.close()
      }
    }
  } finally {
    await browser.close()
  }
}

/** Checks the declarations of all entry points that need no optional peer, and the programs. */
function checkTypeScript() {
  const home = installedByNpm()
  run(`npm install --no-audit --no-fund ${FRAMEWORK_PACKAGES}`, home)
  const entries = Object.keys(JSON.parse(read('package.json')).exports)
    .filter((entry) => !['./socket.io', './react', './langgraph'].includes(entry))
    .map((entry, i) => `export * as entry${i} from 'troupe${entry.slice(1)}'`)
  const programs = [...PROGRAMS, ...['README.md', 'docs/getting-started.md'].flatMap(programsOf)]
  const compile = (tsc, files, skipLibCheck) => {
    const compilerOptions = { module: 'nodenext', target: 'es2022', types: ['node'], strict: true, skipLibCheck }
    write(home, { ...files, 'tsconfig.json': JSON.stringify({ compilerOptions, files: Object.keys(files) }) })
    run(`${tsc} --noEmit`, home)
  }
  const files = Object.fromEntries([entries.join('\n'), ...programs].map((text, i) => [`types-${i}.ts`, text]))
  compile('tsc', files, false)
  for (const tsc of ['tsc', `node "${join(root, 'node_modules', 'typescript', 'bin', 'tsc')}"`])
    compile(tsc, { 'frameworks.ts': FRAMEWORKS }, true)
}

function runOnNode(home, node) {
  runPrograms(home, `${node} program.js`, [...PROGRAMS, COMMANDS])
}

/** Each program gets a folder of its own, for its data. */
function runPrograms(home, command, programs = PROGRAMS) {
  for (const program of programs) {
    const place = mkdtempSync(join(home, 'program-'))
    write(place, { 'program.ts': program, 'program.js': transformSync(program, { loader: 'ts' }).code })
    const { stdout, all } = run(command, place)
    expectOutput(program, stdout)
    assert.doesNotMatch(all, /cannot load the package lmdb/)
  }
}

/** Each runtime prints arrays in its own way, so quotes, white space and trailing commas do not count. */
function expectOutput(program, output) {
  const plain = (text) => text.replace(/['"\s]|,(?=\s*[}\]])/g, '')
  const expected = [...program.matchAll(/\/\/ → (.*)$/gm)].map(([, text]) => text).join('\n')
  assert.ok(plain(output) === plain(expected), `${program}\nprinted\n${output}`)
}

/** Takes a setting from the table, so that the check uses what the manual says. */
function settingIn(tool, pattern) {
  const lines = read('docs/stability.md').split('\n')
  return pattern.exec(lines.find((line) => line.startsWith(`| ${tool} `)))[0]
}

function installedByNpm() {
  if (npmProject !== null) return npmProject
  const home = project()
  run(`npm install --no-audit --no-fund "${tarball}"`, home)
  npmProject = home
  return home
}

function project(files = {}) {
  const home = mkdtempSync(join(folder, 'project-'))
  write(home, { 'package.json': '{ "private": true, "type": "module" }\n', ...files })
  return home
}

function write(home, files) {
  for (const [name, text] of Object.entries(files)) writeFileSync(join(home, name), text)
}

/** @returns the command's `stdout`, and `all` of its output */
function run(command, cwd, expected = 0) {
  // NODE_OPTIONS may carry a source condition or a loader; npm passes its own settings on to the package managers that it runs.
  const inherited = Object.entries(process.env).filter(([name]) => name !== 'NODE_OPTIONS' && !/^npm_/i.test(name))
  const env = {
    ...Object.fromEntries(inherited),
    PATH: `${join(TOOLS, 'node_modules', '.bin')}${delimiter}${process.env.PATH}`,
    NO_COLOR: '1',
    DENO_NO_UPDATE_CHECK: '1',
    YARN_ENABLE_TELEMETRY: '0',
  }
  const { status, stdout, stderr } = spawnSync(command, {
    cwd,
    env,
    shell: true,
    encoding: 'utf8',
    timeout: TIMEOUT_MS,
  })
  assert.ok(status === expected, `${command} ended with status ${status}\n${stdout}${stderr}`)
  return { stdout, all: stdout + stderr }
}

function minorOf(name) {
  return VERSIONS[name].replace(/\.\d+$/, '')
}
