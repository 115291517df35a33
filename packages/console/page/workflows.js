import { actionButton, actionStatus, confirmed } from './actions.js'
import { count, duration } from './format.js'
import { html, svg } from './html.js'
import { fetched, typeTabs } from './parts.js'
import { showSoon } from './request.js'
import { waitOf, waitsOf } from './run-waits.js'
import { schedulesOf } from './schedules.js'
import { table } from './signals.js'

/** @import { RunRow, RunSummary, RunView } from '@troupe/workflows/internal' */
/** @import { ClusterView } from '../src/cluster-view.ts' */

/** `waiting` and `failing` select runs that also have a status. */
const STATUSES = ['running', 'waiting', 'failing', 'blocked', 'undoing', 'completed', 'failed', 'cancelled']
const SHOWN_RUNS = 50

/** The values of the search fields, by the name of their filter. @type {Record<string, string>} */
let fields = {}
/** The workflow that `fields` belong to. @type {string | null} */
let searched = null
/** The id of the run whose timeline is shown. @type {string | null} */
let shown = null

/** @param {ClusterView} view @param {URLSearchParams} search @param {() => void} draw */
export function workflowsPage(view, search, draw) {
  const { name, tabs } = typeTabs(view, 'workflows', 'workflows', search)
  if (name === undefined)
    return html`<section><p class="notice">No node has workflows. See "Workflows" in the manual of Troupe.</p></section>`
  const [status, id, before] = [search.get('status'), search.get('id'), search.get('before')]
  const place = { name, ...(status !== null && { status }), ...(before !== null && { before }) }
  const part = { kind: 'workflows', name }
  if (id !== null && id !== shown) showSoon('.detail')
  shown = id
  if (name !== searched) fields = {}
  searched = name
  const filter = { ...filterOf(fields), ...(status !== null && { status }) }
  // A search by the start of the id lists the runs by id, which reads no others.
  const order = fields.prefix ? null : { order: 'newest', ...(before !== null && { before }) }
  const query = Object.fromEntries(
    Object.entries({ ...part, ...filter, ...order }).map(([key, value]) => [key, String(value)]),
  )
  return html`
    <section>
      ${tabs}
      ${fetched('summary', { ...part, show: 'summary' }, draw, (/** @type {RunSummary} */ summary) => html`${counts(name, status, summary)}${searchFields(summary, place, draw)}`)}
      ${actionStatus(part)}
    </section>
    ${
      id === null
        ? null
        : html`<section class="detail" tabindex="-1">
            <h2>${id}</h2>
            <p class="tools"><a class="close" href=${link(place)}>Close</a></p>
            ${fetched('run', { ...part, id }, draw, (/** @type {RunView} */ run) => detail({ ...part, id }, run, draw))}
          </section>`
    }
    <section>
      ${status === null || !STATUSES.includes(status) ? null : buttons({ ...part, filter }, status, selection(status), draw)}
      ${fetched('runs', query, draw, (/** @type {RunRow[]} */ runs) => html`${runTable(runs, place, id)}${order === null ? html`<p class="dim">The first ids, at most ${SHOWN_RUNS}.</p>` : pages(runs, place)}`)}
    </section>
    ${schedulesOf(part, draw)}
    <section>${events(view, name)}<p class="dim">Each node counts these events from its start.</p></section>
  `
}

/** @param {string} name @param {string | null} chosen @param {RunSummary} summary */
function counts(name, chosen, summary) {
  const links = STATUSES.map((status) => {
    const runs = summary.counts[status] ?? 0
    const isTrouble = runs > 0 && (status === 'blocked' || status === 'failing')
    return html`<a href=${link({ name, status })} aria-current=${status === chosen}>
      <b class=${isTrouble ? 'error' : ''}>${runs.toLocaleString()}${runs === summary.maxCount ? '+' : ''}</b> ${status}</a>`
  })
  return html`<nav class="sorts statuses" aria-label="Status">
    <a href=${link({ name })} aria-current=${chosen === null}>all</a>${links}
  </nav>`
}

