// `npm run pack -- FOLDER`: the packages as tarballs, for a project that has no checkout beside it, as in a container image.
// By pnpm, because npm leaves `workspace:` ranges in, which nobody can install.
import { spawnSync } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { removePages } from './shipped-pages.mjs'

const root = dirname(dirname(fileURLToPath(import.meta.url)))

/** @returns what pnpm says if it fails, else null */
export function pack(folder) {
  const { packageManager } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'))
  const packing = `pnpm -r --filter "./packages/*" --filter "!@troupe/demo" pack --pack-destination "${folder}"`
  const result = spawnSync(`npx -y -p ${packageManager} -- ${packing}`, { cwd: root, encoding: 'utf8', shell: true })
  // Where it has failed, nobody has done so.
  for (const name of readdirSync(join(root, 'packages'))) removePages(join(root, 'packages', name))
  return result.status === 0 ? null : `${result.stdout}${result.stderr}`
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  const [folder] = process.argv.slice(2)
  if (folder === undefined) {
    console.error('usage: npm run pack -- FOLDER')
    process.exit(2)
  }
  const wrong = pack(resolve(folder))
  console.log(wrong ?? `packed; in your project: npm install ${join(folder, '*.tgz')}`)
  // npm finds the packages that need each other among the tarballs, but pnpm looks in its registry alone.
  if (wrong === null) console.log('pnpm wants @troupe/core and @troupe/transport-memory as "overrides" besides')
  process.exit(wrong === null ? 0 : 1)
}
