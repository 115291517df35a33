/** The keys of the contexts that travel with a message. A key is never used again for another format, and a node skips unknown ones. */
export const ContextKey = {
  caller: 0,
  openTelemetry: 1,
  recorder: 2,
  heldLimits: 3,
  propagatedHeaders: 4,
  tracksReads: 5,
  abortable: 6,
} as const
