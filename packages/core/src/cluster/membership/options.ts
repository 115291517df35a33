import { InvalidOptionError } from '../../host/errors.ts'
import { checkOptions, defined, is } from '../../host/options.ts'
import { keepMajority, type SplitBrainStrategy } from '../split-brain/split-brain.ts'
import type { MemberTable } from './member-table.ts'

/** The option `membership` of `createSystem`. */
export interface MembershipOptions {
  /** The tasks of this node, in your words. Other nodes see them. Default: none. */
  readonly roles?: readonly string[]
  /** The release of your program that runs here. Other nodes see it. Default: empty. */
  readonly appVersion?: string
  /** How often this node probes another one, in ms. Default 800. So each member is probed that often, by one of the others. */
  readonly probePeriodMs?: number
  /** How long an answer may take before others are asked to probe, in ms. Less than the period; default half of it. */
  readonly probeTimeoutMs?: number
  /** How many others are asked to probe. Default 2. */
  readonly indirectProbes?: number
  /** How long a suspected member has to answer, in probe periods. Default 1. It grows with the log of the members above eight. */
  readonly suspicionPeriods?: number
  /** How long the view must be unchanged before the split-brain strategy decides, in ms. Default 5,000. */
  readonly stableAfterMs?: number
  /** How long members that are down stay in the list, in ms. Default 60,000. */
  readonly removeAfterMs?: number
  /** How often a node compares its member list with that of another one, in ms. Default 10,000. */
  readonly syncPeriodMs?: number
  /**
   * How many nodes must be there before the first one is up. Set a majority of all nodes. Default: a majority of the listed `seeds`,
   * and 1 without a list.
   */
  readonly minMembers?: number
  /** How long a node waits for an answer of its seeds before it begins a cluster of its own, in ms. Default 5,000. */
  readonly aloneAfterMs?: number
  /**
   * How long a lookup of seeds must find the same addresses before the node with the lowest one begins a cluster, in ms.
   * Default 5,000. If neither this nor `minMembers` is set, that node also waits until no cached answer hides it from others:
   * 35 s in all with `dnsSeeds` and `srvSeeds`.
   */
  readonly foundAfterMs?: number
  /** Decides which side of a partition continues. Default {@link keepMajority}. */
  readonly splitBrain?: SplitBrainStrategy
}

/** The option `membership` with the settings of a cluster whose members are listed in a database. */
export interface TableMembershipOptions extends MembershipOptions {
  /**
   * Lists the members in a database instead of finding them by seeds and gossip. `engine.membership` sets it. Of the other options only
   * `roles`, `appVersion`, `removeAfterMs` and `idleLinkMs` apply.
   */
  readonly table?: MemberTable
  /** With a `table`: a connection between members closes after this time without a message, in ms. Default 30,000. */
  readonly idleLinkMs?: number
}

/** The key of an internal option, which `startServer` and `startNode` set: only a majority of the listed seeds creates a cluster. */
export const HAS_STATED_SEEDS: unique symbol = Symbol.for('troupe.hasStatedSeeds')

/** The options with all defaults. */
export interface MembershipSettings extends Required<Omit<TableMembershipOptions, 'foundAfterMs' | 'table'>> {
  readonly table?: MemberTable
  /**
   * Replaces a `minMembers` that is not set when this node bootstraps a cluster; null for none. Members need not agree on it, because
   * it only makes a node wait for more others. Unlike `minMembers`, it never lowers the quorum to rejoin.
   */
  readonly seedMajority: number | null
  /** If set, `seedMajority` of these addresses must lead to the nodes that bootstrap the cluster. */
  readonly foundingSeeds?: readonly string[]
  /** Null: depends on the lookup of seeds. */
  readonly foundAfterMs: number | null
  /** When the answer of a member is overdue, if its link may be slow. Default: `sinceMs + waitMs`. */
  readonly overdueMs?: (uid: string, sinceMs: number, waitMs: number) => number
  /** Whether a seed, which may belong to a cluster, has neither answered nor failed yet. */
  readonly awaitsSeeds?: () => boolean
  /** Whether the nodes with these uids are too few of `foundingSeeds`. */
  readonly lacksSeeds?: (uids: readonly string[]) => boolean
}

