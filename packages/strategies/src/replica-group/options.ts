import { type ActorSystem, type Disk, InvalidOptionError } from '@troupe/core'
import { checkOptions, is } from '@troupe/core/internal/kernel'
import { chooseDisk } from '../durability.ts'
import { checkStrategy, isBuiltIn, Majority, type ReplicationStrategy } from '../replication/strategy.ts'
import { isZone } from '../topology.ts'
import type { Program } from './programs/program.ts'
import { VERSION_CHECKS, type VersionOptions } from './programs/versions.ts'
import type { Terms } from './view.ts'

/** Options of `replicaGroup`. */
export interface ReplicaGroupOptions {
  /** Decides how many backups must have a write. The same on all nodes that may hold a replica. Default `new Majority()`. */
  readonly strategy?: ReplicationStrategy
  /** The number of replicas, from 1 to 9. Further nodes are spares. Default 3. A system without a transport has 1. */
  readonly copies?: number
  /** Stores this node's replica, as `nodeDisk(folder)` does. Default: the disk of the node's store. */
  readonly disk?: Disk
  /** Keeps the replica in memory on purpose. A group without it or a disk is refused, except on virtual time. Default: as in the store. */
  readonly inMemory?: boolean
  /** With false, this node only sends requests. Default true. */
  readonly holdsCopies?: boolean
  /**
   * The replicas that answer this node's queries. `primary` is linearizable. With `any`, a query may miss the writes that other nodes
   * have made in the last 2 s, and a node with a replica sends no message for it. Default `primary`.
   */
  readonly reads?: 'primary' | 'any'
  /** The zone or rack of this node. The replicas are placed in different zones. Default: that of the node's store, or none. */
  readonly zone?: string | undefined
}

export interface Settings {
  readonly name: string
  readonly terms: Terms
  /** A majority of `terms.copies`. */
  readonly majority: number
  readonly disk: Disk | null
  readonly holdsCopies: boolean
  readonly reads: 'primary' | 'any'
  readonly zone: string | null
  readonly program: Program
  /** The number of backups that must have a write. A group that has shrunk below a majority needs as many as a majority would. */
  acknowledgements(backups: number): number
}

export const GROUP_NAME: RegExp = /^[\w-]{1,32}$/

/** @throws {InvalidOptionError | UnknownOptionError | NotSerializableError} */
export function settingsOf(
  system: ActorSystem,
  name: string,
  programOf: () => Program,
  options: ReplicaGroupOptions & VersionOptions<unknown>,
): Settings {
  if (typeof name !== 'string' || !GROUP_NAME.test(name))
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
    reads: is.oneOf('primary', 'any'),
    zone: isZone,
    ...VERSION_CHECKS,
  })
  const { strategy = new Majority(), holdsCopies = true, zone = null } = options
  const stated = isBuiltIn(strategy) ? strategy.options : {}
  const reads = options.reads ?? ('reads' in stated && stated.reads === 'any' ? 'any' : 'primary')
  const isAlone = system.address === ''
  const copies = isAlone ? 1 : (options.copies ?? stated.copies ?? 3)
  checkStrategy('replicaGroup', strategy)
  const program = programOf()
  const majority = (copies >> 1) + 1
  const acknowledgements = (backups: number): number =>
    copies === 1 ? 0 : strategy.acknowledgements(Math.max(backups, majority - 1))
  const acks = acknowledgements(copies - 1)
  const expected = is.integer(0, copies - 1)(acks)
  if (expected !== null)
    throw new InvalidOptionError('replicaGroup', 'strategy.acknowledgements()', `${expected}, less than copies`, acks)
  const terms = { strategy: String(strategy.name), copies, acks }
  const disk = chooseDisk(system, 'replicaGroup', name, options)
  return { name, terms, majority, disk, holdsCopies, reads, zone, acknowledgements, program }
}
