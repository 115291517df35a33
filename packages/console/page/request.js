import { html } from './html.js'
import { sequence } from './sequence.js'

/** @import { ClusterView } from '../src/cluster-view.ts' */
/** @import { FollowedRequest } from '../src/follow.ts' */

/** The request that is followed. The nodes record it only while `source` is open. */
const followed = {
  key: '',
  /** @type {EventSource | null} */
  source: null,
  /** @type {FollowedRequest | null} */
  request: null,
  hasFailed: false,
}

/** Follows the request that the address asks for, and no other. @param {URLSearchParams} query @param {() => void} draw */
export function followFrom(query, draw) {
  const path = query.get('path')
  const node = query.get('at')
  const key =
    query.has('follow') && path !== null && node !== null ? `follow?${new URLSearchParams({ node, path })}` : ''
  if (key !== followed.key) follow(key, draw)
}

/** @param {string} key @param {() => void} draw */
function follow(key, draw) {
  followed.source?.close()
  Object.assign(followed, { key, source: null, request: null, hasFailed: false })
  if (key === '') return
  showSoon('.request')
  const source = new EventSource(key)
  followed.source = source
  source.addEventListener('message', ({ data }) => {
    followed.request = JSON.parse(data)
    // Otherwise the browser would connect again, and wait for another request.
    if (followed.request?.state === 'over') source.close()
    draw()
  })
  source.addEventListener('error', () => {
    source.close()
    followed.hasFailed = followed.request?.state !== 'over'
    draw()
  })
}

/** Goes to a part of the page that is about to be drawn: with the keyboard, too, the next step is there. @param {string} selector */
export function showSoon(selector) {
  requestAnimationFrame(() => {
    const part = /** @type {HTMLElement | null} */ (document.querySelector(selector))
    part?.scrollIntoView({ block: 'nearest' })
    part?.focus({ preventScroll: true })
  })
}

/** @param {ClusterView} view @param {() => void} draw */
export function requestSection({ nodes }, draw) {
  const { key, request, hasFailed } = followed
  if (key === '') return null
  const names = new Map(nodes.map(({ uid, name }) => [uid, name]))
  const messages = request?.messages ?? []
  return html`<section class="request" tabindex="-1">
    <h2>Request trace</h2>
    <p role="status">
      ${status(request, hasFailed)}
      ${request?.state === 'over' || hasFailed ? html`<button type="button" @click=${() => follow(key, draw)}>Follow the next one</button>` : null}
    </p>
    ${messages.length === 0 ? null : sequence(messages, names)}
  </section>`
}

/** @param {FollowedRequest | null} request @param {boolean} hasFailed */
function status(request, hasFailed) {
  if (hasFailed) return 'The actor has stopped, or its node does not answer.'
  // Before that, a message might be missed.
  if (request === null) return 'Starting the trace…'
  if (request.state === 'waiting') return 'Waiting for the next message…'
  const { length } = request.messages
  const count = length === 1 ? '1 message' : `${length} messages`
  return request.state === 'over' ? `${count}. The trace is complete.` : `${count} so far…`
}
