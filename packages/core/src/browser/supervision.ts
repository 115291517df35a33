// Carries out the decisions of supervisors in the runtime of pages.

import { Cohort } from '../kernel/supervision/cohort.ts'
import { type Circumstances, type Failed, IN_A_TURN, judge } from '../kernel/supervision/judge.ts'
import { RESTARTING, STARTING, STOPPED, STOPPING } from '../kernel/supervision/states.ts'
import type { Cell } from './cell.ts'

/** How a failure came about. Missing fields have their usual values. */
export type Causes = Partial<Circumstances>

/** The siblings that stop and restart together with a child. That may be the child alone. */
export function cohortOf(child: Cell): Cohort<Cell> {
  const parent = child.parent!
  const key = keyOf(child)
  const cohort =
    parent.cohorts.get(key) ??
    new Cohort<Cell>({
      concerned,
      get keepsChildren() {
        // A lone child also restarts while its parent ends, because a pending handler of the parent may wait for it.
        return key === child || parent.keepsChildren
      },
      isDown: ({ state, isParked }, restarting) => state === STOPPED || (restarting && isParked),
      isWanted: (member) => waiting(member) > 0,
      takeDown: (member, again) => member.end(again ? RESTARTING : STOPPING),
      startAgain,
      after: (delayMs, task) => void parent.page.after(delayMs, task),
      next: (task) => parent.page.step(task),
    })
  // The count of restarts goes with the last member.
  if (concerned(child).length > 0) parent.cohorts.set(key, cohort)
  else parent.cohorts.delete(key)
  return cohort
}

/** Whether a new child has to wait for the restart of its siblings. */
export function joinsRestart(child: Cell): boolean {
  return child.parent?.cohorts.get(keyOf(child))?.joins(child) === true
}

/** Asks the supervisor about the failure of a child, and carries out its decision. */
export function judgeFailure(child: Cell, error: Error, causes: Causes): void {
  const { page, parent, ref, options, stash } = child
  const supervision = options.supervise!
  const cohort = cohortOf(child)
  const failed: Failed<Cell> = {
    member: child,
    standing: { path: ref.path, supervision: supervision.name, restarts: child.restarts! },
    protocol: child.actor.id,
    supervision,
    cohort,
    queued: waiting(child) + stash.length,
    holder: cohort,
    parent,
    host: page,
    windDown: (towards, reason, details) => child.end(towards, { reason, ...details }),
    release: () => child.end(STOPPING),
  }
  judge(failed, error, { ...IN_A_TURN, ...causes })
}

/** Call it when a child has ended by itself. @returns whether its parent has to stop for that */
export function endsParent({ page, parent, ref, options: { supervise, significant } }: Cell): boolean {
  if (significant !== true) return false
  const isLast = !parent!.children.some(({ options }) => options.significant && options.supervise === supervise)
  if (supervise?.shutdown === 'all-significant' && !isLast) return false
  page.report({ type: 'auto-shutdown', path: parent!.ref.path, child: ref.path })
  return true
}

function waiting({ mailbox, front, back }: Cell): number {
  return (mailbox?.size ?? 0) + front.length + back.length
}

function startAgain(child: Cell): void {
  if (!child.isParked || child.state !== RESTARTING) return
  child.isParked = false
  child.ending = null
  child.state = STARTING
  cohortOf(child).restartedMs = child.page.runtime.clock.now()
  child.page.step(child.start)
  // A member spawned during the restart of its siblings starts for the first time.
  if (child.restarts !== null)
    child.page.report({ type: 'actor-restarted', path: child.ref.path, restarts: ++child.restarts })
}

/** The supervision if its scope includes siblings; otherwise the child itself. */
function keyOf(child: Cell): unknown {
  const { supervise } = child.options
  return supervise?.scope === 'all' || supervise?.scope === 'rest' ? supervise : child
}

/** The children that the failure of one affects, itself included, in the order they were spawned. */
function concerned(child: Cell): readonly Cell[] {
  const key = keyOf(child)
  // Not by a search: it may have thousands of siblings.
  if (key === child) return child.state === STOPPED ? [] : [child]
  const members = child.parent!.children.filter((other) => keyOf(other) === key)
  return child.options.supervise?.scope === 'rest' ? members.slice(members.indexOf(child)) : members
}
