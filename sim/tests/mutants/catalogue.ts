import { type AnyRef, actor, type Protocol, type Ref } from '@troupe/core'
import { watchServices } from '@troupe/core/cluster'
import type { Replication } from '@troupe/data'
import { Majority, PrimaryBackup } from '@troupe/strategies/replication'
import { linearizable, registerModel } from '@troupe/testkit'
import { replicationOf } from '../../../packages/data/src/keyspace/strategies.ts'
import type { InvalidationRequest } from '../../../packages/strategies/src/caching/distributed/messages.ts'
import { activePassive } from '../../scenarios/active-passive.ts'
import { asks } from '../../scenarios/asks.ts'
import { balancers } from '../../scenarios/balancers.ts'
import { delivery } from '../../scenarios/delivery.ts'
import { discovery } from '../../scenarios/discovery.ts'
import { distributedCaches } from '../../scenarios/distributed-caches.ts'
import { endings } from '../../scenarios/endings.ts'
import { PROGRAMS } from '../../scenarios/entity-programs/scenario.ts'
import { files } from '../../scenarios/files.ts'
import { hostileFrames } from '../../scenarios/hostile-frames.ts'
import { keyspaceMemory } from '../../scenarios/keyspace-memory.ts'
import { mailboxes } from '../../scenarios/mailboxes.ts'
import { membership } from '../../scenarios/membership.ts'
import { operatorMistakes } from '../../scenarios/operator-mistakes.ts'
import { overload } from '../../scenarios/overload.ts'
import { pairOrder } from '../../scenarios/pair-order.ts'
import { paxos } from '../../scenarios/paxos.ts'
import { queues } from '../../scenarios/queues.ts'
import { raftCore, raftWalks } from '../../scenarios/raft-core.ts'
import { raftCrashes } from '../../scenarios/raft-crashes.ts'
import { Rooms, receptionist } from '../../scenarios/receptionist.ts'
import { remoteAsks } from '../../scenarios/remote-asks.ts'
import { remoteWatch } from '../../scenarios/remote-watch.ts'
import { saturatedLink } from '../../scenarios/saturated-link.ts'
import { singletonHandover } from '../../scenarios/singleton-handover.ts'
import { splitBrainLease } from '../../scenarios/split-brain-lease.ts'
import { stashAndTimers } from '../../scenarios/stash-and-timers.ts'
import { strangers } from '../../scenarios/strangers.ts'
import { supervision } from '../../scenarios/supervision.ts'
import { systemMessages } from '../../scenarios/system-messages.ts'
import { workflows } from '../../scenarios/workflows.ts'
import { startDesk } from '../../shared/workloads/keyspace-desk.ts'
import { paxosRegisters } from '../../shared/workloads/paxos-registers.ts'
import { replicatedList } from '../../shared/workloads/replicated-list.ts'
import {
  earlyAcknowledgements,
  faultyStreams,
  hiddenGenerations,
  ignoredFences,
  restampedMessages,
  skippedRows,
  stayingFollowers,
} from './faulty-entities.ts'
import { groupMutants } from './faulty-groups.ts'
import {
  faultyClock,
  faultyHandlers,
  faultyLinks,
  faultyRuntime,
  faultySplitBrain,
  faultySupervision,
  faultyTimers,
  lossyLinks,
  tidyingDisk,
  unsyncedDisk,
} from './faulty-parts.ts'
import { changedJobs, droppedResults, shortLeases, shortPauses, swallowedFailures } from './faulty-queues.ts'
import { type AnyActor, type AnyProtocol, type Mutant, mutant } from './planting.ts'

/** Reports every group as complete, before its copies are. */
const hasty: Replication = Object.create(replicationOf(new Majority()), { settle: { value: async () => true } })

