/** The origin of a queued message other than a tell: an ask, a tick, a notice or a piped result. */
export interface MessageBacking {
  /** Name of the message. */
  readonly message: string
  /** Whether it is the actor's own (timers, notices, results of pipes): always queued, and never counted or dropped. */
  readonly own: boolean
  /** Whether it must come after all messages queued before it, in any order of the mailbox: a watch notice. */
  readonly last?: boolean
}

/** How a message is queued beside its payload: as its name, or as its origin, which has the name. */
export type MessageHead = string | MessageBacking

/** The result of a push. */
export type Pushed =
  /** Queued. */
  | 'queued'
  /** Not queued, and the sender is told. */
  | 'rejected'
  /** Not queued: a dead letter. */
  | 'dropped'
  /** Not queued: a dead letter, and the actor fails. */
  | 'failed'

/**
 * The queue of one actor. It decides in which order messages are handled, and what happens to those beyond its capacity. It has
 * no clock, sends nothing and never throws. `mailboxContract` of `@troupe/core/testing` tests its promises.
 */
export interface Mailbox {
  /** The number of queued messages, including the actor's own. */
  readonly size: number
  /**
   * Whether the next message would be rejected, or would displace another one. Offers wait while this is true. The actor checks
   * it after each `take`.
   */
  readonly full: boolean
  /** The size at which it is `full`, an integer of at least 1. Offers from other nodes are paced by it. Absent: unbounded. */
  readonly capacity?: number
  /** The message taken last. A push does not change it. */
  readonly head: unknown
  readonly payload: unknown
  push(head: MessageHead, payload: unknown): Pushed
  /** Moves the next message into `head` and `payload`. @returns false when there is none */
  take(): boolean
  /** Frees the memory of the message taken last. An actor calls this when it becomes idle. */
  forget(): void
}

/** Makes the mailboxes of actors. Given at spawn, and shared by any number of actors. */
export interface MailboxStrategy {
  readonly name: string
  /**
   * Makes the mailbox of one actor. It outlives restarts.
   *
   * @param onDropped call it for a queued message that was displaced by another one, after the mailbox has changed: it may
   *   push the next message at once
   */
  create(onDropped: (head: MessageHead, payload: unknown) => void): Mailbox
}
