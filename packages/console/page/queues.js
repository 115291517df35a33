import { actionButton, actionStatus, confirmed } from './actions.js'
import { count, duration } from './format.js'
import { html } from './html.js'
import { fetched, typeTabs } from './parts.js'
import { table } from './signals.js'

/** @import { JobInfo, QueueTotals } from '@troupe/workflows/internal' */
/** @import { ClusterView } from '../src/cluster-view.ts' */

const SHOWN_CAUSES = 10
const SHOWN_JOBS = 50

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
  const part = { kind: 'queue', name }
  return html`
    <section>${tabs}${nodes}<p class="dim">Each node counts from its start.</p></section>
    ${fetched('queue', part, draw, (/** @type {QueueTotals} */ status) => totals(status, buttons(part, status, draw)))}
    ${fetched('causes', { ...part, show: 'causes' }, draw, causes)}
    ${fetched('dead', { ...part, show: 'jobs', status: 'dead' }, draw, (/** @type {JobInfo[]} */ jobs) => deadLetters(part, jobs, draw))}
  `
}

/** @param {{ kind: string, name: string }} part @param {QueueTotals} status @param {() => void} draw */
function buttons(part, { counts, isPaused }, draw) {
  const backlog = counts.waiting + counts.delayed
  const dead = `${counts.dead.toLocaleString()} dead letters`
  const allDead = { ...part, filter: { status: 'dead' } }
  const purge = confirmed(`Remove ${backlog.toLocaleString()} waiting and delayed jobs permanently?`)
  return html`${isPaused ? html`<p class="error">The queue is paused.</p>` : null}
    <p class="tools">
      ${actionButton(isPaused ? 'Resume' : 'Pause', { ...part, action: isPaused ? 'resume' : 'pause' }, () => ({}), draw)}
      ${backlog === 0 ? null : actionButton('Purge', { ...part, action: 'purge' }, purge, draw)}
      ${counts.dead === 0 ? null : actionButton('Retry dead letters', { ...allDead, action: 'retry' }, confirmed(`Retry ${dead}?`), draw)}
      ${counts.dead === 0 ? null : actionButton('Remove dead letters', { ...allDead, action: 'remove' }, confirmed(`Remove ${dead} permanently?`), draw)}
    </p>
    ${actionStatus(part)}`
}

/** @param {{ kind: string, name: string }} part @param {readonly JobInfo[]} jobs @param {() => void} draw */
function deadLetters(part, jobs, draw) {
  if (jobs.length === 0) return null
  const rows = jobs.map(
    ({ id, group, error }) => html`<tr>
      <th title=${id}>${id}</th>
      <td class="more">${group}</td>
      <td class="value"><div class="brief">${error}</div></td>
      <td>
        ${actionButton('Retry', { ...part, id, group, action: 'retry' }, () => ({}), draw)}
        ${actionButton('Remove', { ...part, id, group, action: 'remove' }, confirmed(`Remove the job "${id}" permanently?`), draw)}
      </td>
    </tr>`,
  )
  return html`<section>
    <h2>Dead letters</h2>
    <div class="scroll low" tabindex="0"><table class="runs">
      <thead><tr><th>Id</th><th class="more">Group</th><th class="value">Error</th><th>Actions</th></tr></thead>
      <tbody>${rows}</tbody>
    </table></div>
    <p class="dim">At most ${SHOWN_JOBS}.</p>
  </section>`
}

/** @param {QueueTotals} status @param {unknown} actions */
function totals({ counts, oldest, failures }, actions) {
  const { waiting, delayed, active, completed, dead } = counts
  const figures = { Waiting: waiting, Delayed: delayed, Active: active, Completed: completed, 'Dead letters': dead }
  const rows = failures.map((one) => failure(one, one.isDead ? 'became a dead letter' : 'queued for another attempt'))
  return html`
    <section>
      <h2>Jobs</h2>
      <dl>
        ${Object.entries(figures).map(([title, value]) => html`<dt>${title}</dt><dd>${value.toLocaleString()}</dd>`)}
        <dt>Oldest job</dt>
        <dd>${oldest === null ? 'No job waits for a worker.' : `${oldest.id}, waiting for ${duration(oldest.waitedMs)}`}</dd>
      </dl>
      ${actions}
    </section>
    <section>
      <h2>Latest failures</h2>
      ${rows.length === 0 ? html`<p class="dim">No attempt has failed.</p>` : html`<ul class="problems">${rows}</ul>`}
    </section>
  `
}

/** The latest failures may all be harmless, so dead letters have their own list. @param {QueueTotals['failures']} dead */
function causes(dead) {
  if (dead.length === 0) return null
  /** @type {Map<string, { latest: (typeof dead)[number], jobs: number }>} */
  const byError = new Map()
  for (const latest of [...dead].sort((a, b) => a.atMs - b.atMs)) {
    // Errors that differ only in an id or a port have one cause.
    const key = latest.error.replace(/\d+/g, '0')
    byError.set(key, { latest, jobs: (byError.get(key)?.jobs ?? 0) + 1 })
  }
  const rows = [...byError.values()]
    .sort((a, b) => b.jobs - a.jobs)
    .slice(0, SHOWN_CAUSES)
    .map(({ latest, jobs }) => failure(latest, jobs === 1 ? 'the only one' : `the latest of ${jobs}`))
  return html`<section>
    <h2>Causes of dead letters</h2>
    <ul class="problems">${rows}</ul>
    <p class="dim">The most frequent errors in a sample of ${dead.length} recent dead letters.</p>
  </section>`
}

/** @param {QueueTotals['failures'][number]} attempt @param {string} note */
function failure({ id, group, error, atMs }, note) {
  return html`<li><div>
    <b>${id}</b> ${group === null ? null : html`in group <b>${group}</b>`}
    <span class="dim">${new Date(atMs).toLocaleString()}, ${note}</span>
    <p class="error brief">${error}</p>
  </div></li>`
}
