// The bits of `Cell.mode` say where an actor's messages are queued.

/** Only in the dispatcher's ring. */
export const DIRECT = 0
/** In the actor's own queues, because it is busy or has more messages than one turn allows. */
export const QUEUED = 1
/** With DIRECT or QUEUED: the actor's first start is still in the ring, ahead of its messages. */
export const FRESH = 2
/** With QUEUED: the actor stops after the current turn, and has nothing to clean up. */
export const LAST = 4
/** With QUEUED: the state or a queue has changed during a visit, so the visit must end. */
export const DISTURBED = 8

// Entries of the ring that are not messages.

export const START: unknown = Object.freeze({ entry: 'start' })
/** A visit handles the messages in the actor's own queues. */
export const VISIT: unknown = Object.freeze({ entry: 'visit' })
