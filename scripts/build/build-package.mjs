// `npm run prepare`, which npm runs by itself before it packs this folder or installs it from git: builds the package
// `troupe` into dist/, all packages and the demonstration in one. In the copy that npm builds, only the root's
// dependencies are installed, and no link leads from one package to the next. So nothing is type-checked here.
// Imports of `@troupe/` are rewritten to `troupe/`. Those of internal entries become the private `imports` of the root.
// A test keeps its `exports`, `imports` and `dependencies` in sync with the packages.
import { spawnSync } from 'node:child_process'
import {
  chmodSync,
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { llmsTxt } from '../manual/manual.mjs'
import { embedConsole } from './embed-console.mjs'

const root = resolve(import.meta.dirname, '../..')
const compiler = join(root, 'node_modules', 'typescript', 'bin', 'tsc')
/** Folders of the repository, each with the name of its output in dist/. */
const FOLDERS = new Map(
  readdirSync(join(root, 'packages'))
    .map((name) => [join('packages', name, 'src'), name])
    // A package that was removed may have left its node_modules.
    .filter(([folder]) => existsSync(join(root, folder))),
)
/** These have no bundles, because they find their programs and pages by relative paths. They import the bundles of the others. */
const PROGRAMS = ['files', 'cli']
/** The gateway reads its page from a copy of this. */
const FOLDER_PAGE = join('packages', 'files', 'src', 'gateway', 'page')
const CONSOLE_PAGE = join('packages', 'console', 'page')
/** Projects begin as copies of these. */
const TEMPLATES = join('packages', 'cli', 'templates')

const { bin, devDependencies, exports, imports } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'))
/** The public and the internal entries, by their path below `troupe`. Only the public ones have `types`. */
const allEntries = {
  ...exports,
  ...Object.fromEntries(Object.entries(imports).map(([name, target]) => [name.replace('#', './'), target])),
}
// `npm install ../troupe` links a checkout in which nothing may be installed yet.
if (!Object.keys(devDependencies).every((name) => existsSync(join(root, 'node_modules', name))))
  await import('../bootstrap.mjs')
const { compact } = await import('./compact-code.mjs')

const dist = join(root, 'dist')
const program = join(root, bin.troupe)
// For a git dependency, npm runs this twice: when it installs the clone's dependencies, and before it packs the clone.
if (!existsSync(program) || statSync(program).mtimeMs < lastChangeMs()) await build()
writeFileSync(join(root, 'llms.txt'), llmsTxt('docs/'))

async function build() {
  const { bundlePackage } = await import('./bundle-package.mjs')
  mkdirSync(dist, { recursive: true })
  // The folder is below the root, so that tsc finds the types of Node.
  const staging = mkdtempSync(join(dist, '.staging-'))
  try {
    compile(entries(), staging)
    const modules = join(staging, 'modules')
    for (const [folder, name] of FOLDERS) place(join(staging, folder), join(modules, name), PROGRAMS.includes(name))
    embedConsole(join(modules, 'console'))

    // The program is removed first and written last, because an interrupted build must not look complete.
    rmSync(program, { force: true })
    for (const name of readdirSync(dist)) if (!name.startsWith('.')) rmSync(join(dist, name), { recursive: true })
    await bundlePackage(allEntries, modules, dist)
    cpSync(join(root, TEMPLATES), join(dist, 'templates'), { recursive: true })
    const withoutTypes = { recursive: true, filter: (file) => !/\.ts$|tsconfig\.json$/.test(file) }
    cpSync(join(root, FOLDER_PAGE), join(dist, 'files', 'gateway', 'page'), withoutTypes)
    for (const name of PROGRAMS) cpSync(join(modules, name), join(dist, name), withoutTypes)
    chmodSync(program, 0o755)
  } finally {
    rmSync(staging, { recursive: true, force: true })
  }
}

/** Folders count too: they change when a file is removed. */
function lastChangeMs() {
  const files = [...FOLDERS.keys(), CONSOLE_PAGE, TEMPLATES].flatMap((folder) => [
    folder,
    ...readdirSync(join(root, folder), { recursive: true }).map((file) => join(folder, file)),
  ])
  const others = [
    'package.json',
    'tsconfig.base.json',
    'scripts/build/build-package.mjs',
    'scripts/build/bundle-package.mjs',
    'scripts/build/compact-code.mjs',
    'scripts/build/embed-console.mjs',
    'docs/errors.md',
  ]
  return Math.max(...[...files, ...others].map((file) => statSync(join(root, file)).mtimeMs))
}

/** Files that users import or run, and programs that these start. tsc also compiles their imports. */
function entries() {
  const modules = Object.values(allEntries).flatMap((entry) => entry['@troupe/source'] ?? [])
  const programs = [
    ...['command', 'demo/main', 'demo/node-process'].map((name) => `packages/cli/src/${name}.ts`),
    'packages/cli/src/simulation/run-scenario.ts',
    'packages/cli/src/dev/standby.ts',
  ]
  return [...modules, ...programs].map((file) => join(root, file))
}

function compile(files, staging) {
  const config = join(staging, 'tsconfig.json')
  const compilerOptions = {
    rootDir: root,
    outDir: staging,
    noCheck: true,
    // `npm run build` enforces this for the packages that are also published alone.
    isolatedDeclarations: false,
    composite: false,
    declarationMap: false,
    sourceMap: false,
  }
  writeFileSync(config, JSON.stringify({ extends: join(root, 'tsconfig.base.json'), compilerOptions, files }))
  const { status } = spawnSync(process.execPath, [compiler, '-p', config], { cwd: root, stdio: 'inherit' })
  if (status !== 0) throw new Error(`tsc failed with status ${status}`)
}

function place(from, to, isProgram) {
  for (const file of readdirSync(from, { recursive: true })) {
    if (!/\.(js|d\.ts)$/.test(file)) continue
    const target = join(to, file)
    mkdirSync(dirname(target), { recursive: true })
    const text = renamed(readFileSync(join(from, file), 'utf8'))
    for (const [, entry] of text.matchAll(/(?:from|import) ?\(?['"]troupe(\/[^'"]*)['"]/g))
      if (!(`.${entry}` in allEntries))
        throw new Error(`${target} imports troupe${entry}, which is in neither "exports" nor "imports"`)
    // Bundles need no such name, because they import each other by their paths.
    const code = isProgram ? text.replaceAll(/(?<=['"])troupe\/(?=[\w/-]*internal(\/\w+)?['"])/g, '#') : text
    writeFileSync(target, file.endsWith('.js') ? compact(code) : text)
  }
}

/** Rewrites `@troupe/*` to entry points of `troupe`. Node lets a package import itself by its name. */
function renamed(text) {
  return text
    .replaceAll('@troupe/core', 'troupe')
    .replaceAll(/@troupe\/data\/(langgraph|postgres|react)\b/g, 'troupe/$1')
    .replaceAll('@troupe/', 'troupe/')
}
