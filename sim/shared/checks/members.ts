import type { ActorSystem, CreateSystemOptions, Member, MembershipOptions } from '@troupe/core'
import type { Checker, HistoryEvent, SimulatedCluster, SimulatedNode } from '@troupe/testkit'
import { noteStalls, type StallNote } from './link-notes.ts'

/** Short times, so that a run has many suspicions and their outcomes. */
export const MEMBERSHIP: MembershipOptions = {
  probePeriodMs: 250,
  suspicionPeriods: 4,
  stableAfterMs: 1_000,
  removeAfterMs: 3_000,
  syncPeriodMs: 2_000,
  aloneAfterMs: 2_000,
}

/** Times in proportion to the defaults, so that a restart takes as long as in production by comparison. */
export const HALF_DEFAULTS: MembershipOptions = {
  probePeriodMs: 400,
  suspicionPeriods: 1,
  stableAfterMs: 2_500,
  removeAfterMs: 5_000,
}

/**
 * Pauses below this must not make a member down: a probe, a suspicion and the wait for a stable view take longer. In
 * ms.
 */
const BOUND_MS = 1_500

/** History note: a node has seen a change of a member. */
export interface MemberNote {
  /** Uid of the run that writes the note. */
  readonly run: string
  /** Uid of the member. */
  readonly member: string
}

/**
 * Starts a node with membership. When it is declared down it ends its process, and the simulator restarts it like a
 * service manager.
 */
export async function join(
  node: SimulatedNode,
  options: MembershipOptions = {},
  terms: Partial<CreateSystemOptions> = {},
): Promise<ActorSystem> {
  const minMembers = (node.others.length + 1) / 2 + 1
  // By default, `minMembers` is the majority of the listed seeds.
  const countsSeeds = terms.seeds === undefined
  const membership = {
    ...MEMBERSHIP,
    ...(!countsSeeds && { minMembers: Math.floor(minMembers) }),
    ...options,
  }
  const times = { heartbeatMs: 250, disconnectGraceMs: 2_000 }
  const seeds = countsSeeds ? [node.address, ...node.others] : node.others
  const system = await node.createSystem({ seeds, ...times, membership, ...terms })
  const run = system.uid
  node.note('run', { run, node: node.name })
  noteStalls(node, system)
  system.events.subscribe((event) => {
    if (!('member' in event)) return
    const member = event.member.uid
    node.note(event.type, { run, member } satisfies MemberNote)
    if (event.type === 'member-down' && member === run) node.exit('it counts as down')
  })
  return system
}

/** Whether all nodes run, and each sees exactly these as up. */
export function agree(cluster: SimulatedCluster): boolean {
  const systems = [...cluster.nodes.values()].map(({ system, others }) => ({ system, others }))
  if (systems.some(({ others }) => others.length >= systems.length)) return false
  const expected = systems.map(({ system }) => system.uid).sort()
  return systems.every(({ system }) => {
    const up = system.members.filter((member) => member.state !== 'down' && isHealthy(member)).map(({ uid }) => uid)
    const others = system.members.filter(({ state }) => state !== 'down')
    return others.length === expected.length && up.sort().join() === expected.join()
  })
}

function isHealthy({ state, reachable, suspected }: Member): boolean {
  return state === 'up' && reachable && !suspected
}

/** For an invariant: notes which nodes run, so that {@link neverBothSides} knows how long each one did. */
export function noteRunning({ nodes }: SimulatedCluster): void {
  for (const node of nodes.values()) if (!node.system.stopped) node.note('runs', { run: node.system.uid })
}

/** For an invariant: no two members with one uid, and each node knows itself. */
export function wrongMembers({ nodes }: SimulatedCluster): string | null {
  for (const { name, system } of nodes.values()) {
    const uids = system.members.map(({ uid }) => uid)
    if (new Set(uids).size !== uids.length) return `${name} lists a uid twice`
    if (!system.stopped && !uids.includes(system.uid)) return `${name} does not list itself`
  }
  return null
}

/** A member that a node has seen down or removed never has another state there again. */
export const goneForGood: Checker = {
  name: 'gone for good',
  check(history) {
    const gone = new Map<string, HistoryEvent>()
    for (const event of history) {
      if (!isNote(event)) continue
      const { run, member } = event.value as MemberNote
      const before = gone.get(`${run} ${member}`)
      if (event.f === 'member-down') gone.set(`${run} ${member}`, event)
      else if (before !== undefined && event.f !== 'member-removed') {
        return { verdict: 'illegal', message: `${member} is ${event.f} after its end`, conflict: [before, event] }
      }
    }
    return { verdict: 'ok' }
  },
}

