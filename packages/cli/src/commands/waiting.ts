// `troupe waiting`.
import type { Progress } from '@troupe/console'
import type { ClusterView } from '@troupe/console/internal'
import { counted, type WaitingRuns, type WaitingView, waitingOf } from '@troupe/console/internal'
import { confirms } from '../confirm.ts'
import { ConsoleClient, type NodeOptions } from '../console-client.ts'
import { CALLED_WRONGLY, CommandError, DONE, FAILED, plain, type Terminal, table } from '../terminal.ts'
import { performAction } from './action-progress.ts'

export interface WaitingOptions extends NodeOptions {
  readonly json?: boolean
  readonly message?: string
  readonly deadLetter?: boolean
  readonly yes?: boolean
}

type Filter = { readonly type: string | undefined; readonly message: string | undefined }

type Work = Omit<WaitingView, 'kind'> & { readonly kind: WaitingView['kind'] | 'run' }

interface Moved {
  readonly moved: number
  /** The nodes that have not answered. */
  readonly missed: readonly string[]
}

/** A listing reads every blocked run. */
const READ_MS = 600_000
const NOTHING =
  'No message, job, alarm or run keeps failing, or waits for other code. Work is listed once it has waited for 10 s.'
const DEPLOY_HINT = 'Fix the cause or deploy the missing code, or give the work up with --dead-letter.'

export async function waiting(type: string | undefined, options: WaitingOptions, terminal: Terminal): Promise<number> {
  const { message, deadLetter, json } = options
  // An unset variable of a shell would otherwise select everything.
  if (type === '' || message === '')
    throw new CommandError(`${type === '' ? 'The type' : '--message'} is empty. Leave it out.`, CALLED_WRONGLY)
  if (options.yes && !deadLetter) throw new CommandError('--yes needs --dead-letter.', CALLED_WRONGLY)
  const client = new ConsoleClient(options, terminal)
  const view = await client.cluster()
  const filter = { type, message }
  const warn = (text: string): void => terminal.err(json ? JSON.stringify({ warning: plain(text) }) : plain(text))
  const workflows = workflowsOf(view.nodes)
  const types = new Set([
    ...partsOf(view).map(({ name }) => name),
    ...waitingOf(view).map((one) => one.type),
    ...workflows,
  ])
  if (type !== undefined && !types.has(type))
    throw new CommandError(`The cluster has no entity type "${type}". It has: ${[...types].join(', ') || 'none'}`)
  const unlisted = (view.silent ?? []).map(({ name }) => name)
  if (unlisted.length > 0) warn(`The work on ${unlisted.join(', ')} is unknown: no answer.`)
  const all: Work[] = waitingOf(view).filter((one) => (type ?? one.type) === one.type)
  for (const name of workflows) if ((type ?? name) === name) all.push(...(await runsOf(client, view, name, warn)))
  const work = all.filter((one) => matches(one, filter))
  const unknownName = message !== undefined && work.length === 0 ? noWorkNamed(message, all) : null
  if (!deadLetter) {
    terminal.out(json ? JSON.stringify(work) : (unknownName ?? listOf(work, DEPLOY_HINT)))
    return DONE
  }
  if (unknownName !== null) throw new CommandError(`Nothing was moved. ${unknownName}`)
  if (work.length > 0 && !options.yes) {
    terminal.err(listOf(work))
    const question = 'Move this work to the dead letters? It then runs only if you retry it.'
    if (!(await confirms(question, terminal)))
      throw new CommandError('Nothing was changed. Answer "yes", or pass --yes.')
  }
  const runs = work.filter(({ kind }) => kind === 'run')
  const { moved: others, missed } = await move(client, view, filter, terminal)
  const { changed, failed, error } = await moveRuns(client, runs, terminal)
  const moved = others + changed
  terminal.out(json ? JSON.stringify({ moved, missed }) : `Moved ${counted(moved, 'item')} to the dead letters.`)
  if (!json && moved === 0 && work.length === 0) terminal.out(NOTHING)
  if (!json && others > 0) terminal.out('"troupe dead-letters TYPE --retry" sends messages, jobs and alarms again.')
  if (!json)
    for (const name of new Set(runs.map((one) => one.type)))
      terminal.out(plain(`"troupe workflows ${name} retry --status dead" brings its runs back.`))
  if (failed > 0) warn(`Could not move ${counted(failed, 'run')}: ${error}. Run the command again.`)
  if (missed.length > 0 && !json) warn(`No answer from ${missed.join(', ')}. Run the command again.`)
  return missed.length + failed === 0 ? DONE : FAILED
}

