import { randomUUID } from 'node:crypto'
import { type FileHandle, open, rm } from 'node:fs/promises'
import type { IncomingMessage, ServerResponse } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pipeline } from 'node:stream/promises'
import type { StoreActions } from '@troupe/core/internal/operations'

/** The content type of a backup. A page of another site cannot send it without asking first. */
export const BACKUP_TYPE = 'application/octet-stream'

const CHUNK_BYTES = 256 * 1024

/** Streams a backup at the pace of the client. Rejects before the headers if none can be made. */
export async function sendBackup(chunks: ReturnType<StoreActions['backup']>, response: ServerResponse): Promise<void> {
  try {
    const first = await chunks.next()
    response.writeHead(200, { 'content-type': BACKUP_TYPE })
    response.write(first.value)
    // A failure destroys the connection, so no client takes a part for the whole.
    await pipeline(chunks, response)
  } finally {
    await chunks.return()
  }
}

/** Restores from the content of a request. It is kept in a temporary file, because the store checks all of it first. */
export async function receiveBackup(request: IncomingMessage, restore: StoreActions['restore']): Promise<unknown> {
  const path = join(tmpdir(), `troupe-restore-${randomUUID()}`)
  const failed = (cause: Error): never => {
    const what = `nothing was restored: the node cannot write the uploaded backup to ${tmpdir()} (${cause.message})`
    throw new Error(`${what}; set TMPDIR to another folder`, { cause })
  }
  const file = await open(path, 'wx+', 0o600).catch(failed)
  try {
    // Without a name the file ends with this process, however that ends.
    await rm(path)
    await writeAll(file, request.iterator({ destroyOnReturn: false })).catch(failed)
    return await restore(() => chunksOf(file))
  } finally {
    await file.close()
  }
}

/** Under Yarn's Plug'n'Play, `writeFile` takes no iterable. */
async function writeAll(file: FileHandle, chunks: AsyncIterable<Uint8Array>): Promise<void> {
  for await (const chunk of chunks) await file.writeFile(chunk)
}

async function* chunksOf(file: FileHandle): AsyncGenerator<Uint8Array, void, undefined> {
  for (let position = 0; ;) {
    const { buffer, bytesRead } = await file.read(new Uint8Array(CHUNK_BYTES), 0, CHUNK_BYTES, position)
    if (bytesRead === 0) return
    position += bytesRead
    yield buffer.subarray(0, bytesRead)
  }
}
