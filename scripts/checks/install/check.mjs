// `npm run check:install`: installs the package `troupe` as users do, from the tarball of `npm pack`, from a git URL and,
// with pnpm, from the branch that `npm run pack:branch` writes. Each installation runs a program of the manual.
// That of the tarball also gets the checks of package-contents.mjs, and runs the tests of the templates that have a React page.
//
// With `-- --tarball`, it only checks the tarball's contents, its types, its command, and the programs of the README and the manual.
import { spawnSync } from 'node:child_process'
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { buildSync } from 'esbuild'
import { commitPackage, packRoot } from '../../build/built-branch.mjs'
import { checkImage } from './image.mjs'
import { checkContents } from './package-contents.mjs'

const root = resolve(import.meta.dirname, '../../..')
const manifest = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'))
const folder = mkdtempSync(join(tmpdir(), 'troupe-install-'))
process.on('exit', () => rmSync(folder, { recursive: true, force: true, maxRetries: 5 }))

const programsOf = (page) => readFileSync(join(root, page), 'utf8').match(/(?<=^```ts\n).*?(?=^```$)/gms)
const programs = [...['README.md', 'docs/getting-started.md'].flatMap(programsOf), programsOf('docs/workflows.md')[0]]
/** The README's entity, which needs the most of an installation: its disk loads a native dependency. */
const onDisk = programs.findIndex((program) => program.includes('nodeDisk('))
/** The executable behind `npx troupe`. Starting npx takes longer than most commands. */
const TROUPE = join('node_modules', '.bin', 'troupe')
/** Entry points that load without any optional peer. The adapters for Socket.IO and LangGraph, and the hooks for React, import theirs. */
const entries = Object.keys(manifest.exports)
  .filter((entry) => !['./socket.io', './react', './langgraph'].includes(entry))
  .map((entry) => `${manifest.name}${entry.slice(1)}`)

const tarball = timed('npm pack', () => packRoot(folder))
console.log(`the tarball has ${megabytes(statSync(tarball).size)}`)

const fromTarball = project('from a tarball')
timed('npm install TARBALL', () => run('npm install', `npm install --no-audit --no-fund "${tarball}"`, fromTarball))
await timed('the contents of the package', () => checkContents(fromTarball, entries))
timed('types', () => checkTypes(fromTarball))
for (const number of programs.keys()) checkProgram(fromTarball, number)
checkBundle(fromTarball)
run('npx troupe --help', 'npx troupe --help', fromTarball)
if (process.argv.includes('--tarball')) process.exit(0)

checkCommand(fromTarball)
timed('examples of the package', () => checkExamples(fromTarball))
checkWebTemplates(fromTarball)
const leftOut = await timed('the image of the project, without Docker', () =>
  checkImage(join(fromTarball, 'shop'), join(folder, 'root')),
)
if (leftOut !== null) console.log(`  skipped: ${leftOut}`)

const clone = join(folder, 'clone')
run('git clone', `git clone --quiet "${root}" "${clone}"`, folder)
const url = `git+${pathToFileURL(clone)}`
const fromGit = project('from git')
timed('npm install GIT-URL', () => run('npm install', `npm install --no-audit --no-fund "${url}"`, fromGit))
checkProgram(fromGit, onDisk)
checkDeclarations(fromGit)
run('npx troupe --help', 'npx troupe --help', fromGit)

const fromBranch = project('from the branch')
commitPackage(tarball, clone, 'built', 'HEAD')
// The setting of docs/stability.md.
const allowBuilds = 'allowBuilds: { cbor-extract: false, lmdb: false, msgpackr-extract: false }\n'
writeFileSync(join(fromBranch, 'pnpm-workspace.yaml'), allowBuilds)
const pnpm = `npx -y -p ${manifest.packageManager} -- pnpm`
timed('pnpm add GIT-URL#built', () => run('pnpm add', `${pnpm} add "${url}#built"`, fromBranch))
checkProgram(fromBranch, onDisk)
checkDeclarations(fromBranch)
timed('the adapter for Socket.IO', () => checkSocketIo(fromTarball))

/** An empty project, in a folder with spaces in its name. */
function project(name) {
  const home = join(folder, name)
  mkdirSync(home)
  writeFileSync(join(home, 'package.json'), '{ "private": true, "type": "module" }\n')
  return home
}

