import { existsSync, readFileSync } from 'node:fs'
import { lostVariables } from '@troupe/core/internal/kernel'
import { Command, CommanderError } from 'commander'
import { addCommands, type Invocation } from './arguments.ts'
import { addDemoCommand, addFilesCommand } from './file-arguments.ts'
import { ProcessTerminal } from './process-terminal.ts'
import { CALLED_WRONGLY, CommandError, DONE, escaping, FAILED, type Terminal } from './terminal.ts'
import { TextFileError } from './text-file.ts'

export type { Terminal } from './terminal.ts'

/** The environment variables that the commands read. */
const SETTINGS = ['DATABASE_URL', 'TROUPE_CONSOLE', 'TROUPE_SECRET', 'TROUPE_SEEDS', 'TROUPE_TOKEN']

/** A command that another program adds. It parses its own arguments. */
export interface ExtraCommand {
  readonly name: string
  readonly about: string
  /** @returns the exit status */
  run(args: readonly string[]): Promise<number>
}

/** Runs the command `troupe` with the arguments and streams of this process, and exits once all output is written. */
export async function main(extras: readonly ExtraCommand[] = []): Promise<never> {
  const streams = new ProcessTerminal()
  return streams.exit(await run(process.argv.slice(2), streams.terminal, extras))
}

/**
 * Runs the command `troupe`.
 *
 * @param args without the names of Node and of the program
 * @returns the exit status: 0 success, 1 failure, 2 usage error, 3 unreachable
 */
export async function run(
  args: readonly string[],
  raw: Terminal,
  extras: readonly ExtraCommand[] = [],
): Promise<number> {
  const extra = extras.find(({ name }) => name === args[0])
  if (extra !== undefined) return extra.run(args.slice(1))
  const terminal = escaping(raw)
  const isJson = args.includes('--json')
  for (const warning of lostVariables(terminal.env, SETTINGS))
    terminal.err(isJson ? JSON.stringify({ warning }) : warning)
  const program = rootCommand(terminal)
  // The option would also match after these commands, whose scripts expect a usage error.
  if (args[0] !== 'files' && args[0] !== 'demo') program.version(version(), '--version', 'print the version')
  for (const { name, about } of extras) program.command(name).description(about)
  const cli: Invocation = { program, terminal, raw, status: DONE }
  // A program may add its own command with one of these names.
  if (extras.every(({ name }) => name !== 'demo')) addDemoCommand(cli)
  if (extras.every(({ name }) => name !== 'files')) addFilesCommand(cli)
  addCommands(cli)
  try {
    await program.parseAsync([...args], { from: 'user' })
    return cli.status
  } catch (error) {
    if (error instanceof CommanderError) return error.exitCode === 0 ? DONE : CALLED_WRONGLY
    if (error instanceof CommandError || error instanceof TextFileError) {
      terminal.err(isJson ? JSON.stringify({ error: error.message }) : error.message)
      return error instanceof CommandError ? error.status : CALLED_WRONGLY
    }
    terminal.err(Error.isError(error) ? (error.stack ?? error.message) : String(error))
    return FAILED
  }
}

function rootCommand(terminal: Terminal): Command {
  return new Command('troupe')
    .description('Inspect and operate a Troupe cluster, create a project, and test it under simulated failures.')
    .helpCommand(false)
    .exitOverride()
    .configureOutput({
      writeOut: (text) => terminal.out(text.trimEnd()),
      writeErr: (text) => terminal.err(text.trimEnd()),
    })
    .addHelpText(
      'after',
      '\nCommands that query a node read the address of its console from --url or TROUPE_CONSOLE,\nand its token from --token or TROUPE_TOKEN.\n\nExit status: 0 success, 1 failure, 2 usage error, 3 node unreachable',
    )
}

/** The version of the package that contains this file: `troupe`, which has the folder `dist/cli`, or `@troupe/cli`. A bundle has none. */
function version(): string {
  const places = ['../package.json', '../../package.json'].map((path) => new URL(path, import.meta.url))
  const manifest = places.find((file) => existsSync(file))
  return manifest === undefined ? 'unknown' : JSON.parse(readFileSync(manifest, 'utf8')).version
}
