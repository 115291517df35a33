import { count, duration, shortName, size } from './format.js'
import { html } from './lit-html.js'

/** @import { Durations, EntitiesView, KeyspaceView, RequestCounts } from '@troupe/core/internal' */
/** @import { NodeReport } from '../src/report.ts' */

/** Latencies are those of this time, in ms. */
const WINDOW_MS = 10_000

/** Recent readings of each histogram, the oldest first. @type {Map<string, { atMs: number, counts: readonly number[] }[]>} */
const readings = new Map()

/** The figures of a keyspace on each node. @param {string} name @param {readonly NodeReport[]} nodes */
export function signals(name, nodes) {
  const rows = nodes.flatMap((node) => {
    const parts = node.parts.filter((part) => part.name === name)
    const keyspace = parts.find((part) => part.kind === 'keyspace')?.status
    const entities = parts.find((part) => part.kind === 'entities')?.status
    return keyspace === undefined ? [] : [{ node, keyspace, entities }]
  })
  const hasEntities = rows.some(({ entities }) => entities !== undefined)
  const headings = hasEntities ? ['Asks', 'Entities', 'Failing', 'Overdue alarms', 'Undelivered'] : ['Reads', 'Writes']
  return html`
    <div class="scroll">
      <table class="signals">
        <thead><tr>${['Node', ...headings, 'Unanswered', 'Syncs', 'Lag', 'Free disk'].map((text) => html`<th>${text}</th>`)}</tr></thead>
        <tbody>
          ${rows
            .toSorted((a, b) => a.node.name.localeCompare(b.node.name))
            .map(
              ({ node, keyspace, entities }) => html`<tr>
                <th title=${node.name}>${shortName(node.name, 14)}</th>
                ${cellsOf(`${node.uid} ${name}`, node.atMs, keyspace, hasEntities ? (entities ?? {}) : null).map((text) => html`<td>${text}</td>`)}
              </tr>`,
            )}
        </tbody>
      </table>
    </div>
    <p class="dim">Times are the median and the 99th percentile of the last ten seconds. Lag is in revisions.</p>
  `
}

/** @param {string} key @param {number} atMs @param {KeyspaceView} keyspace @param {EntitiesView | null} entities */
function cellsOf(key, atMs, { requests, disk, lag }, entities) {
  /** @param {string} kind @param {Durations | undefined} durations */
  const times = (kind, durations) =>
    durations === undefined ? '–' : percentiles(recent(`${key} ${kind}`, atMs, durations), durations)
  /** @param {number | undefined} value */
  const number = (value) => (value === undefined ? '–' : count(value))
  /** @type {readonly RequestCounts[]} */
  const all = Object.values((entities === null ? requests : entities.requests) ?? {})
  const failures = all.reduce((sum, { failures }) => sum + failures['not-sent'] + failures.unknown, 0)
  const own =
    entities === null
      ? [times('read', requests?.read.durations), times('write', requests?.write.durations)]
      : [
          times('ask', entities.requests?.ask.durations),
          ...[entities.active, entities.failing, entities.overdueAlarms, entities.undelivered].map(number),
        ]
  return [
    ...own,
    count(failures),
    times('sync', disk?.syncs),
    number(lag),
    disk?.room ? size(disk.room.freeBytes) : '–',
  ]
}

/** The counts since the oldest reading of the window. @param {string} key @param {number} atMs @param {Durations} durations */
function recent(key, atMs, { counts }) {
  const kept = (readings.get(key) ?? []).filter((reading) => reading.atMs < atMs && atMs - reading.atMs <= WINDOW_MS)
  readings.set(key, [...kept, { atMs, counts }])
  return counts.map((total, i) => total - (kept[0]?.counts[i] ?? total))
}

/** The upper bounds of their buckets. @param {readonly number[]} counts @param {Durations} durations */
function percentiles(counts, { boundsMs }) {
  const total = counts.reduce((sum, one) => sum + one, 0)
  if (total === 0) return '–'
  /** @param {number} share */
  const boundOf = (share) => {
    let bucket = 0
    for (let left = share * total; left > (counts[bucket] ?? Infinity); bucket++) left -= counts[bucket] ?? 0
    const ms = boundsMs[bucket]
    return ms === undefined ? `over ${duration(boundsMs.at(-1) ?? 0)}` : ms < 1_000 ? `${ms} ms` : `${ms / 1_000} s`
  }
  return `${boundOf(0.5)} / ${boundOf(0.99)}`
}
