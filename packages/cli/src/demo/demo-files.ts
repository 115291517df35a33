import { readdir, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { SeededRandom } from '@troupe/core'

/** A file that the demonstration stores. */
export interface DemoFile {
  readonly name: string
  readonly sizeBytes: number
  /** Its bytes from the beginning. */
  open(): Iterable<Uint8Array>
}

export const GENERATED_NAME = 'generated.bin'

/** How many of its own files Troupe stores, so that the demonstration does not slow down as the project grows. */
const OWN_FILES = 200
const CHUNK_BYTES = 64 * 1024
const SEED = 20_26
/** `packages` for the sources, which are in `cli/src/demo`; `dist` for the package, in which they are in `cli/demo`. */
const OWN_FOLDER = fileURLToPath(new URL(import.meta.url.endsWith('.ts') ? '../../../' : '../../', import.meta.url))
const SKIPPED: ReadonlySet<string> = new Set(['node_modules', '.git', 'dist', 'coverage'])

/** @param folder stored with all that is in it; default: some files of Troupe. A large generated file is added */
export async function demoFiles(generatedBytes: number, folder?: string): Promise<DemoFile[]> {
  const files: DemoFile[] = []
  for await (const name of namesIn(folder ?? OWN_FOLDER)) {
    if (folder === undefined && files.length === OWN_FILES) break
    // Read now: somebody may be editing it, and what comes back is compared with what was stored.
    const bytes = await readFile(join(folder ?? OWN_FOLDER, name)).catch(() => null)
    if (bytes !== null) files.push({ name: `tree/${name}`, sizeBytes: bytes.length, open: () => [bytes] })
  }
  files.push({ name: GENERATED_NAME, sizeBytes: generatedBytes, open: () => generate(generatedBytes, SEED) })
  return files
}

/** The paths of all files below a folder, in order and with slashes. Links are not followed. */
async function* namesIn(folder: string, prefix = ''): AsyncGenerator<string> {
  const entries = await readdir(join(folder, prefix), { withFileTypes: true })
  for (const entry of entries.sort((a, b) => (a.name < b.name ? -1 : 1))) {
    if (SKIPPED.has(entry.name)) continue
    if (entry.isDirectory()) yield* namesIn(folder, `${prefix}${entry.name}/`)
    else if (entry.isFile()) yield prefix + entry.name
  }
}

/** Bytes that no compression makes shorter, the same in every run with the same seed. */
function* generate(sizeBytes: number, seed: number): Generator<Uint8Array> {
  const random = new SeededRandom(seed)
  for (let left = sizeBytes; left > 0;) {
    const words = new Uint32Array(CHUNK_BYTES / 4)
    for (let i = 0; i < words.length; i++) words[i] = random.next()
    const bytes = new Uint8Array(words.buffer, 0, Math.min(left, CHUNK_BYTES))
    left -= bytes.length
    yield bytes
  }
}
