// `npm run pack -- FOLDER`: writes a tarball of each package, for a project without a checkout, such as a container image.
// It uses pnpm, because npm leaves `workspace:` ranges in the manifests, and those cannot be installed.
import { spawnSync } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { removePages } from './shipped-pages.mjs'

const root = resolve(import.meta.dirname, '../..')

/** @returns the output of pnpm if it fails; otherwise null */
export function pack(folder) {
  const { packageManager } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'))
  const packing = `pnpm -r --filter "./packages/*" --filter "!@troupe/test-tools" pack --pack-destination "${folder}"`
  const result = spawnSync(`npx -y -p ${packageManager} -- ${packing}`, { cwd: root, encoding: 'utf8', shell: true })
  // A failed pack skips `postpack`, which would have removed the pages.
  for (const name of readdirSync(join(root, 'packages'))) removePages(join(root, 'packages', name))
  return result.status === 0 ? null : `${result.stdout}${result.stderr}`
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  const [folder] = process.argv.slice(2)
  if (folder === undefined) {
    console.error('usage: npm run pack -- FOLDER')
    process.exit(2)
  }
  const failure = pack(resolve(folder))
  if (failure !== null) {
    console.error(failure)
    process.exit(1)
  }
  console.log(`packed; in your project: npm install ${join(folder, '*.tgz')}`)
  // npm resolves the dependencies between the packages from the tarballs, but pnpm asks only its registry.
  console.log('with pnpm, also list the tarballs of @troupe/core and @troupe/transport-memory under "overrides"')
}
