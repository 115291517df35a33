import { type Disk, DiskFailedError, type DiskFile, FileNotFoundError } from '@troupe/core'
import { isShortage } from '@troupe/core/internal/kernel'

/** A file, or a part of one, that a salvage skips. */
export interface Damage {
  readonly file: string
  /** Continues a sentence that begins with the file. */
  readonly what: string
  /** Whether it is the end of a log. */
  readonly isAtEnd?: boolean
}

const BLOCK_BYTES = 4_096

/** The start of a file, with zeros for the blocks that the drive cannot read; null if the file cannot be opened. */
export async function readableBytesOf(
  disk: Disk,
  name: string,
  maxBytes: number = Infinity,
): Promise<Uint8Array | null> {
  const file = await disk.open(name, { create: false }).catch(nullIfDamaged)
  if (file === null) return null
  const length = Math.min(maxBytes, file.sizeBytes)
  try {
    return (await file.read(0, length).catch(nullIfDamaged)) ?? (await readBlocks(file, length))
  } finally {
    await file.close()
  }
}

async function readBlocks(file: DiskFile, length: number): Promise<Uint8Array> {
  const bytes = new Uint8Array(length)
  for (let at = 0; at < length; at += BLOCK_BYTES)
    bytes.set((await file.read(at, Math.min(BLOCK_BYTES, length - at)).catch(nullIfDamaged)) ?? [], at)
  return bytes
}

function nullIfDamaged(error: unknown): null {
  if (error instanceof FileNotFoundError || (error instanceof DiskFailedError && !isShortage(error))) return null
  throw error
}
