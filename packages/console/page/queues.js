import { actionButton, actionStatus, confirmed } from './actions.js'
import { count, duration } from './format.js'
import { html } from './html.js'
import { fetched, typeTabs } from './parts.js'
import { showSoon } from './request.js'
import { schedulesOf } from './schedules.js'
import { table } from './signals.js'

/** @import { JobDetails, JobInfo, JobWait, QueueOverview, QueueTotals } from '@troupe/workflows/internal' */
/** @import { ClusterView } from '../src/cluster-view.ts' */

const SHOWN_CAUSES = 10
const SHOWN_JOBS = 50
/** For each status: its title, the meaning of a job's time, and the order of its list. */
const STATUSES = {
  waiting: { title: 'Waiting', time: 'Waiting since', order: 'The next job is first.' },
  delayed: { title: 'Delayed', time: 'Due', order: 'The next job is first.' },
  active: { title: 'Active', time: 'Ready since', order: 'The newest job is first.' },
  completed: {
    title: 'Completed',
    time: 'Completed',
    order: 'Without "keepMs", a queue keeps only the ids that you have set.',
  },
  dead: { title: 'Dead letters', time: 'Given up', order: 'The newest job is first.' },
}
/** The fields of the search, by their names in the address. */
const SEARCH = { error: 'Error contains', since: 'From', until: 'Before' }

/** @typedef {keyof typeof STATUSES} Status */
/** @typedef {{ kind: string, name: string }} Part */

/** The job whose details are shown. @type {string | null} */
let shown = null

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
  const place = { ...Object.fromEntries(search), name }
  const id = search.get('id')
  if (id !== null && id !== shown) showSoon('.detail')
  shown = id
  const overview = { ...part, show: 'overview' }
  /** @param {QueueOverview} status */
  const jobs = (status) => {
    const obstacle = obstacleOf(view, name, status)
    return html`${id === null ? null : detail(part, place, id, obstacle, draw)}
      ${listing(part, place, status.counts, obstacle, draw)}${latestFailures(status)}`
  }
  return html`
    <section>${tabs}${fetched('queue', overview, draw, (/** @type {QueueOverview} */ status) => html`${totals(status)}${buttons(part, place, status, draw)}`)}</section>
    ${fetched('queue', overview, draw, jobs)}
    ${fetched('causes', { ...part, show: 'causes' }, draw, causes)}
    ${schedulesOf(part, draw)}
    <section><h2>Workers</h2>${nodes}<p class="dim">Each node counts from its start.</p></section>
  `
}

/** The thing that the due jobs of a queue wait for. @param {ClusterView} view @param {string} name @param {QueueOverview} status */
function obstacleOf({ nodes, verdict = [] }, name, { counts, isPaused, pausedUntilMs, rateLimit }) {
  if (isPaused || pausedUntilMs !== undefined) return 'the end of the pause'
  if (verdict.some(({ kind, subject }) => kind === 'no-worker' && subject === name)) return 'a worker: none is running'
  const parts = nodes.flatMap((node) => node.parts)
  const isLimited = parts.some((one) => one.kind === 'queue' && one.name === name && one.status.isRateLimited)
  const limit = rateLimit && `the rate limit of ${count(rateLimit.max)} in ${duration(rateLimit.perMs)}`
  if (limit && isLimited) return limit
  // A worker without a console does not report that it waits for the limit.
  if (counts.active === 0) return limit ? `a worker, or ${limit}` : 'a worker'
  return html`a slot of a worker, behind <a href=${link({ name, status: 'active' })}>${count(counts.active)} active</a>`
}

/** @param {Record<string, string>} place @param {JobInfo & JobWait} job @param {unknown} obstacle that of due jobs */
function waitOf(place, { status, group, atMs, error, heldBy, heldSinceMs }, obstacle) {
  if (status === 'delayed') {
    const since = heldSinceMs === undefined ? '' : `, since ${new Date(heldSinceMs).toLocaleString()}`
    return `${error === null ? 'its due time' : 'its next attempt'}${since}`
  }
  if (atMs !== null) return obstacle
  if (heldBy === undefined) return 'its group'
  return html`its group, behind <a href=${link({ ...place, id: heldBy.id, group })}>${heldBy.id}</a> (${heldBy.status})`
}

/** @param {Status} status */
function isWaiting(status) {
  return status === 'waiting' || status === 'delayed'
}

/** @param {Record<string, string | null | undefined>} search an empty field is left out */
function link(search) {
  const fields = Object.entries(search).flatMap(([name, value]) => (value ? [[name, value]] : []))
  return `#queues?${new URLSearchParams(fields)}`
}

