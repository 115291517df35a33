/** A node with rows in LMDB whose disk fills up, and then has room again. The argument is a folder on a disk of 4 MiB. */
import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { createSystem } from '@troupe/core'
import { nodeDisk } from '@troupe/core/node-disk'
import { LmdbStore } from '@troupe/strategies/caching/lmdb'
import { keyspace } from '../index.ts'
import { lmdbRows } from '../rows/files/lmdb.ts'

const inFolder = (name: string): string => join(process.argv[2]!, name)
const fill = (bytes: number): void => writeFileSync(inFolder('ballast'), new Uint8Array(bytes))

fill(3_000_000)
const system = await createSystem({ name: 'a', askTimeoutMs: 60_000, log: false })
const rows = keyspace<string>(system, 'rows', {
  // A disk that does not report its free space is not guarded, so it really fills.
  disk: Object.assign(nodeDisk(inFolder('log')), { room: undefined }),
  rows: await lmdbRows({ path: inFolder('rows') }),
})
await rows.put('first', 'row')
const acknowledged: string[] = []
for (let i = 0; (await rows.status()).nodes[0]!.problem === null; i++)
  await rows.put(`${i}`, 'x'.repeat(20_000), { timeoutMs: 2_000 }).then(
    () => acknowledged.push(`${i}`),
    () => {},
  )

fill(0)
const found = await Promise.all(acknowledged.map((key) => rows.get(key)))
await system.stop()

try {
  fill(5_000_000)
} catch {
  // The disk is full, as intended.
}
const refusal = await LmdbStore.open({ path: inFolder('cache') }).catch(({ message }) => message)
rmSync(inFolder('ballast'))
console.log(JSON.stringify({ stored: found.length, lost: found.filter((row) => row === undefined).length, refusal }))
