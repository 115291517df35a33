/** A node that fills a small disk with rows, starts again, deletes them, and writes again. The argument is a folder on that disk. */
import { setTimeout as sleep } from 'node:timers/promises'
import { createSystem } from '@troupe/core'
import { nodeDisk } from '@troupe/core/node-disk'
import { keyspace, store } from '../index.ts'

const VALUE = new Uint8Array(50_000)
const log: string[] = []

async function start() {
  const system = await createSystem({
    name: 'a',
    askTimeoutMs: 30_000,
    log: (level, _, line) => void (/warn|error/.test(level) && log.push(line)),
  })
  const data = store(system, { disk: nodeDisk(process.argv[2]!) })
  return { system, data, rows: keyspace<Uint8Array>(system, 'rows') }
}

const first = await start()
let stored = 0
let refusal = ''
while (refusal === '')
  await first.rows.put(`${stored}`, VALUE).then(
    () => stored++,
    (error) => (refusal = error.message),
  )
await first.system.stop()

const { system, data, rows } = await start()
let deleted = 0
await rows.get('0')
let backupBytes = 0
for await (const chunk of data.backup()) backupBytes += chunk.length
for (let i = 0; i < stored; i++) if (await rows.delete(`${i}`)) deleted++
while ((await rows.put('again', VALUE).catch(() => null)) === null) await sleep(100)
await system.stop()
console.log(JSON.stringify({ stored, refusal, backupBytes, deleted, log }))
