import type { Checker, CheckResult, HistoryEvent } from '@troupe/testkit'
import type { Handled, Incarnation, Message } from '../workloads/singletons.ts'
import type { MemberNote } from './members.ts'

/**
 * Law 16: a cluster has one instance at a time, as far as its members know each other, and a fenced resource accepts
 * messages in order.
 */
export const oneAtATime: Checker = {
  name: 'one at a time',
  check(history) {
    const downs = new Set<string>()
    /** Time at which a run first saw another one as a member, in ms. */
    const met = new Map<string, number>()
    const runs = new Map<string, string>()
    const gone = new Set<string>()
    const tenures = new Set<string>()
    /** Running instances, by run. */
    const open = new Map<string, Incarnation>()
    let latest: Incarnation = { run: '', fence: 0 }
    let admitted: Incarnation = latest
    const heard = new Map<string, number>()
    for (const event of history) {
      if (event.f === 'member-down') {
        const { run, member } = event.value as MemberNote
        downs.add(`${run} ${member}`)
      } else if (event.f === 'member-joined') {
        const { run, member } = event.value as MemberNote
        met.set(`${run} ${member}`, event.at ?? 0)
      } else if (event.f === 'run') {
        // The previous run of this node is over.
        const { run, node } = event.value as { readonly run: string; readonly node: string }
        const before = runs.get(node) ?? ''
        open.delete(before)
        gone.add(before)
        runs.set(node, run)
      } else if (event.f === 'begins') {
        const one = event.value as Incarnation
        const wrong = begin(one, open, latest, { downs, met, gone, tenures, nowMs: event.at ?? 0 })
        if (wrong !== null) return illegal(wrong, event)
        open.set(one.run, one)
        tenures.add(tenureOf(one))
        if (one.fence > latest.fence) latest = one
      } else if (event.f === 'ends') {
        const { run, fence } = event.value as Incarnation
        if (open.get(run)?.fence === fence) open.delete(run)
      } else if (event.f === 'handled') {
        const { from, n, ...by } = event.value as Handled
        if (by.fence < admitted.fence) continue
        if (by.fence === admitted.fence && by.run !== admitted.run)
          return illegal(`${by.run} and ${admitted.run} share fence ${by.fence}`, event)
        admitted = by
        if (n <= (heard.get(from) ?? 0)) return illegal(`message ${n} of ${from} came after ${heard.get(from)}`, event)
        heard.set(from, n)
      }
    }
    return { verdict: 'ok' }
  },
}

/** Knowledge of the nodes about each other. */
interface Acquaintance {
  readonly downs: ReadonlySet<string>
  readonly met: ReadonlyMap<string, number>
  /** Runs that are over. */
  readonly gone: ReadonlySet<string>
  readonly tenures: ReadonlySet<string>
  readonly nowMs: number
}

/** Returns a key for the time that the singleton stays on one node, over restarts. */
function tenureOf({ run, fence }: Incarnation): string {
  return `${run} ${Math.floor(fence / 1024)}`
}

/** Time that two clusters need to agree after they have joined, in ms. */
const MEETING_MS = 1_000

function begin(
  one: Incarnation,
  open: ReadonlyMap<string, Incarnation>,
  latest: Incarnation,
  { downs, met, gone, tenures, nowMs }: Acquaintance,
): string | null {
  const { run, fence } = one
  const isRestart = tenures.has(tenureOf(one))
  const metAt = (who: string, whom: string): number => met.get(`${who} ${whom}`) ?? nowMs
  // A new tenure needs the votes of all members that its node knows. An old one ends when it hears of a later one,
  // whose node must know it to tell it.
  const knows = (other: string): boolean =>
    Math.max(metAt(run, other), isRestart ? metAt(other, run) : 0) < nowMs - MEETING_MS
  if (fence === latest.fence) return `fence ${fence} is given twice`
  // The host was replaced and does not know it yet: its fence must be worthless.
  if (downs.has(`${latest.run} ${run}`)) {
    if (fence < latest.fence) return null
    if (open.has(latest.run)) return `${run} is down, and continues with a newer fence`
  }
  // A tenure may continue if the node of the later one is gone, and all nodes that knew of it.
  const goesOn = isRestart && gone.has(latest.run)
  if (fence < latest.fence && !goesOn && (run === latest.run || knows(latest.run)))
    return `fence ${fence} comes after ${latest.fence}`
  for (const other of open.values()) {
    if (other.run !== run && knows(other.run) && !downs.has(`${run} ${other.run}`))
      return `it begins on ${run}, while it runs on ${other.run}, which is not down`
  }
  return null
}

/** If nodes only join and leave in order, each message is handled. */
export const nothingLost: Checker = {
  name: 'nothing lost',
  check(history) {
    const ends = new Set(history.filter(({ f }) => f === 'leaving').map(({ value }) => value as string))
    const isCalm = history.every(({ f, value }) => {
      if (f === 'member-unreachable' || f === 'lost') return false
      return f !== 'member-down' || ends.has((value as MemberNote).member)
    })
    if (!isCalm) return { verdict: 'ok' }
    const handled = new Set<string>()
    const open = new Set<string>()
    const leaving = new Set<string>()
    /**
     * Runs that left while no other node could take over their queue: no instance ran, or all others were leaving too.
     */
    const alone = new Set<string>()
    const met = new Map<string, Set<string>>()
    for (const { f, value } of history) {
      if (f === 'handled') handled.add(`${(value as Handled).from} ${(value as Handled).n}`)
      else if (f === 'begins') open.add((value as Incarnation).run)
      else if (f === 'ends') open.delete((value as Incarnation).run)
      else if (f === 'member-joined') {
        const { run, member } = value as MemberNote
        met.getOrInsert(run, new Set()).add(member)
      } else if (f === 'leaving') leaving.add(value as string)
      else if (f === 'left') {
        const others = [...(met.get(value as string) ?? [])]
        if (open.size === 0 || others.every((other) => leaving.has(other))) alone.add(value as string)
      }
    }
    for (const event of history) {
      if (event.f !== 'sent') continue
      const { from, n } = event.value as Message
      if (!handled.has(`${from} ${n}`) && !alone.has(from))
        return illegal(`message ${n} of ${from} was never handled`, event)
    }
    return { verdict: 'ok' }
  },
}

function illegal(message: string, event: HistoryEvent): CheckResult {
  return { verdict: 'illegal', message, conflict: [event] }
}
