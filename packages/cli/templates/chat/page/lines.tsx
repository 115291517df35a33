import { memo, useEffect, useState, useSyncExternalStore } from 'react'
import { useStream } from 'troupe/react'
import type { Line, NumberedLine } from '../shared/protocol.ts'
import type { Chat } from './app.tsx'
import { type Outbox, type Pending, reasonOf, retried } from './outbox.ts'
import { Avatar } from './parts.tsx'

/** Lines of one user within this time share a heading. */
const GROUP_MS = 5 * 60_000
const DAY = new Intl.DateTimeFormat(undefined, { dateStyle: 'full' })
const TIME = new Intl.DateTimeFormat(undefined, { timeStyle: 'short' })

/** The history of a room, then the lines that stream in after it, then the user's unsaved lines. */
export function Lines({ chat, room }: { readonly chat: Chat; readonly room: string }) {
  const { user, rooms, outbox } = chat
  const history = useHistory(chat, room)
  const old = history.lines ?? []
  const stream = useStream(history.lines ? rooms.get(room) : null, 'lines', old.at(-1)?.key ?? 0)
  const all = [...old, ...stream.items]
  const error = history.error ?? stream.error

  // The stream can deliver a line before the reply to its request arrives.
  const saved = new Set(all.flatMap(({ value }) => (value.by === user.key ? value.id : [])))
  const unconfirmed = useSyncExternalStore(outbox.subscribe, outbox.lines)
  const pending = unconfirmed.filter((line) => line.room === room && !saved.has(line.id))
  const views = all.map(({ key, value }, i) => (
    <LineView key={key} line={value} previous={all[i - 1]?.value} isOwn={value.by === user.key} />
  ))

  return (
    <div className="lines">
      {(old[0]?.key ?? 1) > 1 ? (
        <button type="button" className="earlier" onClick={history.loadEarlier}>
          Show earlier messages
        </button>
      ) : (
        <p className="hint">
          {history.lines ? 'This is the start of the room. Only members can read it.' : 'Loading …'}
        </p>
      )}
      {views.slice(0, old.length)}
      {/* Screen readers announce only new lines. */}
      <div role="log">{views.slice(old.length)}</div>
      {pending.map((line) => (
        <PendingView key={line.id} line={line} outbox={outbox} />
      ))}
      <p role="alert">{error !== undefined && `Messages cannot be loaded: ${reasonOf(error)}.`}</p>
    </div>
  )
}

interface History {
  /** Oldest first. Undefined until the latest page has arrived. */
  readonly lines: readonly NumberedLine[] | undefined
  readonly error: unknown
  readonly loadEarlier: () => void
}

/** Loads the latest page of a room, and earlier pages on demand. */
function useHistory({ system, rooms }: Chat, room: string): History {
  const [lines, setLines] = useState<readonly NumberedLine[]>()
  const [before, setBefore] = useState<number>()
  const [error, setError] = useState<unknown>()
  useEffect(() => {
    let isWanted = true
    retried(system, async () => (isWanted ? rooms.get(room).ask('history', before) : [])).then(
      (page) => {
        if (isWanted) setLines((later = []) => [...page.toReversed(), ...later])
      },
      (error) => {
        if (isWanted) setError(error)
      },
    )
    return () => {
      isWanted = false
    }
  }, [system, rooms, room, before])
  return { lines, error, loadEarlier: () => setBefore(lines?.[0]?.key) }
}

interface LineProps {
  readonly line: Line
  readonly previous: Line | undefined
  readonly isOwn: boolean
}

const LineView = memo(function LineView({ line: { by, text, atMs }, previous, isOwn }: LineProps) {
  const isNewDay = previous === undefined || DAY.format(previous.atMs) !== DAY.format(atMs)
  const isFirst = isNewDay || previous.by !== by || atMs - previous.atMs > GROUP_MS
  return (
    <>
      {isNewDay && <h3>{DAY.format(atMs)}</h3>}
      <article className="line" data-own={isOwn}>
        {isFirst && !isOwn && <Avatar name={by} />}
        <header className={isFirst ? undefined : 'spoken'}>
          <strong>{isOwn ? 'You' : by}</strong> <time dateTime={new Date(atMs).toISOString()}>{TIME.format(atMs)}</time>
        </header>
        <p dir="auto">{text}</p>
      </article>
    </>
  )
})

function PendingView({ line, outbox }: { readonly line: Pending; readonly outbox: Outbox }) {
  return (
    <article className="pending" data-own="true">
      <p dir="auto">{line.text}</p>
      {line.problem === undefined ? (
        <small>Sending …</small>
      ) : (
        <small role="alert">
          Not sent: {line.problem}.{' '}
          <button type="button" className="link" onClick={() => outbox.discard(line)}>
            Discard
          </button>
        </small>
      )}
    </article>
  )
}
