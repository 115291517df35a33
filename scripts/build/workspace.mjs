// `npm run build` of the root and of each package: `tsc -b`, with the same arguments. It also removes the output of deleted sources,
// and embeds the files of the console and the gateway's page.
import { spawnSync } from 'node:child_process'
import { cpSync, existsSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { embedConsole } from './embed-console.mjs'

const root = resolve(import.meta.dirname, '../..')
for (const name of readdirSync(join(root, 'packages'))) {
  const dist = join(root, 'packages', name, 'dist')
  const stale = orphan(dist, join(root, 'packages', name, 'src'))
  if (stale === undefined) continue
  console.log(`packages/${name}: dist/${stale} has no source any more, building afresh`)
  rmSync(dist, { recursive: true })
}
const tsc = join(dirname(fileURLToPath(import.meta.resolve('typescript/package.json'))), 'bin', 'tsc')
const { status } = spawnSync(process.execPath, [tsc, '-b', ...process.argv.slice(2)], { stdio: 'inherit' })
for (const name of readdirSync(join(root, 'packages'))) {
  const dist = join(root, 'packages', name, 'dist')
  // tsc keeps its build info in dist, so that deleting dist deletes it too. Users do not need it.
  if (existsSync(dist)) writeFileSync(join(dist, '.npmignore'), '.tsbuildinfo\n')
}
const built = join(root, 'packages', 'console', 'dist')
if (existsSync(join(built, 'files.js'))) embedConsole(built)
const files = join(root, 'packages', 'files')
if (existsSync(join(files, 'dist', 'gateway')))
  for (const name of ['folder.css', 'folder.js'])
    cpSync(join(files, 'src', 'gateway', 'page', name), join(files, 'dist', 'gateway', 'page', name))
process.exit(status ?? 1)

function orphan(dist, src) {
  if (!existsSync(dist)) return undefined
  const outputs = readdirSync(dist, { recursive: true }).filter((file) => file.endsWith('.js'))
  return outputs.find((file) => !existsSync(join(src, `${file.slice(0, -3)}.ts`)) && !existsSync(join(src, file)))
}
