// `troupe workflows` and `troupe queues`.
import { randomUUID } from 'node:crypto'
import type { JobInfo, Progress, QueueTotals, Schedule } from '@troupe/console'
import type { RunRow, RunView } from '@troupe/console/internal'
import { confirms } from '../confirm.ts'
import { ConsoleClient, type NodeOptions } from '../console-client.ts'
import { CALLED_WRONGLY, CommandError, DONE, FAILED, plain, type Terminal, table } from '../terminal.ts'
import { performAction } from './action-progress.ts'
import { payloadOf } from './actions.ts'

export interface WorkOptions extends NodeOptions {
  readonly json?: boolean
  readonly status?: string
  readonly since?: string
  readonly until?: string
  readonly error?: string
  readonly prefix?: string
  readonly codeVersion?: string
  readonly group?: string
  readonly all?: boolean
  readonly limit?: string
  readonly skip?: string
  readonly rate?: string
  readonly yes?: boolean
  readonly attribute?: string
  readonly before?: string
  readonly from?: string
  readonly downgrade?: boolean
  readonly reason?: string
  readonly signal?: string
  readonly signalId?: string
  readonly payload?: string
}

/** The arguments of the command. Without an action it prints counts. */
export interface WorkCall {
  readonly kind: 'workflows' | 'queue'
  readonly name: string | undefined
  readonly action: string | undefined
  readonly id: string | undefined
}

type Part = Pick<WorkCall, 'kind'> & { readonly name: string }
type Counts = Readonly<Record<string, number>>
type Filter = Readonly<Record<string, string | number>>

/** The actions that ask for a confirmation even for one item, with their consequences. */
const DESTRUCTIVE: Readonly<Record<string, string>> = {
  cancel: 'Their steps are undone.',
  terminate: 'Nothing is undone, and they cannot be retried.',
  remove: 'They cannot be restored, and their ids no longer prevent duplicates.',
  purge: 'They cannot be restored.',
}
const WITH_GROUP = ', with its --group if it has one'
/** The items that an action changes. */
const TARGETS: Readonly<Record<string, string>> = {
  'workflows retry': 'a run that is failed, failing, blocked or cancelled, but not terminated or undone by its parent',
  'workflows cancel': 'a run that is running or blocked',
  'workflows terminate': 'a run that has not ended',
  'workflows remove': 'a run that has ended',
  'workflows pause-schedule': 'a schedule that is not paused',
  'workflows resume-schedule': 'a paused schedule',
  'queue pause-schedule': 'a schedule that is not paused',
  'queue resume-schedule': 'a paused schedule',
  'queue retry': `a dead letter${WITH_GROUP}`,
  'queue cancel': `a job that is waiting, delayed or active${WITH_GROUP}`,
  'queue remove': `a job that is not active${WITH_GROUP}`,
}
/** The actions that use an option. */
const USERS = {
  from: ['retry'],
  downgrade: ['retry'],
  reason: ['cancel', 'terminate'],
  signal: ['signal'],
  payload: ['signal'],
} as const
const SCHEDULE_ACTIONS: readonly string[] = ['pause-schedule', 'resume-schedule']
const QUEUE_ACTIONS: readonly string[] = ['pause', 'resume', 'purge']
/** Counting reads every run. */
const READ_MS = 600_000
const SHOWN_LENGTH = 120

