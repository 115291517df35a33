// All addresses are relative: a proxy may serve the console below a prefix.

/** @import { ClusterView } from '../src/cluster-view.ts' */

/** The console sends a snapshot each second, or after 5 s if a keyspace hangs. A longer silence is a lost connection. */
const SILENT_MS = 6_500
const RETRY_MS = 1_500
/** The console answers within 4 s, also if another node does not. */
const QUERY_MS = 6_000

/**
 * Receives snapshots of the cluster, and reconnects after any failure. `EventSource` alone gives up after an HTTP error, such as the
 * 502 of a proxy, and does not notice a silent connection.
 *
 * @param {(view: ClusterView) => void} onView
 * @param {() => void} onLost
 */
export function connect(onView, onLost) {
  const source = new EventSource('live')
  const lose = () => {
    clearTimeout(silence)
    source.close()
    onLost()
    setTimeout(() => connect(onView, onLost), RETRY_MS)
  }
  let silence = setTimeout(lose, SILENT_MS)
  source.addEventListener('message', ({ data }) => {
    clearTimeout(silence)
    silence = setTimeout(lose, SILENT_MS)
    onView(JSON.parse(data))
  })
  source.addEventListener('error', async () => {
    const isRefused = source.readyState === EventSource.CLOSED
    lose()
    // The node may have restarted with another token. Then the page becomes the form that asks for it.
    if (isRefused && (await query('cluster/members')).status === 401) location.reload()
  })
}

/**
 * Fetches JSON from the console. Without an answer, or with the error page of a proxy, the status is 0.
 *
 * @template T
 * @param {string} path
 * @returns {Promise<{ status: number, body: T | { error: string } }>}
 */
export async function query(path) {
  try {
    const response = await fetch(path, { signal: AbortSignal.timeout(QUERY_MS) })
    return { status: response.status, body: await response.json() }
  } catch {
    return { status: 0, body: { error: 'No connection to this node.' } }
  }
}
