import { StrictMode } from 'react'
import { createRoot } from 'react-dom/client'
import { createSystem } from 'troupe/client'
import { entities } from 'troupe/data/client'
import { browserTransport } from 'troupe/transport-ws/browser'
import { Room, User } from '../shared/protocol.ts'
import { App, type Chat } from './app.tsx'
import { Outbox } from './outbox.ts'
import { SignIn } from './sign-in.tsx'

const name = await signedInName()
const page = name === null ? <SignIn /> : <App {...(await connect(name))} />
createRoot(document.querySelector('#root')!).render(<StrictMode>{page}</StrictMode>)

/** Retries until a server answers. */
async function signedInName(): Promise<string | null> {
  for (;;) {
    const response = await fetch('/session', { cache: 'no-store' }).catch((error) => console.warn(error))
    if (response?.ok) return response.json()
    await new Promise((resolve) => setTimeout(resolve, 1_000))
  }
}

/** The browser sends the session cookie with each connection attempt. */
async function connect(name: string): Promise<Chat> {
  const seeds = [`${location.origin.replace('http', 'ws')}/troupe`]
  const system = await createSystem({ name, transport: browserTransport(), seeds })
  // Stopping lets the others see immediately that the user has left.
  addEventListener('pagehide', () => void system.stop())
  addEventListener('pageshow', (event) => {
    // A page from the back/forward cache has a stopped system.
    if (event.persisted) location.reload()
  })
  const rooms = entities(system, Room)
  return {
    system,
    rooms,
    user: entities(system, User).get(name),
    outbox: new Outbox(system, rooms, name, localStorage),
  }
}
