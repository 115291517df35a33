// `npm run pack:branch -- [NAME]`: commits the built package `troupe` to a branch that has nothing else, for maintainers to push.
// pnpm needs that branch, because it does not build a git dependency by default. npm installs faster from it.
import { execFileSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'

const root = resolve(import.meta.dirname, '../..')

/** Packs the root as npm does, after a build. @returns the path of the tarball */
export function packRoot(folder) {
  // One string and a shell: on Windows npm is a .cmd file, which Node starts in no other way.
  const command = `npm pack --json --loglevel=error --pack-destination "${folder}"`
  const output = execFileSync(command, {
    cwd: root,
    shell: true,
    encoding: 'utf8',
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  // The output of the build precedes the JSON.
  const [{ filename }] = JSON.parse(output.slice(output.search(/^\[/m)))
  return join(folder, filename)
}

/**
 * Commits the content of a tarball on top of a branch.
 *
 * @param from the commit that the tarball was built from
 * @returns the new commit, or the branch's last commit if nothing has changed
 */
export function commitPackage(tarball, repository, branch, from) {
  const folder = mkdtempSync(join(dirname(tarball), 'branch-'))
  const content = join(folder, 'package')
  // A separate index and work tree leave the user's checkout unchanged.
  const env = { ...process.env, GIT_INDEX_FILE: join(folder, 'index'), GIT_WORK_TREE: content }
  const git = (...args) => execFileSync('git', args, { cwd: repository, env, encoding: 'utf8' }).trim()
  try {
    mkdirSync(content)
    // A relative name: tar takes the colon of a Windows path for a host.
    execFileSync('tar', ['-xzf', `../${tarball.slice(dirname(tarball).length + 1)}`], { cwd: folder })
    writeFileSync(join(content, 'package.json'), builtManifest(readFileSync(join(content, 'package.json'), 'utf8')))
    git('add', '--all', '--force', content)
    const tree = git('write-tree')
    const last = git('for-each-ref', '--format=%(objectname)', `refs/heads/${branch}`)
    if (last !== '' && git('rev-parse', `${last}^{tree}`) === tree) return last
    const parents = last === '' ? [] : ['-p', last]
    const commit = git('commit-tree', tree, ...parents, '-m', `build: the package troupe of ${from}`)
    // Git rejects this if the branch is checked out.
    git('branch', '--force', branch, commit)
    return commit
  } finally {
    rmSync(folder, { recursive: true, force: true })
  }
}

/** Removes the scripts and the source conditions from a manifest, because the built package has no sources. */
export function builtManifest(text) {
  const { scripts, devDependencies, packageManager, exports, imports, ...manifest } = JSON.parse(text)
  const built = (entries) =>
    Object.fromEntries(Object.entries(entries).map(([entry, { '@troupe/source': _, ...target }]) => [entry, target]))
  return `${JSON.stringify({ ...manifest, exports: built(exports), imports: built(imports) }, null, 2)}\n`
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  const [branch = 'built'] = process.argv.slice(2)
  const folder = mkdtempSync(join(tmpdir(), 'troupe-branch-'))
  try {
    const head = execFileSync('git', ['describe', '--always', '--dirty'], { cwd: root, encoding: 'utf8' }).trim()
    const commit = commitPackage(packRoot(folder), root, branch, head)
    console.log(`${branch} is at ${commit.slice(0, 7)}; publish it with: git push REMOTE ${branch}`)
  } finally {
    rmSync(folder, { recursive: true, force: true })
  }
}
