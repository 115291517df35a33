import { createRoot } from 'react-dom/client'
import { createSystem } from 'troupe/client'
import { browserTransport } from 'troupe/transport-ws/browser'
import { Admin } from './admin.tsx'
import { Home } from './home.tsx'
import { fetchMine } from './lists.ts'

const root = createRoot(document.querySelector('#root')!)

if (new URLSearchParams(location.search).has('admin')) root.render(<Admin />)
else await showHome()

async function showHome(): Promise<void> {
  try {
    // The first request gets the cookie, by which the server admits the WebSocket.
    const { visitor } = await fetchMine()
    const system = await createSystem({
      name: 'page',
      transport: browserTransport(),
      seeds: [`${location.origin.replace('http', 'ws')}/troupe`],
    })
    addEventListener('pagehide', () => void system.stop())
    addEventListener('pageshow', (event) => {
      // A page from the back/forward cache has a stopped system.
      if (event.persisted) location.reload()
    })
    root.render(<Home system={system} visitor={visitor} />)
  } catch (error) {
    root.render(
      <main className="center">
        <p role="alert">The server does not answer, or this browser blocks cookies. ({String(error)})</p>
        <a href="/">Try again</a>
      </main>,
    )
  }
}
