/**
 * The bits of `Cell.mode`, which say where an actor's messages are queued. Copy them into constants of your file, because V8 reads an
 * import again at each use (`npm run bench -- actors --only=fanIn`).
 */
export const MODES = {
  /** Only in the dispatcher's ring. */
  DIRECT: 0,
  /** In the actor's own queues, because it is busy or has more messages than one turn allows. */
  QUEUED: 1,
  /** With DIRECT or QUEUED: the actor's first start is still in the ring, ahead of its messages. */
  FRESH: 2,
  /** With QUEUED: the actor stops after the current turn, and has nothing to clean up. */
  LAST: 4,
  /** With QUEUED: the state or a queue has changed during a mailbox run, so the run must end. */
  DISTURBED: 8,
} as const
