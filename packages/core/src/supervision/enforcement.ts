import { UnexpectedStopError } from '../errors.ts'
import { Cohort, type Member } from './cohort.ts'
import { BY_ITSELF, type Circumstances, type Failed, IN_A_TURN, judge } from './judge.ts'
import { type EndingDetails, RESTARTING, STARTING, STOPPED, STOPPING } from './states.ts'
import type { RestartPolicy, Supervisor } from './supervision.ts'

/** A `Supervision`, without the field that refers back here. */
interface Supervising {
  readonly name: string
  readonly scope?: string
  readonly shutdown?: string
  supervise(): Supervisor
}

/** An actor of a page, as far as its failures matter. */
export interface Governed<C extends Member> {
  readonly parent: C | null
  readonly children: readonly C[]
  /** The cohorts of its children, by their supervision; a child without a cohort is its own key. */
  readonly cohorts: Map<unknown, Cohort<C>>
  readonly keepsChildren: boolean
  readonly options: {
    readonly supervise?: Supervising
    readonly restart?: RestartPolicy
    readonly significant?: boolean
  }
  readonly actor: { readonly id: string }
  readonly ref: { readonly path: string }
  /** The messages that wait for it: in its mailbox, in a queue of two halves, and stashed. */
  readonly mailbox: { readonly size: number } | null
  readonly front: readonly unknown[]
  readonly back: readonly unknown[]
  readonly stash: readonly unknown[]
  readonly page: Failed<C>['host'] & {
    step(task: () => void): void
    after(delayMs: number, task: () => void): unknown
  }
  state: number
  /** Its incarnation has ended, and it waits for its restart. */
  isParked: boolean
  ending: unknown
  /** The number of restarts; null before the first set-up. */
  restarts: number | null
  start(): void
  /** Begins the end of the actor, or of its incarnation. Continues one that is held. */
  end(towards: number, how?: EndingDetails & { reason?: 'failed' }): void
  /** Fails the actor from outside its handlers. */
  fail(error: Error, how: Causes): void
}

/** How a failure came about. Missing fields have their usual values. */
export type Causes = Partial<Circumstances>

/**
 * Carries out the decisions of supervisors in the runtime of pages. Each supervision brings it, so that a page without
 * supervision does not load it.
 */
export interface Enforcement {
  /** The cohort of a child, which may be the child alone. */
  cohortOf<C extends Governed<C>>(child: C): Cohort<C>
  /** @returns whether a new child has to wait for the restart of its siblings */
  joins<C extends Governed<C>>(child: C): boolean
  /** A message has come for a child that waits for its restart. */
  wanted<C extends Governed<C>>(child: C): void
  /** Asks the supervisor about a failure, and carries out its decision. */
  judge<C extends Governed<C>>(child: C, error: Error, how: Causes): void
  /** Fails a permanent actor because it stopped by itself. @param minDelayMs minimum wait before its restart */
  stoppedItself<C extends Governed<C>>(child: C, minDelayMs: number): void
  /** A child has ended by itself. @returns whether its parent has to stop for that */
  endsParent<C extends Governed<C>>(child: C): boolean
}

/** The value for `Supervision.enforcement`. Give it to supervisions that you write yourself. */
export const enforcement: Enforcement = {
  cohortOf(child) {
    const parent = child.parent!
    const key = keyOf(child)
    const cohort =
      parent.cohorts.get(key) ??
      new Cohort({
        concerned,
        get keepsChildren() {
          return parent.keepsChildren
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
  },
  joins: (child) => child.parent!.cohorts.get(keyOf(child))?.joins(child) === true,
  wanted(child) {
    // Not inside of the sender's `tell`.
    child.page.step(() => enforcement.cohortOf(child).wanted())
  },
  judge(child, error, causes) {
    const { page, parent, ref, options, stash } = child
    const supervision = options.supervise!
    const cohort = enforcement.cohortOf(child)
    const failed: Failed<typeof child> = {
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
  },
  stoppedItself: (child, minDelayMs) =>
    child.fail(new UnexpectedStopError(child.ref.path), { ...BY_ITSELF, minDelayMs }),
  endsParent({ page, parent, ref, options: { supervise, significant } }) {
    const isLast = !parent!.children.some(({ options }) => options.significant && options.supervise === supervise)
    if (significant !== true || (supervise?.shutdown === 'all-significant' && !isLast)) return false
    page.report({ type: 'auto-shutdown', path: parent!.ref.path, child: ref.path })
    return true
  },
}

function waiting<C extends Governed<C>>({ mailbox, front, back }: C): number {
  return (mailbox?.size ?? 0) + front.length + back.length
}

function startAgain<C extends Governed<C>>(child: C): void {
  if (!child.isParked || child.state !== RESTARTING) return
  child.isParked = false
  child.ending = null
  child.state = STARTING
  enforcement.cohortOf(child).restartedMs = child.page.runtime.clock.now()
  child.page.step(child.start)
  // A member spawned during the restart of its siblings starts for the first time.
  if (child.restarts !== null)
    child.page.report({ type: 'actor-restarted', path: child.ref.path, restarts: ++child.restarts })
}

/** The supervision if its scope includes siblings; otherwise the child itself. */
function keyOf<C extends Governed<C>>(child: C): unknown {
  const { supervise } = child.options
  return supervise?.scope === 'all' || supervise?.scope === 'rest' ? supervise : child
}

/** The children that the failure of one affects, itself included, in the order they were spawned. */
function concerned<C extends Governed<C>>(child: C): readonly C[] {
  const key = keyOf(child)
  // Not by a search: it may have thousands of siblings.
  if (key === child) return child.state === STOPPED ? [] : [child]
  const members = child.parent!.children.filter((other) => keyOf(other) === key)
  return child.options.supervise?.scope === 'rest' ? members.slice(members.indexOf(child)) : members
}
