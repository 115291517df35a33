import { actionButton, actionStatus, confirmed } from './actions.js'
import { count, duration } from './format.js'
import { html, svg } from './html.js'
import { fetched, typeTabs } from './parts.js'
import { showSoon } from './request.js'
import { table } from './signals.js'

/** @import { RunRow, RunView } from '@troupe/workflows/internal' */
/** @import { ClusterView } from '../src/cluster-view.ts' */

const STATUSES = ['running', 'undoing', 'blocked', 'completed', 'failed', 'cancelled']
const SHOWN_RUNS = 50

/** The list shows the runs whose ids start with it. */
let prefix = ''
/** The id of the run whose timeline is shown. @type {string | null} */
let shown = null

/** @param {ClusterView} view @param {URLSearchParams} search @param {() => void} draw */
export function workflowsPage(view, search, draw) {
  const { name, tabs } = typeTabs(view, 'workflows', 'workflows', search)
  if (name === undefined)
    return html`<section><p class="notice">No node has workflows. See "Workflows" in the manual of Troupe.</p></section>`
  const status = search.get('status')
  const id = search.get('id')
  const filter = { name, ...(status !== null && { status }) }
  const part = { kind: 'workflows', name }
  if (id !== null && id !== shown) showSoon('.detail')
  shown = id
  const counts = table(
    ['Started', 'Completed', 'Failed', 'Cancelled', 'Steps', 'Failed attempts'],
    view.nodes,
    (node) => {
      const own = node.parts.find((one) => one.kind === 'workflows' && one.name === name)
      if (own?.kind !== 'workflows') return null
      const { started, completed, failed, cancelled, steps, failedAttempts } = own.status
      return [started, completed, failed, cancelled, steps, failedAttempts].map(count)
    },
  )
  return html`
    <section>
      ${tabs}${counts}<p class="dim">Each node counts from its start.</p>
      ${fetched('blocked', { ...part, status: 'blocked', show: 'counts' }, draw, (/** @type {{ blocked: number }} */ counts) => blocked(name, counts.blocked))}
      ${actionStatus(part)}
    </section>
    ${
      id === null
        ? null
        : html`<section class="detail" tabindex="-1">
            <h2>${id}</h2>
            <p class="tools"><a class="close" href=${link(filter)}>Close</a></p>
            ${fetched('run', { ...part, id }, draw, (/** @type {RunView} */ run) => html`${buttons({ ...part, id }, run.status, `the run "${id}"`, draw)}${timeline(run)}`)}
          </section>`
    }
    <section>
      <div class="tools">
        <label>Id starts with <input type="search" .value=${prefix} @input=${(/** @type {Event} */ event) => {
          prefix = /** @type {HTMLInputElement} */ (event.target).value
          draw()
        }}></label>
        <nav class="sorts" aria-label="Status">
          <a href=${link({ name })} aria-current=${status === null}>all</a>
          ${STATUSES.map((one) => html`<a href=${link({ name, status: one })} aria-current=${one === status}>${one}</a>`)}
        </nav>
      </div>
      ${status === null ? null : buttons({ ...part, filter: { status, prefix } }, status, selection(status), draw)}
      ${fetched('runs', { ...part, ...filter, prefix }, draw, (/** @type {RunRow[]} */ runs) => runTable(runs, filter, id))}
    </section>
  `
}

/** @param {string} status */
function selection(status) {
  return `all ${status} runs${prefix === '' ? '' : ` whose id starts with "${prefix}"`}`
}

/**
 * The actions that suit a status.
 *
 * @param {{ kind: string, name: string, id?: string, filter?: object }} target one run, or a filter
 * @param {string} status @param {string} subject names the target in questions @param {() => void} draw
 */
function buttons(target, status, subject, draw) {
  const isOpen = ['running', 'undoing', 'blocked'].includes(status)
  /** @param {string} title @param {() => object | null} prepare */
  const button = (title, prepare) =>
    actionButton(target.filter ? `${title} all` : title, { ...target, action: title.toLowerCase() }, prepare, draw)
  const retry = target.filter ? confirmed(`Retry ${subject}?`) : () => ({})
  return html`<p class="tools">
    ${['blocked', 'failed', 'cancelled'].includes(status) ? button('Retry', retry) : null}
    ${isOpen && status !== 'undoing' ? button('Signal', () => askForSignal(subject)) : null}
    ${isOpen && status !== 'undoing' ? button('Cancel', confirmed(`Cancel ${subject}, and undo the steps?`)) : null}
    ${isOpen ? button('Terminate', confirmed(`Terminate ${subject}? Nothing is undone, and no retry is possible.`)) : null}
    ${isOpen ? null : button('Remove', confirmed(`Remove ${subject} permanently?`))}
  </p>`
}

