import { type ActorSystem, extension } from '@troupe/core'
import type { Keyspace } from '@troupe/data'
import { FileSystemError } from '../model/file-system-error.ts'
import type { NameRow } from './rows.ts'

/** Pending requests check the status of the nodes at this interval, in ms. */
const POLL_MS = 200

const watches = extension('files-quorum', (system) => new QuorumWatch(system))

/**
 * Waits for a request about names, but fails early if a quorum is known to be lost. The request itself would wait for its timeout.
 *
 * @throws {FileSystemError} UNAVAILABLE
 */
export function whileMajority<T>(system: ActorSystem, rows: Keyspace<NameRow>, request: Promise<T>): Promise<T> {
  return system.extension(watches).during(rows, request)
}

/** All pending requests of a node share one timer, and one status for each interval. */
class QuorumWatch {
  readonly #system: ActorSystem
  readonly #pending = new Set<{ readonly dueMs: number; readonly reject: (error: Error) => void }>()
  #isPolling = false

  constructor(system: ActorSystem) {
    this.#system = system
  }

  during<T>(rows: Keyspace<NameRow>, request: Promise<T>): Promise<T> {
    return new Promise<T>((resolve, reject) => {
      const pending = { dueMs: this.#system.clock.now() + POLL_MS, reject }
      const forget = (): void => void this.#pending.delete(pending)
      this.#pending.add(pending)
      request.then(resolve, reject).then(forget, forget)
      if (!this.#isPolling) this.#pollLater(rows)
    })
  }

  #pollLater(rows: Keyspace<NameRow>): void {
    this.#isPolling = this.#pending.size > 0
    if (!this.#isPolling) return
    // Without a status, a request ends by its own timeout.
    const again = (): void => this.#pollLater(rows)
    this.#system.after(POLL_MS, () => void this.#poll(rows).then(again, again))
  }

  async #poll(rows: Keyspace<NameRow>): Promise<void> {
    const nowMs = this.#system.clock.now()
    const late = [...this.#pending].filter(({ dueMs }) => dueMs <= nowMs)
    if (late.length === 0) return
    const { withoutMajority, nodes } = await rows.status()
    if (withoutMajority === 0) return
    for (const pending of late) {
      this.#pending.delete(pending)
      pending.reject(tooFew(nodes.filter(({ copies }) => copies > 0)))
    }
  }
}

/** It counts only the offline holders, because an online one may be a replacement that has no data yet. */
function tooFew(holders: readonly { readonly name: string | null }[]): FileSystemError {
  const offline = holders.filter(({ name }) => name === null).length
  const message = `the names have no quorum, with ${offline} of their replicas offline`
  const advice =
    'Start all storage nodes with their data folders, above all the one that stopped last. ' +
    'If its folder is lost, see "Recovery from folders" in docs/operate/restore.md.'
  return new FileSystemError('UNAVAILABLE', message, advice)
}