/** @param {RunSummary} summary @param {Record<string, string>} place @param {() => void} draw */
function searchFields({ attributes }, { before, ...firstPage }, draw) {
  /** @param {string} title @param {string} name @param {string} type */
  const field = (title, name, type) => {
    const onInput = (/** @type {Event} */ event) => {
      fields[name] = /** @type {HTMLInputElement} */ (event.target).value
      if (before !== undefined) location.hash = link(firstPage)
      draw()
    }
    return html`<label>${title} <input type=${type} .value=${fields[name] ?? ''} @input=${onInput}></label>`
  }
  return html`<div class="tools">
    ${field('Id starts with', 'prefix', 'search')} ${field('Error contains', 'error', 'search')}
    ${attributes.map((name) => field(name, `attribute.${name}`, 'search'))}
    ${field('Started from', 'sinceMs', 'datetime-local')} ${field('Started before', 'untilMs', 'datetime-local')}
  </div>`
}

/** @param {Record<string, string>} values @returns {Record<string, string | number>} */
function filterOf(values) {
  const given = Object.entries(values).filter(([, value]) => value !== '')
  const isTime = (/** @type {string} */ name) => name === 'sinceMs' || name === 'untilMs'
  return Object.fromEntries(given.map(([name, value]) => [name, isTime(name) ? Math.max(0, Date.parse(value)) : value]))
}

/** @param {string} status */
function selection(status) {
  return `all ${status} runs${Object.keys(filterOf(fields)).length === 0 ? '' : ' that match the search'}`
}

/** @param {readonly RunRow[]} runs @param {Record<string, string>} place */
function pages(runs, { before, ...firstPage }) {
  const last = runs[SHOWN_RUNS - 1]
  return html`<p class="tools">
    ${before === undefined ? null : html`<a href=${link(firstPage)}>Newest runs</a>`}
    ${last === undefined ? null : html`<a href=${link({ ...firstPage, before: `${last.startedMs}/${last.id}` })}>Older runs</a>`}
  </p>`
}

/** @param {ClusterView} view @param {string} name */
function events({ nodes }, name) {
  return table(['Started', 'Completed', 'Failed', 'Cancelled', 'Steps', 'Failed attempts'], nodes, (node) => {
    const own = node.parts.find((one) => one.kind === 'workflows' && one.name === name)
    if (own?.kind !== 'workflows') return null
    const { started, completed, failed, cancelled, steps, failedAttempts } = own.status
    return [started, completed, failed, cancelled, steps, failedAttempts].map(count)
  })
}

/** @param {{ kind: string, name: string, id: string }} target @param {RunView} run @param {() => void} draw */
function detail(target, run, draw) {
  const subject = `the run "${target.id}"`
  const canRepeat = run.status !== 'completed' && run.status !== 'undoing'
  /** @param {string} from */
  const retryFrom = (from) => {
    const ask = confirmed(
      `Repeat "${from}" of ${subject}, and the steps behind it? Those with an undo are undone first.`,
    )
    return canRepeat ? actionButton('Retry from here', { ...target, action: 'retry', from }, ask, draw) : null
  }
  const status = run.isFailing && run.status === 'running' ? 'failing' : run.status
  return html`${buttons(target, status, subject, draw)}${timeline(target.name, run, retryFrom)}`
}

/**
 * The actions that suit a status.
 *
 * @param {{ kind: string, name: string, id?: string, filter?: object }} target one run, or a filter
 * @param {string} status @param {string} subject names the target in questions @param {() => void} draw
 */
function buttons(target, status, subject, draw) {
  const isOpen = ['running', 'waiting', 'failing', 'undoing', 'blocked'].includes(status)
  /** @param {string} title @param {() => object | null} prepare */
  const button = (title, prepare) =>
    actionButton(target.filter ? `${title} all` : title, { ...target, action: title.toLowerCase() }, prepare, draw)
  const retry = target.filter ? confirmed(`Retry ${subject}?`) : () => ({})
  return html`<p class="tools">
    ${['failing', 'blocked', 'failed', 'cancelled'].includes(status) ? button('Retry', retry) : null}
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

/** @param {Record<string, string>} search */
function link(search) {
  return `#workflows?${new URLSearchParams(search)}`
}

