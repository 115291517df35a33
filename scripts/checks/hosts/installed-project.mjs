// An empty project with the packed package, and hosts to run it on. The hosts are network namespaces, which need Linux, root and the
// command `ip`. Everything is removed when the process exits.
import { execFileSync, spawn } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmSync, truncateSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { Namespaces } from '@troupe/test-tools/namespaces'
import { packRoot } from '../../build/built-branch.mjs'

const TIMEOUT_MS = 360_000

export class InstalledProject {
  #children = []
  #mounts = []

  /** Installs the file of the argument `--tarball`, or else packs this checkout. */
  constructor({ hosts, packages = [] }) {
    const { tarball } = parseArgs({ options: { tarball: { type: 'string' } } }).values
    this.namespaces = Namespaces.create(hosts)
    if (typeof this.namespaces === 'string') throw new Error(`cannot create the hosts: ${this.namespaces}`)
    this.folder = mkdtempSync(join(tmpdir(), 'troupe-project-'))
    process.on('exit', () => this.#remove())
    for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => process.exit(1))
    writeFileSync(join(this.folder, 'package.json'), '{ "private": true, "type": "module" }\n')
    const troupe = tarball === undefined ? packRoot(this.folder) : resolve(tarball)
    this.run('npm', 'install', '--no-audit', '--no-fund', troupe, ...packages)
  }

  run(command, ...args) {
    execFileSync(command, args, { cwd: this.folder, stdio: 'inherit', timeout: TIMEOUT_MS })
  }

  /** The caller reads the standard output of the child. */
  start([command, ...args], env = {}) {
    const stdio = ['ignore', 'pipe', 'inherit']
    const child = spawn(command, args, {
      cwd: this.folder,
      env: { ...process.env, ...env },
      stdio,
      timeout: TIMEOUT_MS,
    })
    this.#children.push(child)
    return child
  }

  /** Mounts a new ext4 file system at a folder of the project. */
  mountDisk(name, sizeBytes) {
    const path = join(this.folder, name)
    const image = `${path}.img`
    mkdirSync(path, { recursive: true })
    writeFileSync(image, '')
    truncateSync(image, sizeBytes)
    this.run('mkfs.ext4', '-q', '-m0', image)
    this.run('mount', '-o', 'loop', image, path)
    this.#mounts.push(path)
  }

  #remove() {
    for (const child of this.#children) child.kill('SIGKILL')
    this.namespaces.remove()
    for (const path of this.#mounts) this.run('umount', '--lazy', path)
    rmSync(this.folder, { recursive: true, force: true, maxRetries: 5 })
  }
}
