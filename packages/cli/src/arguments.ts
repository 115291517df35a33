// The arguments, options and help text of each command. Commands that read data or run actors are loaded only when they are used.
import { Argument, type Command, InvalidArgumentError, Option } from 'commander'
import {
  type ActionOptions,
  ask,
  clearLoss,
  compact,
  deleteGroup,
  deleteType,
  drain,
  moveReplicas,
  remove,
  tell,
} from './commands/actions.ts'
import { type TopOptions, type TreeOptions, top, tree } from './commands/actors.ts'
import type { BackupCommandOptions } from './commands/backup.ts'
import { completion } from './commands/completion.ts'
import { type CreateOptions, create } from './commands/create.ts'
import { type DeadLettersOptions, deadLetters } from './commands/dead-letters.ts'
import { dev } from './commands/dev.ts'
import { type DoctorOptions, doctor } from './commands/doctor.ts'
import { explain } from './commands/explain.ts'
import type { NodeCommandOptions } from './commands/node.ts'
import { type SchemaOptions, schema } from './commands/schema.ts'
import type { GivenOptions } from './commands/simulation.ts'
import { type StatusOptions, status } from './commands/status.ts'
import { type WaitingOptions, waiting } from './commands/waiting.ts'
import { watch } from './commands/watch.ts'
import { type WorkCall, type WorkOptions, work } from './commands/work.ts'
import type { NodeOptions } from './console-client.ts'
import type { HistoryOptions } from './histories/check-history.ts'
import type { Terminal } from './terminal.ts'

/** One run of the command `troupe`. */
export interface Invocation {
  readonly program: Command
  /** Escapes control characters. */
  readonly terminal: Terminal
  readonly raw: Terminal
  /** The exit status, which the selected command sets. */
  status: number
}

/** Adds all commands, in the order in which the help lists them. */
export function addCommands(cli: Invocation): void {
  addInspectionCommands(cli)
  addMessageCommands(cli)
  addWorkCommands(cli)
  addMaintenanceCommands(cli)
  addBackupCommands(cli)
  addNodeCommand(cli)
  addSimulationCommands(cli)
  addSetupCommands(cli)
  addProjectCommands(cli)
}

function addInspectionCommands(cli: Invocation): void {
  querying(cli, 'status', 'show nodes and keyspaces; exit with 1 if the cluster is unhealthy')
    .option('--ignore-work', 'exit with 0 despite blocked runs and other faults that an update may repair')
    .action(async (options: StatusOptions) => {
      cli.status = await status(options, styled(cli, options))
    })
  querying(cli, 'top', 'show the busiest actors')
    .addOption(new Option('--sort <by>', 'sort order').choices(['load', 'queued', 'restarts']).default('load'))
    .option('--once', 'print once instead of refreshing')
    .option('--all', 'include idle system actors')
    .action(async (options: TopOptions) => {
      cli.status = await top(options, styled(cli, options))
    })
  querying(cli, 'tree [path]', 'show the actor tree of a node')
    .option('--node <name>', 'name or uid of the target node, if it is not the one at --url')
    .action(async (path: string | undefined, options: TreeOptions) => {
      cli.status = await tree(path ?? '/', options, cli.terminal)
    })
  querying(cli, 'watch', 'stream the events of a node').action(
    async (options: NodeOptions & { readonly json?: boolean }) => {
      cli.status = await watch(options, styled(cli, options))
    },
  )
}

function addMessageCommands(cli: Invocation): void {
  querying(cli, 'ask <actor> <message> [json]', 'send a message to an actor or entity and print the reply')
    .option('--node <name>', 'name or uid of the target node, if it is not the one at --url')
    .option('--timeout <seconds>', 'how long to wait for the reply, default 5')
    .option('--id <id>', 'idempotency key: an entity handles requests with the same id once')
    .action(async (actor: string, message: string, json: string | undefined, options: ActionOptions) => {
      cli.status = await ask({ actor, message, json }, options, cli.terminal)
    })
  querying(cli, 'tell <actor> <message> [json]', 'send a message to an actor or entity without waiting for a reply')
    .option('--node <name>', 'name or uid of the target node, if it is not the one at --url')
    .action(async (actor: string, message: string, json: string | undefined, options: ActionOptions) => {
      cli.status = await tell({ actor, message, json }, options, cli.terminal)
    })
}