/** No member is declared down while it runs, is connected and was not stalled. For runs without partitions. */
export const noFalseDowns: Checker = {
  name: 'no false downs',
  check(history) {
    const ended = endedRuns(history)
    const judged = new Set<string>()
    for (const event of history) {
      if (event.f !== 'member-down') continue
      const { run, member } = event.value as MemberNote
      // The first run that notes it has decided. The others have heard of it.
      if (judged.has(member)) continue
      judged.add(member)
      if (run === member ? wasOthersFault(history, event) : ended.has(member) || wasStalled(history, member, event))
        continue
      return { verdict: 'illegal', message: `${run} has declared ${member} down, which was healthy`, conflict: [event] }
    }
    return { verdict: 'ok' }
  },
}

/** Returns the runs that ended for another reason than being declared down. */
function endedRuns(history: readonly HistoryEvent[]): ReadonlySet<string> {
  const told = new Set<string>()
  for (const { f, value } of history) {
    if (f === 'member-down' && (value as MemberNote).run === (value as MemberNote).member)
      told.add((value as MemberNote).run)
  }
  const ended = new Set<string>()
  const present = new Map<string, string>()
  for (const { f, value } of history) {
    if (f === 'left') ended.add(value as string)
    if (f !== 'run') continue
    const { run, node } = value as { readonly run: string; readonly node: string }
    const before = present.get(node)
    if (before !== undefined && !told.has(before)) ended.add(before)
    present.set(node, run)
  }
  return ended
}

function wasStalled(history: readonly HistoryEvent[], run: string | null, down: HistoryEvent): boolean {
  return history.some(({ f, value, at = 0 }) => {
    if (f !== 'stalled') return false
    const note = value as StallNote
    return (run === null || note.run === run) && note.ms >= BOUND_MS && at - note.ms < (down.at ?? 0)
  })
}

/** A node may declare itself down when it is alone, because others were stalled or have ended. */
function wasOthersFault(history: readonly HistoryEvent[], down: HistoryEvent): boolean {
  return wasStalled(history, null, down) || endedRuns(history).size > 0
}

function isNote(event: HistoryEvent): boolean {
  return event.f.startsWith('member-')
}

/**
 * Law 14: no two runs that both continue have declared each other down. A run that has been down for long may hear of
 * it so late that another one is down by then, too. Those two do not both continue. So each must also have declared
 * down the run that decided against it.
 */
export const neverBothSides: Checker = {
  name: 'never both sides',
  check(history) {
    const lastMs = lastSigns(history)
    const decidedBy = new Map<string, string>()
    const downs = new Map<string, HistoryEvent>()
    const both: (readonly [HistoryEvent, HistoryEvent])[] = []
    for (const event of history) {
      if (event.f !== 'member-down') continue
      const { run, member } = event.value as MemberNote
      const other = downs.get(`${member} ${run}`)
      downs.set(`${run} ${member}`, event)
      if (run === member) continue
      decidedBy.getOrInsert(member, run)
      // A run that has crashed is rightly down.
      const isOver = (lastMs.get(member) ?? 0) < (event.at ?? 0)
      if (other !== undefined && !isOver) both.push([other, event])
    }
    const isUpAgainst = (run: string): boolean => downs.has(`${run} ${decidedBy.get(run)}`)
    for (const conflict of both) {
      const { run, member } = conflict[1].value as MemberNote
      if (!isUpAgainst(run) || !isUpAgainst(member)) continue
      return { verdict: 'illegal', message: `${run} and ${member} have declared each other down`, conflict }
    }
    return { verdict: 'ok' }
  },
}

/** Returns the time of each run's last note. It is infinite for runs that exist at the end. */
function lastSigns(history: readonly HistoryEvent[]): ReadonlyMap<string, number> {
  const lastMs = new Map<string, number>()
  const present = new Map<string, string>()
  for (const { f, value, at = 0 } of history) {
    const { run, node } = (value ?? {}) as { readonly run?: string; readonly node?: string }
    if (run === undefined) continue
    lastMs.set(run, at)
    if (f === 'run' && node !== undefined) present.set(node, run)
  }
  for (const run of present.values()) lastMs.set(run, Number.POSITIVE_INFINITY)
  return lastMs
}

/**
 * Law 14 if the owner of a lease ends: both sides may continue until they are refused the lease, for at most `mostMs`.
 */
export function notBothSidesFor(mostMs: number): Checker {
  return {
    name: 'not both sides for long',
    check(history) {
      const lastMs = lastSigns(history)
      const endMs = history.at(-1)?.at ?? 0
      const downs = new Map<string, HistoryEvent>()
      for (const event of history) {
        if (event.f !== 'member-down') continue
        const { run, member } = event.value as MemberNote
        downs.set(`${run} ${member}`, event)
        const other = downs.get(`${member} ${run}`)
        if (run === member || other === undefined) continue
        const untilMs = Math.min(lastMs.get(run) ?? 0, lastMs.get(member) ?? 0, endMs)
        if (untilMs - (event.at ?? 0) > mostMs)
          return { verdict: 'illegal', message: `${run} and ${member} both continue`, conflict: [other, event] }
      }
      return { verdict: 'ok' }
    },
  }
}