export async function work(call: WorkCall, options: WorkOptions, terminal: Terminal): Promise<number> {
  const { kind, name, action = 'counts', id } = call
  const client = new ConsoleClient(options, terminal)
  const filter = filterOf(options)
  const names = await namesOf(client, kind)
  const what = kind === 'queue' ? 'queue' : 'workflow'
  if (name !== undefined && !names.includes(name))
    throw new CommandError(`This node has no ${what} "${name}". It has: ${names.join(', ') || 'none'}`)
  const print = (value: unknown, text: () => string): number => {
    terminal.out(options.json ? JSON.stringify(value) : text())
    return DONE
  }
  if (id !== undefined && ['counts', 'list', 'schedules', ...QUEUE_ACTIONS].includes(action))
    throw new CommandError(`${action} takes no id.`, CALLED_WRONGLY)
  if (options.skip !== undefined && (action !== 'list' || options.status === undefined))
    throw new CommandError('--skip needs list and --status.', CALLED_WRONGLY)
  if (name === undefined || action === 'counts') {
    if (kind === 'queue') requireNone(filter, 'counts')
    const shown = name === undefined ? names : [name]
    const all = await Promise.all(shown.map((one) => countsOf(client, { kind, name: one }, filter)))
    const counts = Object.fromEntries(shown.map((one, i) => [one, all[i]!]))
    return print(counts, () => (shown.length === 0 ? `This node has no ${what}.` : countTable(counts)))
  }
  const part = { kind, name }
  if (action === 'schedules') {
    requireNone(filter, action)
    const items = (await read(client, { ...part, show: action, limit: options.limit ?? 10_000 })) as readonly Schedule[]
    if (!Array.isArray(items) || items.some(({ cron }) => cron === undefined))
      throw new CommandError('The version of Troupe on this node cannot list schedules. Update the node.')
    return print(items, () => scheduleTable(items))
  }
  if (id === undefined && SCHEDULE_ACTIONS.includes(action))
    throw new CommandError(`${action} needs the id of a schedule.`, CALLED_WRONGLY)
  if (action === 'list' && kind === 'workflows') {
    const runs = await listRuns(client, { ...part, ...filter }, options, terminal)
    return print(runs, () => runTable(runs))
  }
  if (action === 'list') {
    const { limit = '50', skip = '0', status } = options
    const items = (await read(client, { ...part, ...filter, limit, skip, show: 'jobs' })) as readonly never[]
    const next = status === undefined ? '' : `, or --skip ${Number(skip) + Number(limit)} for the next page`
    if (items.length === Number(limit)) terminal.err(`These are the first ${limit}. Pass --limit for more${next}.`)
    return print(items, () => jobTable(items))
  }
  if (action === 'get') {
    if (id === undefined) throw new CommandError('get needs an id.', CALLED_WRONGLY)
    const item = await read(client, { ...part, ...filter, id })
    return print(item, () => (kind === 'queue' ? JSON.stringify(item, null, 2) : runText(item as RunView)))
  }
  const { signalId = randomUUID() } = options
  const request = await requestOf(client, { ...part, action, id }, options, terminal)
  const again = action === 'signal' ? `Run it again with --signal-id ${signalId}.` : 'Run it again.'
  // Ctrl-C ends the command before it can print anything.
  if (action === 'signal' && id === undefined && options.signalId === undefined)
    terminal.err(`If this is interrupted, run it again with --signal-id ${signalId}.`)
  const texts = {
    again,
    countOf: ({ done }: Progress) => done,
    lineOf: (latest: Progress) => progressText({ ...latest, error: null }),
  }
  const progress = await performAction(client, { ...request, signalId }, texts, terminal)
  print(progress, () => `${action}: ${progressText(progress)}`)
  const target = TARGETS[`${kind} ${action}`]
  if (id !== undefined && progress.changed + progress.failed === 0 && target !== undefined)
    terminal.err(
      `${action} needs the id of ${target}. See its status with "${SCHEDULE_ACTIONS.includes(action) ? 'schedules' : 'get'}".`,
    )
  if (id === undefined && progress.done > 0 && progress.changed + progress.failed === 0 && target !== undefined)
    terminal.err(`${action} changes only ${target.replace(WITH_GROUP, '')}.`)
  return progress.failed > 0 || (id !== undefined && progress.changed === 0) ? FAILED : DONE
}

