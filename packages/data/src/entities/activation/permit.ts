import { restartScheduler, type Work } from '../crashes/restart-scheduler.ts'
import type { Activation } from './activation.ts'

/** The context of a job has its `Permit` under this key. A step releases the permit while it waits for a slot. */
export const PERMIT: unique symbol = /* @__PURE__ */ Symbol.for('troupe.permit')

/**
 * The permission for one attempt of a job to work. It is refused while the node stops, while the shard is about to move, and during
 * the last-chance run of a suspect. Each of those waits only for the attempts that hold a permit.
 */
export class Permit {
  readonly #activation: Activation
  readonly #slot: string
  #phase: 'free' | Work | 'revoked' = 'free'
  #stopWaiting: (() => void) | null = null
  readonly #parent: Permit | null
  #shares: Set<Permit> | null = null

  constructor(activation: Activation, slot: string, parent: Permit | null = null) {
    this.#activation = activation
    this.#slot = slot
    this.#parent = parent
  }

  /** A further permit, for one of several pieces of work in this attempt. Revoke it when that piece has ended. */
  share(): Permit {
    const share = new Permit(this.#activation, this.#slot, this)
    this.#shares ??= new Set()
    this.#shares.add(share)
    if (this.#phase === 'revoked') share.revoke()
    return share
  }

  /** The time since which it or one of its shares is held, in ms of the system's clock; null if none is held. */
  get sinceMs(): number | null {
    if (typeof this.#phase !== 'string') return this.#phase.sinceMs
    for (const { sinceMs } of this.#shares ?? []) if (sinceMs !== null) return sinceMs
    return null
  }

  /** @returns false if the attempt must wait, with `whenOpen` */
  acquire(): boolean {
    if (this.#phase !== 'free') return this.#phase !== 'revoked'
    const { shard, type, guard } = this.#activation
    if (!type.startsJobs || shard.drain.holdsJobs) return false
    const work = type.system.extension(restartScheduler).begin(guard?.restartOf(this.#slot) ?? null)
    if (work === null) return false
    this.#phase = work
    shard.drain.jobStarted(work)
    return true
  }

  /** Calls `retry` once, when the reason for the latest refusal is gone. A stop never ends. */
  whenOpen(retry: () => void): void {
    const { shard, type } = this.#activation
    if (this.#phase === 'revoked' || !type.startsJobs) return
    const obstacle = shard.drain.holdsJobs ? shard.drain : type.system.extension(restartScheduler)
    this.#stopWaiting = obstacle.whenOpen(retry)
  }

  release(): void {
    const work = this.#phase
    if (typeof work === 'string') return
    const { shard, type } = this.#activation
    this.#phase = 'free'
    shard.drain.jobEnded(work)
    type.system.extension(restartScheduler).end(work)
  }

  /** Called when the attempt has ended. */
  revoke(): void {
    this.release()
    this.#phase = 'revoked'
    this.#stopWaiting?.()
    if (this.#parent !== null) this.#parent.#shares!.delete(this)
    for (const share of this.#shares ?? []) share.revoke()
  }
}
