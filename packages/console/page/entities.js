import { query as fetchJson } from './connection.js'
import { count, duration, shortName } from './format.js'
import { html } from './html.js'
import { entityLink, groupsOf, problemList } from './problems.js'
import { requestSection, showSoon } from './request.js'
import { entitySignals } from './signals.js'

/** @import { EntityRow, EntityView, SavedKeys } from '../src/entities.ts' */
/** @import { ClusterView } from '../src/cluster-view.ts' */
/** @import { NodeReport } from '../src/report.ts' */

/** The list and the state are fetched again after this time, in ms. */
const STALE_MS = 2_000

/** The list that is shown: entities of that name whose keys start with `prefix`. */
const list = {
  name: '',
  prefix: '',
  /** @type {readonly EntityRow[] | { error: string } | null} */
  answer: null,
  askedMs: -Infinity,
}
/** The saved entities with the prefix of that list, and with `value` in an index unless `index` is empty. */
const saved = {
  index: '',
  value: '',
  /** @type {readonly string[]} */
  indexes: [],
  /** @type {SavedKeys | { error: string } | null} */
  answer: null,
}
/** The entity that is shown with its state. */
const detail = {
  path: '',
  /** @type {EntityView | { error: string } | null} */
  answer: null,
  askedMs: -Infinity,
}

/** @param {ClusterView} view @param {URLSearchParams} query @param {() => void} draw */
export function entitiesPage(view, query, draw) {
  const parts = view.nodes.flatMap(({ parts }) => parts.filter((part) => part.kind === 'entities'))
  const names = [...new Set(parts.map(({ name }) => name))].sort()
  const name = query.get('name') ?? names[0]
  if (name === undefined)
    return html`<section><p class="notice">No node has entities. See "Entities" in the manual of Troupe.</p></section>`
  if (list.name !== name) {
    Object.assign(list, { name, prefix: '', answer: null, askedMs: -Infinity })
    Object.assign(saved, { index: '', value: '', indexes: [], answer: null })
  }
  if (performance.now() - list.askedMs > STALE_MS) void loadList(draw)
  const key = query.get('key')
  const path = `/entities/${name}/${key ?? ''}`
  const failures = groupsOf(view, ({ subject }) => (key === null ? subject.startsWith(path) : subject === path))
  /** @param {string} type */
  const active = (type) => parts.reduce((sum, part) => sum + (part.name === type ? (part.status.active ?? 0) : 0), 0)
  return html`
    ${requestSection(view, draw)}
    <section>
      <nav class="sorts" aria-label="Entity types">${names.map(
        (type) =>
          html`<a href="#entities?${new URLSearchParams({ name: type })}" aria-current=${type === name}>${type} <span class="dim">${count(active(type))}</span></a>`,
      )}</nav>
      ${entitySignals(name, view.nodes)}
    </section>
    <div class=${key === null ? 'pair alone' : 'pair'}>
      ${key === null ? null : details(name, key, view, draw)}
      <section>
        <div class="tools">
          <label>Key starts with <input type="search" .value=${list.prefix} @input=${(/** @type {Event} */ event) => {
            list.prefix = /** @type {HTMLInputElement} */ (event.target).value
            void loadList(draw)
          }}></label>
        </div>
        ${found(name, key, view)}
        ${savedEntities(name, key, draw)}
      </section>
    </div>
    ${failures.length === 0 ? null : html`<section><h2>Failures of ${key ?? name}</h2>${problemList(failures, draw)}</section>`}
  `
}

/** @param {string} name @param {string | null} chosen @param {ClusterView} view */
function found(name, chosen, { nodes, silent }) {
  const { answer, prefix } = list
  if (answer === null) return html`<p class="dim">Loading…</p>`
  if ('error' in answer) return html`<p class="error">${answer.error}</p>`
  const rows = answer.map(
    ({ key, node, shard, idleMs, waiting }) => html`<tr class=${key === chosen ? 'chosen' : ''}>
      <th title=${key}><a href=${entityLink(name, key)}>${key}</a></th>
      <td>${shortName(nameOf(node, nodes), 16)}</td>
      <td class="more">${shard}</td>
      <td>${duration(idleMs)} ago</td>
      <td>${count(waiting)}</td>
    </tr>`,
  )
  const isListed = prefix === '' || answer[0]?.key === prefix
  return html`
    ${
      rows.length === 0
        ? html`<p class="dim">No such entity is in memory.</p>`
        : html`<div class="scroll low">
            <table class="keys">
              <thead><tr><th>Key</th><th>Node</th><th class="more">Shard</th><th>Last request</th><th>Pending</th></tr></thead>
              <tbody>${rows}</tbody>
            </table>
          </div>
          <p class="dim">The most recently used entities in memory, at most 50.</p>`
    }
    ${isListed ? null : html`<p><a href=${entityLink(name, prefix)}>Show the saved state of “${prefix}”</a></p>`}
    ${silent.length === 0 ? null : html`<p class="error">No answer from ${silent.map(({ name }) => name).join(', ')}: the list may be incomplete.</p>`}
  `
}