/** The newest runs come first. A search by the start of the id lists them by id, which reads no others. */
async function listRuns(
  client: ConsoleClient,
  query: Filter,
  options: WorkOptions,
  terminal: Terminal,
): Promise<readonly RunRow[]> {
  const { limit = '50', before, prefix } = options
  const order = before !== undefined ? { before } : prefix === undefined ? { order: 'newest' } : null
  const runs = (await read(client, { ...query, ...order, limit })) as readonly RunRow[]
  if (runs.length < Number(limit)) return runs
  const { startedMs, id } = runs.at(-1)!
  const next = order === null ? '' : `, or --before ${plain(JSON.stringify(`${startedMs}/${id}`))} for the next page`
  terminal.err(`These are the first ${limit}. Pass --limit for more${next}.`)
  return runs
}

async function namesOf(client: ConsoleClient, kind: Part['kind']): Promise<readonly string[]> {
  const { nodes, self } = await client.cluster()
  const parts = nodes.find(({ uid }) => uid === self)?.parts ?? []
  return parts.flatMap((part) => (part.kind === kind ? part.name : [])).sort()
}

function filterOf({ status, prefix, group, error, since, until, codeVersion, attribute }: WorkOptions): Filter {
  const times = { sinceMs: timeOf('--since', since), untilMs: timeOf('--until', until) }
  const version = codeVersion === undefined ? undefined : Number(codeVersion)
  if (Number.isNaN(version)) throw new CommandError('--code-version needs a number.', CALLED_WRONGLY)
  const fields = Object.entries({ status, prefix, group, error, version, ...times, ...attributeOf(attribute) })
  // An unset variable of a shell would otherwise select everything.
  const [empty] = fields.find(([, value]) => value === '') ?? []
  if (empty !== undefined) throw new CommandError(`--${empty} is empty. Leave it out, or pass --all.`, CALLED_WRONGLY)
  return Object.fromEntries(fields.filter(([, value]) => value !== undefined)) as Filter
}

function attributeOf(text: string | undefined): Filter {
  if (text === undefined) return {}
  const [, name, value] = /^(\w+)=(.+)$/s.exec(text) ?? []
  if (value === undefined)
    throw new CommandError('--attribute needs a name and a value, such as customer=ada.', CALLED_WRONGLY)
  return { [`attribute.${name}`]: value }
}

function timeOf(option: string, text: string | undefined): number | undefined {
  if (text === undefined) return undefined
  const day = /^(\d{4}-\d\d-\d\d)T.*(?:Z|[+-]\d\d:\d\d)$/.exec(text)?.[1]
  // `Date.parse` moves 30 February into March.
  if (day !== undefined && Date.parse(text) >= 0 && new Date(day).toISOString().startsWith(day)) return Date.parse(text)
  throw new CommandError(`${option} needs a time with its zone, such as 2027-01-31T09:00Z.`, CALLED_WRONGLY)
}

function requireNone(filter: Filter, what: string): void {
  if (Object.keys(filter).length > 0) throw new CommandError(`${what} takes no filter.`, CALLED_WRONGLY)
}

function read(client: ConsoleClient, query: Filter): Promise<unknown> {
  const search = new URLSearchParams(
    Object.entries(query).map(([name, value]): [string, string] => [name, String(value)]),
  )
  return client.get(`/part?${search}`, READ_MS)
}

async function countsOf(client: ConsoleClient, part: Part, filter: Filter): Promise<Counts> {
  const answer = await read(client, { ...part, ...filter, show: 'counts' })
  if (Array.isArray(answer))
    throw new CommandError('The version of Troupe on this node cannot count runs. Update the node.')
  if (part.kind === 'workflows') return answer as Counts
  const { counts, isPaused, pausedUntilMs } = answer as QueueTotals
  return { ...counts, paused: Number(isPaused === true || pausedUntilMs !== undefined) }
}

