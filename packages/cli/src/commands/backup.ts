import { createReadStream, existsSync, fsync, type Stats } from 'node:fs'
import { open, realpath, rename, rm, stat } from 'node:fs/promises'
import { dirname, resolve } from 'node:path'
import type { Writable } from 'node:stream'
import { promisify } from 'node:util'
import { FileInUseError, TroupeError } from '@troupe/core'
import { fileMode } from '@troupe/core/internal/kernel'
import { nodeDisk } from '@troupe/core/node-disk'
import {
  type BackupSummary,
  checkBackup,
  exportBackup,
  type Recovery,
  type RestoredEntity,
  readFolders,
} from '@troupe/data'
import { checkGroupBackup, type GroupBackupSummary, groupIn } from '@troupe/data/internal'
import { confirms } from '../confirm.ts'
import { ConsoleClient, type NodeOptions } from '../console-client.ts'
import { CALLED_WRONGLY, CommandError, DONE, escaped, plain, type Terminal, table } from '../terminal.ts'
import { timeoutMsOf } from './actions.ts'

export interface BackupCommandOptions extends NodeOptions {
  readonly json?: boolean
  /** In seconds. */
  readonly timeout?: string
  /** Names, with commas between them. */
  readonly omit?: string
  readonly check?: boolean
  /** `TYPE/KEY`. */
  readonly entity?: string
  /** A time in ISO 8601. */
  readonly before?: string
  readonly setAside?: boolean
  readonly yes?: boolean
  /** A file. */
  readonly to?: string
  /** The name of a replica group. */
  readonly group?: string
  readonly force?: boolean
}

type Chunks = AsyncIterable<Uint8Array>

/** Stands for standard input or output. */
const STANDARD = '-'
/** Lines are written together up to this length. */
const BATCH_LENGTH = 64 * 1024
const KEEP_BLOCKS =
  'The contents of files over 8 KiB are not included. Copy each folder "blocks" to one new node, before that node starts.'

/** `troupe backup [FILE]`. */
export function backup(
  file: string | undefined = STANDARD,
  options: BackupCommandOptions,
  terminal: Terminal,
): Promise<number> {
  return explained(async () => {
    const print = printerBeside(file, terminal)
    const chunks = download(options, terminal)
    if (options.group === undefined)
      return report('Backed up', await save(file, chunks, checkBackup, terminal), options, print)
    if (options.omit !== undefined) throw new CommandError('--omit does not apply to a replica group.', CALLED_WRONGLY)
    reportGroup('Backed up', await save(file, chunks, checkGroupBackup, terminal), options, print)
  })
}

/** `troupe restore [FILE]`. */
export function restore(given: string | undefined, options: BackupCommandOptions, terminal: Terminal): Promise<number> {
  return explained(async () => {
    if (options.group !== undefined) return restoreGroup(options.group, given ?? STANDARD, options, terminal)
    if (options.force) throw new CommandError('--force applies only to --group.', CALLED_WRONGLY)
    if (options.entity !== undefined || options.before !== undefined) return restoreEntity(given, options, terminal)
    const file = given ?? STANDARD
    if (options.check) {
      const summary = await checkBackup(await read(file, terminal))
      return report('The backup is intact. It has', summary, options, terminal.out)
    }
    const client = new ConsoleClient(options, terminal)
    const summary = await client.upload('/restore', await read(file, terminal))
    report('Restored', summary as BackupSummary, options, terminal.out)
  })
}

async function restoreGroup(
  group: string,
  file: string,
  options: BackupCommandOptions,
  terminal: Terminal,
): Promise<void> {
  if (options.entity !== undefined || options.before !== undefined)
    throw new CommandError('--entity and --before do not apply to a replica group.', CALLED_WRONGLY)
  const chunks = await read(file, terminal)
  if (options.check)
    return reportGroup(
      'The backup is intact. It has',
      await checkGroupBackup(groupIn(group, chunks)),
      options,
      terminal.out,
    )
  const query = new URLSearchParams({ group, force: String(options.force === true) })
  try {
    const summary = await new ConsoleClient(options, terminal).upload(`/restore-group?${query}`, chunks)
    reportGroup('Restored', summary as GroupBackupSummary, options, terminal.out)
  } catch (error) {
    if (!(error instanceof CommandError)) throw error
    // The node names the option of `restore`.
    throw new CommandError(error.message.replace('set "force"', 'pass --force'), error.status)
  }
}

