/**
 * How long a large state holds up the node of a Raft member: while it is saved, read after a restart, and sent to a new member.
 * docs/performance.md has the figures.
 *
 *   node scripts/run.mjs packages/strategies/bench/raft-snapshots.ts FOLDER [rows] [valueBytes]
 */
import { mkdtempSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { monitorEventLoopDelay } from 'node:perf_hooks'
import { setTimeout as sleep } from 'node:timers/promises'
import { createSystem } from '@troupe/core'
import { nodeDisk } from '@troupe/core/node-disk'
import { Map as ImmutableMap } from 'immutable'
import { diskRaftStorage, type RaftEvent, type RaftMachine, raft, raftGroup } from '../src/consensus/index.ts'

type Row = readonly [key: string, value: string]

const [where = '.', rowsText = '1000000', bytesText = '100'] = process.argv.slice(2)
const ROWS = Number(rowsText)
const VALUE_BYTES = Number(bytesText)
/** Rows of one operation. */
const BATCH = 100
const PATIENT = { timeoutMs: 600_000 } as const
const Rows = raftGroup<readonly Row[], number, null, number>('rows')

/** Called when a member begins a snapshot. */
let onRows = (): void => {}

function machine(): RaftMachine<readonly Row[], number, null, number> {
  let all = ImmutableMap<string, string>()
  return {
    apply(rows) {
      all = all.withMutations((next) => rows.forEach(([key, value]) => void next.set(key, value)))
      return all.size
    },
    query: () => all.size,
    rows() {
      onRows()
      return all
    },
    async restoreRows(rows) {
      const next = all.asMutable()
      for await (const [key, value] of rows as AsyncIterable<Row>) next.set(key, value)
      all = next.asImmutable()
    },
    snapshot: () => [...all],
    restore: (snapshot) => {
      all = ImmutableMap(snapshot as Row[])
    },
  }
}

/** Prints the times between two turns of the event loop during `work`. They include the collection of garbage. */
async function measure(what: string, work: () => Promise<unknown>): Promise<void> {
  const delays = monitorEventLoopDelay({ resolution: 1 })
  const startMs = performance.now()
  delays.enable()
  await work()
  delays.disable()
  const seconds = (performance.now() - startMs) / 1_000
  const [most, longest] = [delays.percentile(99), delays.max].map((ns) => (ns / 1e6).toFixed(1))
  console.log(`${what.padEnd(12)}${seconds.toFixed(1).padStart(5)} s, pauses: p99 ${most} ms, longest ${longest} ms`)
}

const folder = mkdtempSync(join(where, 'raft-snapshots-'))
const system = await createSystem({ name: 'bench', log: false })
try {
  let onSaved = (): void => {}
  const onEvent = ({ type }: RaftEvent): void => void (type === 'snapshot-taken' && onSaved())
  const start = (id: string, members: readonly string[]) => {
    const storage = diskRaftStorage(nodeDisk(join(folder, id)), id)
    return system.spawn(raft(Rows, machine, { id, members, storage, snapshotEvery: 1_000, onEvent }))
  }
  let member = start('a', ['a'])
  let written = 0
  const write = (): Promise<number> => {
    const keys = Array.from({ length: BATCH }, () => `key ${written++ % ROWS}`)
    const rows = keys.map((key): Row => [key, key.padEnd(VALUE_BYTES, '.')])
    return member.ask('write', rows, PATIENT)
  }
  const writeUntil = async (event: Promise<unknown>): Promise<void> => {
    let isOver = false
    void event.then(() => {
      isOver = true
    })
    while (!isOver) await write()
  }
  const checkSize = (size: number): void => {
    if (size !== ROWS) throw new Error(`the state has ${size} rows`)
  }

  while (written < ROWS) await write()
  await writeUntil(
    new Promise<void>((resolve) => {
      onRows = resolve
    }),
  )
  await measure('saved', () =>
    writeUntil(
      new Promise<void>((resolve) => {
        onSaved = resolve
      }),
    ),
  )
  await measure('only writes', () => writeUntil(sleep(1_000)))
  const { snapshot } = await member.ask('status')
  console.log(`${ROWS} rows, ${(snapshot.bytes / 1e6).toFixed(0)} MB`)

  await system.stop(member)
  member = start('a', ['a'])
  await measure('restarted', async () => checkSize(await member.ask('read', null, PATIENT)))

  const learner = start('b', [])
  await measure('sent', async () => {
    await member.ask('change', { steps: [{ to: 'learner', id: 'b' }], transition: 'auto' }, PATIENT)
    while ((await learner.ask('staleRead', null, PATIENT)) === 0) await sleep(50)
    checkSize(await learner.ask('staleRead', null, PATIENT))
  })
} finally {
  await system.stop()
  rmSync(folder, { recursive: true, force: true })
}
