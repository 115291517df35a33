// The runner of the root's npm commands: `node scripts/task.mjs [--build] PROGRAM [args]`. It installs any missing dependencies,
// builds the package `troupe` if `--build` is given, and runs the program.
//
// JavaScript runs in this process, so it keeps its own signals and exit status. TypeScript needs options of Node, and gets a child.
import './bootstrap.mjs'
import { spawnSync } from 'node:child_process'
import { realpathSync } from 'node:fs'
import { fileURLToPath, pathToFileURL } from 'node:url'

/** The programs of tools, as paths from the root, where npm starts each command. Any other PROGRAM is such a path itself. */
const TOOLS = new Map([
  ['biome', 'node_modules/@biomejs/biome/bin/biome'],
  ['tsc', 'node_modules/typescript/bin/tsc'],
  ['typedoc', 'docs/api/node_modules/typedoc/bin/typedoc'],
])

const needsBuild = process.argv[2] === '--build'
const [program, ...args] = process.argv.slice(needsBuild ? 3 : 2)
if (program === undefined) {
  console.error('usage: node scripts/task.mjs [--build] PROGRAM [args]')
  process.exit(2)
}
if (needsBuild) build()

if (program.endsWith('.ts')) {
  // This module imports a package of the workspace, which fails before the install.
  const { run } = await import('./run-typescript.mjs')
  run(program, args)
} else {
  // A program recognizes that it is the main module by comparing this path with its own.
  const file = realpathSync(TOOLS.get(program) ?? program)
  process.argv = [process.argv[0], file, ...args]
  await import(pathToFileURL(file).href)
}

/** Uses a child process, so that a long-running program does not keep the bundler's memory. */
function build() {
  const script = fileURLToPath(new URL('build/build-package.mjs', import.meta.url))
  const { status } = spawnSync(process.execPath, [script], { stdio: 'inherit' })
  if (status !== 0) process.exit(status ?? 1)
}
