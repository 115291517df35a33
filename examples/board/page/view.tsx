import { type FormEvent, type KeyboardEvent, type ReactElement, useEffect, useState, useSyncExternalStore } from 'react'
import type { FollowedRef } from 'troupe/data/client'
import { useFollow } from 'troupe/react'
import { type Board, type Guest, MAX_NAME, MAX_TEXT, type Note } from '../board.ts'
import type { Connection } from './connection.ts'
import { type Outbox, type ShownNote, withChanges } from './outbox.ts'

interface PageProps {
  readonly board: FollowedRef<Board>
  readonly outbox: Outbox
  readonly connection: Connection
  /** Of the guest. */
  readonly name: string
  readonly newId: () => string
  /** Has what the board refuses shown. */
  readonly problems: { tell: (text: string) => void }
}

/** What the bar at the bottom says, and what it offers to do. */
interface Message {
  readonly text: string
  readonly undo?: () => void
}

const MESSAGE_MS = 8_000

export function BoardPage({ board, outbox, connection, name, newId, problems }: PageProps): ReactElement {
  const notes = useFollow(board, 'notes').value
  const guests = useFollow(board, 'guests').value ?? []
  const changes = useSyncExternalStore(outbox.subscribe, outbox.snapshot)
  const server = useSyncExternalStore(connection.subscribe, connection.snapshot)
  const [message, setMessage] = useState<Message | null>(null)

  // biome-ignore lint/correctness/useExhaustiveDependencies: the effect also runs after each change of the outbox
  useEffect(() => void (notes !== undefined && outbox.shown(notes)), [notes, outbox, changes])
  useEffect(() => {
    problems.tell = (text) => setMessage({ text })
  }, [problems])
  useEffect(() => {
    document.title = `${board.key} · Board`
  }, [board])
  useEffect(() => {
    if (message === null) return
    const timer = setTimeout(() => setMessage(null), MESSAGE_MS)
    return () => clearTimeout(timer)
  }, [message])

  const shown = withChanges(notes ?? [], changes).toReversed()
  const unsaved = changes.filter(({ savedMs }) => savedMs === null).length
  const write = (note: Note): void => outbox.add({ note, isRemoval: false })
  const writeNew = (text: string): void => {
    write({ id: newId(), text, by: name, atMs: Date.now() })
    // The latest note comes first.
    scrollTo({ top: 0, behavior: 'smooth' })
  }
  const remove = (note: Note): void => {
    outbox.add({ note, isRemoval: true })
    setMessage({ text: 'Note removed', undo: () => write(note) })
  }
  return (
    <>
      <header>
        <Title board={board.key} name={name} />
        <Guests guests={guests} name={name} />
        <Status server={server} unsaved={unsaved} />
      </header>
      {server === null && (
        <p className="offline-note">
          No connection.{' '}
          {unsaved === 0 ? 'What you write now' : unsaved === 1 ? 'Your note' : `Your ${unsaved} changes`} will be saved
          when you are back.
        </p>
      )}
      <main>
        <Composer onWrite={writeNew} />
        {notes === undefined && shown.length === 0 && <p className="empty">Opening the board…</p>}
        {notes !== undefined && shown.length === 0 && (
          <p className="empty">
            <strong>Nothing here yet.</strong> Write the first note. All who open this page see it at once.
          </p>
        )}
        <ul id="notes">
          {shown.map((note) => (
            <NoteCard key={note.id} note={note} onWrite={write} onRemove={remove} />
          ))}
        </ul>
      </main>
      <div className="message" role="status" hidden={message === null}>
        <span>{message?.text}</span>
        {message?.undo !== undefined && (
          <button
            type="button"
            onClick={() => {
              message.undo?.()
              setMessage(null)
            }}
          >
            Undo
          </button>
        )}
      </div>
    </>
  )
}

/** Leads to other boards, and to other names: a page for each. */
function Title({ board, name }: { readonly board: string; readonly name: string }): ReactElement {
  return (
    <details className="title">
      <summary>
        <h1>{board}</h1>
      </summary>
      <form>
        <label>
          Board
          <input name="board" defaultValue={board} maxLength={100} required />
        </label>
        <label>
          Your name
          <input name="name" defaultValue={name} maxLength={MAX_NAME} required />
        </label>
        <button type="submit">Open</button>
      </form>
    </details>
  )
}

const MOST_FACES = 5

