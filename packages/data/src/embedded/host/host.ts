import {
  type Actor,
  type ActorSystem,
  actor,
  alwaysResume,
  type Deferred,
  type Forwarded,
  InvalidOptionError,
  type Protocol,
  type Ref,
} from '@troupe/core'
import { notInitialized } from '../../rows/errors.ts'
import { replyWith } from '../../shards/replies.ts'
import { type ShardMap, withDraining } from '../../shards/shard-map.ts'
import { hostProtocolId } from '../../shards/storage.ts'
import { Quiescence } from '../../time/quiescence.ts'
import { changeMap } from '../control/control-group.ts'
import { cpuLoadOf } from '../placement/spread-need.ts'
import { compactor } from './compaction/compactor.ts'
import { HostNode } from './host-node.ts'
import { MapExchange } from './map-exchange.ts'
import type { DrainRequest, Host, HostListener, HostOptions, Inner } from './protocol.ts'
import { Startup } from './startup.ts'
import { Upkeep } from './upkeep.ts'

/** The time between two steps while the node starts or stops, or replicas move. */
const TICK_MS = 200
/** How often an active host takes a step otherwise, deletes expired rows, and measures shards. */
const POLL_MS = 1_000

/** Starts and stops the replicas of a node according to the shard map. On the leader of the control group it also changes that map. */
export function host(system: ActorSystem, options: HostOptions, listener: HostListener): Actor<Host> {
  const token: Protocol<Inner> = { id: hostProtocolId(options.name) }
  // The setup may run during a stop, when the system spawns no more actors.
  const { keyspaces } = system.extension(compactor)
  return actor(
    token,
    (ctx) => {
      const node = new HostNode(ctx, system, options, listener)
      const startup = new Startup(node)
      const maps = new MapExchange(node, startup)
      const upkeep = new Upkeep(node, startup, maps, keyspaces)
      ctx.subscribe<Host>(token, '$hosts')
      ctx.subscribe<Host>(token, '$connected', { reachable: true })
      const quiescence = new Quiescence(system, {
        start: () => (ctx.signal.aborted ? [] : [ctx.every(POLL_MS, '$poll')]),
        isBusy: () => upkeep.isBusy(),
        poll: () => ctx.self.tell('$poll'),
      })
      const ticks = ctx.timer('tick')
      const tickSoon = (): void => {
        if (!ticks.active) ticks.after(TICK_MS, '$tick')
      }
      const tick = (): void => {
        upkeep.tick()
        if (upkeep.isSettling) tickSoon()
      }
      const waking =
        <T, R>(handle: (payload: T) => R) =>
        (payload: T): R => {
          quiescence.wake()
          tickSoon()
          return handle(payload)
        }
      tickSoon()
      ctx.onStop(() => quiescence.close())
      ctx.register(token)
      if (options.predecessor === null) ctx.self.tell('$load')
      else void options.predecessor.then(() => ctx.self.tell('$load'))
      ctx.onStop(() => node.close())
      return {
        $load: () => startup.load(),
        $loaded: (map) => {
          if (startup.loaded(map)) upkeep.tick()
        },
        $notLoaded: (error) => startup.notLoaded(error),
        drain: (request) => drain(node, request),
        leave: waking<void, Deferred<boolean>>(() => upkeep.leave()),
        status: () => node.report.status(),
        health: () => node.report.health,
        leaders: () => node.replicas.leaders,
        $introduce: (known) => maps.introduce(known),
        $storage: (other) => startup.compareStorage(other),
        $map: waking((map: ShardMap) => maps.adopt(map)),
        $hosts: waking((refs: readonly Ref<Host>[]) => maps.update(refs)),
        $connected: waking((refs: readonly Ref<Host>[]) => node.peers.setConnected(refs)),
        $met: (host) => {
          if (maps.meet(host)) tickSoon()
        },
        $saved: (map) => maps.wasSaved(map),
        $notSaved: (error) => maps.notSaved(error),
        $ended: (replica) => maps.ended(replica),
        childFailed: (failed) => node.replicas.failed(failed),
        $tick: tick,
        $poll: () => {
          tick()
          upkeep.poll()
        },
        $wake: () => quiescence.wake(),
        $loads: () => node.replicas.loads,
        $usage: (request) => ({ loads: node.replicas.loads, usage: node.usage.read(request), cpu: cpuLoadOf(system) }),
        $reserve: (reservation) => node.usage.reserve(reservation),
        $digest: ({ shard, round }) => replyWith(ctx, node.replicas.digest(shard, round)),
        $changes: (request) => node.feeds.changes(request),
        $rows: (request) => node.feeds.rows(request),
        $marks: ({ shard, ageMs }) => (node.replicas.isStarting ? null : options.revisions.marks(shard, ageMs)),
        $sourceOf: (transfer) => options.revisions.sourceOf(transfer),
      }
    },
    // A restart would lose the in-memory replicas.
    { supervise: alwaysResume },
  )
}

function drain(host: HostNode, { node, isDraining }: DrainRequest): Deferred<void> | Forwarded {
  const { ctx, options, identity, editor, report } = host
  const control = editor.client
  if (control === null || identity.refusal !== null) return ctx.replyError(identity.refusal ?? notInitialized(options))
  const ids = report.status().nodes.map(({ id }) => id)
  const hasDeparted = host.map.latest?.departed?.some(([one]) => one === node) === true
  if (!ids.includes(node) && !hasDeparted)
    return ctx.replyError(new InvalidOptionError('drain', 'node', `a node id from status() (${ids.join(', ')})`, node))
  const changed = changeMap(control, (map) => withDraining(map, node, isDraining))
  return replyWith(ctx, changed)
}
