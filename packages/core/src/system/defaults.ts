/**
 * Every default that has changed, by release. To change another one, add its field here with both values, read it where its option
 * is read, and add its row to docs/defaults.md. Nodes with both values must work in one cluster. A published set never changes.
 */
import { alwaysRestart, resumeAfterRequest, resumeAfterWork } from '../supervision/strategies.ts'
import type { Supervision } from '../supervision/supervision.ts'

/** The releases that have changed defaults: the values of the option `defaults`. */
export type DefaultsRelease = '0.3' | '0.4' | '0.5'

export interface Defaults {
  /** The value of the option `defaults`. */
  readonly release: DefaultsRelease | undefined
  readonly supervise: Supervision | undefined
  /** For the actors that the library hosts for a user, such as the service of a `node`. It never stops one. */
  readonly superviseHosted: Supervision
  /** Whether a throw after `ctx.reply()` fails that reply if the actor resumes. */
  readonly throwFailsReply: boolean
  /** The same for a failed pipe or task of that handler, and for a throw in the handler of the pipe's result. */
  readonly workFailsReply: boolean
  /** Whether the stop timeout applies to each handler that calls `ctx.stop()` before its first await. */
  readonly limitsOwnStop: boolean
  /** Whether `ctx.ask` after an await inherits the pending handler's deadline, although an interleaved handler may be the caller. */
  readonly sharesDeadline: boolean
  /** Whether a balancer, pool or group refuses `observe`, instead of logging a warning. */
  readonly refusesObservers: boolean
  /** Whether a member without a store rejoins when it is marked as down, instead of stopping. */
  readonly plainMembersRejoin: boolean
  /** Whether a node without membership also rejoins if its other peers lose their refs by that. */
  readonly rejoinsDespitePeers: boolean
  readonly clientErrors: 'replied' | undefined
  readonly blockOnErrors: boolean
  /** `resume`: a blocked run frees its slot, and repeats its failing step by itself. */
  readonly blockedRuns: 'wait' | 'resume'
  /** Whether the wait of a run for a slot counts against its deadline. */
  readonly deadlineIncludesLine: boolean
  /** Whether a cancel, and the ids of signals, also apply to the run that replaces their run. */
  readonly guardsReplacements: boolean
  /** Whether `purge` deletes a job that waits to replace an active one. */
  readonly purgesReplacements: boolean
  /** For an option of `ctx.child` that has no effect. */
  readonly unusedChildOptions: 'logged' | 'refused'
  readonly minMembers: 'one' | 'majority-of-seeds'
  /** Whether only the nodes in `SEEDS` count for the majority with which `startNode` and `startServer` create a cluster. */
  readonly countsOnlySeeds: boolean
  /** For a type that has no disk, no engine and no `inMemory`. */
  readonly memoryInProduction: 'allowed' | 'refused'
  /** Whether every drill stops this node with a signal, restarts it in a realistic time, and fails for a fault that remains. */
  readonly strictDrills: boolean
  /** Whether a cache keeps to the age limits of its values although its loads stay late. */
  readonly strictCacheAge: boolean
  /** Whether a query to a group's state machine also waits for the writes that its node has asked before it. */
  readonly ordersQueries: boolean
  /** Whether a member without stated seeds assumes that it may be the seed of a running cluster. */
  readonly mayBeSeed: boolean
  /** Whether stopping nodes leave their votes to a minority of three or more replicas. The others then cannot start without it. */
  readonly yieldsToMinority: boolean
}

export const ORIGINAL: Defaults = {
  release: undefined,
  supervise: undefined,
  superviseHosted: alwaysRestart,
  throwFailsReply: false,
  workFailsReply: false,
  limitsOwnStop: false,
  sharesDeadline: true,
  refusesObservers: false,
  plainMembersRejoin: false,
  rejoinsDespitePeers: false,
  clientErrors: undefined,
  blockOnErrors: false,
  blockedRuns: 'wait',
  deadlineIncludesLine: true,
  guardsReplacements: false,
  purgesReplacements: false,
  unusedChildOptions: 'logged',
  minMembers: 'one',
  countsOnlySeeds: false,
  memoryInProduction: 'allowed',
  strictDrills: false,
  strictCacheAge: false,
  ordersQueries: false,
  mayBeSeed: false,
  yieldsToMinority: false,
}

const OF_0_3: Defaults = {
  release: '0.3',
  supervise: alwaysRestart,
  superviseHosted: alwaysRestart,
  throwFailsReply: false,
  workFailsReply: false,
  limitsOwnStop: false,
  sharesDeadline: true,
  refusesObservers: false,
  plainMembersRejoin: false,
  rejoinsDespitePeers: false,
  clientErrors: 'replied',
  blockOnErrors: true,
  blockedRuns: 'resume',
  deadlineIncludesLine: false,
  guardsReplacements: true,
  purgesReplacements: true,
  unusedChildOptions: 'refused',
  minMembers: 'majority-of-seeds',
  countsOnlySeeds: false,
  memoryInProduction: 'refused',
  strictDrills: false,
  strictCacheAge: false,
  ordersQueries: false,
  mayBeSeed: false,
  yieldsToMinority: false,
}

// A bundler could not leave a spread out of a page.
const OF_0_4: Defaults = /* @__PURE__ */ Object.assign({}, OF_0_3, {
  release: '0.4',
  supervise: resumeAfterRequest,
  superviseHosted: resumeAfterRequest,
  throwFailsReply: true,
  sharesDeadline: false,
  plainMembersRejoin: true,
  rejoinsDespitePeers: true,
  countsOnlySeeds: true,
} as const)

const OF_0_5: Defaults = /* @__PURE__ */ Object.assign({}, OF_0_4, {
  release: '0.5',
  supervise: resumeAfterWork,
  superviseHosted: resumeAfterWork,
  workFailsReply: true,
  limitsOwnStop: true,
  refusesObservers: true,
  strictDrills: true,
  strictCacheAge: true,
  ordersQueries: true,
  mayBeSeed: true,
  yieldsToMinority: true,
} as const)

const BY_RELEASE: Readonly<Record<DefaultsRelease, Defaults>> = { '0.3': OF_0_3, '0.4': OF_0_4, '0.5': OF_0_5 }

/** All values of the option `defaults`, the oldest first. */
export function defaultsReleases(): DefaultsRelease[] {
  return Object.keys(BY_RELEASE) as DefaultsRelease[]
}

export function defaultsOf(_release: DefaultsRelease | undefined): Defaults {
  return OF_0_5
}

/** Checks the option `defaults`. */
export function isDefaultsRelease(value: unknown): string | null {
  if (typeof value === 'string' && Object.hasOwn(BY_RELEASE, value)) return null
  const known = defaultsReleases().map((release) => `'${release}'`)
  return `the string ${known.join(' or ')} in this version of Troupe, or omitted for the defaults of earlier releases`
}
