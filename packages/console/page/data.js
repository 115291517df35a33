import { count, duration, shortName, size } from './format.js'
import { html } from './html.js'
import { hasFault, keyspacesOf, silentNodes, storageOf, summaryOf } from './keyspaces.js'
import { storageSignals } from './signals.js'

/** @import { ClusterView } from '../src/cluster-view.ts' */
/** @import { NodeReport } from '../src/report.ts' */
/** @import { KeyspaceView } from '@troupe/data/internal' */

/** @typedef {NonNullable<KeyspaceView['mapCopies']>[number]} ReplicaView */
/** @typedef {NonNullable<KeyspaceView['loads']>[number]} ShardLoadView */
/** @typedef {ShardLoadView & { leader: NodeReport }} LedShard */

/** A shard is hot with so many times the requests of the average one, and at least so many a second. */
const HOT_FACTOR = 2
const HOT_REQUESTS = 10

/** @param {ClusterView} view */
export function dataPage(view) {
  const { nodes } = view
  const keyspaces = keyspacesOf(view)
  /** @type {Map<string, Map<number, LedShard>>} */
  const loads = new Map()
  const entities = new Set()
  const silent = silentNodes(view)
  for (const leader of nodes) {
    for (const { kind, name, status } of leader.parts) {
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
      ${status.engine === undefined ? [keyspace(name, status, loads.get(name) ?? new Map(), silent, hasFault(view, [name]), storageOf(view, name, status)), storageSignals(name, nodes)] : inEngine(name, status, entities.has(name), hasFault(view, [name]))}
      ${entities.has(name) ? html`<p><a href="#entities?${new URLSearchParams({ name })}">Entities of ${name}</a></p>` : null}
    </section>`,
  )
  return view.release === undefined ? sections : [...sections, release(view.release)]
}

/** @param {NonNullable<ClusterView['release']>} status */
function release({ name, canRollBack, rollbackTo = name, waitingFor }) {
  const rollback = canRollBack
    ? `A rollback to ${rollbackTo} is possible.`
    : 'No rollback to an earlier release is possible.'
  const held = waitingFor.length === 0 ? '' : ` The raise waits for ${waitingFor.join(', ')}.`
  return html`<p class="dim">The cluster has release ${name}. ${rollback}${held}</p>`
}

/** @param {string} name @param {KeyspaceView} status @param {ReadonlyMap<number, LedShard>} loads @param {ReadonlySet<string>} silent @param {boolean} isFaulty @param {string} storage */
function keyspace(name, status, loads, silent, isFaulty, storage) {
  const { copies: amount, risk } = summaryOf(status)
  const { isReady, moving, nodes: unsorted = [], shards, mapCopies = [], transfers = [], moves = [] } = status
  const nodes = unsorted.toSorted((a, b) => (a.lastName ?? a.id).localeCompare(b.lastName ?? b.id))
  /** @param {readonly ReplicaView[]} copies @param {NodeReport} [leader] */
  const cells = (copies, leader) =>
    nodes.map((holder) =>
      cell(
        copies.find(({ node }) => node === holder.id),
        leader !== undefined && holder.uid === leader.uid,
        holder.name === null || silent.has(holder.uid ?? ''),
      ),
    )
  const all = [...loads.values()].map(requestsOf)
  const hottest = Math.max(1, ...all)
  const hotFrom = Math.max(HOT_REQUESTS, (HOT_FACTOR * all.reduce((sum, requests) => sum + requests, 0)) / all.length)
  return html`
    <h2>${name}</h2>
    <p>
      <span class="state ${isFaulty ? 'unreachable' : 'up'}">${isReady ? `Replicas: ${amount}` : 'Not initialized'}, ${risk}</span><br>
      <span class="dim">${shards.length} ${shards.length === 1 ? 'shard' : 'shards'}, ${moving === 0 ? 'not rebalancing' : `rebalancing ${moving} ${moving === 1 ? 'replica' : 'replicas'}`}</span>
      ${transfers.map(({ source, target }) => html`<span class="dim">, moving keys from shard ${source} to ${target}</span>`)}
      <br><span class="dim">${storage}</span>
    </p>
    ${nodes.map(({ name, problem }) => (problem ? html`<p class="error">${name}: ${problem}</p>` : null))}
    ${moves.map(({ shard, phase, elapsedMs, error }) => html`<p class=${error === null ? 'dim' : 'error'}>${shard === 0 ? 'map' : `shard ${shard}`}: ${phase} for ${duration(elapsedMs)}${error === null ? '' : `: ${error}`}</p>`)}
    <div class="scroll">
      <table class="shards">
        <thead>
          <tr><th>Shard</th><th>Requests/s</th>${nodes.map(
            ({ id, name, lastName, isDraining }) =>
              html`<th title=${name ?? 'offline'}>${shortName(name ?? lastName ?? id.slice(0, 6), 14)}${name === null ? ' (offline)' : isDraining ? ' (draining)' : ''}</th>`,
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
          <tr><th title="The shard map: the key range and the replicas of each shard">map</th><td></td>${cells(mapCopies)}<td colspan="3"></td></tr>
          <tr><th>replicas</th><td></td>${nodes.map(({ id, copies }) => html`<td>${copies + mapCopies.filter(({ node }) => node === id).length}</td>`)}<td colspan="3"></td></tr>
        </tbody>
      </table>
    </div>
    <p class="dim">A dot marks the leader of each shard. Loads are averages over about ten seconds.</p>
  `
}

/**
 * An engine has no replicas. Nodes run the shards of an entity type, and all of them use a keyspace directly.
 *
 * @param {string} name @param {KeyspaceView} status @param {boolean} hasOwners @param {boolean} isFaulty
 */
function inEngine(name, status, hasOwners, isFaulty) {
  const { risk } = summaryOf(status)
  const { moving, nodes = [], shards } = status
  const rows = nodes
    .toSorted((a, b) => (a.lastName ?? a.id).localeCompare(b.lastName ?? b.id))
    .map(
      ({ id, name, lastName, isDraining, copies }) =>
        html`<tr><th>${shortName(lastName ?? id, 24)}${name === null ? ' (offline)' : isDraining ? ' (draining)' : ''}</th><td>${copies}</td></tr>`,
    )
  return html`
    <h2>${name}</h2>
    <p>
      <span class="state ${isFaulty ? 'unreachable' : 'up'}">${risk}</span><br>
      <span class="dim">${shards.length} ${shards.length === 1 ? 'shard' : 'shards'}${hasOwners ? `, ${moving} rebalancing` : ''}</span>
    </p>
    ${nodes.map(({ name, problem }) => (problem ? html`<p class="error">${name}: ${problem}</p>` : null))}
    ${hasOwners ? html`<div class="scroll"><table class="signals"><thead><tr><th>Node</th><th>Shards</th></tr></thead><tbody>${rows}</tbody></table></div>` : null}
  `
}

/** @param {ShardLoadView} load */
function requestsOf({ writesPerSecond, readsPerSecond }) {
  return writesPerSecond + readsPerSecond
}

/** @param {number} requests @param {number} hottest @param {boolean} isHot */
function heat(requests, hottest, isHot) {
  return html`<td>
    <progress class=${isHot ? 'hot' : ''} .value=${requests} max=${hottest} aria-label="requests per second"></progress>
    ${count(Math.round(requests))}${isHot ? html` <b class="hot">hot</b>` : null}
  </td>`
}

/** @param {ReplicaView | undefined} copy @param {boolean} leads @param {boolean} isOffline */
function cell(copy, leads, isOffline) {
  if (copy === undefined) return html`<td></td>`
  const state = isOffline ? 'offline' : copy.isJoining ? 'joining' : copy.isLeaving ? 'leaving' : 'current'
  const label = leads ? `${state}, leader` : state
  return html`<td><span class="copy ${state} ${leads ? 'leads' : ''}" role="img" aria-label=${label} title=${label}></span></td>`
}
