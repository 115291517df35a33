import type { ActorRow, ClusterView } from '@troupe/console/internal'
import type { ActorInfo } from '@troupe/core'
import { ConsoleClient, type NodeOptions, nodeNamed } from '../console-client.ts'
import { CommandError, DONE, plain, type Terminal, table } from '../terminal.ts'

export interface TopOptions extends NodeOptions {
  readonly json?: boolean
  readonly sort: 'load' | 'queued' | 'restarts'
  readonly once?: boolean
  /** Whether idle actors of the runtime are listed. */
  readonly all?: boolean
}

const ROWS = 20
const PERIOD_MS = 1_000
/** Clears the screen, and moves the cursor to the top left. */
const CLEAR = '\u001B[2J\u001B[H'

/** `troupe top`: the busiest actors of all nodes, refreshed every second on a TTY. */
export async function top(options: TopOptions, terminal: Terminal): Promise<number> {
  const client = new ConsoleClient(options, terminal)
  for (;;) {
    const rows = actorsOf(await client.measured(PERIOD_MS))
      .filter(({ isBackground }) => options.all === true || !isBackground)
      .sort((a, b) => b[options.sort] - a[options.sort] || b.load - a.load)
      .slice(0, ROWS)
    if (options.json) {
      terminal.out(JSON.stringify(rows))
      return DONE
    }
    const text = table([['LOAD', 'QUEUE', 'RESTARTS', 'NODE', 'ACTOR', 'KIND'], ...rows.map(cellsOf)])
    if (!terminal.isTerminal || options.once) {
      terminal.out(text)
      return DONE
    }
    terminal.out(`${CLEAR}${text}`)
  }
}

type Row = ActorRow & { readonly node: string }

function actorsOf({ nodes }: ClusterView): Row[] {
  return nodes.flatMap(({ name, actors }) => actors.map((actor) => ({ ...actor, node: name })))
}

function cellsOf({ load, queued, restarts, node, title, kind, label }: Row): readonly string[] {
  return [
    `${Math.round(100 * load)} %`,
    String(queued),
    String(restarts),
    plain(node),
    plain(title),
    plain(label ?? kind),
  ]
}

export interface TreeOptions extends NodeOptions {
  readonly json?: boolean
  /** Name or uid of the node. */
  readonly node?: string
}

/** A page of actors, as a node returns it. */
interface Page {
  readonly actors: readonly ActorInfo[]
  readonly next: string | null
}

/** `troupe tree [PATH]`: all actors of a node, each below its parent. */
export async function tree(actor: string, options: TreeOptions, terminal: Terminal): Promise<number> {
  const path = pathOf(actor)
  const client = new ConsoleClient(options, terminal)
  const node = options.node === undefined ? {} : { node: nodeNamed(await client.cluster(), options.node).uid }
  let after: string | null = null
  do {
    const query: URLSearchParams = new URLSearchParams({ ...node, below: path, ...(after !== null && { after }) })
    const page = (await client.get(`/actors?${query}`)) as Page
    if (after === null && page.actors.length === 0)
      throw new CommandError(`There is no actor ${path} on this node. "npx troupe tree" lists its actors.`)
    for (const row of page.actors) terminal.out(options.json ? JSON.stringify(row) : lineOf(row))
    after = page.next
  } while (after !== null)
  return DONE
}

/** @param actor a path, or the name of a top-level actor */
export function pathOf(actor: string): string {
  return actor.startsWith('/') ? actor : `/user/${actor}`
}

function lineOf({ path, kind, role = kind, status, queued }: ActorInfo): string {
  const parts = path.split('/').slice(1)
  const name = path === '/' ? '/' : parts.at(-1)!
  const waiting = queued === 0 ? '' : `, ${queued} waiting`
  return `${'  '.repeat(path === '/' ? 0 : parts.length)}${plain(name)}  ${plain(role === kind ? kind : `${kind} ${role}`)}, ${status}${waiting}`
}
