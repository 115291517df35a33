// `troupe waiting`.
import type { ClusterView } from '@troupe/console'
import { counted, type WaitingView, waitingOf } from '@troupe/console/internal'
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

interface Moved {
  readonly moved: number
  /** The nodes that have not answered. */
  readonly missed: readonly string[]
}

export async function waiting(type: string | undefined, options: WaitingOptions, terminal: Terminal): Promise<number> {
  const { message, deadLetter, json } = options
  // An unset variable of a shell would otherwise select everything.
  if (type === '' || message === '')
    throw new CommandError(`${type === '' ? 'The type' : '--message'} is empty. Leave it out.`, CALLED_WRONGLY)
  if (options.yes && !deadLetter) throw new CommandError('--yes needs --dead-letter.', CALLED_WRONGLY)
  const client = new ConsoleClient(options, terminal)
  const view = await client.cluster()
  const filter = { type, message }
  const work = waitingOf(view).filter((one) => matches(one, filter))
  const types = new Set([...partsOf(view).map(({ name }) => name), ...waitingOf(view).map((one) => one.type)])
  if (type !== undefined && !types.has(type))
    throw new CommandError(`The cluster has no entity type "${type}". It has: ${[...types].join(', ') || 'none'}`)
  const unlisted = unlistedNodes(view)
  if (unlisted.length > 0) {
    const warning = plain(
      `The work on ${unlisted.join(', ')} is unknown: no answer, or a version of Troupe up to 0.4.0.`,
    )
    terminal.err(json ? JSON.stringify({ warning }) : warning)
  }
  if (!deadLetter) {
    terminal.out(json ? JSON.stringify(work) : [listOf(work), ...hintsOf(view, work)].join('\n'))
    return DONE
  }
  if (work.length > 0 && !options.yes) {
    terminal.err(listOf(work))
    if (!(await confirms('Move this work to the dead letters? It will never run.', terminal)))
      throw new CommandError('Nothing was changed. Answer "yes", or pass --yes.')
  }
  const { moved, missed } = await move(client, view, filter, terminal)
  terminal.out(json ? JSON.stringify({ moved, missed }) : `Moved ${counted(moved, 'item')} to the dead letters.`)
  if (missed.length === 0) return DONE
  if (!json) terminal.err(plain(`No answer from ${missed.join(', ')}. Run the command again.`))
  return FAILED
}

function matches(work: WaitingView, { type = work.type, message = work.message }: Filter): boolean {
  return work.type === type && work.message === message
}

function partsOf({ nodes }: ClusterView): readonly { name: string; waiting: readonly WaitingView[] }[] {
  const parts = nodes.flatMap((node) => node.parts)
  return parts.flatMap(({ kind, name, status }) => (kind === 'entities' ? { name, waiting: status.waiting ?? [] } : []))
}

function unlistedNodes({ nodes, silent = [] }: ClusterView): readonly string[] {
  const older = nodes.filter(({ parts }) => parts.some(({ kind, status }) => kind === 'entities' && !status.waiting))
  return [...older, ...silent].map(({ name }) => name)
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

function lineOf({ moved }: Moved): string {
  return `${moved} moved`
}

function listOf(work: readonly WaitingView[]): string {
  if (work.length === 0)
    return 'No message, job or alarm waits for a handler. Work is listed once it has waited for 10 s.'
  const rows = work.map(({ type, kind, message, count, behind, ageMs, key }) =>
    [type, kind, message, `${count}`, `${behind}`, `${Math.round(ageMs / 1_000)} s`, key].map(plain),
  )
  return table([['TYPE', 'KIND', 'MESSAGE', 'COUNT', 'BEHIND', 'AGE', 'OLDEST KEY'], ...rows])
}

function hintsOf({ nodes }: ClusterView, work: readonly WaitingView[]): readonly string[] {
  const workflows = nodes.flatMap(({ parts }) => parts).flatMap(({ kind, name }) => (kind === 'workflows' ? name : []))
  const name = new Set(workflows).size === 1 ? plain(workflows[0]!) : 'NAME'
  return [
    ...(work.length === 0 ? [] : ['Deploy a program with these handlers, or give the work up with --dead-letter.']),
    `For runs that wait for other code, see "troupe workflows ${name} list --status blocked".`,
  ]
}
