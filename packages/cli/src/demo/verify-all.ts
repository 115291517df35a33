import { createHash } from 'node:crypto'
import type { GatewayClient } from '@troupe/files/internal'
import { Limit } from '@troupe/files/internal'
import type { Progress } from '../files/progress.ts'
import { GENERATED_NAME } from './demo-files.ts'
import type { StoredFile } from './store-all.ts'

const AT_ONCE = 4

/** Reads files back and compares their hashes. */
export async function verifyAll(
  client: GatewayClient,
  files: readonly StoredFile[],
  progress: Progress,
): Promise<{ verified: string[]; failed: { name: string; error: Error }[] }> {
  const limit = new Limit(AT_ONCE)
  const verified: string[] = []
  const failed: { name: string; error: Error }[] = []
  const verify = async ({ name, sha256 }: StoredFile): Promise<void> => {
    const hash = createHash('sha256')
    for await (const bytes of await client.get(name)) {
      hash.update(bytes)
      progress.add(bytes.length)
    }
    progress.fileDone()
    if (hash.digest('hex') !== sha256) throw new Error('its content has changed')
    verified.push(name)
  }
  await Promise.all(
    files.map((file) =>
      limit.run(() => verify(file)).catch((error: Error) => void failed.push({ name: file.name, error })),
    ),
  )
  return { verified, failed }
}

/** Whether a part from the midst of the generated file, over the border of two blocks, comes back as it was. */
export async function verifyRange(client: GatewayClient, files: readonly StoredFile[], at: number): Promise<boolean> {
  const file = files.find(({ name }) => name === GENERATED_NAME)
  if (file === undefined) return false
  const start = Math.max(0, at - 500)
  const end = Math.min(file.sizeBytes, at + 500)
  const response = await client.get(GENERATED_NAME, `bytes=${start}-${end - 1}`)
  const got: Uint8Array[] = []
  for await (const bytes of response) got.push(bytes)
  return response.statusCode === 206 && Buffer.concat(got).equals(part(file.open(), start, end))
}

function part(content: Iterable<Uint8Array>, start: number, end: number): Buffer {
  const parts: Uint8Array[] = []
  let at = 0
  for (const bytes of content) {
    // Generating the rest would block this node, and on a busy machine the others would mark it as down.
    if (at >= end) break
    if (at + bytes.length > start) parts.push(bytes.subarray(Math.max(0, start - at), end - at))
    at += bytes.length
  }
  return Buffer.concat(parts)
}
