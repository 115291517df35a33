import { membersOf } from '../../../../packages/strategies/src/consensus/raft/core/configuration.ts'
import type { RaftMessage } from '../../../../packages/strategies/src/consensus/raft/core/message.ts'
import type { RaftCore } from '../../../../packages/strategies/src/consensus/raft/core/raft-core.ts'
import { messageText } from './format.ts'

/** A message between members, or a reply of a member's storage to that member. */
export interface Mail {
  readonly to: string
  readonly text: string
  /** Whether sender and receiver are the same member. */
  readonly isLocal: boolean
  /** @returns the reason if it was rejected, else null */
  readonly deliver: (core: RaftCore, nowMs: number) => string | null
}

export function mailOf(message: RaftMessage): Mail {
  const deliver = (core: RaftCore, nowMs: number): string | null => {
    const isReply = message.kind.endsWith('-reply')
    const isStranger = isReply && !membersOf(core.configuration).includes(message.from)
    core.step(message, nowMs)
    return isStranger ? 'raft: cannot step as peer not found' : null
  }
  return { to: message.to, text: messageText(message), isLocal: message.from === message.to, deliver }
}
