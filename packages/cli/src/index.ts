import { existsSync, readFileSync } from 'node:fs'
import { Argument, Command, CommanderError, Option } from 'commander'
import { type ActionOptions, ask, drain, moveReplicas, remove, tell } from './commands/actions.ts'
import { type TopOptions, type TreeOptions, top, tree } from './commands/actors.ts'
import type { BackupCommandOptions } from './commands/backup.ts'
import { completion } from './commands/completion.ts'
import { type CreateOptions, create } from './commands/create.ts'
import { doctor } from './commands/doctor.ts'
import { explain } from './commands/explain.ts'
import type { NodeCommandOptions } from './commands/node.ts'
import type { GivenOptions } from './commands/simulation.ts'
import { status } from './commands/status.ts'
import { watch } from './commands/watch.ts'
import type { NodeOptions } from './console-client.ts'
import type { JudgeOptions } from './histories/judge.ts'
import { CALLED_WRONGLY, CommandError, DONE, FAILED, type Terminal } from './terminal.ts'

export type { Terminal } from './terminal.ts'

/** A command of somebody else. It parses its own arguments. */
export interface ExtraCommand {
  readonly name: string
  readonly about: string
  /** @returns the exit status */
  run(args: readonly string[]): Promise<number>
}

/**
 * Runs the command `troupe`.
 *
 * @param args without the names of Node and of the program
 * @returns the exit status: 0 done, 1 failed, 2 called wrongly, 3 not reachable
 */
