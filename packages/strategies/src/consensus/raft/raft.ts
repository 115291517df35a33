import {
  type Actor,
  actor,
  DiskFullError,
  InvalidOptionError,
  oneForOne,
  type Protocol,
  type Ref,
  TroupeError,
} from '@troupe/core'
import { defined, is, NewerFormatError, requireOptions, urgent } from '@troupe/core/internal/kernel'
import { DataCodec } from '@troupe/core/internal/network'
import { needingStorage } from '../../durability.ts'
import type { Guarantee } from '../../replication/guarantee.ts'
import type { StateMachine } from '../../replication/state-machine.ts'
import type { AcknowledgementRule } from './acknowledgements.ts'
import { replayArchive } from './archived-entries.ts'
import { reopen } from './checkpoints.ts'
import { TornWait } from './core/doubt.ts'
import { type Links, RaftCore, type RaftCoreOptions } from './core/raft-core.ts'
import type { EntryId } from './core/raft-log.ts'
import { beginning } from './core/ready.ts'
import { EventReporter, type RaftEvent } from './events.ts'
import type { AnyGroup, Inner, LeaderListener, Loaded, RaftGroup } from './group.ts'
import type { MachineFiles } from './machine-files.ts'
import type { MemberParts } from './member.ts'
import { memberHandlers } from './member-handlers.ts'
import { RecentReads } from './recent-reads.ts'
import { type Outcome, SessionMachine } from './sessions.ts'
import { measured, type Pause, piecesOf, readState } from './state-pieces.ts'
import { memoryRaftStorage } from './storage/memory.ts'
import type { RaftStorage } from './storage.ts'
import { type ArbiterOptions, isArbiter } from './views.ts'

/**
 * The state that a group replicates. `O` is an operation, `R` its result, `Q` a question, `A` its answer; all are plain data.
 *
 * If the state cannot be encoded, for example because it has over a million objects, the member logs an error. The Raft log then
 * grows until a snapshot succeeds.
 */
export interface RaftMachine<O, R, Q, A> extends StateMachine<O, R> {
  /** Answers from the present state, without changing it. */
  query(question: Q): A
  /**
   * Returns the state row by row. With it and `restoreRows`, snapshots of a large state hold up no other work, and `snapshot` and
   * `restore` are used only for snapshots of earlier versions. Later operations must not change the rows: return an immutable
   * view, like `clone()` of a tree of the package `sorted-btree`. A row is any value that CBOR can encode.
   */
  rows?(): Iterable<unknown>
  /** Puts these rows into this machine, which is new. Resolves when all are in. */
  restoreRows?(rows: AsyncIterable<unknown>): Promise<void>
  /**
   * The approximate size of a snapshot. With it, deleted data frees its room in the storage within seconds, without further writes.
   *
   * The member takes a snapshot when the state has shrunk by half, or when the member has been idle for 4 s and the log is larger
   * than the state. It also takes a snapshot if replaying the log would slow down a restart.
   */
  sizeBytes?(): number
  /**
   * A 32-bit integer that depends on the result of the operation that was just applied, and on the state. With it, the members compare
   * their results, and one that differs from a majority stops. All members must compute it alike, also during an update.
   */
  checksum?(result: R): number
  /** For a state that can fail, as one in files. After a call of `restart`, the member builds a new machine from its storage. */
  onFailure?(restart: (error: Error) => void): void
  /** For a state that is larger than the memory. It needs `rows` and `sizeBytes`. */
  readonly files?: MachineFiles | undefined
}

