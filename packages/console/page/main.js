import { actorsPage } from './actors.js'
import { clusterPage, rememberFigures } from './cluster.js'
import { connect } from './connection.js'
import { dataPage } from './data.js'
import { entitiesPage } from './entities.js'
import { html, render } from './html.js'
import { groupsOf, problemsPage } from './problems.js'
import { queuesPage } from './queues.js'
import { followFrom } from './request.js'
import { faultCount } from './verdict.js'
import { workflowsPage } from './workflows.js'

/** @import { ClusterView } from '../src/cluster-view.ts' */

/** A page with a fourth field has a tab only while a node has a part of that kind. */
const PAGES = /** @type {const} */ ([
  ['cluster', 'Cluster', clusterPage],
  ['data', 'Data', dataPage],
  ['entities', 'Entities', entitiesPage],
  ['workflows', 'Workflows', workflowsPage, 'workflows'],
  ['queues', 'Queues', queuesPage, 'queue'],
  ['actors', 'Actors', actorsPage],
  ['problems', 'Problems', problemsPage],
])

/** @type {ClusterView | null} */
let view = null
let isConnected = false
const app = /** @type {HTMLElement} */ (document.querySelector('#app'))

/** The page and its query, from the fragment of the URL: `#actors?node=x&sort=queued`. */
function place() {
  const [name = '', query = ''] = location.hash.slice(1).split('?')
  return { name: name || 'cluster', query: new URLSearchParams(query) }
}

function draw() {
  if (view === null) return
  const current = place()
  followFrom(current.query, draw)
  const page = PAGES.find(([name]) => name === current.name) ?? PAGES[0]
  const kinds = new Set(view.nodes.flatMap(({ parts }) => parts.map(({ kind }) => kind)))
  const tabs = PAGES.filter((one) => one === page || one[3] === undefined || kinds.has(one[3]))
  const lost = isConnected
    ? null
    : html`<p class="banner" role="alert">No connection to this node: the data below is stale. Reconnecting…</p>`
  render(
    html`
      <header>
        <h1>Troupe <small>${summary(view)}</small></h1>
        <nav aria-label="Pages">
          ${tabs.map(
            ([name, title]) =>
              html`<a href="#${name}" aria-current=${name === page[0] ? 'page' : 'false'}>${title}${badge(name)}</a>`,
          )}
        </nav>
      </header>
      ${lost}
      <main>${page[2](view, current.query, draw)}</main>
    `,
    app,
  )
}

/** @param {ClusterView} view */
function summary({ nodes }) {
  const up = nodes.filter(({ isStopping }) => !isStopping).length
  return `${up} ${up === 1 ? 'node' : 'nodes'} up`
}

/** @param {string} name */
function badge(name) {
  if (view === null || (name !== 'cluster' && name !== 'problems')) return null
  const count = name === 'cluster' ? faultCount(view) : groupsOf(view).length
  return count === 0 ? null : html` <span class="badge">${count}</span>`
}

/** @param {ClusterView} latest */
function show(latest) {
  // Removes the notice "Connecting…".
  if (view === null) app.replaceChildren()
  isConnected = true
  rememberFigures(latest)
  view = latest
  draw()
}

addEventListener('hashchange', draw)
addEventListener('keydown', ({ key, target }) => {
  // In a field the key clears the text.
  if (key !== 'Escape' || target instanceof HTMLInputElement) return
  const close = document.querySelector('a.close')
  if (close instanceof HTMLAnchorElement) close.click()
})
connect(show, () => {
  isConnected = false
  draw()
})
