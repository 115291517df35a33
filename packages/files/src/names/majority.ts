import type { Keyspace, KeyspaceStatus } from '@troupe/data'
import { FileSystemError } from '../file-system-error.ts'
import type { NameRow } from './rows.ts'

/** A pending request checks the status of the nodes at this interval, in ms. */
const POLL_MS = 200

/** The status that all pending requests share for one interval. */
const statuses = new WeakMap<Keyspace<NameRow>, Promise<KeyspaceStatus>>()

/**
 * Waits for a request about names, but fails early if a quorum is known to be lost. The request itself would wait for its timeout.
 *
 * @throws {FileSystemError} UNAVAILABLE
 */
export async function whileMajority<T>(rows: Keyspace<NameRow>, request: Promise<T>): Promise<T> {
  let timer: ReturnType<typeof setTimeout> | undefined
  const lost = new Promise<never>((_, reject) => {
    const poll = async (): Promise<void> => {
      const { withoutMajority, nodes } = await recentStatus(rows)
      if (withoutMajority > 0) return reject(tooFew(nodes.filter(({ copies }) => copies > 0)))
      timer?.refresh()
    }
    // Without a status, the request ends by its own timeout.
    timer = setTimeout(() => void poll().catch(() => {}), POLL_MS)
  })
  try {
    return await Promise.race([request, lost])
  } finally {
    clearTimeout(timer)
    timer = undefined
  }
}

function recentStatus(rows: Keyspace<NameRow>): Promise<KeyspaceStatus> {
  const known = statuses.get(rows)
  if (known !== undefined) return known
  const status = rows.status()
  statuses.set(rows, status)
  setTimeout(() => statuses.delete(rows), POLL_MS).unref()
  return status
}

function tooFew(holders: readonly { readonly name: string | null }[]): FileSystemError {
  const living = holders.filter(({ name }) => name !== null).length
  const message = `only ${living} of the ${holders.length} storage nodes that hold the names are up`
  return new FileSystemError('UNAVAILABLE', message, 'Start the others. Nothing stored before is lost.')
}