export interface RaftOptions {
  /** Names this member for good, across restarts and moves. Never reuse it, not even after this member was removed. */
  readonly id: string
  /**
   * The first voters of the group, this one included; the same list for each of them. Used when the storage is empty. Default:
   * none, for a member that joins later: it waits until a `change` adds it.
   */
  readonly members?: readonly string[]
  /**
   * Whether this `id` was never used before, not even by a run without a disk. Then the first voters elect a leader as soon as most
   * of them know one another. Otherwise they wait for an election time: there may be a leader. Default false.
   */
  readonly isNewId?: boolean
  /** With `isNewId`: the one of `members` that starts the first election. The same on all. Default: the first in sorted order. */
  readonly firstLeader?: string
  /** `diskRaftStorage(nodeDisk(folder), name)`. Without it or `inMemory`, `spawn` throws, except on virtual time. */
  readonly storage?: RaftStorage
  /** Keeps the log and the state in memory on purpose. They are lost with the process. Default false. */
  readonly inMemory?: boolean
  /**
   * How long a member waits for its leader, in ms: drawn from this range each time. If the leader's connections close, the
   * election starts 0.2 s earlier, because two heartbeats count as `least`. There is no early election if the group has an
   * `arbiter` or the leader holds a lease. Elections allow extra time for votes from slow disks, and for a measured round trip
   * above 50 ms. Default 300 to 600.
   */
  readonly electionMs?: readonly [least: number, most: number]
  /** Default 50 ms. */
  readonly heartbeatMs?: number
  /**
   * After so long without a request, the group sends no more heartbeats. Its members notice a lost leader as fast as before, by the
   * connections of their nodes, which all groups share. In ms, Infinity for never. Default 1,000.
   */
  readonly restAfterMs?: number
  /**
   * `index`: a majority confirms that the leader still leads, once for all reads that wait. `lease`: heartbeats confirm it in
   * advance. That is faster, but reads may be stale if the clocks of two members differ by more than a tenth in speed.
   * Default `index`.
   */
  readonly reads?: 'index' | 'lease'
  /**
   * Number of entries after which a snapshot is stored and the log compacted. A large state is stored less often, so that snapshots
   * do not cost more than the writes between them. Large entries are compacted sooner: when they have 32 MiB, or the size of the
   * state. Default 10,000.
   *
   * If the state exceeds 4 MiB, the snapshot is postponed until the log reaches 25 to 50 % of the size of the state. Members take
   * their snapshots at different times. Compaction keeps recent entries, up to half of the size that triggers an early compaction,
   * so that lagging members can catch up.
   */
  readonly snapshotEvery?: number
  /**
   * The size of the largest operation. Later operations wait behind one that is being sent, so raise it only for a group of one
   * member, and see `inParts` of `raftClient` otherwise. Default 4 MiB.
   */
  readonly maxOperationBytes?: number
  /** Called on this node for each event, for logs, metrics and alerts. */
  readonly onEvent?: (event: RaftEvent) => void
  /**
   * Decides who leads and who votes, so that the group works without a majority of its members. The same for all of them. Default:
   * none; the members elect their leader.
   *
   * A group with an arbiter never quiesces, whatever `restAfterMs` is.
   */
  readonly arbiter?: ArbiterOptions
}

/** Ten times as long as a process usually pauses, so that a pause begins no election. The shortest wait holds six heartbeats. */
const DEFAULTS = {
  members: [],
  isNewId: false,
  electionMs: [300, 600],
  heartbeatMs: 50,
  restAfterMs: 1_000,
  reads: 'index',
  snapshotEvery: 10_000,
  maxOperationBytes: 4 * 1024 * 1024,
} as const

const MIB = 1024 * 1024

/** Settings of the core that a group of usual size has no reason to change. */
const LIMITS = {
  preVote: true,
  checkQuorum: true,
  stepsDownWhenRemoved: true,
  commitDelayMs: 5,
  maxAppendBytes: MIB,
  maxInflightMessages: 256,
  maxInflightBytes: 16 * MIB,
  maxUncommittedBytes: 64 * MIB,
  // Takes some milliseconds. The member looks at the clock after each such part of a long log.
  maxApplyingBytes: 16 * 1024,
  pipelinesWrites: true,
  syncsChanges: true,
  probesOnce: true,
} as const

/**
 * A member of a Raft group. The group agrees on one order of operations, and each member applies them to its state machine. A
 * group of three works without one of its members, a group of five without two.
 *
 * The members find each other by the protocol of the group, under which they register. Start each on a node of its own.
 *
 * A group of four tolerates no more failures than a group of three. A leader steps down if a write to its disk takes more than 1 s
 * and four times as long as on the other members. If all disks are slow, the leader does not change.
 *
 * @param machine makes a new, empty state machine. Equal operations in equal order must give equal states
 * @throws {InvalidOptionError | UnknownOptionError}
 * @see Ongaro & Ousterhout 2014, "In Search of an Understandable Consensus Algorithm"
 */
