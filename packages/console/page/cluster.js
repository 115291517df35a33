import { count, duration, percent, shortName, size, time } from './format.js'
import { html, svg } from './html.js'
import { hasFault, keyspacesOf, summaryOf, together } from './keyspaces.js'
import { figure, remember, trend } from './trends.js'
import { verdictSection } from './verdict.js'

/** @import { ClusterView } from '../src/cluster-view.ts' */
/** @import { EventRow, MemberView, NodeReport } from '../src/report.ts' */

/**
 * A node on the map.
 *
 * @typedef {object} Spot
 * @property {string} uid
 * @property {string} name
 * @property {'up' | 'joining' | 'leaving' | 'down' | 'unreachable'} state
 * @property {NodeReport | undefined} report
 * @property {boolean} isSilent whether it has a console that did not answer
 * @property {number} x
 * @property {number} y
 */

const WIDTH = 480
const HEIGHT = 330
const RADIUS = 27
/** Half the axes of the ellipse on which the nodes stand. */
const ACROSS = 175
const DOWN = 115
/** With more nodes names would be too small to read, and the links would cover everything. */
const MAX_NAMED = 16

const MAX_EVENTS = 60
/** All nodes report that one was lost: within this time it is one line, in ms. */
const SAME_MS = 15_000
const BAD = new Set([
  'link-refused',
  'link-broken',
  'peer-lost',
  'member-suspected',
  'member-unreachable',
  'member-down',
  'peer-down',
])
const GOOD = new Set(['peer-up', 'member-joined', 'member-up', 'member-reachable'])

/** Adds the figures of a snapshot to the curves. @param {ClusterView} view */
export function rememberFigures(view) {
  if (view.nodes.length === 0) return
  for (const [name, value] of Object.entries(figuresOf(view))) remember(name, value)
}

/** @param {ClusterView} view */
function figuresOf({ nodes }) {
  return {
    'Messages/s': nodes.reduce((sum, { messagesPerSecond }) => sum + messagesPerSecond, 0),
    CPU: busiest(nodes).process.cpu,
    'Event loop delay': slowest(nodes).process.delayMs,
  }
}

/** @param {readonly NodeReport[]} nodes */
function busiest(nodes) {
  return nodes.reduce((most, node) => (node.process.cpu > most.process.cpu ? node : most))
}

/** @param {readonly NodeReport[]} nodes */
function slowest(nodes) {
  return nodes.reduce((most, node) => (node.process.delayMs > most.process.delayMs ? node : most))
}

/** @param {ClusterView} view */
export function clusterPage(view) {
  const spots = place(view)
  return html`
    ${verdictSection(view)}
    <section class="figures" aria-label="Figures">${figures(view, spots)}</section>
    <div class="pair">
      <section class="map" aria-label="Map of the cluster">${map(spots)}<p class="dim">Each ring shows the CPU usage of a node.</p></section>
      <section>
        <h2>Events</h2>
        <ol class="events">${events(view)}</ol>
      </section>
    </div>
    <section>
      <h2>Nodes</h2>
      <div class="scroll">
        <table>
          <thead>
            <tr>
              <th>Node</th><th>State</th><th>Uptime</th><th>Version</th><th>CPU</th><th title="Event loop delay, 99th percentile">Delay</th>
              <th>Memory</th><th>Messages/s</th><th>Actors</th><th>Clients</th>
            </tr>
          </thead>
          <tbody>${spots.map(row)}</tbody>
        </table>
      </div>
    </section>
  `
}

/** @param {ClusterView} view @param {readonly Spot[]} spots */
function figures(view, spots) {
  const { nodes } = view
  if (nodes.length === 0) return html`<p class="dim">No node answers.</p>`
  const up = spots.filter(({ state, isSilent }) => state === 'up' && !isSilent).length
  const named = keyspacesOf(view)
  const keyspaces = [...named.values()]
  const health = keyspaces.length === 0 ? undefined : summaryOf(together(keyspaces))
  return [
    figure('Nodes', `${up} of ${spots.length}`, 'up', up < spots.length),
    health === undefined
      ? null
      : figure(
          keyspaces[0]?.engine === undefined ? 'Replicas' : 'Data',
          health.copies,
          health.risk,
          hasFault(view, [...named.keys()]),
        ),
    trend('Messages/s', '', count, 10),
    trend('CPU', `on ${shortName(busiest(nodes).name, 14)}`, percent, 0.1),
    trend('Event loop delay', `on ${shortName(slowest(nodes).name, 14)}`, duration, 10),
  ]
}

/** Members of the cluster and nodes that describe themselves, around a circle. @param {ClusterView} view @returns {Spot[]} */
function place({ nodes, self, silent }) {
  const members = nodes.find(({ uid }) => uid === self)?.members ?? []
  const reports = new Map(nodes.map((node) => [node.uid, node]))
  const known = members.filter(
    ({ state, uid }) => state !== 'removed' && (state !== 'down' || !isReplaced(uid, members)),
  )
  const others = [...nodes, ...silent].filter(({ uid }) => !members.some((member) => member.uid === uid))
  const all = [
    ...known,
    ...others.map(({ uid, name }) => /** @type {MemberView} */ ({ uid, name, state: 'up', isReachable: true })),
  ]
  all.sort((a, b) => a.name.localeCompare(b.name) || a.uid.localeCompare(b.uid))
  return all.map(({ uid, name, state, isReachable }, i) => {
    const angle = (2 * Math.PI * i) / all.length - Math.PI / 2
    const spread = all.length === 1 ? 0 : 1
    const isSilent = silent.some((node) => node.uid === uid)
    return {
      uid,
      name,
      isSilent,
      state: state === 'up' && !isReachable ? 'unreachable' : /** @type {Spot['state']} */ (state),
      report: reports.get(uid),
      x: WIDTH / 2 + spread * ACROSS * Math.cos(angle),
      y: HEIGHT / 2 + spread * DOWN * Math.sin(angle) - 8,
    }
  })
}

