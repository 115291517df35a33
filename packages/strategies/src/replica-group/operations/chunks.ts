/** Carries a backup between nodes. The receiver pulls one chunk at a time, so neither node buffers more. */
import { type ActorSystem, actor, protocol, type Ref } from '@troupe/core'
import { patiently } from '@troupe/core/internal/network'
import type { StateChunks } from '../../consensus/raft/storage.ts'

export interface ChunkSource {
  /** Returns null after the last chunk. */
  next: () => Promise<Uint8Array | null>
  close: () => void
}

const MAX_CHUNK_BYTES = 512 * 1024
/** A source ends if nobody reads it for this long, as a backup of the store does. */
const IDLE_MS = 600_000
const CHUNK_MS = 60_000

export function offerChunks(system: ActorSystem, chunks: StateChunks): Ref<ChunkSource> {
  const source = actor(protocol<ChunkSource>('troupe/backup-chunks'), (ctx) => {
    const pieces = bounded(chunks)
    ctx.onStop(async () => void (await pieces.return()))
    ctx.timer('idle').after(IDLE_MS, 'close')
    return {
      next: async () => {
        ctx.timer('idle').after(IDLE_MS, 'close')
        return (await pieces.next()).value ?? null
      },
      close: () => void ctx.stop(),
    }
  })
  return system.spawn(source)
}

/** Reads a source to its end, and closes it. */
export async function* pullChunks(source: Ref<ChunkSource>): AsyncGenerator<Uint8Array, void, undefined> {
  const next = (): Promise<Uint8Array | null> =>
    patiently(source, CHUNK_MS, (options) => source.ask('next', undefined, options))
  try {
    for (let chunk = await next(); chunk !== null; chunk = await next()) yield chunk
  } finally {
    source.tell('close')
  }
}

async function* bounded(chunks: StateChunks): AsyncGenerator<Uint8Array, void, undefined> {
  for await (const chunk of chunks)
    for (let at = 0; at < chunk.length; at += MAX_CHUNK_BYTES)
      yield new Uint8Array(chunk.subarray(at, at + MAX_CHUNK_BYTES))
}
