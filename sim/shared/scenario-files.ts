import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { basename, join, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { unknown } from '../../packages/cli/src/simulation/options.ts'
import { UsageError } from '../../packages/cli/src/simulation/printer.ts'
import { constantName, type ScenarioFile } from '../../packages/cli/src/simulation/scenario-file.ts'

const folder = fileURLToPath(new URL('../scenarios', import.meta.url))

/** Returns the scenarios of this repository, each with its description. */
export function knownScenarios(): { readonly name: string; readonly about: string }[] {
  return scenarioNames().map((name) => ({
    name,
    about: descriptionOf(name, readFileSync(join(folder, `${name}.ts`), 'utf8')),
  }))
}

/** Returns the names of the files in `scenarios`, without extension. */
export function scenarioNames(): string[] {
  return readdirSync(folder)
    .filter((file) => file.endsWith('.ts') && !file.endsWith('.test.ts'))
    .map((file) => basename(file, '.ts'))
    .sort()
}

/** Returns the doc comment of the scenario's constant as one line. */
function descriptionOf(name: string, source: string): string {
  const [, comment = ''] =
    new RegExp(`/\\*\\*((?:(?!\\*/).)*)\\*/\\s*export const ${constantName(name)}\\b`, 's').exec(source) ?? []
  return comment
    .replace(/^\s*\*?/gm, ' ')
    .replace(/\s+/g, ' ')
    .trim()
}

/**
 * Finds a scenario.
 *
 * @param word a name, or the path of a file, relative to `from`
 * @throws {UsageError} if there is none
 */
export function findScenario(word: string, from: string): ScenarioFile {
  if (/[/\\]|\.[cm]?[jt]s$/.test(word)) {
    const path = resolve(from, word)
    if (!existsSync(path)) throw new UsageError(`file not found: ${word}`)
    return { name: word, path, isKnown: false }
  }
  const names = scenarioNames()
  if (!names.includes(word)) {
    throw new UsageError(`${unknown('scenario', word, names)} (for a file, give its path: ./${word}.ts)`)
  }
  return { name: word, path: join(folder, `${word}.ts`), isKnown: true }
}
