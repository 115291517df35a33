import type { RemotingHost } from '../context.ts'
import type { Association } from '../peers/association.ts'
import { FINISH_FACTOR, POLL_MS, PROGRESS_BYTES, TRIFLE_BYTES, unfinishedWarning } from '../wire/budget.ts'

/** Whether a goodbye to that peer would leave messages behind. */
export function needsFinishing({ link, sender, isConnecting }: Association): boolean {
  if (link === null) return isConnecting && sender.queued.messages > 0
  return sender.usedBytes + sender.keptBytes > TRIFLE_BYTES
}

/**
 * Sends the waiting messages to a peer before this node stops. Resolves when the peer has them, its link is lost, or the time is over.
 * It is over after `stopTimeoutMs` without progress.
 */
export async function finishSending(association: Association, node: RemotingHost): Promise<void> {
  const { timers, stopTimeoutMs } = node
  const { sender } = association
  const endMs = timers.nowMs() + FINISH_FACTOR * stopTimeoutMs
  let progressMs = timers.nowMs()
  const hasTime = (): boolean => timers.nowMs() < Math.min(endMs, progressMs + stopTimeoutMs)
  const poll = (): Promise<void> => new Promise((resolve) => void timers.after(POLL_MS, resolve))

  while (association.isConnecting && hasTime()) await poll()
  const { link, peer } = association
  if (link === null) return
  sender.finish()
  let { takenBytes } = link
  while (association.link === link && !sender.hasFinished) {
    if (!hasTime()) return void node.logger('/').warn(unfinishedWarning(peer.name))
    await poll()
    if (link.takenBytes - takenBytes < PROGRESS_BYTES) continue
    takenBytes = link.takenBytes
    progressMs = timers.nowMs()
  }
}