/** Whether a node that is down was started again. @param {string} uid @param {readonly MemberView[]} members */
function isReplaced(uid, members) {
  const name = members.find((member) => member.uid === uid)?.name
  return members.some((member) => member.name === name && member.uid !== uid && member.state !== 'down')
}

/** @param {Spot[]} spots */
function map(spots) {
  const isCrowded = spots.length > MAX_NAMED
  const links = spots.flatMap((a, i) => spots.slice(i + 1).map((b) => link(a, b, isCrowded)))
  // Neighbours are closest at the ends of the long axis.
  const scale = Math.min(1, (0.4 * 2 * Math.PI * DOWN) / spots.length / RADIUS)
  const circles = spots.map((spot) => circle(spot, scale, isCrowded))
  return svg`<svg viewBox="0 0 ${WIDTH} ${HEIGHT}" role="img" class=${isCrowded ? 'crowded' : ''}>${links}${circles}</svg>`
}

/** @param {Spot} a @param {Spot} b @param {boolean} isCrowded then only broken links are drawn */
function link(a, b, isCrowded) {
  if (a.report === undefined || b.report === undefined) return null
  const isWhole = a.report.peers.includes(b.uid) && b.report.peers.includes(a.uid)
  if (isWhole && isCrowded) return null
  return svg`<line class=${isWhole ? 'link' : 'link cut'} x1=${a.x} y1=${a.y} x2=${b.x} y2=${b.y}>
    <title>${a.name} and ${b.name} are ${isWhole ? 'connected' : 'not connected'}</title>
  </line>`
}

/** The ring shows the CPU usage. @param {Spot} spot @param {number} scale @param {boolean} isCrowded */
function circle({ uid, name, state, report, isSilent, x, y }, scale, isCrowded) {
  const cpu = Math.min(1, report?.process.cpu ?? 0)
  const length = 2 * Math.PI * RADIUS
  const figure =
    report === undefined
      ? state === 'unreachable'
        ? 'lost'
        : isSilent
          ? 'silent'
          : state
      : percent(report.process.cpu)
  const texts = svg`<text y="5">${figure}</text><text class="name" y=${RADIUS + 18}>${shortName(name, 12)}</text>`
  return svg`<a href="#actors?node=${uid}" class="node ${state}" aria-label="Actors of ${name}, ${state}" transform="translate(${x} ${y}) scale(${scale})">
    <title>${name}: ${figure}</title>
    <circle r=${RADIUS}></circle>
    <circle class="load" r=${RADIUS} stroke-dasharray="${cpu * length} ${length}" transform="rotate(-90)"></circle>
    ${isCrowded ? null : texts}
  </a>`
}

/** @param {Spot} spot */
function row({ uid, name, state, report, isSilent }) {
  const shown = report?.isStopping ? 'stopping' : state
  const figures =
    report === undefined
      ? html`<td colspan="8" class="dim">${state === 'up' && !isSilent ? 'no console' : 'no answer'}</td>`
      : html`
          <td>${duration(report.uptimeMs)}</td>
          <td>${report.version} <span class="dim">${report.runtime}</span></td>
          <td>${percent(report.process.cpu)}</td>
          <td>${duration(report.process.delayMs)}</td>
          <td>${size(report.process.memoryBytes)}</td>
          <td>${count(report.messagesPerSecond)}</td>
          <td>${count(report.stats.actors)}</td>
          <td>${count(report.clients)}</td>
        `
  return html`<tr>
    <th><a href="#actors?node=${uid}">${name}</a></th>
    <td><span class="state ${state}">${shown}</span></td>
    ${figures}
  </tr>`
}

/** @param {ClusterView} view */
function events({ nodes }) {
  const all = nodes.flatMap((node) => node.events.map((event) => ({ ...event, node: node.name })))
  all.sort((a, b) => b.atMs - a.atMs)
  if (all.length === 0) return html`<li class="dim">No events yet.</li>`
  return joined(all)
    .slice(0, MAX_EVENTS)
    .map(({ event: { atMs, subject, text, type }, by, times }) => {
      const [node = '', ...others] = by
      const who = others.length > 0 ? `seen by ${by.size} nodes` : `on ${shortName(node, 24)}`
      return html`<li class=${BAD.has(type) ? 'bad' : GOOD.has(type) ? 'good' : ''}>
        <time>${time(atMs)}</time>
        <span><b title=${subject}>${shortName(subject, 24)}</b> ${text} <span class="dim">${who}${times > by.size ? `, ${times} times` : ''}</span></span>
      </li>`
    })
}

/**
 * Merges equal events, of several nodes or repeated by one.
 *
 * @param {readonly (EventRow & { readonly node: string })[]} events the newest first
 */
function joined(events) {
  /** @type {Map<string, { event: EventRow, by: Set<string>, times: number }>} */
  const open = new Map()
  const entries = []
  for (const event of events) {
    const key = JSON.stringify([event.type, event.subject, event.text])
    const known = open.get(key)
    if (known !== undefined && known.event.atMs - event.atMs < SAME_MS) {
      known.by.add(event.node)
      known.times++
      continue
    }
    const entry = { event, by: new Set([event.node]), times: 1 }
    open.set(key, entry)
    entries.push(entry)
  }
  return entries
}
