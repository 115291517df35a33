import type { Deadline } from '../../host/timer-queue.ts'
import type { Logger } from '../../kernel/actor/logger.ts'
import { networkOf } from '../../network/network-of.ts'
import type { Remoting } from '../../network/remoting.ts'
import type { LocalSystem } from '../../system/local-system.ts'

/** The last messages of the old member leave within this time. They tell the other members that it is down. */
const PARTING_MS = 100

/**
 * Decides what happens to a member that is marked as down: it continues as a new member, unless it has `exitWhenDown`.
 *
 * To the other nodes this looks like a restart at the same address. To this node it looks as if they had all gone and come back: its
 * watchers are told, and registrations vanish and return. So every protocol between two nodes begins anew on both sides.
 */
export class Rejoining {
  readonly #system: LocalSystem
  readonly #remoting: Remoting
  readonly #log: Logger
  readonly #join: () => void
  #phase: 'member' | 'parting' | 'joining' = 'member'
  #parting: Deadline | null = null

  /** @param join starts the membership again, under the new uid */
  constructor(system: LocalSystem, remoting: Remoting, log: Logger, join: () => void) {
    this.#system = system
    this.#remoting = remoting
    this.#log = log
    this.#join = join
  }

  /** Whether this node was marked as down, and is not up again. It cannot know which other nodes are down, so it gives up none. */
  get isUnderWay(): boolean {
    return this.#phase !== 'member'
  }

  /**
   * This node is marked as down.
   *
   * @param why continues the sentence that says so
   * @param mayExit false if `exitWhenDown` does not apply to a node with a store
   */
  down(why: string, mayExit = true): void {
    const system = this.#system
    const what = `this node is marked as down in its cluster${why}`
    if (!networkOf(system).rejoinsWhenDown || system.isStopping) {
      this.#log.error(`${what}. It is stopping; restart it to rejoin`)
      return void system.shutdown.asDown()
    }
    const exits = mayExit && system.exitsWhenDown
    if (exits) this.#log.error(`${what}. It is stopping; restart it to rejoin, or remove exitWhenDown`)
    else this.#log.warn(`${what}. It is rejoining as a new member`)
    this.#phase = 'parting'
    this.#parting = system.timers.after(PARTING_MS, () => {
      this.#phase = 'joining'
      this.#remoting.rejoin()
      this.#join()
      // Even a node that exits rejoins first, so that its stop can save the results of finished jobs.
      if (exits) system.shutdown.asDown()
    })
  }

  /** This node is up. */
  up(): void {
    if (this.#phase !== 'joining') return
    this.#phase = 'member'
    // A warning, because the default log shows nothing below.
    if (!this.#system.isStopping) this.#log.warn('this node has rejoined its cluster')
  }

  close(): void {
    this.#parting?.cancel()
  }
}