function Guests({ guests, name }: { readonly guests: readonly Guest[]; readonly name: string }): ReactElement {
  const more = guests.length - MOST_FACES
  return (
    <ul id="guests" aria-label="Here now">
      {guests.slice(0, MOST_FACES).map((guest) => (
        <li key={guest.id} className={hueOf(guest.name)} title={guest.name === name ? `${name} (you)` : guest.name}>
          <span aria-hidden="true">{initialsOf(guest.name)}</span>
          <span className="hidden">{guest.name}</span>
        </li>
      ))}
      {more > 0 && (
        <li
          title={guests
            .slice(MOST_FACES)
            .map((guest) => guest.name)
            .join(', ')}
        >
          +{more}
        </li>
      )}
    </ul>
  )
}

function Status({ server, unsaved }: { readonly server: string | null; readonly unsaved: number }): ReactElement {
  const [state, text] =
    server === null ? ['offline', 'Offline'] : unsaved > 0 ? ['saving', 'Saving…'] : ['live', 'Live']
  return (
    <output id="status" className={state} data-server={server ?? ''} data-unsaved={unsaved}>
      {text}
    </output>
  )
}

function Composer({ onWrite }: { readonly onWrite: (text: string) => void }): ReactElement {
  const [text, setText] = useState('')
  const send = (event?: FormEvent): void => {
    event?.preventDefault()
    if (text.trim() === '') return
    onWrite(text.trim())
    setText('')
  }
  return (
    <form className="composer" onSubmit={send}>
      <textarea
        id="text"
        aria-label="New note"
        placeholder="Write a note…"
        rows={1}
        maxLength={MAX_TEXT}
        value={text}
        onChange={(event) => setText(event.target.value)}
        onKeyDown={(event) => isEnter(event) && send(event)}
      />
      <button type="submit" disabled={text.trim() === ''}>
        Add
      </button>
    </form>
  )
}

interface NoteProps {
  readonly note: ShownNote
  readonly onWrite: (note: Note) => void
  readonly onRemove: (note: Note) => void
}

function NoteCard({ note, onWrite, onRemove }: NoteProps): ReactElement {
  const [draft, setDraft] = useState<string | null>(null)
  const { isSaved, ...plain } = note
  const keep = (): void => {
    if (draft !== null && draft.trim() !== '' && draft.trim() !== note.text) onWrite({ ...plain, text: draft.trim() })
    setDraft(null)
  }
  return (
    <li className={`note ${hueOf(note.by)}`} data-by={note.by} data-saved={isSaved}>
      {draft === null ? (
        <p>{note.text}</p>
      ) : (
        <textarea
          aria-label="Text of the note"
          // biome-ignore lint/a11y/noAutofocus: the guest has just asked for this field
          autoFocus
          maxLength={MAX_TEXT}
          value={draft}
          onChange={(event) => setDraft(event.target.value)}
          onBlur={keep}
          onKeyDown={(event) => {
            if (event.key === 'Escape') setDraft(null)
            else if (isEnter(event)) {
              event.preventDefault()
              keep()
            }
          }}
        />
      )}
      <footer>
        <span className="by">{note.by}</span>
        <time dateTime={new Date(note.atMs).toISOString()}>{isSaved ? timeOf(note.atMs) : 'not saved yet'}</time>
        <button type="button" aria-label={`Edit the note of ${note.by}`} onClick={() => setDraft(note.text)}>
          <Icon path="M4 20h4L19 9l-4-4L4 16zM13 7l4 4" />
        </button>
        <button type="button" aria-label={`Remove the note of ${note.by}`} onClick={() => onRemove(plain)}>
          <Icon path="M5 7h14M10 7V4h4v3M7 7l1 13h8l1-13" />
        </button>
      </footer>
    </li>
  )
}

function Icon({ path }: { readonly path: string }): ReactElement {
  return (
    <svg viewBox="0 0 24 24" aria-hidden="true">
      <path d={path} />
    </svg>
  )
}

/** Shift makes a new line, and a word that is being composed is not sent. */
function isEnter({ key, shiftKey, nativeEvent }: KeyboardEvent): boolean {
  return key === 'Enter' && !shiftKey && !nativeEvent.isComposing
}

const HUES = 6

/** Each name has a colour, the same on all pages. */
function hueOf(name: string): string {
  let sum = 0
  for (const letter of name) sum = (31 * sum + letter.codePointAt(0)!) % 9_973
  return `hue-${sum % HUES}`
}

function initialsOf(name: string): string {
  const words = name.split(/\s+/)
  return [words[0], words.length > 1 ? words.at(-1) : '']
    .map((word) => [...(word ?? '')][0] ?? '')
    .join('')
    .toUpperCase()
}

const TODAY = new Intl.DateTimeFormat(undefined, { hour: '2-digit', minute: '2-digit' })
const EARLIER = new Intl.DateTimeFormat(undefined, { day: 'numeric', month: 'short' })

function timeOf(atMs: number): string {
  const isToday = new Date(atMs).toDateString() === new Date().toDateString()
  return (isToday ? TODAY : EARLIER).format(atMs)
}
