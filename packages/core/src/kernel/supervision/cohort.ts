import type { RestartPolicy, Supervisor } from './supervision.ts'

/** An actor of a cohort. */
export interface Member {
  readonly options: { readonly restart?: RestartPolicy }
}

/** The parent of a cohort. */
export interface CohortHome<M> {
  /** The members that the failure of `failed` affects, itself included, in the order they were spawned. */
  concerned(failed: M): readonly M[]
  /** False while the parent ends its children: the cohort leaves them alone then. */
  readonly keepsChildren: boolean
  /** @returns true when the member's incarnation has ended: it is gone, or waits for its restart */
  isDown(member: M, restarting: boolean): boolean
  /** Whether messages wait for the member. */
  isWanted(member: M): boolean
  /** Ends the member. @param again only its incarnation: it waits for its restart then */
  takeDown(member: M, again: boolean): void
  /** Starts the member, if it waits for its restart. */
  startAgain(member: M): void
  after(delayMs: number, task: () => void): void
  /** Runs a task as the next step. A timer takes 1 ms or more, in browsers 4. */
  next(task: () => void): void
}

/** One restart, or one stop, of several members. */
class Round<M> {
  readonly members: readonly M[]
  readonly restarting: boolean
  readonly delayMs: number
  /** Whether a message for a member ends the wait. */
  readonly untilMessage: boolean
  readonly concerned: Set<M>
  /** Members spawned during the restart. They start after the others. */
  readonly joined: M[] = []
  /** The index of the last member that is not down. */
  last: number

  constructor(members: readonly M[], restarting: boolean, delayMs: number, untilMessage: boolean) {
    this.members = members
    this.restarting = restarting
    this.delayMs = delayMs
    this.untilMessage = untilMessage
    this.concerned = new Set(members)
    this.last = members.length - 1
  }
}

/**
 * The children of one parent that restart and stop together. It ends those that a failure affects one by one, the last one
 * spawned first, and then starts them in the order they were spawned. The failed member waits for its turn as well: the
 * clean-up of a younger sibling may still use resources of an older one.
 */
export class Cohort<M extends Member> {
  /** Decides for all members. Made at the first failure. */
  supervisor: Supervisor | null = null
  /** When the last restart of the members began, in monotonic ms. */
  restartedMs: number | undefined = undefined
  /** How many members there are. */
  size = 0
  readonly #home: CohortHome<M>
  #round: Round<M> | null = null
  /** Rounds that begin after the present stop. */
  readonly #next: Round<M>[] = []
  readonly #afterwards: (() => void)[] = []

  constructor(home: CohortHome<M>) {
    this.#home = home
  }

  /** The restart or stop that the member is part of already; null if there is none. */
  concerns(member: M): 'restart' | 'stop' | null {
    for (const round of [this.#round, ...this.#next]) {
      if (round?.concerned.has(member)) return round.restarting ? 'restart' : 'stop'
    }
    return null
  }

  /** The members that the failure of one affects, itself included. */
  concernedBy(failed: M): readonly M[] {
    return this.#home.concerned(failed)
  }

  /** Ends all members that the failure of `failed` affects. That one handles no messages any more. */
  begin(failed: M, restarting: boolean, delayMs: number, untilMessage: boolean): void {
    const round = new Round(this.concernedBy(failed), restarting, delayMs, untilMessage)
    // This round includes a restart in progress: the member that fails now was spawned before all of that one.
    if (this.#round === null || this.#round.restarting) {
      this.#round = round
      this.#goOn()
    } else this.#next.push(round)
  }

  /** The incarnation of a member has ended. */
  down(): void {
    this.#goOn()
  }

  /** A message waits for a member that is to be restarted. */
  wanted(): void {
    const round = this.#round
    if (round?.untilMessage === true && round.last < 0) this.#revive(round)
  }

  /** Adds a new member to a restart in progress. @returns whether there is one, for which the member has to wait */
  joins(member: M): boolean {
    const round = this.#round
    if (round === null || !round.restarting || !this.#home.keepsChildren) return false
    round.joined.push(member)
    round.concerned.add(member)
    return true
  }

  /** Runs `task` after the present rounds; at once if there are none. */
  afterwards(task: () => void): void {
    if (this.#round === null) task()
    else this.#afterwards.push(task)
  }

  #goOn(): void {
    const round = this.#round
    if (round === null || round.last < 0 || !this.#home.keepsChildren) return
    for (; round.last >= 0; round.last--) {
      const member = round.members[round.last]!
      if (this.#home.isDown(member, round.restarting)) continue
      this.#home.takeDown(member, round.restarting && member.options.restart !== 'temporary')
      if (!this.#home.isDown(member, round.restarting)) return
    }
    const { members, restarting, untilMessage } = round
    if (!restarting) this.#over()
    else if (untilMessage && members.some((member) => this.#home.isWanted(member)))
      this.#home.next(() => this.#revive(round))
    else this.#home.after(round.delayMs, () => this.#revive(round))
  }

  #revive(round: Round<M>): void {
    // Another failure may have begun a new round, and the parent may be ending.
    if (round !== this.#round || !this.#home.keepsChildren) return
    this.#round = null
    for (const member of round.members) this.#home.startAgain(member)
    for (const member of round.joined) this.#home.startAgain(member)
    this.#over()
  }

  #over(): void {
    this.#round = this.#next.shift() ?? null
    if (this.#round !== null) return void this.#goOn()
    for (const task of this.#afterwards.splice(0)) task()
  }
}