/** @param {string} subject */
function askForSignal(subject) {
  const signal = prompt(`The name of the signal for ${subject}:`)
  let question = 'Its payload as JSON, or nothing:'
  for (let text = ''; signal; question = 'That is not JSON. A string needs double quotes:') {
    const typed = prompt(question, text)
    if (typed === null) return null
    text = typed
    try {
      return { signal, payload: text.trim() === '' ? undefined : JSON.parse(text) }
    } catch {
      // The next question says so.
    }
  }
  return null
}

/** A blocked run needs an operator, but is rarely among the first ids. @param {string} name @param {number} runs */
function blocked(name, runs) {
  const text = runs === 1 ? '1 run is' : `${runs.toLocaleString()} runs are`
  return runs === 0 ? null : html`<p><a class="error" href=${link({ name, status: 'blocked' })}>${text} blocked</a></p>`
}

/** @param {Record<string, string>} search */
function link(search) {
  return `#workflows?${new URLSearchParams(search)}`
}

/** @param {readonly RunRow[]} runs @param {Record<string, string>} filter @param {string | null} chosen */
function runTable(runs, filter, chosen) {
  if (runs.length === 0) return html`<p class="dim">No such run is saved.</p>`
  const rows = runs.map(
    ({ id, status, startedMs, steps, pending, error }) => html`<tr class=${id === chosen ? 'chosen' : ''}>
      <th title=${id}><a href=${link({ ...filter, id })}>${id === '' ? '(empty id)' : id}</a></th>
      <td>${status}</td>
      <td>${duration(Math.max(0, Date.now() - startedMs))} ago</td>
      <td class="more">${count(steps)}</td>
      <td class="value"><div class="brief">${error?.message ?? pending.join(', ')}</div></td>
    </tr>`,
  )
  return html`<div class="scroll low" tabindex="0"><table class="runs">
      <thead><tr><th>Id</th><th>Status</th><th>Started</th><th class="more">Steps</th><th class="value">In progress, or error</th></tr></thead>
      <tbody>${rows}</tbody>
    </table></div>
    <p class="dim">The first ids, at most ${SHOWN_RUNS}.</p>`
}

/** @param {RunView} run */
function timeline({ status, startedMs, endedMs, nowMs, error, progress, entries, omitted }) {
  const fromMs = entries[0]?.startedMs ?? startedMs
  const spanMs = Math.max(1, (endedMs ?? nowMs) - fromMs)
  const rows = entries.map((entry) => {
    const { kind, name, target, id, failures } = entry
    const tookMs = Math.max(0, (entry.endedMs ?? nowMs) - entry.startedMs)
    const width = Math.min(100, Math.max(1, (100 * tookMs) / spanMs))
    const x = Math.max(0, Math.min(100 - width, (100 * (entry.startedMs - fromMs)) / spanMs))
    const title = kind === 'child' ? html`<a href=${link({ name: target ?? '', id: id ?? '' })}>${name}</a>` : name
    const isShown = entry.status !== 'completed' && entry.error !== null
    return html`<tr>
      <th title=${name}>${title} <span class="dim">${kind === 'step' || kind === 'input' ? '' : kind}</span></th>
      <td>${entry.status}${entry.isRetried ? html`<span class="dim">, retried</span>` : null}</td>
      <td class="span"><svg viewBox="0 0 100 10" preserveAspectRatio="none" aria-hidden="true">${svg`<rect class=${entry.status} x=${x} width=${width} height="10"></rect>`}</svg></td>
      <td>${duration(tookMs)}</td>
      <td class="more" title=${entry.error?.message ?? ''}>${failures}</td>
      <td class="value"><div class="brief">${isShown ? entry.error?.message : JSON.stringify(entry.value)}</div></td>
    </tr>`
  })
  return html`
    <p><b>${status}</b> <span class="dim">Started ${new Date(startedMs).toLocaleString()}.</span></p>
    ${error === null ? null : html`<p class="error brief">${error.message}</p>`}
    ${error?.cause?.stack === undefined ? null : html`<pre class="stack" tabindex="0">${error.cause.stack}</pre>`}
    ${progress === undefined ? null : html`<p class="brief">Progress: ${JSON.stringify(progress)}</p>`}
    ${omitted === 0 ? null : html`<p class="dim">The first ${count(omitted)} entries are not shown.</p>`}
    <div class="scroll" tabindex="0"><table class="timeline">
      <thead><tr><th>Step</th><th>Status</th><th class="span">Timeline of ${duration(spanMs)}</th><th>Took</th><th class="more">Failures</th><th class="value">Result or error</th></tr></thead>
      <tbody>${rows}</tbody>
    </table></div>
  `
}
