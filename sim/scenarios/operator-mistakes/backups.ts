/** The procedures with scheduled backups, and with the restore of one entity. */
import { TroupeError } from '@troupe/core'
import type { SimulatedCluster } from '@troupe/testkit'
import { MemoryBucket } from '../../../packages/data/src/testing/memory-bucket.ts'
import type { Notes } from './bank.ts'
import { Inspector } from './inspection.ts'
import { deploy } from './procedures.ts'

const STEP = { timeoutMs: 3_000 } as const
const NOTE_MS = 20

/** Schedules backups, loses all folders under load, and starts the same program again. Its users do not wait for the restore. */
export async function loseAll(cluster: SimulatedCluster): Promise<void> {
  const operator = await Inspector.of(cluster)
  const { site } = operator
  const { world } = cluster
  const all = site.deployed
  const bucket = new MemoryBucket()
  const startsMs = new Map<string, number>()
  bucket.onUpload = (name) => void startsMs.set(name, cluster.nowMs)
  await operator.untilHealthy()
  site.bucket = bucket
  await deploy(operator, all)
  await operator.until('a scheduled backup is made', all[0]!, async () =>
    bucket.objects.size === 0 ? 'the bucket is empty' : null,
  )

  for (const name of all) world.crash(name)
  site.ledger.rollBack(startsMs.get([...bucket.objects.keys()].sort().at(-1)!)!)
  for (const name of all) world.setFiles(name, new Map())
  await deploy(operator, all)
  await operator.untilHealthy()
  await operator.audit()
  // Other procedures restore their own backups.
  site.bucket = null
}

/** Takes one entity back to a backup, while a user writes to it. */
export async function restoreEntity(cluster: SimulatedCluster): Promise<void> {
  const operator = await Inspector.of(cluster)
  const { site } = operator
  const first = site.deployed[0]!
  const last = site.deployed.at(-1)!
  const key = `diary ${cluster.nowMs}`
  let notes = 0
  /** @returns the number of an acknowledged note */
  const note = async (): Promise<number> => {
    let acknowledged = 0
    await operator.until('an entity serves', first, async (node) => {
      const number = ++notes
      await node.diary(key).ask('note', number, STEP)
      acknowledged = number
    })
    return acknowledged
  }

  const before = await note()
  let backup: readonly Uint8Array[] = []
  await operator.until('a backup is made', last, async ({ store }) => {
    const chunks: Uint8Array[] = []
    for await (const chunk of store.backup(STEP)) chunks.push(chunk)
    // An attempt that was given up may end later.
    if (backup.length === 0) backup = chunks
  })
  const after = await note()
  await operator.until('an entity is restored', last, async (node) => {
    const diary = (site.applications.get(first) ?? node).diary(key)
    for (let i = 0; i < 5; i++)
      void cluster.sleep(i * NOTE_MS).then(() => diary.ask('note', ++notes, STEP).catch(ignoreFault))
    await node.store.restoreEntity(node.diary(key), () => backup, STEP)
  })

  let found: Notes = { inState: [], inRows: [] }
  await operator.until('an entity serves', first, async (node) => {
    found = await node.diary(key).ask('notes', undefined, STEP)
  })
  const { inState, inRows } = found
  const isWhole = inState.join() === inRows.join() && new Set(inState).size === inState.length
  if (isWhole && inState.includes(before) && !inState.includes(after)) return
  const detail = `its state has ${inState}, and its rows have ${inRows}; the backup has ${before}, and not ${after}`
  site.ledger.violate('a restored entity differs from its backup', first, detail)
}

function ignoreFault(error: unknown): void {
  if (!(error instanceof TroupeError)) throw error
}
