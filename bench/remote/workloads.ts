/** Workloads of each column. */
export const WORKLOADS = ['ask', 'asks', 'asks256', 'tell64', 'tell1k'] as const
export type WorkloadName = (typeof WORKLOADS)[number]

/** Number of asks in flight in `asks`. */
export const IN_FLIGHT = 128
/** Number of tells in one turn of the event loop, and limit of unconfirmed ones. */
export const BURST = 256
export const WINDOW = 4_096
/** The receiver confirms every so many notes. */
export const CONFIRM_EVERY = 512

/** Payload of a tell: about 64 bytes as plain CBOR, or about 1 KiB with a longer text. */
export interface Note {
  readonly key: string
  readonly value: number
  readonly tags: readonly string[]
  readonly text: string
}

/** Returns 256 different notes, which are reused, so that their creation is not measured. */
export function notes(textLength: number): readonly Note[] {
  return Array.from({ length: 256 }, (_, i) => ({
    key: `user:${String(i).padStart(4, '0')}`,
    value: i,
    tags: ['red', 'green'],
    text: 'lorem ipsum dolor sit amet '.repeat(40).slice(i % 16, (i % 16) + textLength),
  }))
}

export const TEXT_LENGTH: Readonly<Record<'tell64' | 'tell1k', number>> = { tell64: 16, tell1k: 976 }
