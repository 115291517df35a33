import { type FSWatcher, readdirSync, watch } from 'node:fs'
import { extname, join } from 'node:path'

/** An editor saves a file in several steps, and a formatter may save it again. */
const SETTLE_MS = 30
const TYPESCRIPT = ['.ts', '.tsx', '.mts', '.cts']
const JAVASCRIPT = ['.js', '.jsx', '.mjs', '.cjs']

/** Reports changes to the source files of a project. Each folder has a watcher, because a recursive one would walk `node_modules`. */
export class SourceWatcher {
  readonly #root: string
  readonly #extensions: readonly string[]
  readonly #changed: (file: string) => void
  #watchers: FSWatcher[] = []
  #timer: NodeJS.Timeout | undefined
  #file: string | null = null

  /** @param program only files in its language count, so that the bundle of a page does not */
  constructor(root: string, program: string, changed: (file: string) => void) {
    this.#root = root
    this.#extensions = TYPESCRIPT.includes(extname(program)) ? TYPESCRIPT : JAVASCRIPT
    this.#changed = changed
    this.#watch(root)
  }

  close(): void {
    clearTimeout(this.#timer)
    for (const watcher of this.#watchers) watcher.close()
  }

  #watch(folder: string): void {
    try {
      const watcher = watch(folder, (_, name) => this.#noticed(join(folder, name ?? '')))
      this.#watchers.push(watcher.on('error', () => {}))
      for (const entry of readdirSync(folder, { withFileTypes: true })) {
        const isData = folder === this.#root && entry.name === 'data'
        const isSkipped = isData || entry.name === 'node_modules' || entry.name.startsWith('.')
        if (entry.isDirectory() && !isSkipped) this.#watch(join(folder, entry.name))
      }
    } catch (error) {
      // The folder was deleted meanwhile, or belongs to another user.
      if (!['ENOENT', 'EACCES'].includes((error as NodeJS.ErrnoException).code ?? '')) throw error
    }
  }

  #noticed(path: string): void {
    const isSource = this.#extensions.includes(extname(path))
    if (isSource) this.#file = path
    // A name without an extension may be a new folder.
    else if (extname(path) !== '') return
    this.#timer ??= setTimeout(() => this.#settled(), SETTLE_MS)
  }

  #settled(): void {
    const file = this.#file
    const old = this.#watchers
    this.#timer = undefined
    this.#file = null
    this.#watchers = []
    this.#watch(this.#root)
    for (const watcher of old) watcher.close()
    if (file !== null) this.#changed(file)
  }
}
