// The budget of a sender: the bytes of its messages to one peer that are waiting, or are sent and not yet handled.

/** Between nodes. */
export const NODE_BUDGET_BYTES: number = 256 * 1024 * 1024

/** Between a client and its server, in each direction. */
export const CLIENT_BUDGET_BYTES: number = 96 * 1024 * 1024

/** The share of a budget that actors with a backlog may use. The rest keeps them from blocking the messages to other actors. */
export const BACKLOG_SHARE: number = 7 / 8

/** Each message counts as its payload plus this much. */
export const OVERHEAD_BYTES = 200

/** A goodbye arrives in time after so many queued bytes. With more, a stop first waits until the peer has received them. */
export const TRIFLE_BYTES: number = 256 * 1024

/** A stop waits for a slow peer at most so many times `stopTimeoutMs`. */
export const FINISH_FACTOR = 5

/** A stop checks the link at this interval. */
export const POLL_MS = 10
/** Fewer sent bytes are no progress, because heartbeats count too. */
export const PROGRESS_BYTES: number = 16 * 1024

/** The warning of a stop whose time is over. Messages in flight are no dead letters, because they may have arrived. */
export function unfinishedWarning(peer: string): string {
  return `the last messages to ${peer} may be lost; raise stopTimeoutMs`
}
