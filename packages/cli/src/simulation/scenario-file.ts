/** A file that exports a scenario. */
export interface ScenarioFile {
  /** As the command knows it: a name, or the path of the file as it was given. */
  readonly name: string
  readonly path: string
  /** Whether the command finds it by its name. */
  readonly isKnown: boolean
}

/** The arguments of a process that runs a scenario. */
export interface Program {
  readonly file: string
  readonly args?: readonly string[]
  /** Options of Node. */
  readonly nodeOptions?: readonly string[]
  /** Deletes what was written for it. */
  remove(): void
}

/** The place where scenarios are simulated: a user's project, or the repository of Troupe. */
export interface Project {
  /** Paths are relative to this folder. */
  readonly folder: string
  /** Failures are written below it, unless the option `out` names another folder. */
  readonly failures: string
  /** The shell commands that start a simulation and a replay. */
  readonly commands: { readonly sim: string; readonly replay: string }
  /** @throws {UsageError} when there is none */
  find(word: string, folder: string): ScenarioFile
  /** @throws {UsageError} when it cannot be run */
  program(scenario: ScenarioFile): Promise<Program>
}

/** `lost-write` is exported as `lostWrite`. */
export function constantName(file: string): string {
  return file.replace(/-(\w)/g, (_, letter: string) => letter.toUpperCase())
}