/** One planted bug for each family of laws. The comment above each states the law that it breaks. */
export const catalogue: readonly Mutant[] = [
  // Turns: handlers of one actor do not overlap.
  mutant('handlers-overlap', stashAndTimers, {
    actor: ({ id, setup }) => actor(id, setup, { interleave: ['put', 'open'] }) as AnyActor,
  }),
  // Mailboxes: a message dropped to make room is a dead letter.
  mutant('drops-untold', mailboxes, {
    spawnOptions: ({ mailbox, ...options }) => {
      if (mailbox === undefined) return options
      return { ...options, mailbox: { name: mailbox.name, create: () => mailbox.create(() => {}) } }
    },
  }),
  // Overload: the queue of an actor is bounded.
  mutant('mailbox-unbounded', overload, { spawnOptions: ({ mailbox: _, ...options }) => options }),
  // Asks: none outlives its deadline.
  mutant(
    'timers-late',
    asks,
    faultyRuntime((runtime) => faultyTimers(runtime, (delayMs) => delayMs + 5)),
  ),
  // Supervision: restarts are counted.
  mutant(
    'restarts-uncounted',
    supervision,
    faultySupervision((sound) => () => ({ decide: (failure) => sound.supervise().decide(failure) })),
  ),
  // Endings: clean-ups run in reverse order.
  mutant('clean-ups-first-in-first-out', endings, {
    actor: (sound) => ({
      ...sound,
      setup(context, args) {
        const waiting: Parameters<typeof context.onStop>[0][] = []
        const onStop = context.onStop.bind(context)
        context.onStop = (cleanUp) => {
          waiting.push(cleanUp)
          onStop(() => waiting.shift()?.())
        }
        return sound.setup(context, args)
      },
    }),
  }),
  // Links: each pair of actors keeps its order.
  mutant(
    'frames-overtake',
    pairOrder,
    faultyLinks((link) => {
      let sent = 0
      let held: Uint8Array | null = null
      const send = (frame: Uint8Array): boolean => {
        if (++sent % 50 === 0) {
          held = frame
          return true
        }
        const hasRoom = link.send(frame)
        const late = held
        held = null
        return late === null ? hasRoom : link.send(late)
      }
      return { send }
    }),
  ),
  // Flow control: a full link delays no heartbeat.
  mutant(
    'link-never-full',
    saturatedLink,
    faultyLinks((link) => ({
      bufferedBytes: 0,
      send: (frame) => {
        link.send(frame)
        return true
      },
    })),
  ),
  // Frames: a malformed one closes its link.
  mutant(
    'broken-link-stays-open',
    hostileFrames,
    faultyLinks((link) => ({ close: (code, reason) => code !== 'protocol' && link.close(code, reason) })),
  ),
  // Handshakes: a proof is valid for one link.
  mutant(
    'challenges-repeat',
    strangers,
    faultyRuntime(({ ids }) => {
      // The first id is the uid of the node.
      let drawn = 0
      return { ids: { next: () => (drawn++ === 0 ? ids.next() : 'x'.repeat(21)) } }
    }),
  ),
  // Remote asks: an answered one was handled once.
  mutant(
    'frames-come-twice',
    remoteAsks,
    faultyLinks(() => {
      let received = 0
      return {
        receive: (frame, hear) => {
          const copy = Uint8Array.from(frame)
          hear(frame)
          if (++received % 10 === 0) hear(copy)
        },
      }
    }),
  ),
  // System messages: they are numbered without a gap.
  mutant('frames-vanish', systemMessages, lossyLinks(50)),
  // Stalls: a node that was stalled declares no other down.
  mutant(
    'clock-hides-stalls',
    // Only pauses show this bug, and only crashes the one of `delivery` below.
    { ...remoteWatch, faults: { kinds: ['pause'], meanGapMs: 700 } },
    faultyRuntime((runtime) => {
      let lastMs = runtime.clock.now()
      let hiddenMs = 0
      return faultyClock(runtime, (nowMs) => {
        if (nowMs - lastMs > 300) hiddenMs += nowMs - lastMs
        lastMs = nowMs
        return nowMs - hiddenMs
      })
    }),
  ),
  // Receptionist: no listing contains an actor that has ended.
  mutant('listings-only-grow', receptionist, {
    system(system) {
      const findAll = system.findAll.bind(system)
      const listed = new Map<string, AnyRef>()
      // Calls `findAll` after each change of a listing.
      system.after(0, () => {
        for (const protocol of Rooms) watchServices(system, protocol, () => {})
      })
      return {
        findAll<P>(protocol: Protocol<P>) {
          for (const ref of findAll(protocol)) listed.set(`${protocol.id} ${ref.id}`, ref)
          return [...listed].flatMap(([key, ref]) => (key.startsWith(`${protocol.id} `) ? [ref as Ref<P>] : []))
        },
      }
    },
  }),
  // Membership: no healthy member is declared down.
  mutant(
    'clock-runs-fast',
    membership,
    faultyRuntime((runtime, { name }) => {
      const rate = name === 'n1' ? 1 : 4
      return {
        ...faultyClock(runtime, (nowMs) => nowMs * rate),
        ...faultyTimers(runtime, (delayMs) => delayMs / rate),
      }
    }),
  ),
  // Partitions: two sides never both continue.
  mutant(
    'lease-granted-by-silence',
    splitBrainLease,
    faultySplitBrain((strategy) => {
      const { lease: terms } = strategy
      if (terms === undefined) return strategy
      const { lease } = terms
      const acquire = (owner: string, ttlMs: number): Promise<boolean> => lease.acquire(owner, ttlMs).catch(() => true)
      const trusting = { acquire, renew: lease.renew.bind(lease), release: lease.release.bind(lease) }
      return { ...strategy, lease: { ...terms, lease: trusting } }
    }),
  ),
  // Discovery: nodes that start together begin one cluster.
  mutant('first-answer-is-kept', discovery, {
    options({ seeds }) {
      if (seeds === undefined || !('lookup' in seeds)) return {}
      let first: Promise<readonly string[]> | undefined
      return {
        seeds: {
          name: seeds.name,
          lookup: (signal) => {
            first ??= seeds.lookup(signal)
            return first
          },
        },
      }
    },
  }),
  // Singletons: no message is lost while one moves.
  mutant('frames-vanish-in-a-hand-over', singletonHandover, lossyLinks(20)),
  // Delivery: a producer continues where its log ends.
  mutant(
    'log-forgets-in-a-crash',
    { ...delivery, faults: { kinds: ['crash'], meanGapMs: 700 } },
    { disk: unsyncedDisk },
  ),
  // Balancers: a request that is not idempotent is handled once.
  mutant('front-repeats-everything', balancers, {
    actor(sound, { name }) {
      if (name !== 'front') return sound
      return actor(sound.id, (context, args: unknown): AnyProtocol => {
        const balancer = context.spawn(sound, { args })
        const passedOnAs = (message: string) => (payload: unknown) => context.forward(balancer, message, payload)
        return { once: passedOnAs('again'), again: passedOnAs('again'), $report: passedOnAs('$report') }
      })
    },
  }),
  // Caches: no read is older than an acknowledged change.
  mutant(
    'second-delete-ignored',
    distributedCaches,
    faultyHandlers((handlers) => {
      const deleted = new Set<unknown>()
      const invalidate = handlers.$invalidate?.bind(handlers)
      if (invalidate === undefined) return {}
      return {
        $invalidate(payload) {
          const request = payload as InvalidationRequest
          const keys = request.invalidation.keys?.filter((key) => !deleted.has(key)) ?? []
          for (const key of keys) deleted.add(key)
          return invalidate({ ...request, invalidation: { ...request.invalidation, keys } })
        },
      }
    }),
  ),
  // Failover: one candidate at a time is active.
  mutant(
    'lease-granted-to-everyone',
    activePassive,
    faultyHandlers((handlers) => {
      const acquire = handlers.acquire?.bind(handlers)
      const release = handlers.release?.bind(handlers)
      if (acquire === undefined || release === undefined) return {}
      let last: unknown
      return {
        acquire: (request) => {
          if (last !== undefined) release(last)
          last = acquire(request)
          return last
        },
      }
    }),
  ),
  // Replication: an acknowledged write has a second copy.
  {
    name: 'backups-not-waited-for',
    scenario: 'primary-backup',
    planted: replicatedList('primary-backup', {
      strategy: { name: 'hasty', guarantee: new PrimaryBackup().guarantee, acknowledgements: () => 0 },
    }),
  },
  // Keyspace: a copy is removed only when the others are complete.
  {
    name: 'copies-go-too-early',
    scenario: keyspaceMemory.name,
    planted: { ...keyspaceMemory, start: (node) => startDesk(node, null, hasty) },
  },
  // Entities: an answer leaves only after the save of its turn.
  mutant('reply-before-the-save', PROGRAMS, earlyAcknowledgements),
  // Entities: only the latest owner of a shard can save.
  mutant('old-fence', PROGRAMS, ignoredFences),
  // Entities: a message of `ctx.tell` takes effect once.
  mutant('outbox-delivers-twice', PROGRAMS, restampedMessages),
  // Entities: rows are saved with their turn.
  mutant('rows-are-not-saved', PROGRAMS, skippedRows('r')),
  // Entities: a listing by an index reflects all answered turns.
  mutant('indexes-are-not-saved', PROGRAMS, skippedRows('i')),
  mutant('sorted-indexes-are-not-saved', PROGRAMS, skippedRows('o')),
  // Entities: a stream yields each row.
  mutant(
    'stream-skips-rows',
    PROGRAMS,
    faultyStreams((poll) => poll.with(4, Number(poll[4]) + 1)),
  ),
  // Entities: `forget` ends a stream.
  mutant('stream-outlives-forget', PROGRAMS, hiddenGenerations),
  // Entities: `ctx.followers` has the open subscriptions.
  mutant('followers-stay', PROGRAMS, stayingFollowers),
  // Workflows: the result of a step is saved before the next step starts.
  mutant('step-before-the-save', workflows, earlyAcknowledgements),
  // Queues: a job runs until it is completed or is a dead letter (Q1).
  mutant('failed-job-is-dropped', queues, swallowedFailures),
  // Queues: a duplicate id adds nothing (Q2).
  mutant(
    'job-ids-are-ignored',
    queues,
    changedJobs(({ id, isNamed }, request) => (isNamed ? { id: `${id} ${request}` } : {})),
  ),
  // Queues: a job has one worker at a time (Q3).
  mutant('lease-ends-early', queues, shortLeases),
  // Queues: the jobs of a group run in order (Q4).
  mutant(
    'job-groups-are-ignored',
    queues,
    changedJobs(() => ({ group: null })),
  ),
  // Queues: no job starts during a pause (Q5).
  mutant('pause-ends-early', queues, shortPauses),
  // Queues: a result is that of the completing attempt (Q9).
  mutant('job-result-is-dropped', queues, droppedResults),
  // Store: a folder with missing files does not become an empty one.
  mutant('incomplete-folder-is-emptied', operatorMistakes, { disk: tidyingDisk }),
  // Store: a wrong clock expires nothing early.
  mutant(
    'clocks-are-not-compared',
    operatorMistakes,
    faultyHandlers(({ $clocks }, ctx) => ($clocks === undefined ? {} : { $clocks: () => $clocks([ctx.self]) })),
  ),
  // Files: a write is acknowledged when three nodes have its blocks.
  mutant(
    'block-is-not-stored',
    files,
    faultyHandlers(({ put, inventory }, ctx) =>
      inventory === undefined ? {} : { put: (block) => ctx.random.below(3) === 0 || put!(block) },
    ),
  ),
  // Files: the collector deletes only unused blocks.
  mutant(
    'needed-blocks-are-collected',
    files,
    faultyHandlers(({ free, inventory }) => {
      if (inventory === undefined) return {}
      const withAllBlocks = (request: object): object => ({ ...request, ids: inventory({ part: 0, of: 1 }) })
      return { free: (requests) => free!((requests as readonly object[]).map(withAllBlocks)) }
    }),
  ),
  // Files: the status names each lost file.
  mutant(
    'audit-sees-no-loss',
    files,
    faultyHandlers(({ has, inventory }) =>
      inventory === undefined ? {} : { has: (ids) => (has!(ids) as Uint8Array).fill(1) },
    ),
  ),
  // Paxos: an acceptor remembers its promises after a crash.
  {
    name: 'acceptors-forget',
    scenario: paxos.name,
    planted: paxosRegisters(paxos.name, paxos.faults || {}, () => null, [linearizable(registerModel())]),
  },
  // Raft core: each term has at most one leader.
  { name: 'votes-before-they-are-written', scenario: raftCore.name, planted: raftWalks({ promisesEarly: true }) },
  // Raft groups: acknowledged writes survive crashes.
  mutant('disk-does-not-sync', raftCrashes, { disk: unsyncedDisk }),
  ...groupMutants,
]
