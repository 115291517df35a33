import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'

/** The commit of the previous release. */
export const RELEASE = 'dc51d161'

const ROOT = fileURLToPath(new URL('../..', import.meta.url))

/**
 * Bundles a program with the packages of a commit, by default the previous release, from the Git history.
 *
 * @param folder gets those packages and the bundle. The program finds `lmdb` only if this folder is in the repository
 * @returns the path of the bundle
 */
export async function releasedProgram(file: string, folder: string, commit: string = RELEASE): Promise<string> {
  const archive = execFileSync('git', ['archive', commit, 'packages'], { cwd: ROOT, maxBuffer: 2 ** 30 })
  execFileSync('tar', ['-x', '-C', folder], { input: archive })
  const sourceOf = (specifier: string): string => {
    const [, name, ...entry] = specifier.split('/')
    const home = join(folder, 'packages', name!)
    const { exports } = JSON.parse(readFileSync(join(home, 'package.json'), 'utf8'))
    return join(home, exports[['.', ...entry].join('/')]['@troupe/source'])
  }
  const outfile = join(folder, 'released.mjs')
  await (await import('esbuild')).build({
    entryPoints: [file],
    outfile,
    bundle: true,
    format: 'esm',
    platform: 'node',
    // This package has the dependencies that only the releases need.
    nodePaths: [join(ROOT, 'node_modules'), fileURLToPath(new URL('node_modules', import.meta.url))],
    // The releases derive the uid of a client with the alphabet of nanoid 5, which this package has.
    alias: { nanoid: fileURLToPath(import.meta.resolve('nanoid')) },
    external: ['lmdb'],
    banner: {
      js: "import { createRequire as requireFrom } from 'node:module'; const require = requireFrom(import.meta.url);",
    },
    plugins: [
      {
        name: 'release',
        setup: (build) =>
          build.onResolve({ filter: /^@troupe\// }, ({ path }) =>
            path.startsWith('@troupe/test-tools/') ? null : { path: sourceOf(path) },
          ),
      },
    ],
    logLevel: 'error',
  })
  return outfile
}