export function raft<O, R, Q, A>(
  group: Protocol<RaftGroup<O, R, Q, A>>,
  machine: () => RaftMachine<O, R, Q, A>,
  options: RaftOptions,
): Actor<RaftGroup<O, R, Q, A>>
export function raft(
  group: Protocol<AnyGroup>,
  machine: () => RaftMachine<unknown, unknown, unknown, unknown>,
  options: RaftOptions,
): Actor<AnyGroup> {
  return raftMember(group, machine, options, null)
}

/** A part of this package that runs a member on its own node. */
export interface MemberHost extends Required<Pick<RaftCoreOptions, 'mayLeadAlone' | 'mayBeOldCopy' | 'applyLimit'>> {
  readonly rule: AcknowledgementRule
  /** The size of the largest message. An effect has not passed one, unlike the operation of a client. */
  readonly messageBytes: number
  /** Whether the host answers queries from the member's state. */
  readonly hasLocalReader: boolean
  /** Completes an operation before the leader puts it into the log. If it throws, the operation is rejected. */
  prepare(operation: unknown): unknown
  /** Whether all members can apply effects, so that the machine's runner may be activated. */
  mayActivate(): boolean
  /** Whether the group takes writes, so that the runner may make its own. */
  isOpen(): boolean
  /** Called after each entry. @param outcome null unless the machine has applied it @param stateBytes the size of the last snapshot */
  applied(entry: EntryId, outcome: Outcome | null, stateBytes: number): void
  /** Called at least once a second while the log has no room. A running member then still answers reads. */
  readonly diskFull: (error: DiskFullError) => void
  /** Called at each start of the member. */
  loaded(member: RunningMember): void
}

/** The state of a member, which its host may read but not change. It is valid until `signal` is aborted. */
export interface RunningMember extends Pick<MemberParts, 'core' | 'machine' | 'recent'> {
  readonly signal: AbortSignal
  /** Lets it ask `applyLimit` again. */
  readonly wake: () => void
}

/** {@link raft}, with a host. */
export function raftMember(
  group: Protocol<AnyGroup>,
  machine: () => RaftMachine<unknown, unknown, unknown, unknown>,
  options: RaftOptions,
  host: MemberHost | null,
): Actor<AnyGroup> {
  requireOptions(
    'raft',
    options,
    { id: is.string },
    {
      members: isFounders(options?.id),
      isNewId: is.boolean,
      firstLeader: is.string,
      storage: is.object,
      inMemory: is.boolean,
      electionMs: isRange,
      heartbeatMs: is.number(1),
      restAfterMs: is.number(0, Infinity),
      reads: is.oneOf('index', 'lease'),
      snapshotEvery: is.integer(1),
      maxOperationBytes: is.integer(1),
      onEvent: is.function,
      arbiter: isArbiter,
    },
  )
  const { arbiter = null, ...settings } = { ...DEFAULTS, ...defined(options) }
  if (settings.heartbeatMs >= settings.electionMs[0])
    throw new InvalidOptionError('raft', 'heartbeatMs', 'less than the lower bound of electionMs', settings.heartbeatMs)
  if (host !== null) settings.maxOperationBytes = Math.min(settings.maxOperationBytes, host.messageBytes / 4)
  const storage = options.storage ?? memoryRaftStorage()
  const ofHost = host && {
    maxAppendBytes: Math.min(LIMITS.maxAppendBytes, host.messageBytes / 4),
    commitsAlone: host.rule.commitsAlone,
    mayLeadAlone: host.mayLeadAlone,
    mayBeOldCopy: host.mayBeOldCopy,
    applyLimit: host.applyLimit,
  }
  const clients = new Map<string, Ref<LeaderListener>>()
  const tornWait = new TornWait()
  const token: Protocol<Inner> = { id: group.id }
  const member = actor(
    token,
    (ctx) => {
      const partsOf = ({ stored, machine, stateBytes }: Loaded, links: Links): MemberParts => {
        const random = (bound: number): number => ctx.random.below(bound)
        // A leader with an arbiter needs no majority, and checks the members by their heartbeats.
        const kind = arbiter?.acks === 0 ? 'lossy' : 'safe'
        const rules = arbiter === null ? {} : ({ checkQuorum: false, restAfterMs: Infinity, arbiter: kind } as const)
        const core = new RaftCore(
          { ...LIMITS, ...settings, random, links, tornWait, ...ofHost, ...rules },
          stored,
          ctx.clock.now(),
        )
        const recent = host && new RecentReads(ctx, core, machine, host.hasLocalReader)
        host?.loaded({ core, machine, recent, signal: ctx.signal, wake: () => ctx.self.tell('$turn') })
        const { onEvent, electionMs } = settings
        const reporter = onEvent === undefined ? null : new EventReporter(core, 2 * electionMs[1], onEvent, ctx.log)
        return { ...settings, arbiter, host, recent, reporter, core, storage, machine, stateBytes, clients }
      }
      const loading = load(storage, settings.members, machine, ctx.self.id, () => ctx.sleep(0))
      loading.catch((error) => {
        if (error instanceof DiskFullError) host?.diskFull(error)
      })
      ctx.pipe(loading, '$loaded')
      ctx.register(token)
      ctx.subscribe(token, '$members')
      return memberHandlers(ctx, settings.id, storage, partsOf)
    },
    { stashCapacity: 10_000, supervise: unlessStorageIsWrong },
  )
  return needingStorage(urgent(member), 'raft', options, 'diskRaftStorage(nodeDisk(folder), name)')
}