/** @throws {UnknownOptionError | InvalidOptionError} */
export function checkMembershipOptions(
  options: TableMembershipOptions | true,
  seedMajority: number | null = null,
  foundingSeeds?: readonly string[],
): MembershipSettings {
  const chosen = options === true ? {} : options
  checkOptions('membership', chosen, {
    roles: (value) =>
      Array.isArray(value) && value.length <= 64 && value.every((role) => is.string(role) === null)
        ? null
        : 'an array of up to 64 non-empty strings',
    appVersion: (value) => (typeof value === 'string' ? null : 'a string'),
    probePeriodMs: is.number(10),
    probeTimeoutMs: is.number(1, (chosen.probePeriodMs ?? DEFAULT_PERIOD_MS) - 1),
    indirectProbes: is.integer(0),
    suspicionPeriods: is.number(1),
    stableAfterMs: is.number(0),
    removeAfterMs: is.number(0),
    syncPeriodMs: is.number(10),
    minMembers: is.integer(1),
    aloneAfterMs: is.number(0),
    foundAfterMs: is.number(0),
    splitBrain: is.objectWith('a split-brain strategy', 'decide'),
    table: is.objectWith('the member table of an engine', 'connect'),
    idleLinkMs: is.number(1, Number.POSITIVE_INFINITY),
  })
  const { table, roles, appVersion, removeAfterMs, idleLinkMs, ...gossip } = chosen
  if (table === undefined && idleLinkMs !== undefined)
    throw new InvalidOptionError(
      'membership',
      'idleLinkMs',
      'omitted unless membership is stored in a database',
      idleLinkMs,
    )
  for (const [name, value] of table === undefined ? [] : Object.entries(defined(gossip)))
    throw new InvalidOptionError('membership', name, 'omitted when membership is stored in a database', value)
  const probePeriodMs = chosen.probePeriodMs ?? DEFAULT_PERIOD_MS
  return {
    roles: [],
    appVersion: '',
    probeTimeoutMs: Math.floor(probePeriodMs / 2),
    indirectProbes: 2,
    suspicionPeriods: 1,
    stableAfterMs: 5_000,
    removeAfterMs: 60_000,
    idleLinkMs: 30_000,
    syncPeriodMs: 10_000,
    minMembers: 1,
    aloneAfterMs: 5_000,
    foundAfterMs: null,
    splitBrain: keepMajority(),
    ...defined(chosen),
    probePeriodMs,
    seedMajority: chosen.minMembers === undefined ? seedMajority : null,
    ...(chosen.minMembers === undefined && foundingSeeds !== undefined && { foundingSeeds }),
  }
}

export function majorityOfSeeds(seeds: readonly string[]): number {
  return Math.floor(new Set(seeds).size / 2) + 1
}

/** The number of connected nodes with which this node may bootstrap a cluster. */
export function bootstrapSize({ seedMajority, minMembers }: MembershipSettings): number {
  return seedMajority ?? minMembers
}

/**
 * The settings that must be the same on all nodes, as one text that nodes compare when they connect. Otherwise two sides of a
 * partition might both continue.
 */
export function membershipRules({ splitBrain, ...settings }: MembershipSettings): string {
  if (settings.table !== undefined) return `table ${settings.table.name}, leaseMs ${settings.table.leaseMs}`
  const { stableAfterMs, removeAfterMs, probePeriodMs, probeTimeoutMs, suspicionPeriods, minMembers } = settings
  const times = { stableAfterMs, removeAfterMs, probePeriodMs, probeTimeoutMs, suspicionPeriods, minMembers }
  const told = Object.entries(times).map(([name, value]) => `${name} ${value}`)
  return [`splitBrain ${splitBrain.name} ${splitBrain.terms ?? ''}`.trim(), ...told].join(', ').slice(0, 1_024)
}

const DEFAULT_PERIOD_MS = 800
