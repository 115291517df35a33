// Says why a run waits, since when, and until when.
import { count, duration } from './format.js'
import { html } from './html.js'

/** @import { RunRow, RunView } from '@troupe/workflows/internal' */

/** @type {Record<string, string>} */
const DUE = { sleep: 'ends', wait: 'times out' }

/** @param {RunRow} run @param {number} nowMs @returns {string | null} null unless a delay or a limit holds the run back */
export function waitOf({ waitsFor, wait, group }, nowMs) {
  if (waitsFor === undefined) return null
  if (wait === undefined) return `Waits for a ${waitsFor}`
  const waited = `Has waited ${duration(Math.max(0, nowMs - wait.sinceMs))} for`
  if (waitsFor === 'slot')
    return `${waited} a slot of ${wait.limit === 'groupConcurrency' ? `the group "${group}"` : wait.limit}`
  return `${waited} its delay${wait.untilMs === undefined ? '' : `, which ends ${coming(wait.untilMs, nowMs)}`}`
}

/** @param {RunView} run @param {(id: string) => string} linkTo */
export function waitsOf(run, linkTo) {
  const { nowMs, group, holders, times, hasReplacement } = run
  const { blockedSinceMs = null, deadlineAtMs = null, due = [] } = times ?? {}
  const facts = [
    group === undefined ? null : `Group: ${group}`,
    waitOf(run, nowMs),
    holders === undefined || holders.held === 0 ? null : holdersOf(holders, linkTo),
    blockedSinceMs === null ? null : `Blocked since ${new Date(blockedSinceMs).toLocaleString()}`,
    ...due.map(
      ({ kind, name, atMs }) => `The ${kind} "${name}" ${DUE[kind] ?? 'is attempted again'} ${coming(atMs, nowMs)}`,
    ),
    deadlineAtMs === null ? null : `Its deadline cancels it ${coming(deadlineAtMs, nowMs)}`,
    hasReplacement ? 'A replacement waits for its end' : null,
  ]
  return facts.filter((fact) => fact !== null).map((fact) => html`<p class="brief">${fact}.</p>`)
}

/** @param {NonNullable<RunView['holders']>} holders @param {(id: string) => string} linkTo */
function holdersOf({ held, waiting, ids }, linkTo) {
  const links = ids.map((id, i) => html`${i === 0 ? '' : ', '}<a href=${linkTo(id)}>${id}</a>`)
  return html`Runs in this line: ${count(waiting)}. Its slots are held by ${links}${held > ids.length ? ` and ${count(held - ids.length)} more` : ''}`
}

/** @param {number} atMs @param {number} nowMs */
function coming(atMs, nowMs) {
  return `in ${duration(Math.max(0, atMs - nowMs))} (${new Date(atMs).toLocaleString()})`
}
