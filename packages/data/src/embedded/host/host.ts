import { type Actor, type ActorSystem, actor, alwaysResume, type Deferred, type Protocol, type Ref } from '@troupe/core'
import { replyWith } from '../../shards/replies.ts'
import type { ShardMap } from '../../shards/shard-map.ts'
import { hostProtocolId } from '../../shards/storage.ts'
import { Quiescence } from '../../time/quiescence.ts'
import { HostNode } from './host-node.ts'
import type { Host, HostListener, HostOptions, Inner } from './protocol.ts'

/** The time between two steps while the node starts or stops, or replicas move. */
const TICK_MS = 200
/** How often an active host takes a step otherwise, deletes expired rows, and measures shards. */
const POLL_MS = 1_000

/** Starts and stops the replicas of a node according to the shard map. On the leader of the control group it also changes that map. */
export function host(system: ActorSystem, options: HostOptions, listener: HostListener): Actor<Host> {
  const token: Protocol<Inner> = { id: hostProtocolId(options.name) }
  return actor(
    token,
    (ctx) => {
      const node = new HostNode(ctx, system, options, listener)
      ctx.subscribe<Host>(token, '$hosts')
      ctx.subscribe<Host>(token, '$connected', { reachable: true })
      const quiescence = new Quiescence(system, {
        start: () => (ctx.signal.aborted ? [] : [ctx.every(POLL_MS, '$poll')]),
        isBusy: () => node.isBusy(),
        poll: () => ctx.self.tell('$poll'),
      })
      const ticks = ctx.timer('tick')
      const tickSoon = (): void => {
        if (!ticks.active) ticks.after(TICK_MS, '$tick')
      }
      const tick = (): void => {
        node.tick()
        if (node.isSettling) tickSoon()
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
      ctx.self.tell('$load')
      ctx.onStop(() => node.close())
      return {
        $load: () => node.load(),
        $loaded: (map) => node.loaded(map),
        $notLoaded: (error) => node.notLoaded(error),
        drain: (request) => node.drain(request),
        leave: waking<void, Deferred<void>>(() => node.leave()),
        status: () => node.report.status(),
        health: () => node.report.health,
        leaders: () => node.replicas.leaders,
        $introduce: (known) => node.introduce(known),
        $storage: (other) => node.compareStorage(other),
        $map: waking((map: ShardMap) => node.adopt(map)),
        $hosts: waking((refs: readonly Ref<Host>[]) => node.update(refs)),
        $connected: waking((refs: readonly Ref<Host>[]) => node.peers.setConnected(refs)),
        $met: (host) => {
          if (node.meet(host)) tickSoon()
        },
        $saved: (map) => node.wasSaved(map),
        $notSaved: (error) => node.notSaved(error),
        $ended: (replica) => node.ended(replica),
        $tick: tick,
        $poll: () => {
          tick()
          node.poll()
        },
        $wake: () => quiescence.wake(),
        $loads: () => node.replicas.loads,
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
