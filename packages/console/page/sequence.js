import { actorName, shortName } from './format.js'
import { html, nothing, svg } from './html.js'

/** @import { FollowedMessage, Station } from '../src/follow.ts' */

/**
 * A message with the rows of its steps.
 *
 * @typedef {object} Arrow
 * @property {FollowedMessage} message
 * @property {number} from the lane of its sender
 * @property {number} to the lane of its receiver
 * @property {number} sent
 * @property {number | null} begun
 * @property {number | null} ended
 */

/** Width of the times, height of the heads, and distance between rows. */
const AXIS = 72
const HEAD = 44
const ROW = 22
/** Minimum and maximum distance between lanes: few of them use the width of the page. */
const MIN_LANE = 104
const MAX_LANE = 240
/** Width of a character. */
const LETTER = 7.5
/** Distance between the lanes of the diagram that is being drawn. */
let laneWidth = MIN_LANE
/** More are in the table only. */
const MAX_ARROWS = 200

/**
 * Time runs down, and each step has a row of its own: some take microseconds, others seconds.
 *
 * @param {readonly FollowedMessage[]} messages
 * @param {ReadonlyMap<string, string>} names of nodes
 */
export function sequence(messages, names) {
  const { lanes, arrows, times } = layOut(messages.slice(0, MAX_ARROWS))
  const room = (document.querySelector('main')?.clientWidth ?? 0) - 80 - AXIS
  laneWidth = Math.min(MAX_LANE, Math.max(MIN_LANE, room / lanes.length))
  const width = AXIS + lanes.length * laneWidth
  const height = HEAD + (times.length + 1) * ROW
  return html`
    <div class="scroll" tabindex="0" role="region" aria-label="Sequence diagram">
      <svg class="sequence" width=${width} height=${height} viewBox="0 0 ${width} ${height}" role="img" aria-label="The table below has the same data">
        ${times.map((ms, row) => svg`<text class="time" x=${AXIS - 12} y=${y(row) + 4}>${shortMs(ms)}</text>`)}
        ${lanes.map((lane, i) => head(lane, x(i), height, names))}
        ${arrows.map(bar)}
        ${arrows.map(arrow)}
      </svg>
    </div>
    ${table(messages, names)}
  `
}

/** @param {readonly FollowedMessage[]} messages */
function layOut(messages) {
  /** @type {Station[]} */
  const lanes = []
  /** @param {Station} station */
  const laneOf = (station) => {
    const { node, actor } = station
    // The node is not known before the message has arrived.
    const known = lanes.findIndex((lane) => lane.actor === actor && (node === '' || lane.node === node))
    return known >= 0 ? known : lanes.push(station) - 1
  }
  const steps = messages
    .flatMap(({ sentMs, begunMs, endedMs }, i) => [
      { i, step: 'sent', ms: sentMs },
      { i, step: 'begun', ms: begunMs },
      { i, step: 'ended', ms: endedMs },
    ])
    .filter(({ ms }) => ms !== null)
    .sort((a, b) => Number(a.ms) - Number(b.ms))
  const rows = new Map(steps.map(({ i, step }, row) => [`${i} ${step}`, row]))
  const arrows = messages.map(
    (message, i) =>
      /** @type {Arrow} */ ({
        message,
        from: laneOf(message.from),
        to: laneOf(message.to),
        sent: rows.get(`${i} sent`),
        begun: rows.get(`${i} begun`) ?? null,
        ended: rows.get(`${i} ended`) ?? null,
      }),
  )
  return { lanes, arrows, times: steps.map(({ ms }) => Number(ms)) }
}

/** @param {number} lane */
function x(lane) {
  return AXIS + (lane + 0.5) * laneWidth
}

/** @param {number} row */
function y(row) {
  return HEAD + (row + 0.8) * ROW
}

/** @param {Station} station @param {number} at @param {number} height @param {ReadonlyMap<string, string>} names */
function head({ node, actor, label }, at, height, names) {
  return svg`<g>
    <title>${actorName(actor, label) || 'outside any actor'}</title>
    <line class="lane" x1=${at} x2=${at} y1=${HEAD} y2=${height}></line>
    <text class="actor" x=${at} y="16">${cut(nameOf(actor, label))}</text>
    <text class="node" x=${at} y="32">${shortName(names.get(node) ?? '', Math.floor(laneWidth / LETTER))}</text>
  </g>`
}

/** The time in which a handler ran. @param {Arrow} arrow */
function bar({ message, to, begun, ended }) {
  if (begun === null) return nothing
  const bottom = ended === null ? y(begun) + ROW : y(ended)
  const state = message.error !== '' ? 'failed' : ended === null ? 'open' : ''
  return svg`<rect class="bar ${state}" x=${x(to) - 4} y=${y(begun)} width="8" height=${Math.max(3, bottom - y(begun))}></rect>`
}