function outputOf(program) {
  return [...program.matchAll(/\/\/ → (.*)$/gm)].map(([, text]) => `${text}\n`).join('')
}

/** Runs one of the programs that {@link checkTypes} has compiled. */
function checkProgram(home, number) {
  cpSync(join(fromTarball, 'out', `program-${number}.js`), join(home, 'program.js'))
  rmSync(join(home, 'data'), { recursive: true, force: true })
  const output = run('a program of the manual', 'node program.js', home)
  if (output !== outputOf(programs[number])) fail('a program of the manual', `${programs[number]}printed\n${output}`)
}

function checkSocketIo(home) {
  run('npm install socket.io-adapter', 'npm install --no-audit --no-fund socket.io-adapter@2', home)
  writeFileSync(join(home, 'adapter.js'), "import { createAdapter } from 'troupe/socket.io'\n")
  run('import of troupe/socket.io', 'node adapter.js', home)
}

/** Checks all declarations and all programs, once for each way to resolve modules. */
function checkTypes(home) {
  // The declarations have exactly the values of the code.
  const values = requireEntries(home).map((names, i) => {
    const fields = names.map((name) => `${name}: true`)
    return `export const values${i}: Record<keyof typeof import('${entries[i]}'), true> = { ${fields} }`
  })
  // A library has to name the inferred types of its exports, and an application adds fields to `Caller`.
  const types = `
    ${values.join('\n')}
    import { actor, createSystem, protocol } from 'troupe'
    import { keyspace } from 'troupe/data'
    declare module 'troupe' { interface Caller { readonly room?: string } }
    export const Rooms = protocol<{ mine(): string | undefined }>('rooms')
    export const rooms = actor(Rooms, (ctx) => ({ mine: () => ctx.caller?.room }))
    export const system = await createSystem({ name: 'a' })
    export const ref = system.spawn(rooms)
    export const rows = keyspace(system, 'rows')`
  const files = { 'types.ts': types, ...Object.fromEntries(programs.map((text, i) => [`program-${i}.ts`, text])) }
  compile(home, files, { module: 'nodenext', outDir: 'out', declaration: true })
  compile(home, files, { module: 'node16', noEmit: true })
  compile(home, files, { module: 'esnext', moduleResolution: 'bundler', noEmit: true })
}

/** Checks only that an installation has the declarations. {@link checkTypes} checks their content. */
function checkDeclarations(home) {
  compile(home, { 'program.ts': programs[onDisk] }, { module: 'nodenext', noEmit: true, skipLibCheck: true })
}

/** Writes files, and compiles them with this checkout's tsc and the options of a user's project. */
function compile(home, files, options) {
  for (const [name, text] of Object.entries(files)) writeFileSync(join(home, name), text)
  const compilerOptions = {
    target: 'es2023',
    strict: true,
    skipDefaultLibCheck: true,
    types: ['node'],
    typeRoots: [join(root, 'node_modules', '@types')],
    ...options,
  }
  writeFileSync(join(home, 'tsconfig.json'), JSON.stringify({ compilerOptions, files: Object.keys(files) }))
  const tsc = join(root, 'node_modules', 'typescript', 'bin', 'tsc')
  run(`tsc with ${JSON.stringify(options)}`, `node "${tsc}" -p .`, home)
}

/** Loads each entry point with `require`. @returns the names of the values that each one exports */
function requireEntries(home) {
  const names = entries.map((entry) => `Object.keys(require('${entry}'))`)
  writeFileSync(join(home, 'require.cjs'), `console.log(JSON.stringify([${names}]))`)
  return JSON.parse(run('require of each entry', 'node require.cjs', home))
}

/** The bundle runs outside the project, so it cannot read a file of the package. */
function checkBundle(home) {
  const contents = `
    import { createSystem } from 'troupe'
    import { serveConsole } from 'troupe/console'
    createSystem({ name: 'a' }).then(async (system) => {
      const { url } = await serveConsole(system)
      for (const path of ['', 'main.js', 'lit-html.js', 'statusz', 'explain?code=ASK_UNKNOWN'])
        if (!(await fetch(url + '/' + path)).ok) throw new Error('GET /' + path)
      await system.stop()
    })`
  buildSync({
    stdin: { contents, resolveDir: home },
    bundle: true,
    platform: 'node',
    outfile: join(folder, 'server.cjs'),
  })
  run('a bundled server with its dashboard', 'node server.cjs', folder)
}

