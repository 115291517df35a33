import { type Protocol, protocol } from 'troupe'

export type Status = 'answering' | 'done' | 'stopped' | 'failed'

export interface Message {
  role: 'user' | 'assistant'
  content: string
}

/** An entry of a conversation's log: a prompt, a token of the answer, or a new status of the answer. */
export interface Delta extends Message {
  status?: Status
}

export interface NumberedDelta {
  key: number
  value: Delta
}

/** Streams the next answer, token by token. If the last message is the assistant's, the model continues that message. */
export type Model = (messages: Message[], signal: AbortSignal) => AsyncIterable<string>

/** The state of a conversation, which the lists show. */
export interface Summary {
  title: string
  status: Status
  updatedMs: number
}

/** The key of a conversation is `VISITOR/ID`. */
export interface Conversation {
  prompt: (text: string) => void
  stop: () => void
  /** Continues an answer that was stopped or has failed. */
  resume: () => void
  log: (after: number) => NumberedDelta[]
  /** The number of failed attempts at the current answer. */
  failures: () => number
  // Pages cannot send these two.
  answer: () => void
  $failed: (failure: unknown) => void
}
export const Conversation: Protocol<Conversation> = protocol<Conversation>('conversation')
