// `npm run prepare`, which npm runs by itself before it packs this folder or installs it from git: builds the package
// `troupe` into dist/, all packages and the demonstration in one. In the copy that npm builds, only the root's
// dependencies are installed, and no link leads from one package to the next. So nothing is type-checked here.
// Imports of `@troupe/` are rewritten to `troupe/`. A test keeps the root's `exports` and `dependencies` in sync with the packages.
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
import { dirname, join, posix, sep } from 'node:path'
import { fileURLToPath } from 'node:url'
import { bundlePackage } from './bundle-package.mjs'
import { embedConsole } from './embed-console.mjs'
import { llmsTxt } from './manual.mjs'

const root = dirname(dirname(fileURLToPath(import.meta.url)))
const compiler = join(root, 'node_modules', 'typescript', 'bin', 'tsc')
/** Folders of the repository, each with the name of its output in dist/. */
const FOLDERS = new Map(
  readdirSync(join(root, 'packages'))
    .map((name) => [join('packages', name, 'src'), name])
    // A package that was removed may have left its node_modules.
    .filter(([folder]) => existsSync(join(root, folder))),
)
/** These have no bundles, because they find their programs and pages by relative paths. They import the bundles of the others. */
const PROGRAMS = ['cli', 'demo']
/** Copied as they are. The demonstration reads its page from there; the console contains its own. */
const PAGES = new Map([
  [join('packages', 'console', 'page'), 'page'],
  [join('packages', 'demo', 'src', 'page'), join('demo', 'page')],
])
/** Projects begin as copies of these. */
const TEMPLATES = join('packages', 'cli', 'templates')

// `npm install ../troupe` links a checkout in which nothing may be installed yet.
if (!existsSync(compiler) || !existsSync(join(root, 'node_modules', 'rollup'))) await import('./bootstrap.mjs')

const { bin, exports } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'))
const dist = join(root, 'dist')
const program = join(root, bin.troupe)
// For a git dependency, npm runs this twice: when it installs the clone's dependencies, and before it packs the clone.
if (!existsSync(program) || statSync(program).mtimeMs < lastChangeMs()) await build()
writeFileSync(join(root, 'llms.txt'), llmsTxt('docs/'))

async function build() {
  mkdirSync(dist, { recursive: true })
  // The folder is below the root, so that tsc finds the types of Node.
  const staging = mkdtempSync(join(dist, '.staging-'))
  try {
    compile(entries(), staging)
    // An interrupted build must not look complete.
    rmSync(program, { force: true })
    for (const [folder, name] of FOLDERS) if (!PROGRAMS.includes(name)) place(join(staging, folder), name)
    embedConsole(join(dist, 'console'))
    await bundlePackage(bundledModules(), join(dist, 'node'))
    for (const [folder, name] of FOLDERS) if (PROGRAMS.includes(name)) place(join(staging, folder), name)
    for (const [page, target] of PAGES)
      cpSync(join(root, page), join(dist, target), {
        recursive: true,
        filter: (file) => !/\.ts$|tsconfig\.json$/.test(file),
      })
    rmSync(join(dist, 'templates'), { recursive: true, force: true })
    cpSync(join(root, TEMPLATES), join(dist, 'templates'), { recursive: true })
    chmodSync(program, 0o755)
  } finally {
    rmSync(staging, { recursive: true, force: true })
  }
}

/** Folders count too: they change when a file is removed. */
function lastChangeMs() {
  const files = [...FOLDERS.keys(), ...PAGES.keys(), TEMPLATES].flatMap((folder) => [
    folder,
    ...readdirSync(join(root, folder), { recursive: true }).map((file) => join(folder, file)),
  ])
  const others = [
    'package.json',
    'tsconfig.base.json',
    'scripts/build-package.mjs',
    'scripts/bundle-package.mjs',
    'scripts/embed-console.mjs',
    'docs/errors.md',
  ]
  return Math.max(...[...files, ...others].map((file) => statSync(join(root, file)).mtimeMs))
}

/** Files that users import or run, and programs that these start. tsc also compiles their imports. */
function entries() {
  const modules = Object.values(exports).flatMap((entry) => entry['@troupe/source'] ?? [])
  const programs = [
    ...['command', 'nodes/gateway-process', 'nodes/storage-process'].map((name) => `packages/demo/src/${name}.ts`),
    'packages/cli/src/simulation/run-scenario.ts',
    'packages/cli/src/dev/standby.ts',
  ]
  return [...modules, ...programs].map((file) => join(root, file))
}

/** The module of each entry point that has a bundle for Node, by the name of that bundle. */
function bundledModules() {
  const bundled = Object.values(exports).filter(({ node }) => node !== undefined)
  return Object.fromEntries(bundled.map((entry) => [posix.basename(entry.node, '.js'), join(root, entry.default)]))
}

function compile(files, staging) {
  const config = join(staging, 'tsconfig.json')
  const compilerOptions = {
    rootDir: root,
    outDir: staging,
    noCheck: true,
    // `npm run build` enforces this for the packages. The demonstration needs no declarations.
    isolatedDeclarations: false,
    composite: false,
    declarationMap: false,
    sourceMap: false,
  }
  writeFileSync(config, JSON.stringify({ extends: join(root, 'tsconfig.base.json'), compilerOptions, files }))
  const { status } = spawnSync(process.execPath, [compiler, '-p', config], { cwd: root, stdio: 'inherit' })
  if (status !== 0) throw new Error(`tsc failed with status ${status}`)
}

function place(from, name) {
  rmSync(join(dist, name), { recursive: true, force: true })
  for (const file of readdirSync(from, { recursive: true })) {
    // Nobody imports the demonstration.
    if (!/\.(js|d\.ts)$/.test(file) || (name === 'demo' && file.endsWith('.d.ts'))) continue
    const target = join(dist, name, file)
    mkdirSync(dirname(target), { recursive: true })
    const text = renamed(readFileSync(join(from, file), 'utf8'))
    for (const [, entry] of text.matchAll(/(?:from|import) ?\(?['"]troupe(\/[^'"]*)['"]/g))
      if (!(`.${entry}` in exports)) throw new Error(`${target} imports troupe${entry}, which is not in "exports"`)
    const isModule = file.endsWith('.js') && !PROGRAMS.includes(name)
    writeFileSync(target, isModule ? withRelativeImports(text, posix.join('dist', name, ...file.split(sep))) : text)
  }
}

/** Node would resolve `troupe` to a bundle, and a program that has loaded a module would get each class twice. */
function withRelativeImports(text, path) {
  return text.replace(/^((?:import|export) .*from )['"]troupe(\/[^'"]*)?['"]/gm, (_, start, entry = '') => {
    const target = posix.relative(posix.dirname(path), exports[`.${entry}`].default)
    return `${start}'${target.startsWith('.') ? '' : './'}${target}'`
  })
}

/** Rewrites `@troupe/*` to entry points of `troupe`. Node lets a package import itself by its name. */
function renamed(text) {
  return text
    .replaceAll('@troupe/core', 'troupe')
    .replaceAll(/@troupe\/data\/(langgraph|postgres|react)\b/g, 'troupe/$1')
    .replaceAll('@troupe/', 'troupe/')
}
