import { count, duration, time } from './format.js'
import { html } from './html.js'
import { fetched, typeTabs } from './parts.js'
import { table } from './signals.js'

/** @import { QueueTotals } from '@troupe/core/internal' */
/** @import { ClusterView } from '../src/live.ts' */

/** @param {ClusterView} view @param {URLSearchParams} search @param {() => void} draw */
export function queuesPage(view, search, draw) {
  const { name, tabs } = typeTabs(view, 'queue', 'queues', search)
  if (name === undefined)
    return html`<section><p class="notice">No node has a queue. See "Queues" in the manual of Troupe.</p></section>`
  const nodes = table(['Workers', 'Completed', 'Failed attempts', 'Mean duration'], view.nodes, (node) => {
    const own = node.parts.find((one) => one.kind === 'queue' && one.name === name)
    if (own?.kind !== 'queue') return null
    const { workers, attempts } = own.status
    const { completed, failed, sumMs } = attempts
    return [
      ...[workers, completed, failed].map(count),
      completed + failed === 0 ? '–' : duration(sumMs / (completed + failed)),
    ]
  })
  return html`
    <section>${tabs}${nodes}<p class="dim">Each node counts from its start.</p></section>
    ${fetched('queue', { kind: 'queue', name }, draw, totals)}
  `
}

/** @param {QueueTotals} status */
function totals({ counts, oldest, failures }) {
  const { waiting, delayed, active, completed, dead } = counts
  const figures = { Waiting: waiting, Delayed: delayed, Active: active, Completed: completed, 'Dead letters': dead }
  const rows = failures.map(
    ({ id, error, atMs, isDead }) => html`<li><div>
      <b>${id}</b> <span class="dim">${time(atMs)}, ${isDead ? 'became a dead letter' : 'queued for another attempt'}</span>
      <p class="error">${error}</p>
    </div></li>`,
  )
  return html`
    <section>
      <h2>Jobs</h2>
      <dl>
        ${Object.entries(figures).map(([title, value]) => html`<dt>${title}</dt><dd>${value.toLocaleString()}</dd>`)}
        <dt>Oldest job</dt>
        <dd>${oldest === null ? 'No job waits for a worker.' : `${oldest.id}, waiting for ${duration(oldest.waitedMs)}`}</dd>
      </dl>
    </section>
    <section>
      <h2>Latest failures</h2>
      ${rows.length === 0 ? html`<p class="dim">No attempt has failed.</p>` : html`<ul class="problems">${rows}</ul>`}
    </section>
  `
}