/** Checks the arguments of an action, and asks for a confirmation unless it is harmless. */
async function requestOf(
  client: ConsoleClient,
  { action, id, ...part }: Part & { readonly action: string; readonly id: string | undefined },
  options: WorkOptions,
  terminal: Terminal,
): Promise<object> {
  const { group, from, downgrade, reason, signal, rate, limit } = options
  if (limit !== undefined)
    throw new CommandError(`${action} takes no --limit. Pass an id, or a narrower filter.`, CALLED_WRONGLY)
  if (options.before !== undefined) throw new CommandError(`${action} takes no --before. Pass --until.`, CALLED_WRONGLY)
  const filter = filterOf(options)
  const { group: _, ...conditions } = filter
  const isWhole = QUEUE_ACTIONS.includes(action)
  if (isWhole) requireNone(filter, action)
  else if (id !== undefined) requireNone(conditions, 'An action on one id')
  else if (Object.keys(filter).length === 0 && !options.all)
    throw new CommandError(`${action} needs an id, a filter such as --status, or --all.`, CALLED_WRONGLY)
  if (action === 'signal' && signal === undefined) throw new CommandError('signal needs --signal NAME.', CALLED_WRONGLY)
  if (rate !== undefined && !(Number(rate) > 0 && Number.isFinite(Number(rate))))
    throw new CommandError('--rate needs a number above 0.', CALLED_WRONGLY)
  const perSecond = rate === undefined ? undefined : Number(rate)
  const payload = payloadOf(options.payload)
  const isMany = id === undefined && !isWhole
  for (const [name, users] of Object.entries<readonly string[]>(USERS))
    if (options[name as keyof typeof USERS] !== undefined && !users.includes(action))
      terminal.err(`${action} ignores --${name}, which is for ${users.join(' and ')}.`)
  const undoes = action === 'retry' && from !== undefined && (isMany || (await isOpen(client, { ...part, id: id! })))
  if (!options.yes && (isMany || undoes || Object.hasOwn(DESTRUCTIVE, action))) {
    const subject = id === undefined ? await subjectOf(client, part, action, filter) : JSON.stringify(id)
    const isJob = part.kind === 'queue' && action === 'cancel'
    const consequence = isJob ? 'They are aborted, and cannot be restored.' : (DESTRUCTIVE[action] ?? '')
    const undo = undoes ? 'An open run first undoes the steps that it repeats.' : ''
    const question = `${action} ${subject} of ${part.name}? ${consequence}${undo}`.trimEnd()
    if (!(await confirms(question, terminal)))
      throw new CommandError('Nothing was changed. Answer "yes", or pass --yes.')
  }
  return { ...part, action, id, group, from, downgrade, reason, signal, payload, perSecond, ...(isMany && { filter }) }
}

async function isOpen(client: ConsoleClient, run: Filter): Promise<boolean> {
  return ((await read(client, run)) as RunView).endedMs === null
}

/** Describes the items that an action selects. */
async function subjectOf(client: ConsoleClient, part: Part, action: string, filter: Filter): Promise<string> {
  const counts = await countsOf(client, part, part.kind === 'queue' ? {} : filter)
  if (part.kind === 'workflows') {
    const found = Object.entries(counts).filter(([, count]) => count > 0)
    const statuses = found.length > 1 ? ` (${found.map(([status, count]) => `${count} ${status}`).join(', ')})` : ''
    return `${found.reduce((sum, [, count]) => sum + count, 0)} runs${statuses}`
  }
  if (action === 'purge') return `${counts.waiting! + counts.delayed!} waiting and delayed jobs`
  const { status, ...others } = filter
  const isCounted = status !== undefined && status !== 'completed' && Object.keys(others).length === 0
  return isCounted ? `${counts[status] ?? 0} ${status} jobs` : 'all matching jobs'
}

function progressText({ done, changed, failed, error }: Progress): string {
  const counts = `${changed} changed, ${done - changed - failed} unchanged, ${failed} failed`
  return error === null ? counts : `${counts}; the first error: ${error}`
}

