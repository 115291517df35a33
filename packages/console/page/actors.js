import { query as fetchJson } from './connection.js'
import { actorName, count, percent, shortName } from './format.js'
import { html } from './html.js'
import { requestSection, showSoon } from './request.js'

/** @import { ActorSnapshot } from '@troupe/core' */
/** @import { ClusterView } from '../src/cluster-view.ts' */
/** @import { ActorRow, NodeReport } from '../src/report.ts' */
/** @typedef {ActorRow & { readonly node: NodeReport }} Row */

const SORTS = /** @type {const} */ ([
  ['load', 'Busiest'],
  ['queued', 'Longest queue'],
  ['restarts', 'Most restarts'],
])
const MAX_ROWS = 100
/** The shown actor is fetched again after this time, in ms. */
const STALE_MS = 2_000

/** The actor that is shown in detail, and the answer of its node. */
const detail = {
  key: '',
  /** @type {ActorSnapshot | { error: string } | null} */
  answer: null,
  askedMs: -Infinity,
  hasEnded: false,
}
let filter = ''
let hasRuntime = false
/** The rows on the screen. @type {readonly Row[]} */
let rows = []

/** @param {ClusterView} view @param {URLSearchParams} query @param {() => void} draw */
export function actorsPage(view, query, draw) {
  const { nodes } = view
  // A node has another uid after a restart.
  const isGone = ![...nodes, ...view.silent].some(({ uid }) => uid === query.get('node'))
  const node = isGone ? null : query.get('node')
  const sort = SORTS.find(([key]) => key === query.get('sort'))?.[0] ?? 'load'
  /** @type {Row[]} */
  const all = nodes.flatMap((report) =>
    node === null || report.uid === node ? report.actors.map((actor) => ({ ...actor, node: report })) : [],
  )
  const sorted = all
    .filter(({ title, label, kind }) => actorName(title, label).includes(filter) || kind.includes(filter))
    .filter(({ isBackground }) => hasRuntime || filter !== '' || !isBackground)
    .sort(
      (a, b) =>
        (sort === 'load' ? 0 : b[sort] - a[sort]) || percentOf(b) - percentOf(a) || a.title.localeCompare(b.title),
    )
    .slice(0, MAX_ROWS)
  // Rows keep their places while the keyboard is on one: otherwise Enter could open another actor.
  const isHeld = document.querySelector('.actors :focus-visible') !== null
  rows = isHeld
    ? rows.map((old) => all.find(({ path, node }) => path === old.path && node.uid === old.node.uid) ?? old)
    : sorted
  /** @param {Record<string, string | null>} change */
  const link = (change) => {
    const next = { node, sort, path: query.get('path'), at: query.get('at'), ...change }
    const given = Object.entries(next).flatMap(([key, value]) => (value === null ? [] : [[key, value]]))
    return `#actors?${new URLSearchParams(given)}`
  }
  const shown = details(view, query, link, draw)
  return html`
    ${requestSection(view, draw)}
    <div class=${shown === null ? 'pair alone' : 'pair'}>
      ${shown}
      <section>
        <div class="tools">
          <label>Node
            <select @change=${(/** @type {Event} */ event) => {
              location.hash = link({ node: /** @type {HTMLSelectElement} */ (event.target).value || null })
            }}>
              <option value="" ?selected=${node === null}>all</option>
              ${nodes.map(({ uid, name }) => html`<option value=${uid} ?selected=${uid === node}>${name}</option>`)}
            </select>
          </label>
          <label>Find <input type="search" placeholder="path or kind" .value=${filter} @input=${(
            /** @type {Event} */ event,
          ) => {
            filter = /** @type {HTMLInputElement} */ (event.target).value
            draw()
          }}></label>
          <label><input type="checkbox" .checked=${hasRuntime} @change=${() => {
            hasRuntime = !hasRuntime
            draw()
          }}> runtime actors</label>
          <span class="sorts">${SORTS.map(
            ([key, title]) => html`<a href=${link({ sort: key })} aria-current=${key === sort}>${title}</a>`,
          )}</span>
        </div>
        <div class="scroll">
          <table class="actors">
            <thead><tr><th>Actor</th><th>Node</th><th>Load</th><th>Queue</th><th>Restarts</th><th class="more">Status</th><th class="more">Kind</th></tr></thead>
            <tbody>
              ${rows.map(
                (
                  row,
                ) => html`<tr class=${row.path === query.get('path') && row.node.uid === query.get('at') ? 'chosen' : ''}>
                  <th class=${row.label === undefined ? 'path' : ''} title=${actorName(row.title, row.label)}><a href=${link({ path: row.path, at: row.node.uid })}><bdi>${row.label ?? row.title}</bdi></a>${row.label === undefined ? null : html` <span class="dim">${row.title}</span>`}</th>
                  <td title=${row.node.name}>${shortName(row.node.name, 16)}</td>
                  <td><progress .value=${row.load} max="1" aria-label="load"></progress> ${percent(row.load)}</td>
                  <td>${count(row.queued)}</td>
                  <td>${count(row.restarts)}</td>
                  <td class="more">${row.status}${row.handling === null ? '' : html` <span class="dim">on ${row.handling}</span>`}</td>
                  <td class="more kind" title=${row.kind}>${row.kind}</td>
                </tr>`,
              )}
            </tbody>
          </table>
        </div>
        <p class="dim">${
          rows.length === 0
            ? 'None of the busiest actors matches.'
            : 'The busiest actors of each node, those with the longest queues, and those that were restarted most often.'
        }</p>
      </section>
    </div>
  `
}

