// V8 starts a full garbage collection after about 20 MiB of new buffers. That took half of the CPU time of a download from the local
// disk (`npm run bench -- file-costs --only=hosts`), so those downloads reuse their buffers.
import { closeSync, fstatSync, open, read } from 'node:fs'
import { promisify } from 'node:util'
import { BLOCK_BYTES } from '../model/block.ts'

const MAX_SPARE = 8

const openFile = promisify(open)
const readInto = promisify(read)

const spare: Uint8Array[] = []
/** Only these are reused. Other blocks may belong to a store in memory, or to a message. */
const lent = new WeakSet<Uint8Array>()

/** Reads a whole file. The caller owns the result. */
export async function readBlockFile(path: string): Promise<Uint8Array> {
  const file = await openFile(path, 'r')
  try {
    const { size } = fstatSync(file)
    const reused = size === BLOCK_BYTES ? spare.pop() : undefined
    const bytes = reused ?? new Uint8Array(Buffer.allocUnsafeSlow(size).buffer)
    for (let at = 0; at < size;) {
      const { bytesRead } = await readInto(file, bytes, at, size - at, at)
      if (bytesRead === 0) return bytes.slice(0, at)
      at += bytesRead
    }
    if (size === BLOCK_BYTES) lent.add(bytes)
    return bytes
  } finally {
    closeSync(file)
  }
}

/** Excludes a block from reuse, because it gets a second owner. */
export function markShared(block: Uint8Array): void {
  lent.delete(block)
}

/** Lets a later read overwrite a block of {@link readBlockFile}, unless it is shared. Calling it is optional. */
export function recycle(block: Uint8Array): void {
  if (lent.delete(block) && spare.length < MAX_SPARE) spare.push(block)
}
