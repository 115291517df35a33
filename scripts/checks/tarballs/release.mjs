// `npm run check:release`: writes the tarballs of a release to release/, and checks them. It publishes nothing.
import { spawnSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, join, resolve } from 'node:path'
import { builtManifest, packRoot } from '../../build/built-branch.mjs'
import { pack } from '../../build/pack.mjs'
import { faultsOf } from './faults.mjs'

const root = resolve(import.meta.dirname, '../../..')
const { name, version } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'))
const release = join(root, 'release')
const tarball = join(release, `${name}-${version}.tgz`)
const scratch = mkdtempSync(join(tmpdir(), 'troupe-release-'))
process.on('exit', () => rmSync(scratch, { recursive: true, force: true, maxRetries: 5 }))

rmSync(release, { recursive: true, force: true })
mkdirSync(release)
const unpacked = packPublicRoot()
const faults = await faultsOf(tarball, unpacked)
if (faults.length > 0) fail(faults.join('\n'))
console.log(`${name}: publint, are-the-types-wrong and the links pass`)
checkVersions()

run('npm run build', root)
process.stdout.write(run('node scripts/checks/tarballs/packages.mjs', root))
const failure = pack(release)
if (failure !== null) fail(failure)

for (const file of readdirSync(release)) {
  run(`npm publish ./${file} --dry-run --access public`, release)
  console.log(`${file}: npm publish --dry-run passes`)
}
console.log(
  `Nothing was published. To publish ${version}, run "npm publish FILE --access public" for each file in release/.`,
)

/**
 * Packs the root without its scripts, its source conditions, and the `private` that keeps a checkout from being published.
 *
 * @returns the folder with the content of the tarball
 */
function packPublicRoot() {
  run(`tar -xzf ${basename(packRoot(scratch))}`, scratch)
  const home = join(scratch, 'package')
  const file = join(home, 'package.json')
  const { private: _, ...manifest } = JSON.parse(builtManifest(readFileSync(file, 'utf8')))
  writeFileSync(file, `${JSON.stringify(manifest, null, 2)}\n`)
  run(`npm pack --pack-destination "${release}"`, home)
  return home
}

/** Installs the tarball into an empty project, and asks each place that shows a version. */
function checkVersions() {
  const project = join(scratch, 'project')
  mkdirSync(project)
  writeFileSync(join(project, 'package.json'), '{ "private": true, "type": "module" }\n')
  run(`npm install --no-audit --no-fund "${tarball}"`, project)
  writeFileSync(
    join(project, 'dashboard.js'),
    `import { createSystem } from 'troupe'
    import { serveConsole } from 'troupe/console'
    const system = await createSystem({ name: 'a' })
    const { url } = await serveConsole(system)
    const { nodes } = await (await fetch(url + '/statusz')).json()
    console.log(nodes[0].version)
    await system.stop()`,
  )
  const shown = {
    'troupe --version': run('npm exec --no -- troupe --version', project).trim(),
    'the dashboard': run('node dashboard.js', project).trim(),
    'the changelog': /^## (\S+)/m.exec(readFileSync(join(unpacked, 'CHANGELOG.md'), 'utf8'))?.[1],
  }
  for (const [place, found] of Object.entries(shown)) {
    if (found !== version) fail(`${place} says ${found}, but package.json says ${version}`)
    console.log(`${place}: ${found}`)
  }
}

/** @returns what the command prints */
function run(command, cwd) {
  // NODE_OPTIONS may carry a source condition or a loader, which would hide a broken dist.
  const env = { ...process.env, NODE_OPTIONS: '' }
  const { status, stdout, stderr } = spawnSync(command, { cwd, shell: true, encoding: 'utf8', env })
  if (status !== 0) fail(`${stdout}${stderr}\nstatus ${status}: ${command}`)
  return stdout
}

function fail(message) {
  console.error(`${message}\nthe release check has failed`)
  // A tarball that has failed must not look ready.
  rmSync(release, { recursive: true, force: true })
  process.exit(1)
}
