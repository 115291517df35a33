// `troupe dead-letters`.
import { counted, type DeadLetterListing } from '@troupe/console/internal'
import { confirms } from '../confirm.ts'
import { ConsoleClient, type NodeOptions } from '../console-client.ts'
import { CALLED_WRONGLY, CommandError, DONE, plain, type Terminal, table } from '../terminal.ts'
import { performAction } from './action-progress.ts'

export interface DeadLettersOptions extends NodeOptions {
  readonly json?: boolean
  readonly message?: string
  readonly key?: string
  readonly reason?: string
  readonly retry?: boolean
  readonly remove?: boolean
  readonly yes?: boolean
}

interface Changed {
  readonly changed: number
}

const REASONS: readonly string[] = ['refused', 'discarded', 'failed']
/** A listing reads every dead letter of the type. */
const READ_MS = 600_000
const SHOWN_LENGTH = 60

export async function deadLetters(type: string, options: DeadLettersOptions, terminal: Terminal): Promise<number> {
  const { json, retry, remove, yes } = options
  if (retry && remove) throw new CommandError('Pass either --retry or --remove.', CALLED_WRONGLY)
  if (yes && !retry && !remove) throw new CommandError('--yes needs --retry or --remove.', CALLED_WRONGLY)
  const request = { kind: 'entities', name: type, ...filterOf(options) }
  const client = new ConsoleClient(options, terminal)
  const { nodes } = await client.cluster()
  const types = new Set(
    nodes.flatMap(({ parts }) => parts).flatMap(({ kind, name }) => (kind === 'entities' ? name : [])),
  )
  if (!types.has(type))
    throw new CommandError(`The cluster has no entity type "${type}". It has: ${[...types].join(', ') || 'none'}`)
  const list = async (): Promise<DeadLetterListing> =>
    (await client.get(`/part?${new URLSearchParams(request)}`, READ_MS)) as DeadLetterListing
  if (!retry && !remove) {
    const listing = await list()
    terminal.out(json ? JSON.stringify(listing) : textOf(listing))
    return DONE
  }
  if (!yes) await confirm(await list(), retry ? 'Send them again?' : 'Delete them permanently?', terminal)
  const countOf = ({ changed }: Changed): number => changed
  const texts = { again: 'Run it again.', countOf, lineOf: ({ changed }: Changed) => `${changed} done` }
  const { changed } = await performAction(client, { ...request, action: retry ? 'retry' : 'remove' }, texts, terminal)
  const done = `${retry ? 'Retried' : 'Deleted'} ${counted(changed, 'dead letter')}.`
  terminal.out(json ? JSON.stringify({ changed }) : done)
  return DONE
}

function filterOf({ message, key, reason }: DeadLettersOptions): Readonly<Record<string, string>> {
  if (reason !== undefined && !REASONS.includes(reason))
    throw new CommandError(`--reason must be one of ${REASONS.join(', ')}.`, CALLED_WRONGLY)
  const given = Object.entries({ message, key, reason }).filter(([, value]) => value !== undefined)
  return Object.fromEntries(given) as Record<string, string>
}

async function confirm(listing: DeadLetterListing, question: string, terminal: Terminal): Promise<void> {
  if (listing.count === 0) return
  terminal.err(textOf(listing))
  if (!(await confirms(question, terminal))) throw new CommandError('Nothing was changed. Answer "yes", or pass --yes.')
}

function textOf({ letters, count }: DeadLetterListing): string {
  if (count === 0) return 'No dead letter matches.'
  const rows = letters.map(({ key, name, reason, atMs, payload, error }) => {
    const cells = [key, name, reason, new Date(atMs).toISOString(), JSON.stringify(payload) ?? '', error]
    return cells.map((cell) => plain(cell.slice(0, SHOWN_LENGTH)))
  })
  const listed = table([['KEY', 'MESSAGE', 'REASON', 'SINCE', 'PAYLOAD', 'ERROR'], ...rows])
  return count > letters.length ? `${listed}\nThese are the first of ${count}.` : listed
}
