import { mkdirSync, mkdtempSync, realpathSync, rmSync } from 'node:fs'
import { basename, dirname, extname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { cachedBuild } from '@troupe/test-tools/cached-build'
import { UsageError } from '../../packages/cli/src/simulation/printer.ts'
import { constantName, type Program, type ScenarioFile } from '../../packages/cli/src/simulation/scenario-file.ts'

const sim = fileURLToPath(new URL('..', import.meta.url))
/** Stays outside of the bundle: the simulator allows its unused reads of the time by the path of its file. */
const CRONER = realpathSync(join(sim, '../packages/strategies/node_modules/croner/dist/croner.js'))

/** Entry functions that a bundle can run with a scenario. */
const PROGRAMS = {
  worker: { name: 'work', from: '../packages/cli/src/simulation/worker.ts' },
  hashes: { name: 'printHashes', from: './commands/simulate/hashes.ts' },
} as const

/**
 * Bundles a program, a scenario and their imports as plain JavaScript, so that many processes start without stripping
 * types. Takes about 0.2 s, or less if nothing has changed.
 *
 * @param program the worker, which runs seeds on request, or the one that prints hashes
 * @throws {UsageError} with esbuild's message if the scenario cannot be built
 */
export async function bundle(
  { name, path }: ScenarioFile,
  program: keyof typeof PROGRAMS = 'worker',
): Promise<Program> {
  mkdirSync(join(sim, 'dist'), { recursive: true })
  const dir = mkdtempSync(join(sim, 'dist', 'run-'))
  const file = join(dir, 'worker.mjs')
  const { name: start, from } = PROGRAMS[program]
  const constant = constantName(basename(path, extname(path)))
  const remove = (): void => {
    process.off('exit', remove)
    rmSync(dir, { recursive: true, force: true })
  }
  process.on('exit', remove)
  try {
    await cachedBuild(dir, {
      stdin: {
        contents: `import { ${start} } from '${from}'
${start}(() => import(${JSON.stringify(path)}), ${JSON.stringify(constant)})`,
        resolveDir: sim,
      },
      outfile: file,
      bundle: true,
      format: 'esm',
      platform: 'node',
      target: 'node26',
      sourcemap: true,
      conditions: ['@troupe/source'],
      // A scenario outside of this repository also imports its packages.
      nodePaths: [join(sim, 'node_modules'), join(dirname(sim), 'node_modules')],
      alias: { croner: CRONER },
      external: [CRONER],
      logLevel: 'silent',
    })
  } catch (error) {
    remove()
    throw new UsageError(`${name} cannot be built: ${Error.isError(error) ? error.message : String(error)}`)
  }
  return { file, remove }
}