/** @param {string} name @param {string | null} chosen @param {() => void} draw */
function savedEntities(name, chosen, draw) {
  const { answer, index, indexes } = saved
  /** @param {'index' | 'value'} field */
  const changed = (field) => (/** @type {Event} */ event) => {
    saved[field] = /** @type {HTMLInputElement} */ (event.target).value
    void loadList(draw)
  }
  const filter = html`<div class="tools">
    <label>Index <select @change=${changed('index')}>
      <option value="" ?selected=${index === ''}>none</option>
      ${indexes.map((one) => html`<option value=${one} ?selected=${one === index}>${one}</option>`)}
    </select></label>
    ${index === '' ? null : html`<label>equals <input type="text" .value=${saved.value} @input=${changed('value')}></label>`}
  </div>`
  if (answer === null) return null
  const keys =
    'error' in answer
      ? html`<p class="error">${answer.error}</p>`
      : answer.keys.length === 0
        ? html`<p class="dim">No such entity is saved.</p>`
        : html`<ul class="saved scroll low">${answer.keys.map(
            (key) =>
              html`<li><a href=${entityLink(name, key)} aria-current=${key === chosen}>${key === '' ? '(empty key)' : key}</a></li>`,
          )}</ul>
          <p class="dim">The first keys, at most 50.</p>`
  return html`<h3>Saved entities</h3>${indexes.length === 0 ? null : filter}${keys}`
}

/** @param {string} name @param {string} key @param {ClusterView} view @param {() => void} draw */
function details(name, key, { nodes, self }, draw) {
  const path = `entity?${new URLSearchParams({ name, key })}`
  if (detail.path !== path) {
    Object.assign(detail, { path, answer: null, askedMs: -Infinity })
    showSoon('.detail')
  }
  if (performance.now() - detail.askedMs > STALE_MS) void loadState(path, draw)
  const follow = new URLSearchParams({ path: `/entities/${name}/${key}`, at: self, follow: '1' })
  return html`<section class="detail" tabindex="-1">
    <h2>${key}</h2>
    <p class="tools">
      <a href="${entityLink(name, key)}&${follow}">Follow the next request</a>
      <a class="close" href="#entities?${new URLSearchParams({ name })}">Close</a>
    </p>
    ${state(detail.answer, nodes)}
  </section>`
}

/** @param {EntityView | { error: string } | null} answer @param {readonly NodeReport[]} nodes */
function state(answer, nodes) {
  if (answer === null) return html`<p class="dim">Loading…</p>`
  if ('error' in answer) return html`<p class="error">${answer.error}</p>`
  const place =
    answer.node === null ? 'Not in memory. This is the saved state.' : `In memory on ${nameOf(answer.node, nodes)}.`
  return html`<p class="dim">${place}</p><pre tabindex="0">${JSON.stringify(answer.state, null, 2)}</pre>
    ${answer.isPartial ? html`<p class="error">The shard did not answer, so alarms and rows are not shown.</p>` : null}
    ${answer.alarms === undefined ? null : alarmTable(answer.alarms)}
    ${answer.collections?.map(collectionTable)}`
}

/** @param {NonNullable<EntityView['alarms']>} alarms */
function alarmTable(alarms) {
  const rows = alarms.map(({ name, id, atMs, cron, failures, isRunning, payload }) => {
    const leftMs = atMs - Date.now()
    const due = isRunning ? 'running' : leftMs > 0 ? `in ${duration(leftMs)}` : `${duration(-leftMs)} ago`
    return html`<tr>
      <th>${name} <span class="dim">${id}</span></th>
      <td>${due} <span class="dim">${cron}</span></td>
      <td>${count(failures)}</td>
      <td class="value">${JSON.stringify(payload)}</td>
    </tr>`
  })
  return html`<h3>Alarms and jobs <span class="dim">at most 50</span></h3>
    <div class="scroll low" tabindex="0"><table>
      <thead><tr><th>Message</th><th>Due</th><th>Failures</th><th class="value">Payload</th></tr></thead>
      <tbody>${rows}</tbody>
    </table></div>`
}

/** @param {NonNullable<EntityView['collections']>[number]} collection */
function collectionTable({ name, rows }) {
  return html`<h3>Rows of ${name} <span class="dim">the last keys, at most 20</span></h3>
    <div class="scroll low" tabindex="0"><table>
      <thead><tr><th>Key</th><th class="value">Value</th></tr></thead>
      <tbody>${rows.map(({ key, value }) => html`<tr><th>${key}</th><td class="value">${JSON.stringify(value)}</td></tr>`)}</tbody>
    </table></div>`
}

/** @param {() => void} draw */
async function loadList(draw) {
  const { name, prefix } = list
  const { index, value } = saved
  // No further request until this one has ended: a browser has few connections.
  list.askedMs = Infinity
  const [{ body }, { body: keys }] = await Promise.all([
    fetchJson(`entities?${new URLSearchParams({ name, prefix })}`),
    fetchJson(`entities/saved?${new URLSearchParams({ name, prefix, ...(index !== '' && { index, value }) })}`),
  ])
  if (name !== list.name || prefix !== list.prefix || index !== saved.index || value !== saved.value) return
  Object.assign(saved, { answer: keys, indexes: keys.indexes ?? saved.indexes })
  Object.assign(list, { answer: body, askedMs: performance.now() })
  draw()
}

/** @param {string} path @param {() => void} draw */
async function loadState(path, draw) {
  detail.askedMs = Infinity
  const { body } = await fetchJson(path)
  if (detail.path !== path) return
  Object.assign(detail, { answer: body, askedMs: performance.now() })
  draw()
}

/** @param {string} uid @param {readonly NodeReport[]} nodes */
function nameOf(uid, nodes) {
  return nodes.find((node) => node.uid === uid)?.name ?? uid.slice(0, 6)
}
