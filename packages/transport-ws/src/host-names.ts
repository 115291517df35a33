import dns from 'node:dns'
import type { LookupFunction } from 'node:net'
import type { Scheduler } from '@troupe/core'

type Answer = Parameters<Parameters<LookupFunction>[2]>

interface Name {
  /** The last answer with an address. */
  last: Answer | null
  /** The dials that wait for the lookup in progress; null without one. */
  waiting: Set<(answer: Answer) => void> | null
}

/** A dial waits this long for the name server, if it has an earlier answer. */
const PATIENCE_MS = 500
/** Maximum of remembered names; then the oldest is forgotten. */
const MAX_NAMES = 10_000

/**
 * Looks up the hosts of dials. A lookup may outlive the dial that has started it. While the name server is slow or fails, dials use
 * its last answer, as in RFC 8767. A name has one lookup at a time, because each occupies a thread of Node's small pool.
 */
export class HostNames {
  readonly #names = new Map<string, Name>()
  readonly #scheduler: Scheduler

  constructor(scheduler: Scheduler) {
    this.#scheduler = scheduler
  }

  /** For the option `lookup` of a socket. */
  readonly lookup: LookupFunction = (host, options, callback) => {
    const name = this.#nameOf(`${host} ${JSON.stringify(options)}`)
    const isFirst = name.waiting === null
    name.waiting ??= new Set()
    const { waiting } = name
    const stale = name.last && this.#scheduler.after(PATIENCE_MS, () => answer(name.last!))
    const answer = (result: Answer): void => {
      stale?.cancel()
      waiting.delete(answer)
      callback(...result)
    }
    waiting.add(answer)
    if (!isFirst) return
    dns.lookup(host, options, (...result) => {
      const [error] = result
      name.waiting = null
      // Any other error says that the name no longer exists.
      if (error?.code !== 'EAI_AGAIN') name.last = error ? null : result
      for (const one of waiting) one(name.last ?? result)
    })
  }

  #nameOf(key: string): Name {
    const name = this.#names.getOrInsert(key, { last: null, waiting: null })
    if (this.#names.size > MAX_NAMES) this.#names.delete(this.#names.keys().next().value!)
    return name
  }
}
