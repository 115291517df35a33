import { checkOptions, DataCodec, type Disk, InvalidOptionError, is } from '@troupe/core'
import type { RaftMachine } from '../consensus/raft/raft.ts'
import { checkStrategy, Majority, type ReplicationStrategy } from '../replication/strategy.ts'
import type { Terms } from './view.ts'

/** Options of `replicaGroup`. */
export interface ReplicaGroupOptions {
  /** Decides how many backups must have a write. The same on all nodes that may hold a replica. Default `new Majority()`. */
  readonly strategy?: ReplicationStrategy
  /** The number of replicas, from 1 to 9. Further nodes are spares. Default 3. A system without a transport has 1. */
  readonly copies?: number
  /** Stores this node's replica, as `nodeDisk(folder)` does. Default: the replica is in memory. */
  readonly disk?: Disk
  /** Keeps the replica in memory on purpose, so that a node in production does not warn of it. Default false. */
  readonly inMemory?: boolean
  /** With false, this node only sends requests. Default true. */
  readonly holdsCopies?: boolean
}

/** The state machine of a group. Without `query`, the group takes only writes. */
export type GroupMachine<O, R, Q, A> = Pick<RaftMachine<O, R, Q, A>, 'apply' | 'snapshot' | 'restore'> &
  Partial<Pick<RaftMachine<O, R, Q, A>, 'query' | 'rows' | 'restoreRows' | 'sizeBytes' | 'checksum'>>

export type AnyMachine = GroupMachine<unknown, unknown, unknown, unknown>

export interface Settings {
  readonly name: string
  readonly terms: Terms
  /** A majority of `terms.copies`. */
  readonly majority: number
  readonly disk: Disk | null
  readonly holdsCopies: boolean
  machine(): RaftMachine<unknown, unknown, unknown, unknown>
  /** The number of backups that must have a write. A group that has shrunk below a majority needs as many as a majority would. */
  acknowledgements(backups: number): number
}

const codec = /* @__PURE__ */ new DataCodec()

/** @param isAlone whether the node has no transport @throws {InvalidOptionError | UnknownOptionError | NotSerializableError} */
export function settingsOf(
  name: string,
  machine: () => AnyMachine,
  options: ReplicaGroupOptions,
  isAlone: boolean,
): Settings {
  if (typeof name !== 'string' || !/^[\w-]{1,32}$/.test(name))
    throw new InvalidOptionError('replicaGroup', 'name', '1 to 32 characters of A-Z, a-z, 0-9, _ and -', name)
  if ('guarantee' in Object(options))
    throw new InvalidOptionError(
      'replicaGroup',
      'options',
      'an object such as { strategy: new PrimaryBackup() }',
      options,
    )
  checkOptions('replicaGroup', options, {
    strategy: is.anything,
    copies: is.integer(1, 9),
    disk: is.objectWith('a disk, such as nodeDisk(folder)', 'open', 'list'),
    inMemory: is.boolean,
    holdsCopies: is.boolean,
  })
  const { strategy = new Majority(), disk = null, holdsCopies = true } = options
  if (options.inMemory === true && disk !== null)
    throw new InvalidOptionError('replicaGroup', 'inMemory', 'omitted when "disk" is set', true)
  const copies = isAlone ? 1 : (options.copies ?? 3)
  checkStrategy('replicaGroup', strategy)
  checkMachine(machine)
  const majority = (copies >> 1) + 1
  const acknowledgements = (backups: number): number =>
    copies === 1 ? 0 : strategy.acknowledgements(Math.max(backups, majority - 1))
  const acks = acknowledgements(copies - 1)
  const expected = is.integer(0, copies - 1)(acks)
  if (expected !== null)
    throw new InvalidOptionError('replicaGroup', 'strategy.acknowledgements()', `${expected}, less than copies`, acks)
  const terms = { strategy: String(strategy.name), copies, acks }
  return { name, terms, majority, disk, holdsCopies, acknowledgements, machine: () => toRaftMachine(machine()) }
}

function checkMachine(make: () => AnyMachine): void {
  const machine = typeof make === 'function' ? make() : null
  const shape = 'a function that returns a new { apply, query, snapshot, restore }'
  const methods = ['apply', 'snapshot', 'restore'] as const
  if (machine === null || is.objectWith(shape, ...methods)(machine) !== null)
    throw new InvalidOptionError('replicaGroup', 'machine', shape, make)
  const asyncMethod = methods.find((method) => machine[method].constructor.name === 'AsyncFunction')
  if (asyncMethod !== undefined)
    throw new InvalidOptionError('replicaGroup', asyncMethod, 'synchronous, without I/O', machine[asyncMethod])
  // No replica could start with a snapshot that is not plain data.
  if (machine.rows === undefined) codec.encode(machine.snapshot())
}

/** Adds the methods that Raft requires, and a user may omit. */
function toRaftMachine(machine: AnyMachine): RaftMachine<unknown, unknown, unknown, unknown> {
  const { rows, restoreRows, sizeBytes } = machine
  return {
    apply: (operation) => copyOf(machine.apply(operation)),
    query: (query) => {
      if (machine.query !== undefined) return copyOf(machine.query(query))
      throw new InvalidOptionError('replicaGroup', 'query', 'a method of the state machine', undefined)
    },
    snapshot: () => machine.snapshot(),
    restore: (snapshot) => machine.restore(snapshot),
    // An operation that throws has the checksum 0. So even a constant finds the replica on which `apply` alone throws.
    checksum: (result) => machine.checksum?.(result) ?? 1,
    ...(rows && { rows: rows.bind(machine) }),
    ...(restoreRows && { restoreRows: restoreRows.bind(machine) }),
    ...(sizeBytes && { sizeBytes: sizeBytes.bind(machine) }),
  }
}

/**
 * A result may be a part of the state. Without a copy, later writes would change it while it waits for backups, and a local caller
 * could change the state.
 */
function copyOf(result: unknown): unknown {
  return typeof result === 'object' && result !== null ? codec.decode(codec.encode(result).slice()) : result
}
