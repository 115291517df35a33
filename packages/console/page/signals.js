import { count, duration, shortName, size } from './format.js'
import { html } from './html.js'

/** @import { RequestCounts } from '@troupe/data/internal' */
/** @typedef {RequestCounts['durations']} Durations */
/** @import { NodeReport } from '../src/report.ts' */

/** The window of latencies, in ms. */
const WINDOW_MS = 10_000
const LEGEND = 'Latencies are the median and the 99th percentile of the last ten seconds.'

/** Recent readings of each histogram, the oldest first. @type {Map<string, { atMs: number, counts: readonly number[] }[]>} */
const readings = new Map()

/** The figures of a keyspace on each node. @param {string} name @param {readonly NodeReport[]} nodes */
export function storageSignals(name, nodes) {
  return html`
    ${table(['Read latency', 'Write latency', 'Unanswered', 'Sync latency', 'Lag', 'Free disk'], nodes, (node) => {
      const part = node.parts.find((part) => part.kind === 'keyspace' && part.name === name)
      if (part?.kind !== 'keyspace') return null
      const { requests, disk, lag } = part.status
      return [
        times(node, `${name} read`, requests?.read.durations),
        times(node, `${name} write`, requests?.write.durations),
        unanswered(requests),
        times(node, `${name} sync`, disk?.syncs),
        number(lag),
        disk?.room ? size(disk.room.freeBytes) : '–',
      ]
    })}
    <p class="dim">${LEGEND} Lag is in revisions.</p>
  `
}

/** The figures of an entity type on each node. @param {string} name @param {readonly NodeReport[]} nodes */
export function entitySignals(name, nodes) {
  return html`
    ${table(['In memory', 'Ask latency', 'Unanswered', 'Failing', 'Overdue alarms', 'Undelivered'], nodes, (node) => {
      const part = node.parts.find((part) => part.kind === 'entities' && part.name === name)
      if (part?.kind !== 'entities') return null
      const { active, requests, failing, overdueAlarms, undelivered } = part.status
      const asks = times(node, `${name} ask`, requests?.ask.durations)
      return [number(active), asks, unanswered(requests), ...[failing, overdueAlarms, undelivered].map(number)]
    })}
    <p class="dim">${LEGEND} Failing entities cannot start. Undelivered messages wait in an outbox.</p>
  `
}

/**
 * @param {readonly string[]} headings
 * @param {readonly NodeReport[]} nodes
 * @param {(node: NodeReport) => readonly string[] | null} cellsOf null for a node without a row
 */
export function table(headings, nodes, cellsOf) {
  const rows = nodes.map((node) => {
    const cells = cellsOf(node)?.map((text) => html`<td>${text}</td>`)
    return cells && html`<tr><th title=${node.name}>${shortName(node.name, 14)}</th>${cells}</tr>`
  })
  return html`<div class="scroll">
    <table class="signals">
      <thead><tr>${['Node', ...headings].map((text) => html`<th>${text}</th>`)}</tr></thead>
      <tbody>${rows}</tbody>
    </table>
  </div>`
}

/** @param {number | undefined} value */
function number(value) {
  return value === undefined ? '–' : count(value)
}

/** @param {Readonly<Record<string, RequestCounts>>} [requests] */
function unanswered(requests = {}) {
  return count(Object.values(requests).reduce((sum, { failures }) => sum + failures['not-sent'] + failures.unknown, 0))
}

/** @param {NodeReport} node @param {string} histogram @param {Durations | undefined} durations */
function times({ uid, atMs }, histogram, durations) {
  return durations === undefined ? '–' : percentiles(recent(`${uid} ${histogram}`, atMs, durations), durations)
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
