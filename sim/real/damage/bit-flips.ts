/** `npm run bit-flips`: three real processes under load, and flipped bits and zeroed blocks in the files of one node at a time. */
import { execFileSync } from 'node:child_process'
import {
  fstatSync,
  mkdtempSync,
  openSync,
  readdirSync,
  readFileSync,
  readSync,
  rmSync,
  statSync,
  writeSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { type Random, SeededRandom } from '@troupe/core'
import { bundlePrograms } from '@troupe/test-tools/bundle-programs'
import { Ledger } from './ledger.ts'
import { logsOf, Machine, until, untilWhole } from './processes.ts'

const USAGE = `usage: npm run bit-flips -- [--flips 200] [--seed 1]

status: 0 no reply was wrong, no write was lost and no corruption is left, 1 otherwise, 2 wrong usage`

/** The flips that a node gets before the next node has its turn. */
const ROUND = 10
/** The state of the victim in successive rounds. `beside a lagging node` has one flip, at the end of its log. */
const ROUNDS = ['while it ran', 'beside a lagging node', 'while it ran', 'while it was down'] as const
const BLOCK_BYTES = 4_096
/** Long enough for a start and an election. */
const LAG_MS = 10_000
/** Each file is scrubbed within this time. */
const SCRUB_MS = 45_000
const REPAIR = /check the disk|corrupt/

/** A bit that was flipped or, one time in three, a block that was zeroed. Its file stays open, so that another file cannot pass for it. */
class Flip {
  readonly path: string
  readonly isBlock: boolean
  readonly #file: number
  readonly #at: number
  readonly #bytes: Buffer
  readonly #isChange: boolean

  /** Keeps the time of the file, as a failing drive does. @param at default: any byte */
  constructor(path: string, random: Random, isDown: boolean, at?: number) {
    this.path = path
    this.#file = openSync(path, 'r+')
    const { size, mtimeNs } = fstatSync(this.#file, { bigint: true })
    const place = at ?? random.below(Math.max(1, Number(size)))
    this.isBlock = random.below(3) === 0
    this.#at = this.isBlock ? place - (place % BLOCK_BYTES) : place
    const before = this.#read(this.isBlock ? BLOCK_BYTES : 1)
    const bit = 1 << random.below(8)
    this.#bytes = Buffer.from(before.map((byte) => (this.isBlock ? 0 : byte ^ bit)))
    this.#isChange = !before.equals(this.#bytes)
    if (this.#isChange) writeSync(this.#file, this.#bytes, 0, this.#bytes.length, this.#at)
    const time = `@${mtimeNs / 1_000_000_000n}.${String(mtimeNs % 1_000_000_000n).padStart(9, '0')}`
    if (isDown) execFileSync('touch', ['-m', '-d', time, path])
  }

  #read(length: number): Buffer {
    const bytes = Buffer.alloc(length)
    return bytes.subarray(0, readSync(this.#file, bytes, 0, length, this.#at))
  }

  /** Whether its file was deleted, replaced or set aside, or the bytes were written again. */
  get isGone(): boolean {
    if (!this.#isChange || statSync(this.path, { throwIfNoEntry: false })?.ino !== fstatSync(this.#file).ino)
      return true
    return !this.#read(this.#bytes.length).equals(this.#bytes)
  }

  /** Whether the file is neither a row file nor a lock, so that each of its bytes has a checksum and is scrubbed. */
  get isInDurableFile(): boolean {
    return /\.(node|files|\d+)$/.test(this.path)
  }
}

/** Half of the flips choose among all bytes, and half among the files, so that the small ones are hit too. */
function flipIn(folder: string, random: Random, isDown: boolean): Flip {
  for (;;) {
    const files = readdirSync(folder, { recursive: true, encoding: 'utf8' }).flatMap((name) => {
      const found = statSync(join(folder, name), { throwIfNoEntry: false })
      // Nothing repairs the files that a repair has set aside.
      return !name.includes('aside-') && found?.isFile() && found.size > 0
        ? [{ path: join(folder, name), size: found.size }]
        : []
    })
    const file = random.below(2) === 0 ? files[random.below(files.length)]! : drawBySize(files, random)
    try {
      return new Flip(file.path, random, isDown)
    } catch (error) {
      // The node has deleted the file meanwhile.
      if ((error as { readonly code?: string }).code !== 'ENOENT') throw error
    }
  }
}

function drawBySize<F extends { readonly size: number }>(files: readonly F[], random: Random): F {
  let place = random.below(files.reduce((sum, { size }) => sum + size, 0))
  let i = 0
  for (; place >= files[i]!.size; i++) place -= files[i]!.size
  return files[i]!
}

/** Damages the last write of one node while only a stopped node has it too. The victim must not elect a leader with the third. */
async function flipBesideLagging(victim: Machine, machines: readonly Machine[], random: Random): Promise<Flip> {
  const [lagging, intact] = machines.filter((machine) => machine !== victim) as [Machine, Machine]
  await lagging.kill()
  await sleep(LAG_MS)
  await Promise.all([victim.kill(), intact.kill()])
  const { folder } = victim.options
  const logs = readdirSync(folder).filter((name) => /^store-log.*\.groups\.\d+$/.test(name))
  const paths = logs.map((name) => join(folder, name)).filter((path) => statSync(path).size > 0)
  const path = paths.sort((a, b) => statSync(b).mtimeMs - statSync(a).mtimeMs)[0]!
  // Prepared space follows the last write.
  const flip = new Flip(path, random, true, readFileSync(path).findLastIndex(Boolean))
  victim.start()
  lagging.start()
  await sleep(LAG_MS)
  intact.start()
  return flip
}

async function run(machines: readonly Machine[], count: number, seed: number): Promise<void> {
  const random = new SeededRandom(seed)
  const ledger = new Ledger(machines, random.stream('load'))
  const flips: Flip[] = []
  for (const machine of machines) machine.start()
  await untilWhole(machines)
  await ledger.fill()
  ledger.startLoad()
  for (let round = 0; flips.length < count && ledger.wrong.length === 0; round++) {
    const victim = machines[random.below(machines.length)]!
    const state = ROUNDS[round % ROUNDS.length]!
    const isDown = state === 'while it was down'
    const isLagging = state === 'beside a lagging node'
    if (isLagging) flips.push(await flipBesideLagging(victim, machines, random))
    if (isDown) await victim.kill()
    for (let i = 0; !isLagging && i < ROUND && flips.length < count; i++) {
      flips.push(flipIn(victim.options.folder, random, isDown))
      if (!isDown) await sleep(500)
    }
    if (isDown) victim.start()
    const isRepaired = (): boolean => flips.every((flip) => flip.isGone || !flip.isInDurableFile)
    await until(machines, 'the logs, snapshots, archives and records are repaired', isRepaired)
    await untilWhole(machines)
    console.log(`${flips.length} flips, the last in ${victim.options.name} ${state}`)
  }
  await ledger.stopLoad()
  await sleep(SCRUB_MS)
  await untilWhole(machines)
  const repairs = (): number => machines.flatMap(({ log }) => log).filter((line) => REPAIR.test(line)).length
  const warnings = repairs()

  // A flip that is still there is harmless if a start, a scrub and a read of everything find nothing.
  await Promise.all(machines.map((machine) => machine.kill()))
  for (const machine of machines) machine.start()
  await untilWhole(machines)
  await ledger.audit()
  await sleep(SCRUB_MS)
  const { reads, writes, failed } = ledger.figures
  const blocks = flips.filter((flip) => flip.isBlock).length
  const gone = flips.filter((flip) => flip.isGone).length
  console.log(
    `${writes} acknowledged writes, ${reads} values read, ${ledger.wrong.length} wrong or lost, ${failed} failed requests`,
  )
  console.log(
    `${flips.length} flips, ${blocks} of them zeroed blocks: ${gone} repaired or overwritten, ${flips.length - gone} in unused bytes; ${warnings} warnings`,
  )
  if (ledger.wrong.length > 0) throw new Error(ledger.wrong.slice(0, 10).join('\n'))
  if (repairs() > warnings) throw new Error('corruption was left after the scrubs')
  await untilWhole(machines)
}

function read(args: readonly string[]): { readonly flips: number; readonly seed: number } | null {
  try {
    const options = { flips: { type: 'string' }, seed: { type: 'string' } } as const
    const { flips = '200', seed = '1' } = parseArgs({ args: [...args], options }).values
    return /^[1-9]\d{0,2}$/.test(flips) && /^\d{1,9}$/.test(seed) ? { flips: Number(flips), seed: Number(seed) } : null
  } catch {
    return null
  }
}

const options = read(process.argv.slice(2))
if (options === null) {
  console.error(USAGE)
  process.exit(2)
}
const root = mkdtempSync(join(tmpdir(), 'troupe-bit-flips-'))
const programs = await bundlePrograms([fileURLToPath(new URL('node.ts', import.meta.url))])
const machines = await Machine.all(programs.path('node.ts'), 3, (name) => join(root, name))
const end = async (status: number): Promise<never> => {
  await Promise.all(machines.map((machine) => machine.kill()))
  programs.remove()
  rmSync(root, { recursive: true, force: true })
  process.exit(status)
}
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => end(130))
await run(machines, options.flips, options.seed).catch((error) => {
  console.error(`${logsOf(machines)}${error}`)
  return end(1)
})
await end(0)
