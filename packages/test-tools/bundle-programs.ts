import { mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { basename, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { cachedBuild } from './cached-build.ts'

const cache = fileURLToPath(new URL('../../node_modules/.cache/troupe', import.meta.url))

/** Programs as plain JavaScript, for one run of a test. */
export interface Programs {
  /** The path of a program, by the name of its file: `main.ts`. */
  path(file: string): string
  remove(): void
}

/**
 * Programs in one folder of plain JavaScript, where they find one another as if they were beside each other. For tests
 * that start many processes: each would otherwise load and strip hundreds of source files before its first line.
 *
 * @param files paths of TypeScript files
 */
export async function bundlePrograms(files: readonly string[]): Promise<Programs> {
  mkdirSync(cache, { recursive: true })
  const dir = mkdtempSync(join(cache, 'run-'))
  await cachedBuild(dir, {
    entryPoints: [...files],
    outdir: dir,
    entryNames: '[name]',
    outExtension: { '.js': '.mjs' },
    bundle: true,
    splitting: true,
    format: 'esm',
    platform: 'node',
    target: 'node26',
    conditions: ['@troupe/source'],
    external: ['lmdb'],
    // For what is bundled and no ES module.
    banner: {
      js: `import { createRequire as requireFrom } from 'node:module'; const require = requireFrom(import.meta.url);`,
    },
    logLevel: 'error',
  })
  return {
    path: (file) => join(dir, `${basename(file, '.ts')}.mjs`),
    remove: () => rmSync(dir, { recursive: true, force: true }),
  }
}
