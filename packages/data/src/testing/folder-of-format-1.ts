import { readFileSync } from 'node:fs'
import { gunzipSync } from 'node:zlib'

const gzipped: Record<string, string> = JSON.parse(
  readFileSync(new URL('folder-of-format-1.json', import.meta.url), 'utf8'),
)

/** The files that 0.1.0 has left after a crash: 23 rows in `rows`, one of its shards with a snapshot file, and 5 in `other`. */
export const FORMAT_1: ReadonlyMap<string, Uint8Array> = new Map(
  Object.entries(gzipped).map(([name, text]) => [name, new Uint8Array(gunzipSync(Uint8Array.fromBase64(text)))]),
)
