/**
 * Compares a write to a member's log with an append and a sync of as many bytes, which it cannot go below. Entries of 100
 * bytes a second: the ratios matter. docs/performance.md has the figures.
 *
 *   node scripts/run.mjs packages/strategies/bench/raft-storage.ts FOLDER [rounds]
 */
import { mkdtempSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { nodeDisk } from '@troupe/core/node-disk'
import type { Entry } from '../src/consensus/raft/core/raft-log.ts'
import { diskRaftStorage } from '../src/consensus/raft/storage/disk.ts'
import { persist, snapshotAt } from '../src/testing/raft/storage-stage.ts'

const ENTRY_BYTES = 100
const ROUND_MS = 200
const folder = mkdtempSync(join(process.argv[2] ?? '.', 'raft-storage-'))
const rounds = Number(process.argv[3] ?? 15)
const disk = nodeDisk(folder)
const data = new Uint8Array(ENTRY_BYTES).fill(7)

const storage = diskRaftStorage(disk, 'member')
await storage.load()
await storage.writeSnapshot(snapshotAt(0, 0), [])
let last = 0
const bare = await disk.open('bare')

/** So many entries are written at once, by so many that wait for theirs before they go on. */
interface Row {
  readonly name: string
  readonly entries: number
  readonly writers: number
  readonly write: (entries: number) => Promise<void>
}

async function append(entries: number): Promise<void> {
  await bare.append(new Uint8Array(entries * ENTRY_BYTES).fill(7))
  await bare.sync()
}

function write(count: number): Promise<void> {
  const entries: Entry[] = []
  for (let i = 0; i < count; i++) entries.push({ term: 1, index: ++last, data, change: null })
  return storage.write(persist({ entries }))
}

const rows: Row[] = [
  { name: 'bare, 1', entries: 1, writers: 1, write: append },
  { name: 'log, 1', entries: 1, writers: 1, write },
  { name: 'bare, 64', entries: 64, writers: 1, write: append },
  { name: 'log, 64', entries: 64, writers: 1, write },
  { name: 'log, 64 writers of 1', entries: 1, writers: 64, write },
  { name: 'log, 64 writers of 64', entries: 64, writers: 64, write },
]

/** @returns entries a second */
async function rate({ entries, writers, write }: Row): Promise<number> {
  const begun = performance.now()
  let written = 0
  const work = async (): Promise<void> => {
    for (; performance.now() - begun < ROUND_MS; written += entries) await write(entries)
  }
  await Promise.all(Array.from({ length: writers }, work))
  return (written * 1_000) / (performance.now() - begun)
}

const rates = rows.map((): number[] => [])
for (let round = 0; round < rounds; round++) for (const [i, row] of rows.entries()) rates[i]!.push(await rate(row))
for (const [i, { name }] of rows.entries()) {
  const median = rates[i]!.sort((a, b) => a - b)[rounds >> 1]!
  console.log(`${name.padEnd(24)}${Math.round(median).toLocaleString('en').padStart(10)} entries/s`)
}
await storage.close()
await bare.close()
rmSync(folder, { recursive: true })