function checkCommand(home) {
  const output = run(
    'npx troupe demo',
    `${TROUPE} demo --in-process --generate-mib 1 --folder node_modules/troupe/docs`,
    home,
  )
  const last = output.trimEnd().split('\n').at(-1)
  if (!/killed 1, healed \d+ copies, verified (\d+) of \1, lost 0$/.test(last)) fail('npx troupe demo', output)
  console.log(`npx troupe demo: ${last}`)
  run('an unknown command', `${TROUPE} perform`, home, 2)
  run('npx troupe doctor, which loads the engines', `${TROUPE} doctor --database nowhere`, home, 2)
  timed('npx troupe create, and the tests of the project', () => {
    run('npx troupe create', `${TROUPE} create shop --template cluster --yes`, home)
    keepOneSeed(join(home, 'shop', 'test', 'simulation.test.ts'))
    run('the tests of the project', 'npm test', join(home, 'shop'))
  })
  run('the types of the project', 'npm run check', join(home, 'shop'))
  run('npx troupe sim', `${TROUPE} sim test/scenario.ts --seeds 1`, join(home, 'shop'))
}

/** Follows examples/README.md, with this checkout's tsx. One of the two programs starts a process. */
function checkExamples(home) {
  cpSync(join(home, 'node_modules', manifest.name, 'examples'), join(home, 'examples'), { recursive: true })
  const tsx = fileURLToPath(import.meta.resolve('tsx/cli'))
  for (const [name, expected] of [
    ['hello', 'the count is 42'],
    ['web-socket-pair', 'from another process'],
  ]) {
    const output = run(`the example ${name}`, `node "${tsx}" examples/${name}.ts`, home)
    if (!output.includes(expected)) fail(`the example ${name}`, output)
  }
}

/** The tests of packages/cli run all seeds of each template. */
function keepOneSeed(file) {
  writeFileSync(file, readFileSync(file, 'utf8').replace(/\bseeds: \d+/, 'seeds: 1'))
}

/** Runs the tests of each template that bundles a React page. The first, `agent`, has the dependencies of all, so one installation serves. */
function checkWebTemplates(home) {
  const templates = join(root, 'packages', 'cli', 'templates')
  let installed = null
  for (const name of readdirSync(templates).filter((name) => existsSync(join(templates, name, 'page', 'main.tsx')))) {
    const create = `create ${name} --template ${name}${installed === null ? '' : ' --no-install'}`
    timed(create, () => run(create, `${TROUPE} ${create}`, home))
    const modules = join(home, name, 'node_modules')
    if (installed !== null) renameSync(installed, modules)
    installed = modules
    // In the chat, two browsers talk through three processes while the room's node is killed.
    const inCluster = name === 'chat' ? ['node --import=tsx --test test/cluster.test.ts'] : []
    for (const command of ['npm run check', 'npm test', ...inCluster]) {
      const output = timed(`${name}: ${command}`, () => run(`${name}: ${command}`, command, join(home, name)))
      if (output.includes('no browser found')) console.log('  skipped: the tests in a browser, as there is no Chromium')
    }
  }
}

/** @returns the command's output. Ends this check unless the status is the expected one */
function run(what, command, cwd, expected = 0) {
  // NODE_OPTIONS may carry a source condition or a loader; npm passes its own settings on to the npm that it runs.
  const env = Object.entries(process.env).filter(([name]) => name !== 'NODE_OPTIONS' && !/^npm_/i.test(name))
  const result = spawnSync(command, { cwd, shell: true, encoding: 'utf8', env: Object.fromEntries(env) })
  if (result.status !== expected) fail(what, `${result.stdout}${result.stderr}\nstatus ${result.status}: ${command}`)
  return result.stdout
}

function timed(what, action) {
  const startedMs = Date.now()
  const say = (result) => {
    console.log(`${what}: ${((Date.now() - startedMs) / 1000).toFixed(1)} s`)
    return result
  }
  const result = action()
  return result instanceof Promise ? result.then(say) : say(result)
}

function megabytes(bytes) {
  return `${(bytes / 1e6).toFixed(1)} MB`
}

function fail(what, output) {
  console.error(`${output}\n${what}: failed`)
  process.exit(1)
}