/** @param {readonly RunRow[]} runs @param {Record<string, string>} filter @param {string | null} chosen */
function runTable(runs, filter, chosen) {
  if (runs.length === 0) return html`<p class="dim">No such run is saved.</p>`
  const rows = runs.map((run) => {
    const { id, status, startedMs, steps, pending, error, isFailing, waitsFor } = run
    return html`<tr class=${id === chosen ? 'chosen' : ''}>
      <th title=${id}><a href=${link({ ...filter, id })}>${id === '' ? '(empty id)' : id}</a></th>
      <td>${isFailing ? 'failing' : waitsFor === undefined ? status : 'waiting'}</td>
      <td title=${new Date(startedMs).toLocaleString()}>${duration(Math.max(0, Date.now() - startedMs))} ago</td>
      <td class="more">${count(steps)}</td>
      <td class="value"><div class="brief">${error?.message ?? waitOf(run, Date.now()) ?? pending.join(', ')}</div></td>
    </tr>`
  })
  return html`<div class="scroll low" tabindex="0"><table class="runs">
      <thead><tr><th>Id</th><th>Status</th><th>Started</th><th class="more">Steps</th><th class="value">In progress, or error</th></tr></thead>
      <tbody>${rows}</tbody>
    </table></div>`
}

/** @param {string} workflow @param {RunView} run @param {(call: string) => unknown} retryFrom */
function timeline(workflow, run, retryFrom) {
  const { status, startedMs, endedMs, nowMs, error, progress, result, parent, attributes, entries, omitted } = run
  const fromMs = entries[0]?.startedMs ?? startedMs
  const spanMs = Math.max(1, (endedMs ?? nowMs) - fromMs)
  const rows = entries.map((entry) => {
    const { kind, name, target, id, failures } = entry
    const tookMs = Math.max(0, (entry.endedMs ?? nowMs) - entry.startedMs)
    const width = Math.min(100, Math.max(1, (100 * tookMs) / spanMs))
    const x = Math.max(0, Math.min(100 - width, (100 * (entry.startedMs - fromMs)) / spanMs))
    const title = kind === 'child' ? html`<a href=${link({ name: target ?? '', id: id ?? '' })}>${name}</a>` : name
    const isCall = ['step', 'child', 'wait', 'sleep'].includes(kind) && !entry.isRetried
    const isShown = entry.status !== 'completed' && entry.error !== null
    return html`<tr>
      <th title=${name}>${title} <span class="dim">${kind === 'step' || kind === 'input' ? '' : kind}</span></th>
      <td>${entry.status}${entry.isRetried ? html`<span class="dim">, retried</span>` : null}</td>
      <td class="span"><svg viewBox="0 0 100 10" preserveAspectRatio="none" aria-hidden="true">${svg`<rect class=${entry.status} x=${x} width=${width} height="10"></rect>`}</svg></td>
      <td>${duration(tookMs)}</td>
      <td class="more" title=${entry.error?.message ?? ''}>${failures}</td>
      <td class="value"><div class="brief">${isShown ? entry.error?.message : JSON.stringify(entry.value)}</div></td>
      <td class="action">${isCall ? retryFrom(name) : null}</td>
    </tr>`
  })
  return html`
    <p><b>${run.waitsFor === undefined ? status : 'waiting'}</b> <span class="dim">Started ${new Date(startedMs).toLocaleString()}.</span></p>
    ${waitsOf(run, (id) => link({ name: workflow, id }))}
    ${parent === undefined ? null : html`<p class="brief">Parent: <a href=${link({ name: parent.workflow, id: parent.id })}>${parent.id}</a> of ${parent.workflow}</p>`}
    ${attributes === undefined ? null : html`<p class="brief">Attributes: ${JSON.stringify(attributes)}</p>`}
    ${result === undefined ? null : html`<p>Result:</p><pre class="stack" tabindex="0">${JSON.stringify(result, null, 2)}</pre>`}
    ${error === null ? null : html`<p class="error brief">${error.message}</p>`}
    ${error?.cause?.stack === undefined ? null : html`<pre class="stack" tabindex="0">${error.cause.stack}</pre>`}
    ${progress === undefined ? null : html`<p class="brief">Progress: ${JSON.stringify(progress)}</p>`}
    ${omitted === 0 ? null : html`<p class="dim">The first ${count(omitted)} entries are not shown.</p>`}
    <div class="scroll" tabindex="0"><table class="timeline">
      <thead><tr><th>Step</th><th>Status</th><th class="span">Timeline of ${duration(spanMs)}</th><th>Took</th><th class="more">Failures</th><th class="value">Result or error</th><th class="action">Action</th></tr></thead>
      <tbody>${rows}</tbody>
    </table></div>
  `
}
