import type { AnyRef } from '@troupe/core'
import { onAbort, promiseOf, spawnedActor } from '@troupe/core/internal'
import type { Jobs } from '../activation/jobs.ts'
import type { FollowTurn } from '../activation/presence.ts'
import type { EntityFollower } from '../api/entity.ts'
import type { Declaration } from '../context/alarms.ts'
import type { Life } from './life.ts'

export type FollowListener = (follower: EntityFollower, isPresent: boolean) => unknown

/** The parts of an incarnation that outlast a turn. They decide whether the entity may be evicted. */
export class Background {
  /** The handlers of the setup, once `ctx.become` has replaced them. */
  firstHandlers: object | null = null
  /** The timers, children and watches that the next setup would recreate. */
  lasting: readonly object[] = []
  /** The termination that the setup requested. It takes effect with the first message. */
  ending: 'isForgotten' | 'isStopping' | null = null
  /** The setup's alarms, held back while only earlier followers use a forgotten entity, because they would recreate it. */
  heldAlarms: readonly Declaration[] | null = null
  /** Whether a handler has called `ctx.register` or `ctx.subscribe`. Only the end of the actor undoes these. */
  isRegistered = false
  /** `ctx.self`, once it is used or has ended. */
  self: AnyRef | null = null
  /** The callbacks of `ctx.onFollow`. */
  onFollow: readonly FollowListener[] = []
  /** Null until a job starts. */
  jobs: Jobs | null = null
  readonly #life: Life
  /** Running tasks, pipes and sleeps. */
  #work = 0

  constructor(life: Life) {
    this.#life = life
  }

  get isWorking(): boolean {
    return this.#work > 0
  }

  /** Calls the callbacks of `ctx.onFollow` in order. It stays synchronous if they are, so that no other code can join the turn. */
  followed({ follower, isPresent }: FollowTurn): Promise<void> | undefined {
    let pending: Promise<unknown> | null = null
    for (const listener of this.onFollow)
      pending =
        pending === null ? promiseOf(listener(follower, isPresent)) : pending.then(() => listener(follower, isPresent))
    return pending?.then(() => {})
  }

  /** Keeps the entity in memory while `work` runs. @param isTask whether its changes are saved as soon as it ends */
  track<T>(work: PromiseLike<T>, isTask = false): Promise<T> {
    const life = this.#life
    this.#work++
    // Call `then` only once, because some thenables start their work on each call.
    const promise = Promise.resolve(work)
    const ended = (): void => {
      this.#work--
      life.isUnchecked = true
    }
    promise.then(() => {
      ended()
      if (isTask && life.phase === 'idle') life.turnFor('a task')
    }, ended)
    return promise
  }

  /** Tracks work that may never end once the claim is over. Rejects when the actor is stopping. */
  untilStop<T>(work: () => Promise<T>): Promise<T> {
    const { signal } = this.#life.ctx
    return this.track(
      new Promise<T>((resolve, reject) => {
        signal.throwIfAborted()
        const ignore = onAbort(signal, () => reject(signal.reason))
        work().then(resolve, reject).finally(ignore)
      }),
    )
  }
}

/** Whether an eviction would be unobservable. Unsaved changes get a small turn first. */
export function mayEvict(life: Life): boolean {
  if (life.phase === 'over') return true
  const background = life.knownBackground
  if (life.phase !== 'idle' || life.needsSmallTurn || background?.isWorking === true) return false
  if ((background?.firstHandlers ?? life.handlers) !== life.handlers || background?.isRegistered === true) return false
  if (spawnedActor.resourcesOf(life.ctx.self).some((one) => background?.lasting.includes(one) !== true)) return false
  if (!life.hasChanges()) return true
  life.turnFor('a change')
  return false
}

/** Runs a `ctx.onStop` callback, which comes after the last turn. */
export async function cleanUp(life: Life, run: () => unknown): Promise<void> {
  const wasChanged = life.hasChanges()
  await run()
  const { path, shard } = life.activation
  if (!wasChanged && life.hasChanges())
    shard.region.warn(
      `changes to the state of ${path} in ctx.onStop are not saved; change the state in a handler`,
      'onStop',
    )
}
