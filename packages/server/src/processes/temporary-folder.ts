import { type ChildProcess, spawn } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import type { Socket } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

/**
 * Waits until its parent has ended, and then until the other children have noticed that and write no more. It tries again
 * if they have written files meanwhile.
 */
const CLEANER = `
let tries = 120
const remove = () =>
  require('node:fs').rm(process.argv[1], { recursive: true, force: true }, (error) => {
    if (error && --tries > 0) setTimeout(remove, 500)
  })
process.stdin.on('error', () => {}).resume().on('close', () => setTimeout(remove, 500))
`

/** A folder that does not outlive this process. A second process deletes it if a signal ends this one. */
export class TemporaryFolder {
  readonly path: string = mkdtempSync(join(tmpdir(), 'troupe-processes-'))
  readonly #cleaner: ChildProcess

  constructor() {
    const env = { ...process.env, NODE_OPTIONS: '' }
    this.#cleaner = spawn(process.execPath, ['-e', CLEANER, this.path], {
      env,
      detached: true,
      stdio: ['pipe', 'ignore', 'ignore'],
    })
    this.#cleaner.on('error', (error) => process.emitWarning(`${this.path} may stay after a signal: ${error.message}`))
    this.#cleaner.unref()
    const pipe = this.#cleaner.stdin as Socket | null
    pipe?.unref()
  }

  /** Deletes the folder now. The cleaner repeats that later, in case a process was still writing. */
  delete(): void {
    rmSync(this.path, { recursive: true, force: true, maxRetries: 5 })
  }

  /** Deletes the folder, and ends the cleaner. Call it when no process uses the folder any more. */
  close(): void {
    this.delete()
    this.#cleaner.kill('SIGKILL')
  }
}