/**
 * A member that fails restarts from its storage, as soon as that can be read. One whose storage is damaged, or lacks entries that it
 * has acknowledged, stops: it could make the group lose data. So does one whose storage only a newer version can read.
 */
const unlessStorageIsWrong = /* @__PURE__ */ oneForOne({
  maxRestarts: Number.POSITIVE_INFINITY,
  backoff: { maxMs: 1_000 },
  decide: (error) =>
    error instanceof NewerFormatError ||
    error instanceof InvalidOptionError ||
    (error instanceof TroupeError && error.code.startsWith('RAFT_'))
      ? 'stop'
      : 'restart',
})

/**
 * Loads the state of a member, or stores that of a new machine on its first start.
 *
 * @param name for the storage if it is empty. No other storage ever had it
 */
async function load(
  storage: RaftStorage,
  members: readonly string[],
  make: () => RaftMachine<unknown, unknown, unknown, unknown>,
  name: string,
  pause: Pause,
): Promise<Loaded> {
  const codec = new DataCodec()
  let stateBytes = 0
  const add = (bytes: number): void => {
    stateBytes += bytes
  }
  const stored = await storage.load()
  if (stored !== null) {
    const { archive } = storage
    const machine = new SessionMachine(make)
    const reopened = machine.files === undefined ? null : await reopen(machine, stored, codec)
    if (reopened !== null) return { stored: reopened, machine, stateBytes: archive?.stateBytes ?? 0, isNew: false }
    const saved = await storage.readSnapshot()
    if (saved !== null) {
      const install = await readState(machine, codec, measured(saved.state, add), pause)
      install()
      const range = { after: saved.snapshot.index, to: stored.snapshot.index }
      if (archive !== undefined && range.after < range.to) await replayArchive(machine, archive, range, codec, pause)
      return { stored, machine, stateBytes, isNew: false }
    }
  }
  const { snapshot, ...rest } = beginning(members)
  const first = { ...rest, snapshot: { ...snapshot, storage: name } }
  const machine = new SessionMachine(make, first.snapshot.configuration.voters)
  await storage.writeSnapshot(first.snapshot, measured(piecesOf(machine, codec, pause), add))
  return { stored: first, machine, stateBytes, isNew: true }
}

/** A voter that is named twice would count twice in each majority. */
function isFounders(id: string): (value: unknown) => string | null {
  return (value) => {
    const isList = Array.isArray(value) && value.every((one) => is.string(one) === null)
    const isSet = isList && new Set(value).size === value.length
    return isSet && (value.length === 0 || value.includes(id))
      ? null
      : `empty, or a list of unique names that includes "${id}"`
  }
}

function isRange(value: unknown): string | null {
  const isOne = Array.isArray(value) && value.length === 2 && value.every(Number.isSafeInteger) && value[0] >= 1
  return isOne && value[1] > value[0] ? null : 'two integers in ms, in ascending order'
}

/** The guarantees of a Raft group. */
export const raftGuarantee: Guarantee = {
  acknowledged: 'A majority of the voters has it in its storage, at one place of one order, and it is applied there.',
  reads: 'A query reflects every operation that was acknowledged before the query started.',
  losesWhen:
    'A majority of the voters loses its storage, or a voter rejoins under its old id after losing its storage.',
}
