import { type ActorSystem, type Disk, FileInUseError } from '@troupe/core'
import { Serial, toError } from '@troupe/core/internal/kernel'
import { internalsOf, logRetry } from '@troupe/core/internal/operations'
import type { Locks } from './locks.ts'
import { numberIn } from './log-range.ts'
import type { NodeFolder } from './node-folder.ts'
import type { NodeLog } from './node-log.ts'
import { type DiskOwner, lacksResources, WatchedDisk } from './watched-disk.ts'

/**
 * - `intact`: the last check has found all files, or has written them again.
 * - `incomplete`: lost files could not be written again yet.
 * - `unreachable`: the folder cannot be listed, made or locked. Writes fail until it can.
 * - `taken`: another process has locked a new folder at this path. Writes fail permanently.
 */
type Phase = 'intact' | 'incomplete' | 'unreachable' | 'taken'

/** Leaves half a minute to write the files again. */
const CHECK_MS = 30_000
const RETRY_MS = 5_000
/** A stop waits this long for lost files to be written again. */
const STOP_MS = 30_000
/** The source of the aside for files that were found in the place of this node's. */
const REPLACED = 'replaced'

/** Checks that the files of a running node are still in its folder, and has them written again. All keyspaces share its timer. */
export class FolderWatch implements DiskOwner {
  readonly disk: WatchedDisk
  /** For `problem` of the status; null while the folder is intact. */
  problem: string | null = null
  readonly #system: ActorSystem
  readonly #folder: NodeFolder
  readonly #locks: Locks
  readonly #checks = new Serial()
  #phase: Phase = 'intact'

  constructor(system: ActorSystem, folder: NodeFolder, locks: Locks, disk: Disk) {
    this.#system = system
    this.#folder = folder
    this.#locks = locks
    this.disk = new WatchedDisk(disk, system.clock, this)
    this.#checkLater()
    const { stopPhases } = internalsOf(system)
    if (stopPhases.passed === null || stopPhases.isFinishing)
      stopPhases.addOwn('shards', 'check of the data folder', () => this.#checkAtStop(), STOP_MS)
  }

  obstacle(): string | null {
    return this.#phase === 'unreachable' || this.#phase === 'taken' ? this.problem : null
  }

  async regain(): Promise<void> {
    try {
      if (this.#phase !== 'taken') await this.#locks.renew()
    } catch (error) {
      if (error instanceof FileInUseError)
        this.#enter(
          'taken',
          `the data folder was replaced, and ${error.owner} uses it now; restart this node with another folder`,
        )
      throw error
    }
  }

  setAside(file: string): Promise<void> {
    const { asides } = this.#folder
    const reason = { cause: `the file ${file} was replaced or unreadable while the node ran`, isLoss: false }
    return asides.add(REPLACED, reason, (aside) => asides.move(aside, [file]))
  }

  hasPeers(): boolean {
    return this.#system.members.length > 2
  }

  #checkLater(): void {
    if (this.#phase === 'taken') return
    this.#system.after(
      this.#phase === 'intact' ? CHECK_MS : RETRY_MS,
      () => void this.check().then(() => this.#checkLater()),
    )
  }

  /** The replicas still run, and may have the last copy of a deleted file. */
  async #checkAtStop(): Promise<void> {
    await this.check()
    // A snapshot that was in progress when its file was deleted fails the first attempt.
    if (this.#phase === 'incomplete') await this.check()
  }

  /** It never rejects. */
  check(): Promise<void> {
    return this.#checks
      .run(() => this.#check())
      .catch((error) => logRetry(this.#system, error, { what: 'cannot check the files of this node' }))
  }

  async #check(): Promise<void> {
    if (this.#phase === 'intact' && this.#folder.openSections.length === 0) return
    const { files, lost } = await this.#survey()
    if (this.#phase === 'unreachable') this.#phase = 'incomplete'
    try {
      await this.#rewrite(files, lost)
      this.#enter('intact', null)
    } catch (error) {
      if (lacksResources(error) || this.#folder.openSections.length === 0) throw error
      const what = `files of the data folder are lost or unreadable, and cannot be written again (${reasonOf(error)})`
      this.#enter('incomplete', `${what}; check the disk, and make a backup before you stop this node`)
    }
  }

  async #survey(): ReturnType<WatchedDisk['lost']> {
    try {
      await this.regain()
      return await this.disk.lost()
    } catch (error) {
      const what = `the data folder is gone or unreadable, so this node acknowledges no writes (${reasonOf(error)})`
      if (!lacksResources(error)) this.#enter('unreachable', `${what}; check its mount and its permissions`)
      throw error
    }
  }

  /** The records come first: after a crash, they keep the node from taking a part of its data for all of it. */
  async #rewrite(files: ReadonlySet<string>, lost: readonly string[]): Promise<void> {
    const { openSections, asides } = this.#folder
    const logs = new Set(openSections.flatMap(({ log }) => log ?? []))
    for (const section of openSections) this.#report(await section.scrub(files))
    for (const log of logs) await this.#rewriteLog(log, files, lost)
    for (const { tenant } of openSections) this.#report((await tenant?.rewrite(lost)) ?? [])
    this.disk.forget(lost)
    await asides.complete(REPLACED)
    this.#report(await asides.scrub())
  }

  async #rewriteLog(log: NodeLog, files: ReadonlySet<string>, lost: readonly string[]): Promise<void> {
    const list = await log.files.scrub()
    if (list !== null) this.#report([list])
    const isSegment = (file: string): boolean => numberIn(log.name, file) > 0
    if (!lost.some(isSegment)) return
    // The files of another copy of the folder would leave a gap in the log, or be continued.
    for (const file of files) if (isSegment(file) && !this.disk.knows(file)) await this.setAside(file)
    await log.rewrite()
    this.#report(lost.filter(isSegment))
  }

  #report(files: readonly string[]): void {
    for (const file of files)
      this.#system.log.warn(
        `the file ${file} was corrupt, missing or replaced, and was rewritten from memory; check the disk`,
      )
  }

  #enter(phase: Phase, problem: string | null): void {
    if (this.#phase === 'taken') return
    if (problem !== null && phase !== this.#phase) this.#system.log.error(problem)
    this.#phase = phase
    this.problem = problem
  }
}

/** The message of an error without its advice. */
function reasonOf(error: unknown): string {
  return toError(error).message.split(';')[0]!
}
