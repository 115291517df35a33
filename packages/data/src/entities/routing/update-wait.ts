import type { Cancellable } from '@troupe/core'
import { isUpdated } from '../format/region-protocol.ts'
import type { Outgoing } from './pending.ts'
import type { Route } from './route.ts'
import type { Router } from './router.ts'

/** How often a route to a node of bd99a459 looks for a newer claim. */
const POLL_MS = 1_000
const OLD_NODE =
  'the entity is hosted on a node with an older version of Troupe, which does not support request ids or callers'

/** Holds back the requests of a route that a node of bd99a459 cannot handle, until an updated node claims the shard. */
export class UpdateWait {
  readonly #router: Router
  readonly #route: Route
  /** Keys whose requests wait behind one with an id or a caller. */
  readonly #keys = new Set<string>()
  /** The timer that looks for a newer claim while requests wait. */
  #timer: Cancellable | null = null

  constructor(router: Router, route: Route) {
    this.#router = router
    this.#route = route
  }

  /** Called for each request to a node of bd99a459. @returns whether it must wait */
  holds(message: Outgoing): boolean {
    if (needsUpdate(message)) this.#keys.add(message.key)
    if (message.listener === null && !this.#keys.has(message.key)) return false
    message.ask?.explain(() => OLD_NODE)
    this.#poll()
    return true
  }

  /** Whether later requests may wait behind this one. */
  isCausedBy(message: Outgoing): boolean {
    return needsUpdate(message) && this.#keys.has(message.key)
  }

  /** Called before the route resends all requests. */
  reset(): void {
    this.#keys.clear()
  }

  #poll(): void {
    this.#timer ??= this.#router.system.after(POLL_MS, () => {
      this.#timer = null
      const { claim, pending } = this.#route
      if (isUpdated(claim) || pending.size === 0) return
      this.#router.askForClaims()
      this.#poll()
    })
  }
}

/** Whether a node of bd99a459 would handle a request without its id or its caller. */
function needsUpdate({ mode, caller }: Outgoing): boolean {
  return (mode.kind === 'ask' && mode.id !== null) || caller !== null
}
