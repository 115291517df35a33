import { createHash, hash } from 'node:crypto'
import { existsSync, mkdirSync, readdirSync, readFileSync, renameSync, statSync, writeFileSync } from 'node:fs'
import { dirname, join, relative, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { BuildOptions } from 'esbuild'

const root = fileURLToPath(new URL('../..', import.meta.url))
const CACHE = join(root, 'node_modules/.cache/troupe/builds')

/** The output of esbuild, and its inputs. */
interface Kept {
  /** Paths from the root. */
  readonly sources: readonly string[]
  /** A digest of all sources. */
  readonly hash: string
  /** Contents by path from the folder. */
  readonly files: Readonly<Record<string, string>>
}

/**
 * esbuild's `build` into a folder of its own. Where no source has changed since it did the same into a folder beside this
 * one, what it wrote then is written again: that takes 0.02 s of CPU, where esbuild takes 0.3 s.
 *
 * @param dir new, with nothing in it; `outdir` or `outfile` of the options lie there
 * @throws what esbuild throws
 */
export async function cachedBuild(dir: string, options: BuildOptions): Promise<void> {
  const key = JSON.stringify([dirname(dir), options]).replaceAll(dir, '')
  const place = join(CACHE, `${hash('sha1', key)}.json`)
  const kept = read(place)
  if (kept !== null) {
    for (const [path, text] of Object.entries(kept.files)) writeFileSync(join(dir, path), text)
    return
  }
  // Not loaded where all is kept.
  const { build } = await import('esbuild')
  const startedMs = Date.now()
  const { metafile } = await build({ ...options, metafile: true })
  const inputs = Object.keys(metafile.inputs).filter((path) => !path.startsWith('<'))
  const sources = [...inputs.map((path) => relative(root, resolve(path))), ...whatResolves()]
  // A source from elsewhere may be there for one run only, and so would be what is kept of it.
  if (sources.some((path) => path.startsWith('..'))) return
  if (sources.some((path) => statSync(join(root, path)).mtimeMs >= startedMs)) return // Changed under its hands.
  const written = Object.keys(metafile.outputs).map((path) => relative(dir, resolve(path)))
  const files = Object.fromEntries(written.map((path) => [path, readFileSync(join(dir, path), 'utf8')]))
  keep(place, { sources, hash: hashOf(sources), files })
}

/** @returns null where there is nothing, or something else than there would be now */
function read(place: string): Kept | null {
  try {
    const kept = JSON.parse(readFileSync(place, 'utf8')) as Kept
    return hashOf(kept.sources) === kept.hash ? kept : null
  } catch {
    return null
  }
}

function keep(place: string, kept: Kept): void {
  mkdirSync(dirname(place), { recursive: true })
  // Others may read it at any moment.
  const draft = `${place}.${process.pid}.${Math.random()}`
  writeFileSync(draft, JSON.stringify(kept))
  renameSync(draft, place)
}

/** Files that say where an import leads, which esbuild does not name. */
function whatResolves(): string[] {
  const packages = readdirSync(join(root, 'packages')).map((name) => `packages/${name}/package.json`)
  // A package that was removed may have left its node_modules.
  return ['pnpm-lock.yaml', 'tsconfig.json', ...packages.filter((path) => existsSync(join(root, path)))]
}

function hashOf(sources: readonly string[]): string {
  const digest = createHash('sha1')
  for (const path of sources) digest.update(`\n${path}\n`).update(readFileSync(join(root, path)))
  return digest.digest('hex')
}
