import { entitiesOf } from './entities.js'
import { count, duration, shortName, size } from './format.js'
import { healthOf, keyspacesOf, silentNodes } from './keyspaces.js'
import { html } from './lit-html.js'
import { requestSection } from './request.js'
import { signals } from './signals.js'

/** @import { ClusterView } from '../src/live.ts' */
/** @import { KeyspaceView, ReplicaView, ShardLoadView } from '@troupe/core/internal' */

/** @typedef {ShardLoadView & { leader: string }} LedShard */

/** A shard is hot with so many times the requests of the average one, and at least so many a second. */
const HOT_FACTOR = 2
const HOT_REQUESTS = 10

/** @param {ClusterView} view @param {URLSearchParams} query @param {() => void} draw */
export function dataPage(view, query, draw) {
  const { nodes } = view
  const keyspaces = keyspacesOf(view)
  /** @type {Map<string, Map<number, LedShard>>} */
  const loads = new Map()
  const entities = new Set()
  const silent = silentNodes(view)
  for (const { parts, name: leader } of nodes) {
    for (const { kind, name, status } of parts) {
      if (kind === 'entities') entities.add(name)
      if (kind !== 'keyspace') continue
      const led = loads.get(name) ?? new Map()
      loads.set(name, led)
      for (const load of status.loads ?? []) led.set(load.shard, { ...load, leader })
    }
  }
  if (keyspaces.size === 0)
    return html`<section><p class="notice">No node has a keyspace. See "Data" in the manual of Troupe.</p></section>`
  const sections = [...keyspaces].map(
    ([name, status]) => html`<section>
      ${keyspace(name, status, loads.get(name) ?? new Map(), silent)}
      ${signals(name, nodes)}
      ${entities.has(name) ? entitiesOf(name, view, query, draw) : null}
    </section>`,
  )
  return [requestSection(view, draw), ...sections]
}

/** @param {string} name @param {KeyspaceView} status @param {ReadonlyMap<number, LedShard>} loads @param {ReadonlySet<string>} silent */
function keyspace(name, status, loads, silent) {
  const { severity, risk } = healthOf(status, silent)
  const { isReady, missing, moving, nodes: unsorted = [], shards, mapCopies = [], transfers = [], moves = [] } = status
  const nodes = unsorted.toSorted((a, b) => (a.lastName ?? a.id).localeCompare(b.lastName ?? b.id))
  /** @param {readonly ReplicaView[]} copies @param {string} [leader] */
  const cells = (copies, leader) =>
    nodes.map(({ id, name }) =>
      cell(
        copies.find(({ node }) => node === id),
        name === leader,
        name === null || silent.has(name),
      ),
    )
  const all = [...loads.values()].map(requestsOf)
  const hottest = Math.max(1, ...all)
  const hotFrom = Math.max(HOT_REQUESTS, (HOT_FACTOR * all.reduce((sum, requests) => sum + requests, 0)) / all.length)
  return html`
    <h2>${name}</h2>
    <p>
      <span class="state ${severity === 0 ? 'up' : 'unreachable'}">${isReady ? health(missing) : 'waits for its first copies'}${isReady ? `, ${risk}` : ''}</span><br>
      <span class="dim">${shards.length} ${shards.length === 1 ? 'shard' : 'shards'}, ${moving === 0 ? 'none on the move' : `${moving} copies on the move`}</span>
      ${transfers.map(({ source, target }) => html`<span class="dim">, keys move from shard ${source} to ${target}</span>`)}
    </p>
    ${nodes.map(({ name, problem }) => (problem ? html`<p class="error">${name}: ${problem}</p>` : null))}
    ${moves.map(({ shard, phase, elapsedMs, error }) => html`<p class=${error === null ? 'dim' : 'error'}>${shard === 0 ? 'map' : `shard ${shard}`}: ${phase} for ${duration(elapsedMs)}${error === null ? '' : `: ${error}`}</p>`)}
    <div class="scroll">
      <table class="shards">
        <thead>
          <tr><th>Shard</th><th>Requests/s</th>${nodes.map(
            ({ id, name, lastName, isDraining }) =>
              html`<th title=${name ?? 'away'}>${shortName(name ?? lastName ?? id.slice(0, 6), 14)}${name === null ? ' (away)' : isDraining ? ' (draining)' : ''}</th>`,
          )}<th>Writes/s</th><th>Rows</th><th>Size</th></tr>
        </thead>
        <tbody>
          ${shards.map(({ number, copies }) => {
            const load = loads.get(number)
            return html`<tr>
              <th>${number}</th>
              ${load === undefined ? html`<td></td>` : heat(requestsOf(load), hottest, requestsOf(load) >= hotFrom)}
              ${cells(copies, load?.leader)}
              ${load === undefined ? html`<td colspan="3"></td>` : html`<td>${count(load.writesPerSecond)}</td><td>${count(load.rows)}</td><td>${size(load.bytes)}</td>`}
            </tr>`
          })}
          <tr><th title="Says which shard has a key, and where its copies are">map</th><td></td>${cells(mapCopies)}<td colspan="3"></td></tr>
          <tr><th>copies</th><td></td>${nodes.map(({ id, copies }) => html`<td>${copies + mapCopies.filter(({ node }) => node === id).length}</td>`)}<td colspan="3"></td></tr>
        </tbody>
      </table>
    </div>
    <p class="dim">A dot marks the copy that leads its shard. Loads are averages of about ten seconds.</p>
  `
}

/** @param {ShardLoadView} load */
function requestsOf({ writesPerSecond, readsPerSecond }) {
  return writesPerSecond + readsPerSecond
}

/** @param {number} requests @param {number} hottest @param {boolean} isHot */
function heat(requests, hottest, isHot) {
  return html`<td>
    <progress class=${isHot ? 'hot' : ''} .value=${requests} max=${hottest} aria-label="requests a second"></progress>
    ${count(Math.round(requests))}${isHot ? html` <b class="hot">hot</b>` : null}
  </td>`
}

/** @param {number} missing */
function health(missing) {
  if (missing === 0) return 'all copies are there'
  return missing === 1 ? '1 copy is missing' : `${missing} copies are missing`
}

/** @param {ReplicaView | undefined} copy @param {boolean} leads @param {boolean} isAway */
function cell(copy, leads, isAway) {
  if (copy === undefined) return html`<td></td>`
  const state = isAway ? 'away' : copy.isJoining ? 'joining' : copy.isLeaving ? 'leaving' : 'whole'
  const label = leads ? `${state}, leads` : state
  return html`<td><span class="copy ${state} ${leads ? 'leads' : ''}" role="img" aria-label=${label} title=${label}></span></td>`
}
