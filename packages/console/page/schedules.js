// The schedules of a workflow or a queue.
import { actionButton } from './actions.js'
import { count, duration } from './format.js'
import { html } from './html.js'
import { fetched } from './parts.js'

/** @import { Schedule } from '@troupe/workflows/internal' */

/** @param {{ kind: string, name: string }} part @param {() => void} draw */
export function schedulesOf(part, draw) {
  return fetched(
    'schedules',
    { ...part, show: 'schedules' },
    draw,
    (/** @type {(Schedule & { nextMs?: number | null })[]} */ schedules) => {
      if (schedules.length === 0) return null
      const rows = schedules.map(({ id, cron, timeZone, everyMs, overlap, skipped = 0, isPaused, nextMs = null }) => {
        const request = { ...part, id, action: isPaused ? 'resume-schedule' : 'pause-schedule' }
        return html`<tr>
        <th title=${id}>${id}</th>
        <td>${everyMs === undefined ? `${cron} (${timeZone})` : `every ${duration(everyMs)}`}</td>
        <td>${overlap === undefined ? 'allow' : `skip, ${count(skipped)} so far`}</td>
        <td>${isPaused ? 'paused' : 'active'}</td>
        <td>${nextMs === null ? '' : new Date(nextMs).toLocaleString()}</td>
        <td>${actionButton(isPaused ? 'Resume schedule' : 'Pause schedule', request, () => ({}), draw)}</td>
      </tr>`
      })
      return html`<section>
      <h2>Schedules</h2>
      <div class="scroll low" tabindex="0"><table>
        <thead><tr><th>Id</th><th>Times</th><th>Overlap</th><th>Status</th><th>Next time</th><th>Action</th></tr></thead>
        <tbody>${rows}</tbody>
      </table></div>
    </section>`
    },
  )
}
