/** `npm run power-cuts`: real processes on file systems of their own lose their power, and with it all that they have not synced. */
import { execFileSync, spawn, spawnSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { once } from 'node:events'
import {
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  truncateSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { SeededRandom } from '@troupe/core'
import { bundlePrograms } from '../../scripts/testing/bundle-programs.ts'
import { Ledger } from './ledger.ts'
import { logsOf, Machine, untilWhole } from './processes.ts'

const USAGE = `usage: npm run power-cuts -- [--cuts 5]

status: 0 no acknowledged write was lost, or the run was skipped; 1 otherwise, 2 wrong usage`

/** The options of each file system at its creation and its mount. `writeback` is the mode of ext4 that promises least. */
const FILE_SYSTEMS = {
  ext4: { make: ['-q'], mount: 'loop,data=writeback' },
  xfs: { make: ['-q'], mount: 'loop,nouuid' },
  btrfs: { make: ['-q'], mount: 'loop' },
} as const
type FileSystem = keyof typeof FILE_SYSTEMS

/** The images are sparse. */
const IMAGE_BYTES = 512 * 1024 * 1024
/** Names the folder of the images, in the process that has a mount namespace of its own. */
const ROOT = 'TROUPE_POWER_CUTS'

/** A file system in an image. The loop device of `mount -o loop` ends with its mount. */
class Drive {
  readonly folder: string
  readonly #image: string
  readonly #kind: FileSystem

  constructor(folder: string, kind: FileSystem) {
    this.folder = folder
    this.#image = `${folder}.image`
    this.#kind = kind
    mkdirSync(folder)
    writeFileSync(this.#image, '')
    truncateSync(this.#image, IMAGE_BYTES)
    command(`mkfs.${kind}`, ...FILE_SYSTEMS[kind].make, this.#image)
    this.#mount()
  }

  #mount(): void {
    command('mount', '-t', this.#kind, '-o', FILE_SYSTEMS[this.#kind].mount, this.#image, this.folder)
  }

  /** Copies what the device has got. The copy lacks all that is only in the cache of the file system. */
  copy(): void {
    const device = basename(command('findmnt', '--noheadings', '--output', 'SOURCE', this.folder).trim())
    // Completed writes and requests in flight; see Documentation/block/stat.rst of Linux.
    const activity = (): readonly string[] => {
      const fields = readFileSync(`/sys/block/${device}/stat`, 'utf8').trim().split(/\s+/)
      return [fields[4]!, fields[8]!]
    }
    // No power cut could leave a copy during which the kernel has written.
    for (let isStill = false; !isStill; ) {
      const before = activity()
      command('cp', '--sparse=always', this.#image, `${this.#image}.copy`)
      isStill = before[1] === '0' && before.join() === activity().join()
    }
  }

  /** Mounts the copy instead. @returns whether it lacks anything that the processes have written */
  restart(): boolean {
    const before = this.#digest()
    command('umount', this.folder)
    renameSync(`${this.#image}.copy`, this.#image)
    this.#mount()
    return this.#digest() !== before
  }

  #digest(): string {
    const hash = createHash('sha256')
    for (const name of readdirSync(this.folder, { recursive: true, encoding: 'utf8' }).sort()) {
      const path = join(this.folder, name)
      if (statSync(path).isFile() && !name.endsWith('lock')) hash.update(name).update(readFileSync(path))
    }
    return hash.digest('hex')
  }

  remove(): void {
    command('umount', this.folder)
    rmSync(this.#image)
  }
}

function command(name: string, ...args: readonly string[]): string {
  return execFileSync(name, args, { encoding: 'utf8', stdio: 'pipe' })
}

/** Cuts the power of all nodes together, repeatedly, and reads everything after each start. */
async function cutPower(program: string, root: string, kind: FileSystem, size: number, cuts: number): Promise<void> {
  const random = new SeededRandom(size)
  const drives: Drive[] = []
  const machines = await Machine.all(program, size, (name) => {
    drives.push(new Drive(join(root, `${kind}-${size}-${name}`), kind))
    return join(drives.at(-1)!.folder, 'data')
  })
  const ledger = new Ledger(machines, random)
  const killAll = (): Promise<unknown> => Promise.all(machines.map((machine) => machine.kill()))
  const startAll = (): Promise<void> => {
    for (const machine of machines) machine.start()
    return untilWhole(machines)
  }
  let lossy = 0
  try {
    await startAll()
    await ledger.fill()
    for (let cut = 0; cut < cuts; cut++) {
      ledger.startLoad()
      await sleep(1_000 + random.below(4_000))
      await killAll()
      for (const drive of drives) drive.copy()
      await ledger.stopLoad()
      lossy += drives.filter((drive) => drive.restart()).length
      await startAll()
      await ledger.audit()
    }
    const { wrong, figures } = ledger
    const lost = `${wrong.length} of ${figures.writes} acknowledged writes lost`
    console.log(`${kind}, ${size} node(s): ${cuts} cuts, ${lossy} of ${cuts * size} disks lost unsynced data, ${lost}`)
    if (wrong.length > 0) throw new Error(wrong.slice(0, 10).join('\n'))
  } catch (error) {
    console.error(logsOf(machines))
    throw error
  } finally {
    await killAll()
    for (const drive of drives) drive.remove()
  }
}

/** @returns why this machine cannot mount such a file system; null if it can */
function obstacleTo(kind: FileSystem, root: string): string | null {
  try {
    new Drive(join(root, `probe-${kind}`), kind).remove()
    return null
  } catch (error) {
    const { code, stderr } = error as { readonly code?: string; readonly stderr?: string }
    return code === 'ENOENT'
      ? `mkfs.${kind} is not installed`
      : String(stderr ?? error)
          .trim()
          .split('\n')[0]!
  }
}

async function runAll(root: string, cuts: number): Promise<void> {
  const programs = await bundlePrograms([fileURLToPath(new URL('node.ts', import.meta.url))])
  process.on('exit', () => programs.remove())
  for (const signal of ['SIGINT', 'SIGTERM', 'disconnect']) process.on(signal, () => process.exit(130))
  for (const kind of Object.keys(FILE_SYSTEMS) as FileSystem[]) {
    const obstacle = obstacleTo(kind, root)
    if (obstacle !== null) console.log(`${kind}: skipped, because ${obstacle}`)
    else for (const size of [1, 3]) await cutPower(programs.path('node.ts'), root, kind, size, cuts)
  }
}

/** Runs this program in a mount namespace of its own. However it ends, the kernel then removes its mounts and loop devices. */
async function runIsolated(): Promise<number> {
  const canMount =
    process.platform === 'linux' && process.getuid?.() === 0 && spawnSync('unshare', ['--mount', 'true']).status === 0
  if (!canMount) {
    console.log('skipped, because power cuts need root on Linux, with the right to mount file systems')
    return 0
  }
  const root = mkdtempSync(join(tmpdir(), 'troupe-power-cuts-'))
  const args = ['--mount', '--propagation', 'private', process.execPath, ...process.execArgv, ...process.argv.slice(1)]
  const child = spawn('unshare', args, {
    stdio: ['inherit', 'inherit', 'inherit', 'ipc'],
    env: { ...process.env, [ROOT]: root },
  })
  for (const signal of ['SIGINT', 'SIGTERM'] as const) process.on(signal, () => child.kill(signal))
  const [status] = await once(child, 'exit')
  rmSync(root, { recursive: true, force: true })
  return status ?? 1
}

function cutsIn(args: readonly string[]): number | null {
  try {
    const { cuts = '5' } = parseArgs({ args: [...args], options: { cuts: { type: 'string' } } }).values
    return /^[1-9]\d{0,3}$/.test(cuts) ? Number(cuts) : null
  } catch {
    return null
  }
}

const cuts = cutsIn(process.argv.slice(2))
const root = process.env[ROOT]
if (cuts === null) console.error(USAGE)
else if (root !== undefined) await runAll(root, cuts)
process.exit(cuts === null ? 2 : root === undefined ? await runIsolated() : 0)