/** @param {Arrow} arrow */
function arrow({ message, from, to, sent, begun, ended }) {
  const { name, isAsk, error, lost } = message
  const isSelf = from === to
  const side = to > from ? -1 : 1
  const x1 = x(from) - (isSelf ? -4 : side * 4)
  const y1 = y(sent)
  // One that was not handled ends half way.
  const [x2, y2] = begun === null ? [(x(from) + x(to)) / 2, y1 + ROW / 2] : [x(to) + (isSelf ? 4 : side * 5), y(begun)]
  const bend = isSelf ? `C ${x1 + 34} ${y1}, ${x2 + 34} ${y2}, ${x2} ${y2}` : `L ${x2} ${y2}`
  const text = isSelf ? [x1 + 30, (y1 + y2) / 2 + 4] : [(x1 + x2) / 2, (y1 + y2) / 2 - 4]
  const answer = isAsk && ended !== null && !isSelf
  return svg`<g class="message ${lost !== '' ? 'open lost' : begun === null ? 'open' : ''}">
    <title>${name}</title>
    <path d="M ${x1} ${y1} ${bend}"></path>
    ${begun === null ? nothing : svg`<path class="tip" d=${tip(x1, y1, x2, y2, isSelf)}></path>`}
    ${answer ? svg`<path class="answer" d="M ${x(to) + side * 4} ${y(ended)} L ${x(from) - side * 5} ${y(ended)}"></path>` : nothing}
    <text class=${isSelf ? 'own' : ''} x=${text[0]} y=${text[1]}>${cut(name)}</text>
    ${lost === '' ? nothing : svg`<text class="own error" x=${Math.min(x1, x2) + 6} y=${y1 + 18}>${cut(lost)}</text>`}
    ${error === '' ? nothing : svg`<text class="own error" x=${x(to) + 9} y=${y(ended ?? sent) + 4}>${cut(error)}</text>`}
  </g>`
}

/** @param {number} x1 @param {number} y1 @param {number} x2 @param {number} y2 @param {boolean} isSelf */
function tip(x1, y1, x2, y2, isSelf) {
  const angle = isSelf ? Math.PI : Math.atan2(y2 - y1, x2 - x1)
  const corner = (/** @type {number} */ turn) => `${x2 - 8 * Math.cos(angle + turn)} ${y2 - 8 * Math.sin(angle + turn)}`
  return `M ${x2} ${y2} L ${corner(0.4)} L ${corner(-0.4)} Z`
}

/** @param {readonly FollowedMessage[]} messages @param {ReadonlyMap<string, string>} names */
function table(messages, names) {
  const station = (/** @type {Station} */ { node, actor, label }) => {
    if (actor === '') return 'outside any actor'
    return names.has(node) ? `${actorName(actor, label)} on ${names.get(node)}` : actorName(actor, label)
  }
  return html`<div class="scroll">
    <table>
      <thead><tr><th>Message</th><th>Sent at</th><th>Waited</th><th>Took</th><th>From</th><th>To</th></tr></thead>
      <tbody>
        ${messages.map(
          ({ name, from, to, sentMs, begunMs, endedMs, error, lost }) => html`<tr>
            <th>${name}</th>
            <td>${shortMs(sentMs)}</td>
            <td>${begunMs !== null ? shortMs(begunMs - sentMs) : lost === '' ? 'not handled yet' : html`<span class="error">lost: ${lost}</span>`}</td>
            <td>${endedMs === null || begunMs === null ? '' : shortMs(endedMs - begunMs)}${error === '' ? '' : html` <span class="error">${error}</span>`}</td>
            <td>${station(from)}</td>
            <td>${station(to)}</td>
          </tr>`,
        )}
      </tbody>
    </table>
  </div>`
}

/** The label and the last part of a path. @param {string} actor @param {string | undefined} label */
function nameOf(actor, label) {
  if (actor === '') return 'outside'
  const last = actor.slice(actor.lastIndexOf('/') + 1)
  // The service of a node has its role as its name.
  return label?.endsWith(` ${last}`) ? label : actorName(last, label)
}

/** @param {string} text */
function cut(text) {
  const length = Math.floor(laneWidth / LETTER)
  return text.length > length ? `${text.slice(0, length - 1)}…` : text
}

/** @param {number} ms */
function shortMs(ms) {
  if (ms < 99.95) return `${ms.toFixed(ms < 9.995 ? 2 : 1)} ms`
  return ms < 10_000 ? `${Math.round(ms)} ms` : `${(ms / 1_000).toFixed(1)} s`
}