/** The load as it is shown: rows that look equal do not swap places. @param {Row} row */
function percentOf({ load }) {
  return Math.round(100 * load)
}

/**
 * @param {ClusterView} view
 * @param {URLSearchParams} query
 * @param {(change: Record<string, string | null>) => string} link
 * @param {() => void} draw
 */
function details({ nodes }, query, link, draw) {
  const path = query.get('path')
  const node = query.get('at')
  if (path === null || node === null) return null
  const key = `actor?${new URLSearchParams({ node, path })}`
  if (detail.key !== key) {
    Object.assign(detail, { key, answer: null, askedMs: -Infinity, hasEnded: false })
    showSoon('.detail')
  }
  if (!detail.hasEnded && performance.now() - detail.askedMs > STALE_MS) void load(key, draw)
  const name = nodes.find(({ uid }) => uid === node)?.name ?? 'a node that does not answer'
  const listed = nodes.find(({ uid }) => uid === node)?.actors.find((row) => row.path === path)
  return html`<section class="detail" tabindex="-1">
    <h2>${actorName(listed?.title ?? path, listed?.label)}</h2>
    <p class="tools">
      <span class="dim">on ${name}</span>
      <a href=${link({ follow: '1' })}>Follow the next request</a>
      <a class="close" href=${link({ path: null, at: null })}>Close</a>
    </p>
    ${facts(detail.answer)}
  </section>`
}

/** @param {ActorSnapshot | { error: string } | null} answer */
function facts(answer) {
  if (answer === null) return html`<p class="dim">Loading…</p>`
  if (!('kind' in answer)) return html`<p class="error">${answer.error}</p>`
  const { kind, role, status, handling, queued, restarts, children, state, error } = answer
  return html`
    <dl>
      <dt>Kind</dt><dd>${kind}</dd>
      ${role === undefined ? null : html`<dt>Role</dt><dd>${role}</dd>`}
      <dt>Status</dt><dd>${status}${handling === null ? '' : ` on ${handling}`}</dd>
      <dt>Queue</dt><dd>${count(queued)}</dd>
      <dt>Restarts</dt><dd>${count(restarts)}</dd>
      <dt>Children</dt><dd>${count(children)}</dd>
    </dl>
    ${error === null ? null : html`<p class="error">${typeof error === 'string' ? error : JSON.stringify(error)}</p>`}
    <h3>State</h3>
    ${
      JSON.stringify(state) === '{}'
        ? html`<p class="dim">The actor exposes no state. An <code>[inspect]</code> method can return it.</p>`
        : html`<pre tabindex="0">${JSON.stringify(state, null, 2)}</pre>`
    }
  `
}

/** @param {string} key @param {() => void} draw */
async function load(key, draw) {
  // No further request until this one has ended: a browser has few connections.
  detail.askedMs = Infinity
  const { status, body } = await fetchJson(key)
  if (detail.key !== key) return
  Object.assign(detail, { answer: body, askedMs: performance.now(), hasEnded: status === 404 })
  draw()
}
