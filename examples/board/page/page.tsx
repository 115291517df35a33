/** The page: a node that only dials, and follows one board. */

import { createRoot } from 'react-dom/client'
import { AskError } from 'troupe'
import { createSystem, proofs } from 'troupe/client'
import { entities } from 'troupe/data/client'
import { browserTransport } from 'troupe/transport-ws/browser'
import { Board, PAGE_SECRET } from '../board.ts'
import { visitor } from '../visitor.ts'
import { Connection } from './connection.ts'
import { Outbox } from './outbox.ts'
import { BoardPage } from './view.tsx'

interface Settings {
  readonly servers: readonly string[]
  readonly graceMs: number
}

const query = new URLSearchParams(location.search)
const name = query.get('name')?.trim() || 'somebody'
const key = query.get('board')?.trim() || 'main'
const { servers, graceMs } = (await (await fetch('/settings.json')).json()) as Settings

const system = await createSystem({
  name,
  transport: browserTransport(),
  secret: proofs(PAGE_SECRET),
  disconnectGraceMs: graceMs,
})
// Says goodbye: the others hear of it at once.
addEventListener('pagehide', () => void system.stop())
// A page from the back/forward cache has a stopped system, and a quarantined page is incompatible with its servers. Both reload.
// Unsaved notes are in the storage of the tab.
addEventListener('pageshow', ({ persisted }) => persisted && location.reload())
system.events.subscribe((event) => event.type === 'link-refused' && event.code === 'quarantined' && location.reload())

const board = entities(system, Board).get(key)
const connection = new Connection(system)
const problems: { tell: (text: string) => void } = { tell: () => {} }
const outbox = new Outbox({
  store: sessionStorage,
  key: `unsaved ${key}`,
  send: ({ note, isRemoval }) => (isRemoval ? board.ask('remove', note.id) : board.ask('write', note)),
  isFinal: (error) => error instanceof AskError && error.outcome === 'failed',
  refused: (_, error) => problems.tell(reasonOf(error)),
  after: (delayMs, task) => system.after(delayMs, task),
  now: () => system.clock.wall(),
})

const root = document.createElement('div')
document.body.append(root)
createRoot(root).render(
  <BoardPage
    board={board}
    outbox={outbox}
    connection={connection}
    name={name}
    problems={problems}
    newId={() => `${system.uid} ${system.clock.wall()}`}
  />,
)

// The first server that is connected is the one that the page uses.
const preferred = servers[Number(query.get('server') ?? 0)]
const connect = (address: string): Promise<unknown> =>
  system.connect(address, { timeoutMs: graceMs }).catch((error) => system.log.warn(`${address} does not answer`, error))
if (preferred !== undefined) await connect(preferred)
system.spawn(visitor, { args: { board: key, name, entered: (server) => connection.entered(server) } })
await Promise.all(servers.filter((address) => address !== preferred).map(connect))
connection.tried()

/** What the board has said, without the words of those who have passed it on. */
function reasonOf(error: unknown): string {
  let reason = error
  while (reason instanceof Error && reason.cause instanceof Error) reason = reason.cause
  return reason instanceof Error ? reason.message : String(reason)
}
