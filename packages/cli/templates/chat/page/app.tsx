import { useEffect, useState, useSyncExternalStore } from 'react'
import type { ClientSystem } from 'troupe/client'
import type { ClientEntities, FollowedRef } from 'troupe/data/client'
import { useConnection, useFollow } from 'troupe/react'
import type { Room, User } from '../shared/protocol.ts'
import { type Outbox, retried } from './outbox.ts'
import { AskForm, Avatar, partsOf } from './parts.tsx'
import { RoomView } from './room.tsx'

export interface Chat {
  readonly system: ClientSystem
  readonly user: FollowedRef<User>
  readonly rooms: ClientEntities<Room>
  readonly outbox: Outbox
}

/** The list of rooms, and the room in the address. A phone shows one of the two. */
export function App(chat: Chat) {
  const { system, user } = chat
  const connection = useConnection(system)
  const { value: rooms } = useFollow(user, 'rooms')
  const current = useSyncExternalStore(onHashChange, () => new URLSearchParams(location.hash.slice(1)).get('room'))
  const [problem, setProblem] = useState('')

  useEffect(() => {
    // The session has ended, or another user has signed in. The outbox survives the reload.
    if ((connection === 'denied' || connection === 'ended') && !system.stopped) location.reload()
  }, [connection, system])
  useEffect(() => {
    document.title = current === null ? 'Chat' : `${partsOf(current).title} · Chat`
  }, [current])

  async function create(title: string) {
    await retried(system, () => user.ask('create', title))
    location.hash = linkTo(`${user.key}/${title}`)
  }
  async function signOut() {
    const isDone = await fetch('/session', { method: 'DELETE' }).then(
      ({ ok }) => ok,
      () => false,
    )
    if (isDone) location.replace('/')
    else setProblem('You are still signed in: the server did not answer.')
  }

  return (
    <div className="app" data-view={current === null ? 'rooms' : 'room'}>
      <p className="connection" role="status">
        {connection === 'offline' && 'You are offline. Your messages will be sent when the connection is back.'}
      </p>
      <nav aria-label="Rooms">
        <h1>
          <img src="/icon.svg" alt="" width={26} height={26} /> Chat
        </h1>
        <ul>
          {rooms?.length === 0 && <li className="hint">No rooms yet. Create one, or ask a friend to invite you.</li>}
          {rooms?.map((room) => (
            <li key={room}>
              <a href={linkTo(room)} aria-current={room === current && 'page'}>
                <Avatar name={partsOf(room).title} />
                <bdi>{partsOf(room).title}</bdi> <small>by {partsOf(room).creator}</small>
              </a>
            </li>
          ))}
        </ul>
        <AskForm label="New room" button="Create" ask={create} maxLength={40} pattern=".*\S.*" />
        <footer>
          <Avatar name={user.key} isOnline={connection === 'online'} />
          <strong>{user.key}</strong>
          <button type="button" className="link" onClick={signOut}>
            Sign out
          </button>
          <p role="alert">{problem}</p>
        </footer>
      </nav>
      {current !== null && rooms?.includes(current) ? (
        <RoomView key={current} chat={chat} room={current} isOnline={connection === 'online'} />
      ) : (
        <main className="notice">
          {rooms === undefined && <p>Connecting …</p>}
          {rooms !== undefined && current === null && <p>Choose a room, or create one.</p>}
          {rooms !== undefined && current !== null && (
            <p>
              This room is private. Ask a member to invite you. <a href="#rooms">Back to your rooms</a>
            </p>
          )}
        </main>
      )}
    </div>
  )
}

function linkTo(room: string): string {
  return `#${new URLSearchParams({ room })}`
}

function onHashChange(listener: () => void): () => void {
  addEventListener('hashchange', listener)
  return () => removeEventListener('hashchange', listener)
}
