import { type ActorSystem, type Cancellable, extension } from '@troupe/core'
import type { Keyspace, KeyspaceStatus } from '@troupe/data'
import { FileSystemError } from '../file-system-error.ts'
import type { NameRow } from './rows.ts'

/** A pending request checks the status of the nodes at this interval, in ms. */
const POLL_MS = 200

/** The status that all pending requests share for one interval. */
const recent = extension('files-status', (): { status: Promise<KeyspaceStatus> | null; atMs: number } => ({
  status: null,
  atMs: 0,
}))

/**
 * Waits for a request about names, but fails early if a quorum is known to be lost. The request itself would wait for its timeout.
 *
 * @throws {FileSystemError} UNAVAILABLE
 */
export function whileMajority<T>(system: ActorSystem, rows: Keyspace<NameRow>, request: Promise<T>): Promise<T> {
  let timer: Cancellable | null = null
  return new Promise<T>((resolve, reject) => {
    const poll = async (): Promise<void> => {
      const { withoutMajority, nodes } = await recentStatus(system, rows)
      if (withoutMajority > 0) reject(tooFew(nodes.filter(({ copies }) => copies > 0)))
      else if (timer !== null) pollLater()
    }
    const pollLater = (): void => {
      // Without a status, the request ends by its own timeout.
      timer = system.after(POLL_MS, () => void poll().catch(() => {}))
    }
    request.then(resolve, reject)
    pollLater()
  }).finally(() => {
    timer?.cancel()
    timer = null
  })
}

function recentStatus(system: ActorSystem, rows: Keyspace<NameRow>): Promise<KeyspaceStatus> {
  const known = system.extension(recent)
  if (known.status === null || system.clock.now() - known.atMs >= POLL_MS) {
    known.status = rows.status()
    known.atMs = system.clock.now()
  }
  return known.status
}

function tooFew(holders: readonly { readonly name: string | null }[]): FileSystemError {
  const living = holders.filter(({ name }) => name !== null).length
  const message = `only ${living} of the ${holders.length} storage nodes that hold the names are up`
  return new FileSystemError('UNAVAILABLE', message, 'Start the others. Nothing stored before is lost.')
}
