import { existsSync, readFileSync } from 'node:fs'
import { Argument, Command, CommanderError, InvalidArgumentError, Option } from 'commander'
import { type ActionOptions, ask, compact, drain, moveReplicas, remove, tell } from './commands/actions.ts'
import { type TopOptions, type TreeOptions, top, tree } from './commands/actors.ts'
import type { BackupCommandOptions } from './commands/backup.ts'
import { completion } from './commands/completion.ts'
import { type CreateOptions, create } from './commands/create.ts'
import { dev } from './commands/dev.ts'
import { type DoctorOptions, doctor } from './commands/doctor.ts'
import { explain } from './commands/explain.ts'
import type { NodeCommandOptions } from './commands/node.ts'
import { type SchemaOptions, schema } from './commands/schema.ts'
import type { GivenOptions } from './commands/simulation.ts'
import { type StatusOptions, status } from './commands/status.ts'
import { watch } from './commands/watch.ts'
import { type WorkCall, type WorkOptions, work } from './commands/work.ts'
import type { NodeOptions } from './console-client.ts'
import type { HistoryOptions } from './histories/check-history.ts'
import { ProcessTerminal } from './process-terminal.ts'
import { CALLED_WRONGLY, CommandError, DONE, escaping, FAILED, type Terminal } from './terminal.ts'
import { TextFileError } from './text-file.ts'