async function restoreEntity(
  file: string | undefined,
  options: BackupCommandOptions,
  terminal: Terminal,
): Promise<void> {
  const { entity = '', before, check, json } = options
  const [, type, key] = /^(?:\/entities\/)?([^/]+)\/(.*)$/s.exec(entity) ?? []
  if (type === undefined || key === undefined)
    throw new CommandError('Name the entity as --entity TYPE/KEY, such as cart/ada.', CALLED_WRONGLY)
  if (check) throw new CommandError('--check verifies a whole backup. Omit --entity.', CALLED_WRONGLY)
  if (before !== undefined && file !== undefined)
    throw new CommandError('Specify either a backup file or --before.', CALLED_WRONGLY)
  // A time without a zone would mean another moment on the node.
  if (before !== undefined && !(/^\d{4}-\d\d-\d\dT.*(Z|[+-]\d\d:\d\d)$/.test(before) && Date.parse(before) >= 0))
    throw new CommandError('--before needs a time with its zone, such as 2027-01-31T09:00Z.', CALLED_WRONGLY)
  const query = new URLSearchParams({ type, key, ...(before !== undefined && { before }) })
  const backup = before === undefined ? await read(file ?? STANDARD, terminal) : []
  const restored = await new ConsoleClient(options, terminal).upload(`/restore-entity?${query}`, backup)
  const { atMs, rows, alarms, events, omittedEvents } = restored as RestoredEntity
  const time = atMs === null ? '' : `, as of ${new Date(atMs).toISOString()}`
  const omitted = omittedEvents === 0 ? '' : ` The ${omittedEvents} oldest events did not fit.`
  const line = `Restored ${plain(entity)} (rows: ${rows}, alarms: ${alarms}, events: ${events})${time}.${omitted}`
  terminal.out(json ? JSON.stringify(restored) : line)
}

/** `troupe recover FOLDER...`. */
export function recover(
  folders: readonly string[],
  options: BackupCommandOptions,
  terminal: Terminal,
): Promise<number> {
  return explained(async () => {
    const { to, yes, json } = options
    const print = printerBeside(to, terminal)
    const recovery = await recoveryOf(folders, terminal, options.setAside)
    const { keyspaces, warnings } = recovery
    print(json ? JSON.stringify({ keyspaces, warnings }) : lossesOf(recovery))
    const hasBlocks = folders.some((folder) => existsSync(resolve(terminal.folder, folder, 'blocks')))
    if (!json && hasBlocks && keyspaces.some(({ name }) => name === 'files')) print(KEEP_BLOCKS)
    if (to !== undefined)
      return report('Saved', await save(to, recovery.backup(), checkBackup, terminal), options, print)
    if (options.url === undefined && terminal.env.TROUPE_CONSOLE === undefined)
      throw new CommandError(
        'Nothing was restored. Start a new cluster with empty folders and pass its console address as --url, or save a backup with --to FILE.',
        CALLED_WRONGLY,
      )
    const client = new ConsoleClient(options, terminal)
    if (!yes && !(await confirms('Restore this into the new cluster? The old nodes must never start again.', terminal)))
      throw new CommandError('Nothing was restored. Answer "yes", or pass --yes.')
    report('Restored', (await client.upload('/restore', recovery.backup())) as BackupSummary, options, print)
  })
}

/** `troupe export [FILE | FOLDER...]`. */
export function exportRows(
  sources: readonly string[],
  options: BackupCommandOptions,
  terminal: Terminal,
): Promise<number> {
  return explained(async () => {
    const write = writerTo(terminal.output ?? process.stdout)
    let batch = ''
    try {
      for await (const line of exportBackup(await chunksOf(sources, options, terminal))) {
        batch += `${escaped(line)}\n`
        if (batch.length < BATCH_LENGTH) continue
        await write(batch)
        batch = ''
      }
      await write(batch)
    } catch (error) {
      // The reader has had enough, as `head` does.
      if ((error as NodeJS.ErrnoException).code !== 'EPIPE') throw error
    }
  })
}