export async function run(
  args: readonly string[],
  terminal: Terminal,
  extras: readonly ExtraCommand[] = [],
): Promise<number> {
  const extra = extras.find(({ name }) => name === args[0])
  if (extra !== undefined) return extra.run(args.slice(1))
  let result = DONE
  const program = new Command('troupe')
    .description('Look at a cluster of Troupe, begin a project, explain an error.')
    .version(version(), '--version', 'print the version')
    .helpCommand(false)
    .exitOverride()
    .configureOutput({
      writeOut: (text) => terminal.out(text.trimEnd()),
      writeErr: (text) => terminal.err(text.trimEnd()),
    })
    .addHelpText(
      'after',
      '\nCommands that ask a node take its console from --url or TROUPE_CONSOLE, and the token from --token or TROUPE_TOKEN.\nstatus: 0 done, 1 failed, 2 called wrongly, 3 not reachable',
    )
  for (const { name, about } of extras) program.command(name).description(about)

  /** A command that a node answers. */
  const asking = (name: string, about: string): Command =>
    program
      .command(name)
      .description(about)
      .option('--url <address>', 'the console of a node')
      .option('--token <token>', 'its token')
      .option('--json', 'print JSON')
  asking('status', 'show nodes and keyspaces; status 1 if something is missing').action(
    async (options: NodeOptions) => {
      result = await status(options, terminal)
    },
  )
  asking('top', 'show the busiest actors')
    .addOption(new Option('--sort <by>', 'order').choices(['load', 'queued', 'restarts']).default('load'))
    .option('--once', 'show them once')
    .option('--all', 'also idle actors of the runtime')
    .action(async (options: TopOptions) => {
      result = await top(options, terminal)
    })
  asking('tree [path]', 'show the actors of a node')
    .option('--node <name>', 'another node than the asked one')
    .action(async (path: string | undefined, options: TreeOptions) => {
      result = await tree(path ?? '/', options, terminal)
    })
  asking('watch', 'show the events of a node as they happen').action(async (options: NodeOptions) => {
    result = await watch(options, terminal)
  })
  asking('ask <actor> <message> [json]', 'send a message to an actor, and show the answer')
    .option('--node <name>', 'another node than the asked one')
    .option('--timeout <seconds>', 'how long to wait for the answer, default 5')
    .action(async (actor: string, message: string, json: string | undefined, options: ActionOptions) => {
      result = await ask({ actor, message, json }, options, terminal)
    })
  asking('tell <actor> <message> [json]', 'send a message to an actor, and do not wait')
    .option('--node <name>', 'another node than the asked one')
    .action(async (actor: string, message: string, json: string | undefined, options: ActionOptions) => {
      result = await tell({ actor, message, json }, options, terminal)
    })
  asking('drain [node]', 'stop a node in order, by default the asked one, and wait for its end')
    .option('--replicas', 'move all its replicas to other nodes instead, and leave it running')
    .action(async (node: string | undefined, options: ActionOptions) => {
      result = await drain(node, options, terminal)
    })
  asking('undrain [node]', 'take "drain --replicas" back').action(
    async (node: string | undefined, options: ActionOptions) => {
      result = await moveReplicas('/undrain', node, options, terminal)
    },
  )
  asking('remove <node>', 'move the replicas of a running or lost node to others, and wait until it has none')
    .option('--force', 'also if fewer nodes than copies are left')
    .option('--timeout <seconds>', 'how long to wait for the moves, default 600')
    .action(async (node: string, options: ActionOptions) => {
      result = await remove(node, options, terminal)
    })
  // Commands that read data or run actors are loaded only when they are used.
  asking('backup [file]', 'save all keyspaces and entities of a cluster, by default to standard output')
    .option('--timeout <seconds>', 'how long to wait for the shards, default 30')
    .option('--omit <names>', 'keyspaces and entity types of the cluster to leave out, with commas')
    .action(async (file: string | undefined, options: BackupCommandOptions) => {
      result = await (await import('./commands/backup.ts')).backup(file, options, terminal)
    })
  asking('restore [file]', 'check a backup, by default from standard input, and load it into a cluster without data')
    .option('--check', 'only check it; that needs no cluster')
    .action(async (file: string | undefined, options: BackupCommandOptions) => {
      result = await (await import('./commands/backup.ts')).restore(file, options, terminal)
    })
  asking('recover <folders...>', 'say what the folders of stopped nodes may lack, and load them into a new cluster')
    .option('--yes', 'do not ask')
    .option('--to <file>', 'save them as a backup instead')
    .action(async (folders: string[], options: BackupCommandOptions) => {
      result = await (await import('./commands/backup.ts')).recover(folders, options, terminal)
    })
  asking('export [sources...]', 'print rows and entity states as JSON lines: of a cluster, a backup or stopped folders')
    .option('--timeout <seconds>', 'how long to wait for the shards of a cluster, default 30')
    .option('--omit <names>', 'keyspaces and entity types of the cluster to leave out, with commas')
    .action(async (sources: string[], options: BackupCommandOptions) => {
      result = await (await import('./commands/backup.ts')).exportRows(sources, options, terminal)
    })
  program
    .command('node [file]')
    .description('start a node of a cluster; the file exports `start(system)`, which starts its actors')
    .option('--name <name>', 'default: that of the host')
    .option('--listen <port>', 'or HOST:PORT, which needs TROUPE_SECRET for other machines', '0')
    .option('--advertise <address>', 'how others reach it, if it is not where it listens')
    .option('--seeds <addresses>', 'other nodes, separated by commas; default TROUPE_SEEDS')
    .option('--min-members <n>', 'how many nodes make a cluster: a majority', '1')
    .option('--console <port>', 'or HOST:PORT, which needs a token for other machines', '0')
    .option('--token <token>', 'for its console; default TROUPE_TOKEN')
    .option('--allow-actions', 'let `troupe ask`, `drain`, `backup` and so on act on it')
    .option('--json', 'print JSON')
    .action(async (file: string | undefined, options: NodeCommandOptions) => {
      result = await (await import('./commands/node.ts')).node(file, options, terminal)
    })
  /** A command that runs seeds of a scenario. */
  const simulating = (name: string, about: string): Command =>
    program
      .command(`${name} <file>`)
      .description(about)
      .option('--seeds <n>', 'how many seeds have to pass, default 100')
      .option('--from <seed>', 'the first seed, default 0: a number, or any text')
      .option('--jobs <n>', 'processes, default one for each core')
      .addOption(
        new Option('--mode <mode>', 'order of what is due at one instant: any, or as it became due').choices([
          'explore',
          'fifo',
        ]),
      )
      .option('--shrink <seconds>', 'most time to spend on making a failure smaller, default 60')
      .option('--out <folder>', 'where failures are written, default sim-failures')
      .option('--json', 'print JSON')
  simulating('sim', 'run a scenario under simulated failures').action(async (file: string, options: GivenOptions) => {
    result = await (await import('./commands/simulation.ts')).sim(file, options, terminal)
  })
  simulating('fuzz', 'run a scenario while malformed frames reach its nodes')
    .option('--messages <names>', 'messages to send too, with any payload, separated by commas')
    .action(async (file: string, options: GivenOptions) => {
      result = await (await import('./commands/simulation.ts')).fuzz(file, options, terminal)
    })
  program
    .command('replay <file>')
    .description('run a failure again that sim or fuzz has written: repro.json, or its folder')
    .option('--html <file>', 'draw it there')
    .option('--json', 'print JSON')
    .action(async (file: string, options: GivenOptions) => {
      result = await (await import('./commands/simulation.ts')).replay(file, options, terminal)
    })
  program
    .command('check <history>')
    .description('judge what clients did and saw')
    .option('--model <name>', 'linearizable as: register, kv, queue, lock, fenced-lock, counter or set')
    .option('--checker <name>', 'or: sessions, versioned-sessions, set-full, counter-interval or convergence')
    .option('--format <name>', 'jsonl, edn or jepsen-log; by default recognized')
    .option('--independent', "values are [key, value], as in Jepsen's tests of many keys")
    .option('--max-steps <n>', 'steps of the search before the verdict is unknown')
    .option('--json', 'print JSON')
    .action(async (file: string, options: JudgeOptions) => {
      result = await (await import('./commands/simulation.ts')).check(file, options, terminal)
    })
  program
    .command('explain <code>')
    .description('say what an error code means, and what to do')
    .option('--json', 'print JSON')
    .action((code: string, options: { readonly json?: boolean }) => {
      result = explain(code, options, terminal)
    })
  program
    .command('doctor')
    .description('look for what is wrong with this machine or project')
    .option('--json', 'print JSON')
    .action((options: { readonly json?: boolean }) => {
      result = doctor(options, terminal)
    })
  program
    .command('completion')
    .description('print a script that completes this command in a shell')
    .addArgument(new Argument('<shell>').choices(['bash', 'zsh']))
    .action((shell: string) => {
      result = completion(shell, program, terminal)
    })
  program
    .command('create <folder>')
    .description('begin a project with an actor, its tests and a Dockerfile')
    .option('--template <name>', 'actors, cluster, entities or browser', 'actors')
    .option('--no-install', 'leave npm install to you')
    .option('--yes', 'accepted for scripts; create never prompts')
    .option('--json', 'print JSON')
    .action((folder: string, options: CreateOptions) => {
      result = create(folder, options, terminal)
    })
  try {
    await program.parseAsync([...args], { from: 'user' })
    return result
  } catch (error) {
    if (error instanceof CommanderError) return error.exitCode === 0 ? DONE : CALLED_WRONGLY
    if (error instanceof CommandError) {
      terminal.err(args.includes('--json') ? JSON.stringify({ error: error.message }) : error.message)
      return error.status
    }
    terminal.err(error instanceof Error ? (error.stack ?? error.message) : String(error))
    return FAILED
  }
}

/** That of the package this file is in: `troupe`, which has the folder `dist/cli`, or `@troupe/cli`. A bundle has none. */
function version(): string {
  const places = ['../package.json', '../../package.json'].map((path) => new URL(path, import.meta.url))
  const manifest = places.find((file) => existsSync(file))
  return manifest === undefined ? 'unknown' : JSON.parse(readFileSync(manifest, 'utf8')).version
}