/** @param {Record<string, string>} place the fields of the address */
function searchOf({ error, since, until }) {
  return {
    ...(error && { error }),
    ...(since && { sinceMs: Date.parse(since) }),
    ...(until && { untilMs: Date.parse(until) }),
  }
}

/** @param {Part} part @param {Record<string, string>} place @param {QueueOverview} status @param {() => void} draw */
function buttons(part, place, { counts, isPaused, pausedUntilMs, pausedSinceMs }, draw) {
  const since = pausedSinceMs === undefined ? null : `The pause began at ${new Date(pausedSinceMs).toLocaleString()}.`
  const isHeld = isPaused || pausedUntilMs !== undefined
  const until = isPaused || pausedUntilMs === undefined ? '' : ` until ${new Date(pausedUntilMs).toLocaleString()}`
  const backlog = counts.waiting + counts.delayed
  const search = searchOf(place)
  const isSearching = Object.keys(search).length > 0
  const dead = isSearching ? 'the dead letters that match the search' : `${counts.dead.toLocaleString()} dead letters`
  const allDead = { ...part, filter: { status: 'dead', ...search } }
  const purge = confirmed(`Remove all ${backlog.toLocaleString()} waiting and delayed jobs permanently?`)
  return html`${isHeld ? html`<p><span class="error">The queue is paused${until}.</span> <span class="dim">${since}</span></p>` : null}
    <p class="tools">
      ${isHeld ? actionButton('Resume', { ...part, action: 'resume' }, () => ({}), draw) : null}
      ${isPaused ? null : actionButton('Pause', { ...part, action: 'pause' }, () => ({}), draw)}
      ${backlog === 0 ? null : actionButton('Purge', { ...part, action: 'purge' }, purge, draw)}
      ${counts.dead === 0 ? null : actionButton('Retry dead letters', { ...allDead, action: 'retry' }, confirmed(`Retry ${dead}?`), draw)}
      ${counts.dead === 0 ? null : actionButton('Remove dead letters', { ...allDead, action: 'remove' }, confirmed(`Remove ${dead} permanently?`), draw)}
    </p>
    ${actionStatus(part)}`
}

/** @param {QueueTotals} status */
function totals({ counts, oldest }) {
  const figures = Object.entries(STATUSES).map(
    ([status, { title }]) =>
      html`<div><dt>${title}</dt><dd>${counts[/** @type {Status} */ (status)].toLocaleString()}</dd></div>`,
  )
  return html`<dl class="counts">${figures}</dl>
    <p><span class="dim">Oldest job:</span>
      <span>${oldest === null ? 'No job waits for a worker.' : `${oldest.id}, waiting for ${duration(oldest.waitedMs)}`}</span></p>`
}

/**
 * The jobs of one status, with a search and paging.
 *
 * @param {Part} part @param {Record<string, string>} place the fields of the address
 * @param {QueueTotals['counts']} counts @param {unknown} obstacle @param {() => void} draw
 */
function listing(part, place, counts, obstacle, draw) {
  const statuses = /** @type {Status[]} */ (Object.keys(STATUSES))
  const status = statuses.find((one) => one === place.status) ?? (counts.dead > 0 ? 'dead' : 'waiting')
  const here = { ...place, status }
  const skip = Math.max(0, Math.floor(Number(place.skip)) || 0)
  const filter = {
    status,
    ...Object.fromEntries(Object.entries(searchOf(place)).map(([name, value]) => [name, `${value}`])),
  }
  // One more job says whether there is another page.
  const query = { ...part, ...filter, show: 'jobs', skip: String(skip), limit: String(SHOWN_JOBS + 1) }
  const inputs = Object.entries(SEARCH).map(([field, title]) => {
    const onChange = (/** @type {Event} */ event) => {
      location.hash = link({ ...here, skip: null, [field]: /** @type {HTMLInputElement} */ (event.target).value })
    }
    return html`<label>${title} <input type=${field === 'error' ? 'search' : 'datetime-local'} .value=${place[field] ?? ''} @change=${onChange}></label>`
  })
  /** @param {JobInfo[]} jobs */
  const page = (jobs) => html`${jobTable(part, here, status, jobs.slice(0, SHOWN_JOBS), obstacle, draw)}
    <p class="tools">
      ${skip === 0 ? null : html`<a href=${link({ ...here, skip: String(Math.max(0, skip - SHOWN_JOBS)) })}>Previous page</a>`}
      ${jobs.length > SHOWN_JOBS ? html`<a href=${link({ ...here, skip: String(skip + SHOWN_JOBS) })}>Next page</a>` : null}
      <span class="dim">${STATUSES[status].order}</span>
    </p>`
  return html`<section>
    <nav class="sorts" aria-label="Status">
      ${statuses.map((one) => html`<a href=${link({ name: part.name, status: one })} aria-current=${one === status}>${one}</a>`)}
    </nav>
    <p class="tools">${inputs}</p>
    ${fetched('jobs', query, draw, page)}
  </section>`
}