function countTable(counts: Readonly<Record<string, Counts>>): string {
  const fields = Object.keys(Object.values(counts)[0]!)
  const cell = (field: string, count: number): string => (field !== 'paused' ? String(count) : count ? 'yes' : 'no')
  const rows = Object.entries(counts).map(([name, one]) => [name, ...fields.map((field) => cell(field, one[field]!))])
  return table([['NAME', ...fields.map((field) => field.toUpperCase())], ...rows])
}

function runTable(runs: readonly RunRow[]): string {
  const rows = runs.map(({ id, status, startedMs, version, steps, pending, error, isFailing, isDead, waitsFor }) => [
    plain(id),
    isDead ? 'dead' : isFailing ? `${status}, failing` : status,
    new Date(startedMs).toISOString(),
    String(version ?? '-'),
    String(steps),
    brief(error?.message ?? (waitsFor === undefined ? pending.join(', ') : `waits for a ${waitsFor}`)),
  ])
  return table([['ID', 'STATUS', 'STARTED', 'VERSION', 'STEPS', 'IN PROGRESS, OR ERROR'], ...rows])
}

function jobTable(jobs: readonly JobInfo[]): string {
  const rows = jobs.map(({ id, group, status, atMs, failures, error }) => [
    plain(id),
    plain(group ?? '-'),
    status,
    atMs === null ? '-' : new Date(atMs).toISOString(),
    String(failures),
    brief(error ?? ''),
  ])
  return table([['ID', 'GROUP', 'STATUS', 'TIME', 'FAILURES', 'ERROR'], ...rows])
}

function scheduleTable(schedules: readonly Schedule[]): string {
  const rows = schedules.map(({ id, cron, timeZone, everyMs, overlap, skipped, isPaused }) => [
    plain(id),
    plain(everyMs === undefined ? `${cron} (${timeZone})` : `every ${everyMs} ms`),
    overlap === undefined ? 'allow' : `skip (${skipped} so far)`,
    isPaused ? 'yes' : 'no',
  ])
  return table([['ID', 'TIMES', 'OVERLAP', 'PAUSED'], ...rows])
}

function runText(run: RunView): string {
  const { id, status, error, progress, result, parent, attributes, waitsFor, entries, omitted } = run
  const rows = entries.map((entry) => [
    entry.kind,
    plain(entry.kind === 'child' ? `${entry.name} (${entry.target} ${entry.id})` : entry.name),
    entry.isRetried ? `${entry.status}, retried` : entry.status,
    new Date(entry.startedMs).toISOString(),
    brief(
      entry.status !== 'completed' && entry.error !== null ? entry.error.message : (JSON.stringify(entry.value) ?? ''),
    ),
  ])
  return [
    `${plain(id)}: ${run.isDead ? 'dead' : status}${waitsFor === undefined ? '' : `, waits for a ${waitsFor}`}`,
    ...(parent === undefined ? [] : [plain(`parent: ${parent.id} of ${parent.workflow}`)]),
    ...(attributes === undefined ? [] : [`attributes: ${plain(JSON.stringify(attributes))}`]),
    ...(result === undefined ? [] : [`result: ${plain(JSON.stringify(result))}`]),
    ...(error === null ? [] : [plain(error.message)]),
    ...(error?.cause?.stack === undefined ? [] : error.cause.stack.split('\n').map(plain)),
    ...(progress === undefined ? [] : [`progress: ${brief(JSON.stringify(progress))}`]),
    ...(omitted === 0 ? [] : [`The first ${omitted} entries are not shown.`]),
    table([['KIND', 'NAME', 'STATUS', 'STARTED', 'RESULT OR ERROR'], ...rows]),
  ].join('\n')
}

function brief(text: string): string {
  const characters = [...plain(text.slice(0, 2 * SHOWN_LENGTH + 2))]
  return characters.length > SHOWN_LENGTH ? `${characters.slice(0, SHOWN_LENGTH).join('')}…` : characters.join('')
}