async function chunksOf(
  sources: readonly string[],
  options: BackupCommandOptions,
  terminal: Terminal,
): Promise<Chunks> {
  const [first, second] = sources
  if (first === undefined) return download(options, terminal)
  if (options.omit !== undefined)
    throw new CommandError(
      '--omit applies to a running cluster only. Filter the exported lines instead.',
      CALLED_WRONGLY,
    )
  const isFolder = (await statOf(resolve(terminal.folder, first)))?.isDirectory() === true
  if (second === undefined && !isFolder) return read(first, terminal)
  const recovery = await recoveryOf(sources, terminal).catch((error: unknown) => {
    if (!(error instanceof FileInUseError)) throw error
    throw new CommandError(`${plain(error.message)}. For a running node, use "troupe export --url CONSOLE".`)
  })
  if (recovery.warnings.length > 0 || recovery.keyspaces.some(({ lost, behind }) => lost.length + behind.length > 0))
    terminal.err(lossesOf(recovery))
  return recovery.backup()
}

async function* download(options: BackupCommandOptions, terminal: Terminal): Chunks {
  const timeoutMs = timeoutMsOf(options.timeout ?? '30')
  const omit = options.omit?.split(',').map((name) => name.trim())
  const { group } = options
  const path = group === undefined ? '/backup' : '/backup-group'
  const chunks = await new ConsoleClient(options, terminal, timeoutMs).download(path, { timeoutMs, omit, group })
  try {
    yield* chunks
  } catch (error) {
    if (error instanceof CommandError)
      throw new CommandError(`The backup is incomplete. ${error.message}`, error.status)
    const why = `the node closed the connection (${(error as Error).message}); see the node's log for the cause`
    throw new CommandError(`The backup is incomplete: ${why}. Run the command again.`)
  }
}

async function read(file: string, terminal: Terminal): Promise<Chunks> {
  if (file === STANDARD) {
    const input = terminal.input ?? process.stdin
    if (Reflect.get(input, 'isTTY') === true)
      throw new CommandError('Specify the backup file, or pipe it into this command.', CALLED_WRONGLY)
    return input
  }
  const path = resolve(terminal.folder, file)
  const found = await statOf(path)
  if (found === null) throw new CommandError(`File not found: ${file}`, CALLED_WRONGLY)
  if (found.isDirectory())
    throw new CommandError(
      `${file} is a folder. To read the data folder of a node, use "troupe recover".`,
      CALLED_WRONGLY,
    )
  return createReadStream(path)
}

async function recoveryOf(folders: readonly string[], terminal: Terminal, setAside?: boolean): Promise<Recovery> {
  const paths = new Map<string, string>()
  for (const folder of folders) {
    const path = resolve(terminal.folder, folder)
    if ((await statOf(path))?.isDirectory() !== true)
      throw new CommandError(`Folder not found: ${folder}`, CALLED_WRONGLY)
    // A folder that is named twice is one replica.
    paths.set(await realpath(path), folder)
  }
  return readFolders(Object.fromEntries([...paths].map(([path, folder]) => [folder, nodeDisk(path)])), {
    skipUnreadable: true,
    ...(setAside !== undefined && { setAside }),
  })
}

function lossesOf({ keyspaces, warnings }: Recovery): string {
  const list = (shards: readonly number[]): string => shards.join(', ') || '-'
  const rows = keyspaces.map(({ name, shards, lost, behind }) => [plain(name), `${shards}`, list(lost), list(behind)])
  const lines = [table([['KEYSPACE', 'SHARDS', 'LOST', 'MAY BE BEHIND'], ...rows]), ...warnings.map(plain)]
  if (keyspaces.some(({ lost }) => lost.length > 0))
    lines.push(
      'Some or all rows of the lost shards cannot be recovered from these folders. Pass more folders if you have any.',
    )
  if (keyspaces.some(({ behind }) => behind.length > 0))
    lines.push(
      'A shard that is behind may be missing acknowledged writes, so messages between entities may be lost or duplicated.',
    )
  if (lines.length === 1)
    lines.push('These folders contain all writes that were acknowledged before their nodes stopped.')
  return lines.join('\n')
}

