// The arguments of `troupe files` and `troupe demo`. Their code is loaded only when it is used.
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type Command, InvalidArgumentError } from 'commander'
import type { Invocation } from './arguments.ts'
import type { DemoOptions } from './demo/demo.ts'
import type { ServeOptions } from './demo/serve.ts'
import { explain, withoutPasswords } from './files/failures.ts'
import type { Roles } from './files/serve.ts'
import type { Session } from './files/session.ts'
import { DEFAULT_PORT, SETTINGS } from './files/settings.ts'
import { CommandError, DONE, FAILED, table } from './terminal.ts'

export function addFilesCommand(cli: Invocation): void {
  const files = family(cli, 'files', 'run a node of the replicated file system, or store and fetch files')
    .option('--gateway <url>', `default FILES_GATEWAY, or http://127.0.0.1:${DEFAULT_PORT}`)
    .option('--json', 'ls, stat, status, scrub: print JSON')
    .addHelpText(
      'after',
      '\nFILES_PASSWORD holds the password of the gateway.\n\nExit status: 0 success, 1 failure of at least one file, 2 usage error',
    )

  const settings = table(Object.entries(SETTINGS).map(([name, about]) => [`  ${name}`, about]))
  files
    .command('serve')
    .description('start one node of the file system')
    .option('--no-gateway', 'serve no HTTP')
    .option('--no-storage', 'store nothing')
    .addHelpText(
      'after',
      `\nIt reads the settings of every node, such as NAME, HOST, PORT, SEEDS, DATA_FOLDER and TROUPE_SECRET, and these:\n${settings}`,
    )
    .action((roles: Roles) => perform(cli, async () => (await import('./files/serve.ts')).serve(roles, cli.terminal)))

  /** Adds a command that talks to a gateway. */
  const add = (
    usage: string,
    about: string,
    load: () => Promise<(session: Session, ...args: string[]) => Promise<void>>,
  ): Command => {
    const command = files.command(usage).description(about)
    return command.action(() =>
      perform(cli, async () => {
        const [work, { openSession }] = await Promise.all([load(), import('./files/session.ts')])
        const session = openSession(command.optsWithGlobals(), cli.terminal)
        await work(session, ...command.args).finally(() => session.client.close())
        return DONE
      }),
    )
  }
  const transfer = () => import('./files/transfer.ts')
  const entries = () => import('./files/entries.ts')
  const nodes = () => import('./files/maintenance.ts')
  add('put <source> [name]', 'store a file, or a folder with its contents', async () => (await transfer()).put)
  add(
    'get <name> [target]',
    'fetch a file, or a folder (NAME ends with /); TARGET - is standard output',
    async () => (await transfer()).get,
  )
  add('ls [folder]', 'list a folder', async () => (await entries()).ls)
  add('rm <name...>', 'delete files or folders', async () => (await entries()).rm).option(
    '-r, --recursive',
    'delete a folder with its contents, without a question',
  )
  add('stat <name>', 'show size, hash, time and type of a file', async () => (await entries()).stat)
  add('status', 'show the storage nodes, and lost and endangered files', async () => (await nodes()).status)
  add('scrub', 'read all replicas, and replace corrupt ones', async () => (await nodes()).scrub)
  add('purge', 'free the blocks that belong to no file, without waiting a week', async () => (await nodes()).purge)
  add('drain <node>', 'move all that a node has to the others', async () => (await nodes()).drain)
  add('undrain <node>', 'let a drained node store files again', async () => (await nodes()).undrain)
  add('replace <node>', 'for "demo serve": add a node, then drain this one', async () => (await nodes()).replace)
}

export function addDemoCommand(cli: Invocation): void {
  const demo = family(cli, 'demo', 'store files on five processes, kill one, and show that nothing was lost')
    .option('--in-process', 'run all nodes in one process, over links in memory')
    .option('--generate-mib <n>', 'size of the generated file, in MiB', integer(1, 4_096), 64)
    .option('--folder <folder>', 'what to store beside it; default some files of Troupe')
    .action((options: DemoOptions) =>
      perform(cli, async () => (await import('./demo/demo.ts')).demo(options, cli.terminal)),
    )
  const serve = demo
    .command('serve')
    .description('keep such a cluster running until Ctrl-C, as "npm run serve" does in a checkout')
    .option('--data <folder>', 'where the data are kept', join(tmpdir(), 'troupe-file-system-data'))
    .option('--port <n>', 'port of the gateway, 0 for any free one', integer(0, 65_535), DEFAULT_PORT)
    .option('--nodes <n>', 'storage nodes, the same at each start on a folder', integer(3, 100), 5)
    .action((options: ServeOptions) => {
      const misplaced = demo.options.find((option) => demo.getOptionValueSource(option.attributeName()) === 'cli')
      if (misplaced !== undefined) serve.error(`error: unknown option '${misplaced.long}'`)
      return perform(cli, async () => (await import('./demo/serve.ts')).serve(options, cli.terminal))
    })
  demo.addHelpText(
    'after',
    () =>
      `\n${serve.helpInformation()}\nExit status: 0 success, 1 failure, 2 usage error, 128 and above interrupted by a signal`,
  )
}

/** A command with subcommands. Its help writes values as `NAME`. */
function family({ program }: Invocation, name: string, about: string): Command {
  const capitals = (usage: string): string =>
    usage.replace(/[<[].*/, (values) => values.toUpperCase().replace(/[<>]/g, ''))
  return program
    .command(name)
    .description(about)
    .helpOption('--help', 'print this help')
    .helpCommand(false)
    .showHelpAfterError()
    .configureOutput({ outputError: (text, write) => write(withoutPasswords(text)) })
    .configureHelp({
      helpWidth: 120,
      optionTerm: ({ flags }) => capitals(flags),
      optionDescription: ({ description, defaultValue }) =>
        defaultValue === undefined ? description : `${description}; default ${defaultValue}`,
      subcommandTerm: (command) => capitals(command.usage().replace('[options]', command.name())),
    })
}

/** Prints a failure as one line of text, also with `--json`. */
async function perform(cli: Invocation, work: () => Promise<number>): Promise<void> {
  try {
    cli.status = await work()
  } catch (error) {
    cli.terminal.err(withoutPasswords(explain(error)))
    cli.status = error instanceof CommandError ? error.status : FAILED
  }
}

function integer(min: number, max: number): (text: string) => number {
  return (text) => {
    if (/^\d+$/.test(text) && Number(text) >= min && Number(text) <= max) return Number(text)
    throw new InvalidArgumentError(`Pass a whole number from ${min} to ${max}.`)
  }
}
