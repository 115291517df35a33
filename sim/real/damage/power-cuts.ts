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
import { basename, dirname, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { type Random, SeededRandom } from '@troupe/core'
import { bundlePrograms } from '@troupe/test-tools/bundle-programs'
import { releasedProgram } from '@troupe/test-tools/released-program'
import { Ledger } from './ledger.ts'
import { logsOf, Machine, until, untilWhole } from './processes.ts'

/** Version 0.1.0, the last one whose folders need a migration. */
const FORMAT_1_COMMIT = 'b66f6e00'

const USAGE = `usage: npm run power-cuts -- [--cuts 5] [--migration]

--migration  0.1.0, from the Git history, writes the folders, and the first cuts interrupt their migration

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

const NODE = fileURLToPath(new URL('node.ts', import.meta.url))

interface Options {
  readonly cuts: number
  readonly hasMigration: boolean
}

interface Plan {
  readonly cuts: number
  readonly program: string
  /** The program that writes the folders first; null without a migration. */
  readonly released: string | null
}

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
    for (let isStill = false; !isStill;) {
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

/** Whether a node has begun the one log, and still has the log of a single keyspace. */
function isMigrating({ options }: Machine): boolean {
  return hasOwnLogs(options.folder) && readdirSync(options.folder).some((name) => name.startsWith('store-log.'))
}

function hasOwnLogs(folder: string): boolean {
  return readdirSync(folder).some((name) => /^keyspace-.*\.groups\./.test(name))
}

/** Starts the nodes, and cuts their power shortly after a node has changed its log, until all are migrated. @returns the cuts that hit a migration */
async function interruptMigration(
  machines: readonly Machine[],
  cut: () => Promise<void>,
  random: Random,
): Promise<number> {
  const logs = (): string => machines.map(({ options }) => sizesOfLogs(options.folder)).join()
  const isDone = (): boolean => !machines.some(({ options }) => hasOwnLogs(options.folder))
  let hits = 0
  for (let longestMs = 4; !isDone(); longestMs *= 2) {
    const before = logs()
    for (const machine of machines) machine.start()
    await until(machines, 'the migration continues', () => logs() !== before, 1)
    await sleep(random.below(longestMs))
    await cut()
    if (machines.some(isMigrating)) hits++
  }
  return hits
}

function sizesOfLogs(folder: string): string {
  const names = readdirSync(folder).filter((name) => name.includes('.groups.'))
  return names.map((name) => `${name} ${statSync(join(folder, name), { throwIfNoEntry: false })?.size}`).join()
}

/** Cuts the power of all nodes together, repeatedly, and reads everything after each start. */
async function cutPower(
  { program, released, cuts }: Plan,
  root: string,
  kind: FileSystem,
  size: number,
): Promise<void> {
  const random = new SeededRandom(size)
  const drives: Drive[] = []
  const machines = await Machine.all(program, size, (name) => {
    drives.push(new Drive(join(root, `${kind}-${size}-${name}`), kind))
    return join(drives.at(-1)!.folder, 'data')
  })
  const ledger = new Ledger(machines, random)
  const killAll = (): Promise<unknown> => Promise.all(machines.map((machine) => machine.kill()))
  const startAll = (version: string): Promise<void> => {
    for (const machine of machines) machine.start(version)
    return untilWhole(machines)
  }
  let [made, lossy] = [0, 0]
  const cut = async (): Promise<void> => {
    await killAll()
    for (const drive of drives) drive.copy()
    await ledger.stopLoad()
    lossy += drives.filter((drive) => drive.restart()).length
    made++
  }
  let hits: number | null = null
  try {
    await startAll(released ?? program)
    await ledger.fill()
    for (let round = 0; round < cuts; round++) {
      ledger.startLoad()
      await sleep(1_000 + random.below(4_000))
      await cut()
      if (released !== null) hits ??= await interruptMigration(machines, cut, random)
      await startAll(program)
      await ledger.audit()
    }
    const { wrong, figures } = ledger
    const all = hits === null ? `${made} cuts` : `${made} cuts (${hits} in the migration)`
    const lost = `${wrong.length} of ${figures.writes} acknowledged writes lost`
    console.log(`${kind}, ${size} node(s): ${all}, ${lossy} of ${made * size} disks lost unsynced data, ${lost}`)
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

async function runAll(root: string, { cuts, hasMigration }: Options): Promise<void> {
  const programs = await bundlePrograms([NODE])
  process.on('exit', () => programs.remove())
  for (const signal of ['SIGINT', 'SIGTERM', 'disconnect']) process.on(signal, () => process.exit(130))
  const program = programs.path('node.ts')
  const released = hasMigration ? await releasedProgram(NODE, dirname(program), FORMAT_1_COMMIT) : null
  for (const kind of Object.keys(FILE_SYSTEMS) as FileSystem[]) {
    const obstacle = obstacleTo(kind, root)
    if (obstacle !== null) console.log(`${kind}: skipped, because ${obstacle}`)
    else for (const size of [1, 3]) await cutPower({ program, released, cuts }, root, kind, size)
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

function optionsIn(args: readonly string[]): Options | null {
  try {
    const options = { cuts: { type: 'string' }, migration: { type: 'boolean' } } as const
    const { cuts = '5', migration = false } = parseArgs({ args: [...args], options }).values
    return /^[1-9]\d{0,3}$/.test(cuts) ? { cuts: Number(cuts), hasMigration: migration } : null
  } catch {
    return null
  }
}

const options = optionsIn(process.argv.slice(2))
const root = process.env[ROOT]
if (options === null) console.error(USAGE)
else if (root !== undefined) await runAll(root, options)
process.exit(options === null ? 2 : root === undefined ? await runIsolated() : 0)
