/** The builds and the waits of the tests on real processes. */
import { mkdirSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { bundlePrograms } from '@troupe/test-tools/bundle-programs'
import { RELEASE, releasedProgram } from '@troupe/test-tools/released-program'

export const PATIENT_MS = 180_000

/** The variables by which the launcher loads a version, and by which a program gets its `releaseOptions`. */
type Version = { readonly PROGRAM: string; readonly DEFAULTS: string }

export interface Build {
  readonly launcher: string
  readonly NEW: Version
  /** Bundles the program with the packages of a commit. */
  released(commit: string): Promise<Version>
  remove(): unknown
}

export async function buildProgram(file: string): Promise<Build> {
  const { path, remove } = await bundlePrograms([file])
  const folder = dirname(path(file))
  const launcher = join(folder, 'launcher.mjs')
  writeFileSync(launcher, 'await import(process.env.PROGRAM)')
  const released = async (commit: string): Promise<Version> => {
    mkdirSync(join(folder, commit))
    return {
      PROGRAM: await releasedProgram(file, join(folder, commit), commit),
      DEFAULTS: commit === RELEASE ? '0.5' : '',
    }
  }
  return { launcher, remove, released, NEW: { PROGRAM: path(file), DEFAULTS: '' } }
}

/** Repeats `read` until its result is as wanted. */
export async function until<T>(read: () => Promise<T>, isWanted: (result: T) => boolean): Promise<T> {
  for (const endMs = performance.now() + PATIENT_MS; ; await sleep(200)) {
    const result = await read().catch((error: Error) => error)
    if (!(result instanceof Error) && isWanted(result)) return result
    if (performance.now() > endMs)
      throw new Error(`never ${isWanted}: ${result instanceof Error ? result.message : JSON.stringify(result)}`)
  }
}
