// `npm run check:packages`, after a build: packs every package as pnpm would publish it, and checks the tarballs.
// The folders would not do, because only packing replaces `workspace:` ranges and omits files.
// Each entry point is also imported from an installed copy, without the source condition.
import { spawnSync } from 'node:child_process'
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  realpathSync,
  rmSync,
  symlinkSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join, resolve } from 'node:path'
import { pack } from '../../build/pack.mjs'
import { faultsOf } from './faults.mjs'

const root = resolve(import.meta.dirname, '../../..')
const folder = mkdtempSync(join(tmpdir(), 'troupe-packages-'))
process.on('exit', () => rmSync(folder, { recursive: true, force: true }))

const failure = pack(folder)
if (failure !== null) fail('pnpm pack', failure)

const packages = readdirSync(join(root, 'packages'))
  .filter((name) => existsSync(join(root, 'packages', name, 'src')))
  .map((name) => install(join(root, 'packages', name)))
for (const { name, tarball, manifest, files } of packages) {
  const faults = await faultsOf(tarball, join(folder, 'node_modules', name))
  if (faults.length > 0) fail(name, faults.join('\n'))
  checkContents(name, manifest, files)
  importEntries(name, Object.keys(manifest.exports))
  console.log(`${name}: good to publish: ${Object.keys(manifest.exports).join(' ')}`)
}

/** Unpacks a tarball where Node will find it, beside the versions of its dependencies that the workspace uses. */
function install(source) {
  const { name, version } = JSON.parse(readFileSync(join(source, 'package.json'), 'utf8'))
  const tarball = join(folder, `${name.replace('@', '').replace('/', '-')}-${version}.tgz`)
  const home = join(folder, 'node_modules', name)
  mkdirSync(home, { recursive: true })
  // A relative name: tar takes the colon of a Windows path for a host.
  command(`${name}: unpack`, `tar -xzf ../../../${tarball.slice(folder.length + 1)} --strip-components=1`, home)
  const manifest = JSON.parse(readFileSync(join(home, 'package.json'), 'utf8'))
  for (const dependency of Object.keys({
    ...manifest.dependencies,
    ...manifest.optionalDependencies,
    ...manifest.peerDependencies,
  })) {
    const link = join(folder, 'node_modules', dependency)
    if (dependency.startsWith('@troupe/') || existsSync(link)) continue
    mkdirSync(dirname(link), { recursive: true })
    symlinkSync(realpathSync(join(source, 'node_modules', dependency)), link, 'junction')
  }
  return { name, tarball, manifest, files: readdirSync(home, { recursive: true }) }
}

function checkContents(name, manifest, files) {
  const ranges = Object.entries({
    ...manifest.dependencies,
    ...manifest.optionalDependencies,
    ...manifest.peerDependencies,
  })
  const faults = [
    ...ranges.filter(([, range]) => range.startsWith('workspace:')).map(([to]) => `${to} has a workspace: range`),
    // Templates bring the tests of new projects.
    ...files
      .filter((file) => /^(?!templates[\\/]).*\.test\.|tsbuildinfo/.test(file))
      .map((file) => `${file} must not be published`),
    ...(files.includes('LICENSE') ? [] : ['LICENSE is missing']),
  ]
  if (faults.length > 0) fail(`${name}: contents`, faults.join('\n'))
}

function importEntries(name, entries) {
  const script = entries.map((entry) => `await import('${name}${entry.slice(1)}')`).join('\n')
  const args = ['--input-type=module', '--eval', script]
  // NODE_OPTIONS may carry a source condition or a loader, which would hide a broken dist.
  const result = spawnSync(process.execPath, args, {
    cwd: folder,
    encoding: 'utf8',
    env: { ...process.env, NODE_OPTIONS: '' },
  })
  if (result.status !== 0) fail(`${name}: import`, `${result.stdout}${result.stderr}`)
}

function command(what, line, cwd = root) {
  const result = spawnSync(line, { cwd, encoding: 'utf8', shell: true })
  if (result.status !== 0) fail(what, `${result.stdout}${result.stderr}`)
}

function fail(what, output) {
  console.error(`${output}\n${what}: failed`)
  process.exit(1)
}
