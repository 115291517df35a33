import { createHash } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { type GatewayClient, GatewayError } from '@troupe/files/internal'
import type { Progress } from '../files/progress.ts'
import type { DemoFile } from './demo-files.ts'

/** Files on their way at once: large ones keep the links busy, small ones the disks, which wait more than they work. */
const LARGE_AT_ONCE = 2
const SMALL_AT_ONCE = 64
/** How often a write that was refused for now is tried again, once a second. */
const MAX_TRIES = 10

/** An acknowledged file. The hash is of the bytes that were sent, whatever the gateway says. */
export interface StoredFile extends DemoFile {
  readonly sha256: string
}

export interface StoreResult {
  readonly stored: readonly StoredFile[]
  /** Names that were never acknowledged, with the reason. */
  readonly failed: readonly { readonly name: string; readonly error: Error }[]
}

/** Stores files through the gateway, the largest ones beside the smallest. */
export async function storeAll(
  client: GatewayClient,
  files: readonly DemoFile[],
  progress: Progress,
): Promise<StoreResult> {
  const stored: StoredFile[] = []
  const failed: { name: string; error: Error }[] = []
  const waiting = files.toSorted((a, b) => b.sizeBytes - a.sizeBytes)
  const store = async (take: () => DemoFile | undefined): Promise<void> => {
    for (let file = take(); file !== undefined; file = take()) {
      try {
        stored.push({ ...file, sha256: await storeOne(client, file, (bytes) => progress.add(bytes)) })
        progress.fileDone()
      } catch (error) {
        failed.push({ name: file.name, error: Error.isError(error) ? error : new Error(String(error)) })
      }
    }
  }
  await Promise.all([
    ...Array.from({ length: LARGE_AT_ONCE }, () => store(() => waiting.shift())),
    ...Array.from({ length: SMALL_AT_ONCE }, () => store(() => waiting.pop())),
  ])
  return { stored, failed }
}

async function storeOne(client: GatewayClient, file: DemoFile, onBytes: (bytes: number) => void): Promise<string> {
  for (let tries = 1; ; tries++) {
    const hash = createHash('sha256')
    try {
      await client.put(
        file.name,
        counted(file, hash.update.bind(hash), tries === 1 ? onBytes : () => {}),
        file.sizeBytes,
      )
      return hash.digest('hex')
    } catch (error) {
      if (!(error instanceof GatewayError) || error.status !== 503 || tries === MAX_TRIES) throw error
      await sleep(1_000)
    }
  }
}

function* counted(file: DemoFile, hash: (bytes: Uint8Array) => unknown, onBytes: (bytes: number) => void) {
  for (const bytes of file.open()) {
    hash(bytes)
    onBytes(bytes.length)
    yield bytes
  }
}