function matches(work: Work, { type = work.type, message = work.message }: Filter): boolean {
  return work.type === type && work.message === message
}

function noWorkNamed(message: string, all: readonly Work[]): string {
  const names = [...new Set(all.map((one) => `"${one.message}"`))].join(', ')
  return plain(`No waiting work has the name "${message}". ${names === '' ? NOTHING : `These wait: ${names}.`}`)
}

function workflowsOf(nodes: ClusterView['nodes']): readonly string[] {
  const parts = nodes.flatMap((node) => node.parts)
  return [...new Set(parts.flatMap(({ kind, name }) => (kind === 'workflows' ? name : [])))]
}

async function runsOf(
  client: ConsoleClient,
  { nodes, self }: ClusterView,
  name: string,
  warn: (text: string) => void,
): Promise<readonly Work[]> {
  const isOpen = workflowsOf(nodes.filter(({ uid }) => uid === self)).includes(name)
  const query = new URLSearchParams({ kind: 'workflows', name, show: 'waiting' })
  const { waiting: runs } = (isOpen ? await client.get(`/part?${query}`, READ_MS) : {}) as Partial<WaitingRuns>
  if (runs === undefined) warn(`The runs of ${name} are unknown: this node lacks that workflow.`)
  return (runs ?? []).map((one) => ({ type: name, kind: 'run', behind: 0, ...one }))
}

function partsOf({ nodes }: ClusterView): readonly { name: string; waiting: readonly WaitingView[] }[] {
  const parts = nodes.flatMap((node) => node.parts)
  return parts.flatMap(({ kind, name, status }) => (kind === 'entities' ? { name, waiting: status.waiting ?? [] } : []))
}

/** A message to a type that no node has joined waits in the type of its sender, which then has to move it. */
async function move(client: ConsoleClient, view: ClusterView, filter: Filter, terminal: Terminal): Promise<Moved> {
  const requests = new Map<string, object>()
  // Each request names its message, so that unlisted work behind it stays.
  for (const { name, waiting } of partsOf(view))
    for (const { type, message } of waiting.filter((one) => matches(one, filter)))
      requests.set(JSON.stringify([name, type, message]), { kind: 'entities', name, action: 'discard', type, message })
  const results: Moved[] = []
  for (const request of requests.values()) {
    const texts = { again: 'Run it again.', countOf: ({ moved }: Moved) => moved, lineOf }
    results.push(await performAction(client, request, texts, terminal))
  }
  return {
    moved: results.reduce((sum, { moved }) => sum + moved, 0),
    missed: [...new Set(results.flatMap(({ missed }) => missed))],
  }
}

async function moveRuns(
  client: ConsoleClient,
  runs: readonly Work[],
  terminal: Terminal,
): Promise<Omit<Progress, 'done'>> {
  const results: Progress[] = []
  const countOf = ({ changed }: Progress): number => changed
  const texts = { again: 'Run it again.', countOf, lineOf: (latest: Progress) => `${countOf(latest)} moved` }
  for (const { type: name, message } of runs)
    results.push(await performAction(client, { kind: 'workflows', name, action: 'discard', message }, texts, terminal))
  return {
    changed: results.reduce((sum, { changed }) => sum + changed, 0),
    failed: results.reduce((sum, { failed }) => sum + failed, 0),
    error: results.find(({ error }) => error !== null)?.error ?? null,
  }
}

function lineOf({ moved }: Moved): string {
  return `${moved} moved`
}

function listOf(work: readonly Work[], ...hints: readonly string[]): string {
  if (work.length === 0) return NOTHING
  const rows = work.map(({ type, kind, message, count, behind, ageMs, key, error = 'no handler' }) =>
    [type, kind, message, `${count}`, `${behind}`, `${Math.round(ageMs / 1_000)} s`, key, error].map(plain),
  )
  return [
    table([['TYPE', 'KIND', 'MESSAGE', 'COUNT', 'BEHIND', 'AGE', 'OLDEST KEY', 'CAUSE'], ...rows]),
    ...hints,
  ].join('\n')
}