function addWorkCommands(cli: Invocation): void {
  operating(cli, 'workflows', 'workflows', 'count, list, retry, cancel, signal, terminate or remove runs', [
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
  operating(cli, 'queue', 'queues', 'count, list, retry, cancel or remove jobs; pause, resume or purge a queue', [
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
  querying(cli, 'waiting [type]', 'list the messages, jobs, alarms and runs that keep failing, or wait for other code')
    .option('--message <name>', 'filter: the name of the message, job, alarm or call')
    .option('--dead-letter', 'move the listed work to the dead letters')
    .option('--yes', 'skip the confirmation')
    .action(async (type: string | undefined, options: WaitingOptions) => {
      cli.status = await waiting(type, options, cli.terminal)
    })
  querying(cli, 'dead-letters <type>', 'list the dead letters of an entity type, send them again, or delete them')
    .option('--message <name>', 'filter: the name of the message, job or alarm')
    .option('--key <key>', 'filter: the entity')
    .option('--reason <reason>', 'filter: refused, discarded or failed')
    .option('--retry', 'send the listed dead letters again')
    .option('--remove', 'delete the listed dead letters')
    .option('--yes', 'skip the confirmation')
    .action(async (type: string, options: DeadLettersOptions) => {
      cli.status = await deadLetters(type, options, cli.terminal)
    })
}

function addMaintenanceCommands(cli: Invocation): void {
  querying(cli, 'drain [node]', 'stop a node gracefully and wait for it; by default the one at --url')
    .option('--replicas', 'move all its replicas to other nodes instead, and leave it running')
    .action(async (node: string | undefined, options: ActionOptions) => {
      cli.status = await drain(node, options, cli.terminal)
    })
  querying(cli, 'undrain [node]', 'undo "drain --replicas"').action(
    async (node: string | undefined, options: ActionOptions) => {
      cli.status = await moveReplicas('/undrain', node, options, cli.terminal)
    },
  )
  querying(cli, 'remove <node>', 'remove a running or lost node permanently, and wait until its replicas have moved')
    .option(
      '--force',
      'remove it even if fewer nodes than replicas remain, or a replica group without a quorum loses writes',
    )
    .option('--timeout <seconds>', 'how long to wait for the replicas to move, default 600')
    .action(async (node: string, options: ActionOptions) => {
      cli.status = await remove(node, options, cli.terminal)
    })
  querying(cli, 'delete-type <name>', 'permanently delete a stored type that no program opens')
    .option('--yes', 'confirm the deletion')
    .option('--timeout <seconds>', 'how long to wait for the nodes, default 600')
    .action(async (name: string, options: ActionOptions) => {
      cli.status = await deleteType(name, options, cli.terminal)
    })
  querying(cli, 'delete-group <name>', 'permanently delete the state of a replica group, which starts again empty')
    .option('--yes', 'confirm the deletion')
    .option('--timeout <seconds>', 'how long to wait for the group, default 30')
    .action(async (name: string, options: ActionOptions) => {
      cli.status = await deleteGroup(name, options, cli.terminal)
    })
  querying(cli, 'clear-loss <node>', 'end the fault data-lost, and delete the files that a node has set aside')
    .option('--yes', 'confirm the deletion')
    .action(async (node: string, options: ActionOptions) => {
      cli.status = await clearLoss(node, options, cli.terminal)
    })
  querying(cli, 'compact', 'rewrite the files of all nodes without their deleted data')
    .option('--timeout <seconds>', 'how long to wait for the nodes, default 600')
    .action(async (options: ActionOptions) => {
      cli.status = await compact(options, cli.terminal)
    })
}

function addBackupCommands(cli: Invocation): void {
  querying(cli, 'backup [file]', 'back up all keyspaces and entities, to a file or standard output')
    .option('--timeout <seconds>', 'how long to wait for the shards, default 30')
    .option('--omit <names>', 'comma-separated types to leave out, and group:NAME for a replica group')
    .option('--group <name>', 'back up only this replica group')
    .action(async (file: string | undefined, options: BackupCommandOptions) => {
      cli.status = await (await import('./commands/backup.ts')).backup(file, options, cli.terminal)
    })
  querying(cli, 'restore [file]', 'verify a backup from a file or standard input, and load it into an empty cluster')
    .option('--check', 'only verify it; no cluster is needed')
    .option('--entity <type/key>', 'restore only this entity, into a running cluster')
    .option('--before <time>', 'with --entity and without a file: use the last scheduled backup before this time')
    .option('--group <name>', 'restore only this replica group')
    .option('--force', 'with --group: replace a state that has writes')
    .action(async (file: string | undefined, options: BackupCommandOptions) => {
      cli.status = await (await import('./commands/backup.ts')).restore(file, options, cli.terminal)
    })
  querying(
    cli,
    'recover <folders...>',
    'load the data folders of stopped nodes into a new cluster, and report possible data loss',
  )
    .option('--yes', 'skip the confirmation')
    .option('--to <file>', 'write a backup file instead')
    .option('--set-aside', 'use the replicas that repairs have set aside in place of the current ones')
    .option('--no-set-aside', 'use the current replicas, even if the only folder has a known loss')
    .action(async (folders: string[], options: BackupCommandOptions) => {
      cli.status = await (await import('./commands/backup.ts')).recover(folders, options, cli.terminal)
    })
  querying(
    cli,
    'export [sources...]',
    'print rows and entity states as JSON lines, from a cluster, a backup or data folders',
  )
    .option('--timeout <seconds>', 'how long to wait for the shards of a cluster, default 30')
    .option('--omit <names>', 'comma-separated keyspaces and entity types to leave out')
    .action(async (sources: string[], options: BackupCommandOptions) => {
      cli.status = await (await import('./commands/backup.ts')).exportRows(sources, options, cli.terminal)
    })
}

function addNodeCommand(cli: Invocation): void {
  cli.program
    .command('node [file]')
    .description('start a cluster node; the file exports `start(system)`, which spawns its actors')
    .option('--name <name>', 'node name; default: the host name, and with seeds also the port or process id')
    .option('--listen <port>', 'PORT or HOST:PORT for other nodes; a public interface requires TROUPE_SECRET', '0')
    .option('--advertise <address>', 'address that other nodes dial, if it differs from --listen')
    .option('--seeds <addresses>', 'comma-separated addresses of other nodes; default TROUPE_SEEDS')
    .option('--min-members <n>', 'nodes required to bootstrap the cluster; default: a majority of the seeds')
    .option('--console <port>', 'PORT or HOST:PORT of the console; a public interface requires a token', '0')
    .option('--token <token>', 'token of the console; default TROUPE_TOKEN')
    .option('--allow-actions', 'allow ask, tell, drain, backup and other actions on this node')
    .option('--json', 'print JSON')
    .action(async (file: string | undefined, options: NodeCommandOptions) => {
      cli.status = await (await import('./commands/node.ts')).node(file, options, cli.terminal)
    })
}

function addSimulationCommands(cli: Invocation): void {
  simulating(cli, 'sim', 'run a scenario under simulated failures').action(
    async (file: string, options: GivenOptions) => {
      cli.status = await (await import('./commands/simulation.ts')).sim(file, options, cli.terminal)
    },
  )
  simulating(cli, 'fuzz', 'run a scenario while sending malformed frames to its nodes')
    .option('--messages <names>', 'comma-separated messages to send with random payloads')
    .action(async (file: string, options: GivenOptions) => {
      cli.status = await (await import('./commands/simulation.ts')).fuzz(file, options, cli.terminal)
    })
  cli.program
    .command('replay <file>')
    .description('replay a failure of sim or fuzz from its repro.json or its folder')
    .option('--html <file>', 'write a space-time diagram to this file')
    .option('--json', 'print JSON')
    .action(async (file: string, options: GivenOptions) => {
      cli.status = await (await import('./commands/simulation.ts')).replay(file, options, cli.terminal)
    })
  cli.program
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
      cli.status = await (await import('./commands/simulation.ts')).check(file, options, cli.terminal)
    })
}

function addSetupCommands(cli: Invocation): void {
  cli.program
    .command('explain <code>')
    .description('explain an error code and how to fix it')
    .option('--json', 'print JSON')
    .action((code: string, options: { readonly json?: boolean }) => {
      cli.status = explain(code, options, cli.terminal)
    })
  cli.program
    .command('doctor')
    .description('check this machine, this project and its database for common problems')
    .option('--database <url>', 'a PostgreSQL database; default DATABASE_URL if the project imports troupe/postgres')
    .option('--schema <name>', 'schema of that database, default troupe')
    .option('--json', 'print JSON')
    .action(async (options: DoctorOptions) => {
      cli.status = await doctor(options, styled(cli, options))
    })
  cli.program
    .command('schema')
    .description('print the SQL that creates or updates the PostgreSQL schema; it skips the parts that exist')
    .option('--schema <name>', 'name of the schema, default troupe')
    .option('--outbox', 'include the outbox, for jobs, runs and messages in your own transactions')
    .option('--overloads', 'let the SQL functions of the outbox take integer and uuid ids, and json')
    .option('--views', 'include the views of entities, runs and jobs')
    .option('--json', 'print JSON')
    .action((options: SchemaOptions) => {
      cli.status = schema(options, cli.terminal)
    })
  cli.program
    .command('completion')
    .description('print a shell completion script')
    .addArgument(new Argument('<shell>').choices(['bash', 'zsh']))
    .action((shell: string) => {
      cli.status = completion(shell, cli.program, cli.terminal)
    })
}

function addProjectCommands(cli: Invocation): void {
  cli.program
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
      cli.status = create(folder, options, cli.terminal)
    })
  cli.program
    .command('dev <file>')
    .description('run a program, and restart it when a source file changes')
    .action(async (file: string) => {
      cli.status = await dev(file, cli.terminal)
    })
}

/** A command that queries a node. */
function querying(cli: Invocation, name: string, about: string): Command {
  return cli.program
    .command(name)
    .description(about)
    .option('--url <address>', "address of a node's console")
    .option('--token <token>', 'token of the console')
    .option('--json', 'print JSON')
}

/** A command that shows and changes runs or jobs. */
function operating(
  cli: Invocation,
  kind: WorkCall['kind'],
  name: string,
  about: string,
  actions: readonly string[],
): Command {
  return querying(cli, name, about)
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
        cli.status = await work({ kind, name, action, id }, options, cli.terminal)
      },
    )
}

/** A command that runs seeds of a scenario. */
function simulating(cli: Invocation, name: string, about: string): Command {
  return cli.program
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
}

/** For commands with colours. They pass the strings of nodes through `plain`. */
function styled(cli: Invocation, { json }: { readonly json?: boolean }): Terminal {
  return json ? cli.terminal : cli.raw
}