/**
 * @param {Part} part @param {Record<string, string>} place @param {Status} status
 * @param {readonly (JobInfo & JobWait)[]} jobs @param {unknown} obstacle @param {() => void} draw
 */
function jobTable(part, place, status, jobs, obstacle, draw) {
  if (jobs.length === 0) return html`<p class="dim">No such job is saved.</p>`
  const rows = jobs.map((job) => {
    const { id, group, failures, error } = job
    const atMs = job.atMs ?? job.heldSinceMs ?? null
    return html`<tr class=${id === place.id && group === (place.group ?? null) ? 'chosen' : ''}>
      <th title=${id}><a href=${link({ ...place, id, group })}>${id}</a></th>
      <td class="more">${group}</td>
      <td>${atMs === null ? '–' : new Date(atMs).toLocaleString()}</td>
      ${isWaiting(status) ? html`<td class="value">${waitOf(place, job, obstacle)}</td>` : null}
      <td class="more">${failures}</td>
      <td class="value"><div class="brief">${error}</div></td>
      <td>${jobButtons(part, job, draw)}</td>
    </tr>`
  })
  return html`<div class="scroll low" tabindex="0"><table class="runs">
    <thead><tr>
      <th>Id</th><th class="more">Group</th><th>${STATUSES[status].time}</th>
      ${isWaiting(status) ? html`<th class="value">Waits for</th>` : null}<th class="more">Failures</th>
      <th class="value">Error</th><th>Actions</th>
    </tr></thead>
    <tbody>${rows}</tbody>
  </table></div>`
}

/** @param {Part} part @param {JobInfo} job @param {() => void} draw */
function jobButtons(part, { id, group, status }, draw) {
  const job = { ...part, id, group }
  if (status === 'active')
    return actionButton(
      'Cancel',
      { ...job, action: 'cancel' },
      confirmed(`Abort the job "${id}", and remove it permanently?`),
      draw,
    )
  return html`${status === 'dead' ? actionButton('Retry', { ...job, action: 'retry' }, () => ({}), draw) : null}
    ${actionButton('Remove', { ...job, action: 'remove' }, confirmed(`Remove the job "${id}" permanently?`), draw)}`
}

/** @param {Part} part @param {Record<string, string>} place @param {string} id @param {unknown} obstacle @param {() => void} draw */
function detail(part, place, id, obstacle, draw) {
  const { group } = place
  /** @param {JobDetails<unknown> & JobWait} job */
  const show = (job) => {
    const { status, priority, failures, error, cause, payload, progress, result } = job
    const atMs = job.atMs ?? job.heldSinceMs ?? null
    const values = Object.entries({
      Payload: payload,
      Progress: progress,
      Result: result,
      'Fields of the error': cause?.fields,
    })
    const time = atMs === null ? '' : ` ${STATUSES[status].time} ${new Date(atMs).toLocaleString()}.`
    return html`
      <p><b>${status}</b> ${job.group === null ? null : html`in group <b>${job.group}</b>`}
        <span class="dim">Priority ${priority}. Failed attempts: ${failures}.${time}</span></p>
      ${isWaiting(status) ? html`<p>The job waits for ${waitOf(place, job, obstacle)}.</p>` : null}
      <p class="tools">${jobButtons(part, job, draw)}</p>
      ${error === null ? null : html`<p class="error brief">${error}</p>`}
      ${cause?.stack === undefined ? null : html`<pre class="stack" tabindex="0">${cause.stack}</pre>`}
      ${values.map(([title, value]) =>
        value === undefined
          ? null
          : html`<h3>${title}</h3><pre class="stack" tabindex="0">${JSON.stringify(value, null, 2)}</pre>`,
      )}
    `
  }
  return html`<section class="detail" tabindex="-1">
    <h2>${id}</h2>
    <p class="tools"><a class="close" href=${link({ ...place, id: null, group: null })}>Close</a></p>
    ${fetched('job', { ...part, id, ...(group && { group }) }, draw, show)}
  </section>`
}

/** @param {QueueTotals} status */
function latestFailures({ failures }) {
  const rows = failures.map((one) => failure(one, one.isDead ? 'became a dead letter' : 'queued for another attempt'))
  return html`<section>
    <h2>Latest failures</h2>
    ${rows.length === 0 ? html`<p class="dim">No attempt has failed.</p>` : html`<ul class="problems">${rows}</ul>`}
  </section>`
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