/** Writes a backup, and checks it on the way. A file gets its name only when it is complete and durable. */
async function save<Summary>(
  file: string,
  chunks: Chunks,
  check: (chunks: Chunks) => Promise<Summary>,
  terminal: Terminal,
): Promise<Summary> {
  if (file === STANDARD) {
    if (terminal.isTerminal)
      throw new CommandError('Specify a file for the backup, or redirect the output.', CALLED_WRONGLY)
    return check(copied(chunks, writerTo(terminal.output ?? process.stdout)))
  }
  const given = resolve(terminal.folder, file)
  const found = await statOf(given)
  if (found === null && (await statOf(dirname(given))) === null)
    throw new CommandError(`Folder not found: ${plain(dirname(file))}. Create it first.`)
  // A pipe or a device must not be replaced, nor a link to the file.
  const isDirect = found !== null && !found.isFile()
  const path = found?.isFile() ? await realpath(given) : given
  const partial = isDirect ? path : `${path}.${process.pid}.partial`
  const handle = await open(partial, 'w', fileMode())
  try {
    const summary = await check(copied(chunks, (chunk) => handle.writeFile(chunk)))
    if (isDirect) return summary
    // The handles of Yarn's Plug'n'Play cannot sync.
    await promisify(fsync)(handle.fd)
    await rename(partial, path)
    await nodeDisk(dirname(path)).sync()
    return summary
  } finally {
    await handle.close()
    if (!isDirect) await rm(partial, { force: true })
  }
}

async function* copied(chunks: Chunks, write: (chunk: Uint8Array) => Promise<void>): Chunks {
  for await (const chunk of chunks) {
    await write(chunk)
    yield chunk
  }
}

/** Each write resolves when the stream has passed it on, so the process may exit afterwards. */
function writerTo(stream: Writable): (chunk: Uint8Array | string) => Promise<void> {
  // The callback of the write gets the error too.
  stream.on('error', () => {})
  return (chunk) => new Promise((done, fail) => stream.write(chunk, (error) => (error ? fail(error) : done())))
}

/** Keeps the messages of the command out of a backup on standard output. */
function printerBeside(file: string | undefined, terminal: Terminal): (text: string) => void {
  return file === STANDARD || file === '/dev/stdout' ? terminal.err : terminal.out
}

function report(
  what: string,
  summary: BackupSummary,
  { json }: BackupCommandOptions,
  print: (text: string) => void,
): void {
  const { atMs, keyspaces, groups = [], skippedGroups = [] } = summary
  const counts = keyspaces.map(({ name, rows }) => `${plain(name)} (${rows} ${rows === 1 ? 'row' : 'rows'})`)
  for (const { name, bytes } of groups)
    if (!skippedGroups.includes(name)) counts.push(`replica group ${plain(name)} (${bytes} bytes)`)
  const time = atMs === null ? '' : `, as of ${new Date(atMs).toISOString()}`
  print(json ? JSON.stringify(summary) : `${what} ${counts.join(', ') || 'no data'}${time}.`)
  if (json) return
  for (const name of skippedGroups.map((name) => plain(name)))
    print(
      `No node runs replica group ${name}. Deploy a program with it, and then run "troupe restore --group ${name}" on this backup.`,
    )
}

function reportGroup(
  what: string,
  summary: GroupBackupSummary,
  { json }: BackupCommandOptions,
  print: (text: string) => void,
): void {
  const { group, bytes, atMs } = summary
  const line = `${what} replica group ${plain(group)} (${bytes} bytes), as of ${new Date(atMs).toISOString()}.`
  print(json ? JSON.stringify(summary) : line)
}

/** @returns null if nothing has that path */
function statOf(path: string): Promise<Stats | null> {
  return stat(path).catch((error) => (error.code === 'ENOENT' ? null : Promise.reject(error)))
}

/** Errors of backups and files say all there is to say: nobody needs their stacks. */
async function explained(work: () => Promise<void>): Promise<number> {
  try {
    await work()
    return DONE
  } catch (error) {
    const isKnown = error instanceof TroupeError || (Error.isError(error) && 'syscall' in error)
    throw isKnown ? new CommandError(plain(error.message)) : error
  }
}
