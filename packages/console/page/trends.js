import { duration } from './format.js'
import { html, svg } from './html.js'

/** The time that a curve covers at most, in ms. */
const WINDOW_MS = 120_000
/** A curve has a gap where samples are further apart, in ms: the connection was lost. */
const GAP_MS = 6_000

/** @typedef {{ readonly atMs: number, readonly value: number, readonly isFirst: boolean }} Sample */

/** @type {Map<string, readonly Sample[]>} */
const kept = new Map()

/** Adds a sample to the curve of that name. @param {string} name @param {number} value */
export function remember(name, value) {
  const atMs = Date.now()
  const recent = (kept.get(name) ?? []).filter((sample) => sample.atMs <= atMs && atMs - sample.atMs <= WINDOW_MS)
  // Nodes start measuring at the first request, so the first sample of a connection covers no time. The next one replaces it.
  const isFirst = atMs - (recent.at(-1)?.atMs ?? -Infinity) > GAP_MS
  kept.set(name, [...recent.filter((sample) => !sample.isFirst), { atMs, value, isFirst }])
}

/** A figure of the whole cluster. @param {string} name @param {string} value @param {string} about @param {boolean} isBad */
export function figure(name, value, about, isBad) {
  return html`<div class="figure ${isBad ? 'bad' : ''}">
    <h2>${name}</h2>
    <p><b>${value}</b></p>
    <p class="dim">${about}</p>
  </div>`
}

/**
 * The latest sample of a name, with its curve.
 *
 * @param {string} name
 * @param {string} about
 * @param {(value: number) => string} format
 * @param {number} minTop the lowest end of the scale: noise must not fill the chart
 */
export function trend(name, about, format, minTop) {
  const samples = kept.get(name) ?? []
  const first = samples[0]
  const last = samples.at(-1)
  if (first === undefined || last === undefined) return null
  const top = roundedUp(Math.max(minTop, ...samples.map(({ value }) => value)))
  const spanMs = Math.max(10_000, last.atMs - first.atMs)
  const path = samples.map(({ atMs, value }, i) => {
    const isJoined = atMs - (samples[i - 1]?.atMs ?? -Infinity) <= GAP_MS
    const x = 100 - (100 * (last.atMs - atMs)) / spanMs
    const y = 100 - (100 * value) / top
    return `${isJoined ? 'L' : 'M'}${x.toFixed(1)},${y.toFixed(1)}`
  })
  return html`<div class="figure">
    <h2>${name}</h2>
    <p><b>${format(last.value)}</b> <span class="dim">${about}</span></p>
    <div class="chart" role="img" aria-label="${name} over the last ${duration(spanMs)}, on a scale from 0 to ${format(top)}">
      <div class="scale"><span>${format(top)}</span><span>0</span></div>
      <svg viewBox="0 0 100 100" preserveAspectRatio="none">${svg`<path d=${path.join('')}></path>`}</svg>
      <div class="span"><span>${duration(spanMs)} ago</span><span>now</span></div>
    </div>
  </div>`
}

/** The next of 1, 2, 5, 10, 20 and so on. @param {number} value more than 0 */
function roundedUp(value) {
  const power = 10 ** Math.floor(Math.log10(value))
  return power * ([1, 2, 5].find((step) => step * power >= value) ?? 10)
}
