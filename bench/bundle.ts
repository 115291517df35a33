import { spawnSync } from 'node:child_process'
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { cachedBuild } from '@troupe/test-tools/cached-build'
import { type BuildOptions, build, type Plugin } from 'esbuild'

const dist = fileURLToPath(new URL('dist', import.meta.url))
const packages = fileURLToPath(new URL('../packages', import.meta.url))

/** Pattern of `--before`: a commit in any form that git accepts. */
export const COMMIT = /^\w[\w./~^@{}-]*$/

/** A folder with the bundled program of a bench. */
export interface Bundle {
  readonly dir: string
  remove(): void
}

/**
 * Bundles a program from the sources of the packages as plain JavaScript. Loaders that run TypeScript name each
 * function and class when it is created, which would slow down programs that create many.
 *
 * @param entry file of this folder, `x/y.ts`; the result is `y.js`
 * @param before commit whose packages the program uses instead of the current ones
 */
export async function bundle(entry: string, before?: string): Promise<Bundle> {
  mkdirSync(dist, { recursive: true })
  const dir = mkdtempSync(join(dist, 'run-'))
  const remove = (): void => rmSync(dir, { recursive: true, force: true })
  writeFileSync(join(dir, 'package.json'), '{"type":"module"}')
  const options: BuildOptions = {
    entryPoints: [fileURLToPath(new URL(entry, import.meta.url))],
    outdir: dir,
    bundle: true,
    splitting: true,
    format: 'esm',
    platform: 'node',
    target: 'node26',
    conditions: ['@troupe/source'],
    external: ['nact', 'comedy', 'xstate', 'effect', 'ws', 'cbor-x', '@grpc/*', '@nats-io/*', 'redis', 'lmdb', 'pg'],
    // The metrics of `startNode` come from a CommonJS package, which requires Node's modules.
    banner: { js: "const require = process.getBuiltinModule('node:module').createRequire(import.meta.url);" },
    logLevel: 'error',
  }
  try {
    if (before === undefined) await cachedBuild(dir, options)
    else await build({ ...options, plugins: [packagesOf(before, join(dir, 'before'))] })
  } catch (error) {
    remove()
    throw error
  }
  return { dir, remove }
}

/**
 * Resolves `@troupe/...` to the packages of another commit. Their dependencies are those installed here.
 *
 * @param dir folder for the packages
 * @throws {Error} if git does not know the commit
 */
function packagesOf(commit: string, dir: string): Plugin {
  const scope = join(dir, 'node_modules/@troupe')
  mkdirSync(scope, { recursive: true })
  const archive = spawnSync('git', ['archive', '--format=tar', commit, '.'], { cwd: packages, maxBuffer: 2 ** 30 })
  if (archive.status !== 0) throw new Error(`--before=${commit}: ${archive.stderr.toString().trim()}`)
  spawnSync('tar', ['-x', '-C', scope], { input: archive.stdout })
  useNewestDefaults(join(scope, 'core/src/system/defaults.ts'))
  for (const name of readdirSync(scope)) {
    const installed = join(packages, name, 'node_modules')
    if (existsSync(installed)) symlinkSync(installed, join(scope, name, 'node_modules'))
  }
  return {
    name: 'packages of another commit',
    setup({ onResolve, resolve }) {
      onResolve({ filter: /^@troupe\// }, ({ path, kind, pluginData }) => {
        // The tools belong to the bench, not to the measured code.
        if (path.startsWith('@troupe/test-tools/')) return undefined
        // Packages that the commit lacks are left out. Only programs that load them fail.
        if (!existsSync(join(scope, path.split('/')[1]!))) return { path, external: true }
        // `resolve` calls this plugin again, which must not handle the path then.
        return pluginData === dir ? undefined : resolve(path, { kind, resolveDir: dir, pluginData: dir })
      })
    },
  }
}

/** Makes `defaults: '0.5'` the default of a commit that has this option, so that both sides of a comparison behave alike. */
function useNewestDefaults(file: string): void {
  const source = existsSync(file) ? readFileSync(file, 'utf8') : ''
  if (source.includes('OF_0_5')) writeFileSync(file, source.replace('undefined ? ORIGINAL', 'undefined ? OF_0_5'))
}