export type { Terminal } from './terminal.ts'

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
  /** For commands with colours. They pass the strings of nodes through `plain`. */
  const styled = ({ json }: { readonly json?: boolean }): Terminal => (json ? terminal : raw)
  let result = DONE
  const program = new Command('troupe')
    .description('Inspect and operate a Troupe cluster, create a project, and test it under simulated failures.')
    .version(version(), '--version', 'print the version')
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
  for (const { name, about } of extras) program.command(name).description(about)

  /** A command that queries a node. */
  const querying = (name: string, about: string): Command =>
    program
      .command(name)
      .description(about)
      .option('--url <address>', "address of a node's console")
      .option('--token <token>', 'token of the console')
      .option('--json', 'print JSON')
  querying('status', 'show nodes and keyspaces; exit with 1 if the cluster is unhealthy')
    .option('--ignore-work', 'exit with 0 despite blocked runs and other faults that an update may repair')
    .action(async (options: StatusOptions) => {
      result = await status(options, styled(options))
    })
  querying('top', 'show the busiest actors')
    .addOption(new Option('--sort <by>', 'sort order').choices(['load', 'queued', 'restarts']).default('load'))
    .option('--once', 'print once instead of refreshing')
    .option('--all', 'include idle system actors')
    .action(async (options: TopOptions) => {
      result = await top(options, styled(options))
    })
  querying('tree [path]', 'show the actor tree of a node')
    .option('--node <name>', 'name or uid of the target node, if it is not the one at --url')
    .action(async (path: string | undefined, options: TreeOptions) => {
      result = await tree(path ?? '/', options, terminal)
    })
  querying('watch', 'stream the events of a node').action(
    async (options: NodeOptions & { readonly json?: boolean }) => {
      result = await watch(options, styled(options))
    },
  )
  querying('ask <actor> <message> [json]', 'send a message to an actor or entity and print the reply')
    .option('--node <name>', 'name or uid of the target node, if it is not the one at --url')
    .option('--timeout <seconds>', 'how long to wait for the reply, default 5')
    .option('--id <id>', 'idempotency key: an entity handles requests with the same id once')
    .action(async (actor: string, message: string, json: string | undefined, options: ActionOptions) => {
      result = await ask({ actor, message, json }, options, terminal)
    })
  querying('tell <actor> <message> [json]', 'send a message to an actor or entity without waiting for a reply')
    .option('--node <name>', 'name or uid of the target node, if it is not the one at --url')
    .action(async (actor: string, message: string, json: string | undefined, options: ActionOptions) => {
      result = await tell({ actor, message, json }, options, terminal)
    })
  /** A command that shows and changes runs or jobs. */
  const operating = (kind: WorkCall['kind'], name: string, about: string, actions: readonly string[]): Command =>
    querying(name, about)
      .argument('[name]', 'default: count all')
      .addArgument(
        new Argument('[action]').choices([
          'counts',
          'list',
          'get',
          ...actions,
          'schedules',
          'pause-schedule',
          'resume-schedule',
        ]),
      )
      .argument('[id]', 'without one, the action applies to all that match the filters')
      .option('--status <status>', 'filter: the status')
      .option('--since <time>', 'filter: at or after this time, such as 2027-01-31T09:00Z')
      .option('--until <time>', 'filter: before this time')
      .option('--error <text>', 'filter: a part of the error message')
      .option('--all', 'apply the action without a filter')
      .option('--limit <n>', 'how many to list, default 50')
      .option('--rate <n>', 'actions a second, default 200, and 5000 for purge')
      .option('--yes', 'skip the confirmation')
      .action(
        async (name: string | undefined, action: string | undefined, id: string | undefined, options: WorkOptions) => {
          result = await work({ kind, name, action, id }, options, terminal)
        },
      )
  operating('workflows', 'workflows', 'count, list, retry, cancel, signal, terminate or remove runs', [
    'retry',
    'cancel',
    'signal',
    'terminate',
    'remove',
  ])
    .option('--prefix <text>', 'filter: the start of the id')
    .option('--code-version <n>', 'filter: the version that the run started with')
    .option('--attribute <name=value>', 'filter: an attribute of the run', (value, earlier) => {
      if (earlier !== undefined) throw new InvalidArgumentError('Pass only one.')
      return value
    })
    .option('--before <cursor>', 'for list: continue after the previous page')
    .option('--from <name>', 'for retry: a call to repeat, with the steps behind it')
    .option('--downgrade', "for retry: continue a run of a newer version with the node's code")
    .option('--reason <text>', 'for cancel and terminate')
    .option('--signal <name>', 'for signal: its name')
    .option('--payload <json>', 'for signal: its payload')
    .option('--signal-id <id>', 'for signal: a run takes only one signal with this id, so the command can be repeated')
  operating('queue', 'queues', 'count, list, retry, cancel or remove jobs; pause, resume or purge a queue', [
    'retry',
    'cancel',
    'remove',
    'pause',
    'resume',
    'purge',
  ])
    .option('--group <name>', 'the group of the job, or a filter')
    .option('--reason <text>', 'for cancel')
    .option('--skip <n>', 'for list with --status: how many jobs to leave out')
  querying('drain [node]', 'stop a node gracefully and wait for it; by default the one at --url')
    .option('--replicas', 'move all its replicas to other nodes instead, and leave it running')
    .action(async (node: string | undefined, options: ActionOptions) => {
      result = await drain(node, options, terminal)
    })
  querying('undrain [node]', 'undo "drain --replicas"').action(
    async (node: string | undefined, options: ActionOptions) => {
      result = await moveReplicas('/undrain', node, options, terminal)
    },
  )
  querying('remove <node>', 'remove a running or lost node permanently, and wait until its replicas have moved')
    .option('--force', 'remove it even if fewer nodes than replicas remain')
    .option('--timeout <seconds>', 'how long to wait for the replicas to move, default 600')
    .action(async (node: string, options: ActionOptions) => {
      result = await remove(node, options, terminal)
    })
  querying('compact', 'rewrite the files of all nodes without their deleted data')
    .option('--timeout <seconds>', 'how long to wait for the nodes, default 600')
    .action(async (options: ActionOptions) => {
      result = await compact(options, terminal)
    })
  // Commands that read data or run actors are loaded only when they are used.
  querying('backup [file]', 'back up all keyspaces and entities, to a file or standard output')
    .option('--timeout <seconds>', 'how long to wait for the shards, default 30')
    .option('--omit <names>', 'comma-separated keyspaces and entity types to leave out')
    .action(async (file: string | undefined, options: BackupCommandOptions) => {
      result = await (await import('./commands/backup.ts')).backup(file, options, terminal)
    })
  querying('restore [file]', 'verify a backup from a file or standard input, and load it into an empty cluster')
    .option('--check', 'only verify it; no cluster is needed')
    .option('--entity <type/key>', 'restore only this entity, into a running cluster')
    .option('--before <time>', 'with --entity and without a file: use the last scheduled backup before this time')
    .action(async (file: string | undefined, options: BackupCommandOptions) => {
      result = await (await import('./commands/backup.ts')).restore(file, options, terminal)
    })
  querying(
    'recover <folders...>',
    'load the data folders of stopped nodes into a new cluster, and report possible data loss',
  )
    .option('--yes', 'skip the confirmation')
    .option('--to <file>', 'write a backup file instead')
    .action(async (folders: string[], options: BackupCommandOptions) => {
      result = await (await import('./commands/backup.ts')).recover(folders, options, terminal)
    })
  querying(
    'export [sources...]',
    'print rows and entity states as JSON lines, from a cluster, a backup or data folders',
  )
    .option('--timeout <seconds>', 'how long to wait for the shards of a cluster, default 30')
    .option('--omit <names>', 'comma-separated keyspaces and entity types to leave out')
    .action(async (sources: string[], options: BackupCommandOptions) => {
      result = await (await import('./commands/backup.ts')).exportRows(sources, options, terminal)
    })
  program
    .command('node [file]')
    .description('start a cluster node; the file exports `start(system)`, which spawns its actors')
    .option('--name <name>', 'node name; default: the host name, and with seeds also the port or process id')
    .option('--listen <port>', 'PORT or HOST:PORT for other nodes; a public interface requires TROUPE_SECRET', '0')
    .option('--advertise <address>', 'address that other nodes dial, if it differs from --listen')
    .option('--seeds <addresses>', 'comma-separated addresses of other nodes; default TROUPE_SEEDS')
    .option('--min-members <n>', 'nodes required to bootstrap the cluster; use a majority', '1')
    .option('--console <port>', 'PORT or HOST:PORT of the console; a public interface requires a token', '0')
    .option('--token <token>', 'token of the console; default TROUPE_TOKEN')
    .option('--allow-actions', 'allow ask, tell, drain, backup and other actions on this node')
    .option('--json', 'print JSON')
    .action(async (file: string | undefined, options: NodeCommandOptions) => {
      result = await (await import('./commands/node.ts')).node(file, options, terminal)
    })
  /** A command that runs seeds of a scenario. */
  const simulating = (name: string, about: string): Command =>
    program
      .command(`${name} <file>`)
      .description(about)
      .option('--seeds <n>', 'number of seeds that must pass, default 100')
      .option('--from <seed>', 'the first seed, default 0: a number or any string')
      .option('--jobs <n>', 'number of worker processes, default one per core')
      .addOption(
        new Option('--mode <mode>', 'order of simultaneous events: random (explore) or as scheduled (fifo)').choices([
          'explore',
          'fifo',
        ]),
      )
      .option('--shrink <seconds>', 'time limit for shrinking a failure, default 60')
      .option('--out <folder>', 'folder for failures, default sim-failures')
      .option('--json', 'print JSON')
  simulating('sim', 'run a scenario under simulated failures').action(async (file: string, options: GivenOptions) => {
    result = await (await import('./commands/simulation.ts')).sim(file, options, terminal)
  })
  simulating('fuzz', 'run a scenario while sending malformed frames to its nodes')
    .option('--messages <names>', 'comma-separated messages to send with random payloads')
    .action(async (file: string, options: GivenOptions) => {
      result = await (await import('./commands/simulation.ts')).fuzz(file, options, terminal)
    })
  program
    .command('replay <file>')
    .description('replay a failure of sim or fuzz from its repro.json or its folder')
    .option('--html <file>', 'write a space-time diagram to this file')
    .option('--json', 'print JSON')
    .action(async (file: string, options: GivenOptions) => {
      result = await (await import('./commands/simulation.ts')).replay(file, options, terminal)
    })
  program
    .command('check <history>')
    .description('check a recorded history for linearizability or a weaker property')
    .option('--model <name>', 'model for linearizability: register, kv, queue, lock, fenced-lock, counter or set')
    .option(
      '--checker <name>',
      'instead of a model: sessions, versioned-sessions, set-full, counter-interval or convergence',
    )
    .option('--format <name>', 'jsonl, edn or jepsen-log; detected by default')
    .option('--independent', "values are [key, value], as in Jepsen's multi-key tests")
    .option('--max-steps <n>', 'search steps after which the verdict is unknown')
    .option('--json', 'print JSON')
    .action(async (file: string, options: HistoryOptions) => {
      result = await (await import('./commands/simulation.ts')).check(file, options, terminal)
    })
  program
    .command('explain <code>')
    .description('explain an error code and how to fix it')
    .option('--json', 'print JSON')
    .action((code: string, options: { readonly json?: boolean }) => {
      result = explain(code, options, terminal)
    })
  program
    .command('doctor')
    .description('check this machine, this project and its database for common problems')
    .option('--database <url>', 'a PostgreSQL database; default DATABASE_URL if the project imports troupe/postgres')
    .option('--schema <name>', 'schema of that database, default troupe')
    .option('--json', 'print JSON')
    .action(async (options: DoctorOptions) => {
      result = await doctor(options, styled(options))
    })
  program
    .command('schema')
    .description('print the SQL that creates or updates the PostgreSQL schema; it skips the parts that exist')
    .option('--schema <name>', 'name of the schema, default troupe')
    .option('--outbox', 'include the outbox, for jobs, runs and messages in your own transactions')
    .option('--overloads', 'let the SQL functions of the outbox take integer and uuid ids, and json')
    .option('--views', 'include the views of entities, runs and jobs')
    .option('--json', 'print JSON')
    .action((options: SchemaOptions) => {
      result = schema(options, terminal)
    })
  program
    .command('completion')
    .description('print a shell completion script')
    .addArgument(new Argument('<shell>').choices(['bash', 'zsh']))
    .action((shell: string) => {
      result = completion(shell, program, terminal)
    })
  program
    .command('create <folder>')
    .description('create a project with an actor, tests and a Dockerfile')
    .option('--template <name>', 'actors, cluster, entities, browser, chat, agent or next', 'actors')
    .addOption(
      new Option('--engine <name>', 'postgres: the entities template on PostgreSQL, with a Compose file').implies({
        template: 'entities',
      }),
    )
    .option('--no-install', 'skip npm install')
    .option('--yes', 'accepted for scripts; create never prompts')
    .option('--json', 'print JSON')
    .action((folder: string, options: CreateOptions) => {
      result = create(folder, options, terminal)
    })
  program
    .command('dev <file>')
    .description('run a program, and restart it when a source file changes')
    .action(async (file: string) => {
      result = await dev(file, terminal)
    })
  try {
    await program.parseAsync([...args], { from: 'user' })
    return result
  } catch (error) {
    if (error instanceof CommanderError) return error.exitCode === 0 ? DONE : CALLED_WRONGLY
    if (error instanceof CommandError || error instanceof TextFileError) {
      terminal.err(args.includes('--json') ? JSON.stringify({ error: error.message }) : error.message)
      return error instanceof CommandError ? error.status : CALLED_WRONGLY
    }
    terminal.err(error instanceof Error ? (error.stack ?? error.message) : String(error))
    return FAILED
  }
}

/** The version of the package that contains this file: `troupe`, which has the folder `dist/cli`, or `@troupe/cli`. A bundle has none. */
function version(): string {
  const places = ['../package.json', '../../package.json'].map((path) => new URL(path, import.meta.url))
  const manifest = places.find((file) => existsSync(file))
  return manifest === undefined ? 'unknown' : JSON.parse(readFileSync(manifest, 'utf8')).version
}
