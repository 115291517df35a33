/*
 * The version of a group's state, which lets the user's code change.
 *
 * The version is part of the replicated state, and changes by an entry in the log. So each write is applied under the same version on
 * all replicas, also when newer code replays it. The primary publishes the version in the view, and a node with older code stands aside.
 *
 * The primary first converts a copy of the state. A change that fails never enters the log, where fixed code would replay it with success.
 *
 * @see Ra, "State machine versioning"
 */
import type { Context } from '@troupe/core'
import { toError } from '@troupe/core/internal/kernel'
import { logRetry } from '@troupe/core/internal/operations'
import type { MemberRef } from '../../consensus/raft/group.ts'
import type { RunningMember } from '../../consensus/raft/raft.ts'
import type { AnyMachine } from '../../consensus/raft/sessions.ts'
import { adoptVersion, VERSIONS, type VersionChange } from '../../consensus/raft/state-version.ts'
import type { Settings } from '../options.ts'
import type { HostMessages } from '../roster.ts'
import { copyOf } from '../state/copies.ts'
import type { Report, View } from '../view.ts'

/** Longer than a large state takes to be converted. */
const CHANGE_MS = 60_000

/** Runs on the primary. It moves the version of the state to that of the nodes' code. */
export class VersionControl {
  readonly #ctx: Context<HostMessages>
  readonly #settings: Settings
  #isChanging = false
  /** The versions to which the user's code has failed to convert the state. Only other code can do better. */
  readonly #failed = new Set<number>()
  /** The last trial that has passed. It counts for a while, because each trial of a large state may cost this node its leadership. */
  #passed: (VersionChange & { readonly untilMs: number }) | null = null

  constructor(ctx: Context<HostMessages>, settings: Settings) {
    this.#ctx = ctx
    this.#settings = settings
  }

  /** @returns the view with the version of the state; the same one if that has not changed */
  tick(view: View, reports: readonly Report[], { member, ref }: { member: RunningMember; ref: MemberRef }): View {
    const from = member.machine.version
    const to = this.#targetOf(from, view, reports)
    if (to !== from && !this.#isChanging && !this.#failed.has(to) && this.#tryOut(member, { from, to })) {
      this.#isChanging = true
      this.#ctx.task(() => this.#change(ref, { from, to }))
    }
    const isActivated = member.machine.runner?.isActive === true && view.logsChanges !== true
    return this.#withVersion(isActivated ? { ...view, version: view.version + 1, logsChanges: true } : view, from)
  }

  #withVersion(view: View, from: number): View {
    const { state, ...rest } = view
    const canDowngrade = this.#canDowngrade(from) && this.#failed.size === 0
    if (from === 1) return state === undefined ? view : { ...rest, version: view.version + 1 }
    if (state?.version === from && state.canDowngrade === canDowngrade) return view
    return { ...view, version: view.version + 1, state: { version: from, canDowngrade } }
  }

  #canDowngrade(from: number): boolean {
    const { version, canDowngrade } = this.#settings.program
    return canDowngrade && version === from
  }

  #targetOf(from: number, view: View, reports: readonly Report[]): number {
    const own = this.#settings.program.version
    const versions = holdersOf(view, reports).map(({ codeVersion }) => codeVersion)
    if (versions.some((version) => version > own)) return from
    const lowest = Math.min(own, ...versions)
    if (lowest < from) return this.#canDowngrade(from) ? lowest : from
    return areAllHere(view, reports) && lowest === own && this.#canCommit(view) ? own : from
  }

  /** A change that waits in the log is not in the view, so older code could take it over, and then fail at it. */
  #canCommit({ members }: View): boolean {
    const backups = members.filter(({ isVoter, state }) => isVoter && state === 'current').length - 1
    return backups >= this.#settings.acknowledgements(backups)
  }

  /** @returns whether the user's code can convert a copy of the state */
  #tryOut({ machine }: RunningMember, { from, to }: VersionChange): boolean {
    const { name, program } = this.#settings
    const passed = this.#passed
    if (passed?.from === from && passed.to === to && this.#ctx.clock.now() < passed.untilMs) return true
    if (machine.userMachine[VERSIONS]?.mayFail(to) !== true) return true
    try {
      convertCopy(machine.userMachine, program.machine(), { from, to })
      this.#passed = { from, to, untilMs: this.#ctx.clock.now() + CHANGE_MS }
      return true
    } catch (error) {
      this.#failed.add(to)
      const cause = `${to > from ? 'migrate' : 'downgrade'} has failed: ${toError(error).message}`
      this.#ctx.log.error(
        `replica group "${name}" stays at version ${from}, because ${cause}; fix it, and update all nodes`,
        error,
      )
      return false
    }
  }

  async #change(primary: MemberRef, change: VersionChange): Promise<void> {
    const { from, to } = change
    try {
      await primary.ask('$version', change, { timeoutMs: CHANGE_MS })
      this.#passed = null
      this.#ctx.log.info(`replica group "${this.#settings.name}" has changed from version ${from} to ${to}`)
      if (!this.#ctx.signal.aborted) this.#ctx.self.tell('$tick')
    } catch (error) {
      logRetry(this.#ctx, error, { what: 'cannot change the version', maxDelayMs: CHANGE_MS })
    } finally {
      this.#isChanging = false
    }
  }
}

/** Spares count too, because each may get a replica at any time. */
function holdersOf(view: View, reports: readonly Report[]): readonly Report[] {
  return reports.filter(({ id, stop }) => stop === 'none' || view.members.some((member) => member.id === id))
}

function areAllHere({ members }: View, reports: readonly Report[]): boolean {
  return members.every(({ id }) => reports.some((report) => report.id === id))
}

/** Whether no replica has 0.5.0, which can only apply calls. An absent one has nothing to lose while the group has no writes. */
export function mayLogChanges(view: View | null, reports: readonly Report[]): boolean {
  if (view === null || holdersOf(view, reports).some(({ readsChanges }) => readsChanges !== true)) return false
  return !view.hasWrites || areAllHere(view, reports)
}

function convertCopy(original: AnyMachine, copy: AnyMachine, { from, to }: VersionChange): void {
  adoptVersion(copy[VERSIONS], from)
  copy.restore(copyOf(original.snapshot()))
  copy[VERSIONS]?.change(to)
}

/** Whether the code of a node is older than the state of its group. It then neither runs a replica nor gets one. */
export function isOutdated(view: View | null, codeVersion: number): boolean {
  return codeVersion < (view?.state?.version ?? 1)
}

/** Says why this node takes no requests; null unless it is outdated. A node without replicas runs no handlers, and may have any version. */
export function outdatedOf(view: View | null, { name, program, holdsCopies }: Settings): string | null {
  if (!holdsCopies || !isOutdated(view, program.version)) return null
  const { version, canDowngrade } = view!.state!
  const wayOut = canDowngrade
    ? `it waits for a majority with version ${version} to downgrade the state; if that has too few backups for a write, start this node with version ${version}`
    : `start it with version ${version} or later`
  return `replica group "${name}" has version ${version}, but this node's code has version ${program.version}; ${wayOut}`
}
