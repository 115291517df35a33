import { type Actor, type ActorSystem, actor, type Protocol, protocol } from '@troupe/core'
import type { Keyspace } from '@troupe/data'
import type { Manifest } from '../names/manifest.ts'
import { COMPLETE, LAST_KEY, type NameRow } from '../names/rows.ts'
import { deleteDetached } from '../names/trees.ts'
import { COPIES } from './block.ts'
import { BlockFilter } from './block-filter.ts'
import { blocksOf } from './block-list.ts'
import { BlockReader } from './block-reader.ts'
import { LivingStores } from './living-stores.ts'
import { unpackIds } from './packed-ids.ts'

export interface CollectorOptions {
  /** The storage node of this one. */
  readonly node: string
  readonly system: ActorSystem
  readonly names: Keyspace<NameRow>
  /** How long a block must have been left alone before it is deleted, in ms. Uploads are protected for longer. */
  readonly unusedMs: number
  readonly periodMs: number
}

export interface Collector {
  look: () => void
  looked: (tookMs: number) => void
  failed: (error: Error) => void
}

const Collector: Protocol<Collector> = protocol<Collector>('file-system.collector')

/** A round takes at most one part in so many of the time: it reads all names. */
const REST = 10

/** Deletes blocks that no file needs. One node does so for all: the first by its name. */
export function collector(options: CollectorOptions): Actor<Collector> {
  return actor(Collector, (ctx) => {
    let turn = 0
    const next = (tookMs = 0): void => {
      ctx.after(Math.max(options.periodMs, REST * tookMs), 'look')
    }
    next()
    return {
      look: () => {
        const stores = LivingStores.of(options.system)
        if (stores.nodes.toSorted()[0] !== options.node) return next()
        ctx.pipe(collect(options, stores, ++turn), 'looked', 'failed')
      },
      looked: (tookMs) => next(tookMs),
      failed: (error) => {
        // Nodes or names cannot be reached now, most often.
        ctx.log.debug('the search for unused blocks was cut short', error)
        next()
      },
    }
  })
}

/** Searches once. @returns how long it took, in ms */
async function collect(
  { system, names, unusedMs }: CollectorOptions,
  stores: LivingStores,
  turn: number,
): Promise<number> {
  // Names of an earlier version may still be missing.
  if ((await names.get(COMPLETE)) === undefined) return 0
  const startedMs = Date.now()
  await deleteDetached(system, names)
  const reports = await Promise.all(stores.nodes.map((node) => stores.ref(node).ask('report')))
  const copies = reports.reduce((sum, { blocks }) => sum + blocks, 0)
  const needed = BlockFilter.for((2 * copies) / COPIES, turn)
  await addNeeded(needed, names, new BlockReader(system))
  const request = { needed: { bits: needed.bits, turn }, unusedMs: unusedMs + Date.now() - startedMs }
  await Promise.all(stores.nodes.map((node) => stores.ref(node).ask('discard', request, { timeoutMs: DISCARD_MS })))
  return Date.now() - startedMs
}

/** How long a node may take to look at all its blocks, in ms. */
const DISCARD_MS = 3_600_000

/**
 * Adds the blocks of all files that there were at any moment of the search. A file may be moved from a folder that was not read
 * yet to one that was: the changes tell of it.
 */
async function addNeeded(needed: BlockFilter, names: Keyspace<NameRow>, reader: BlockReader): Promise<void> {
  const indexed: Manifest[] = []
  let isLost = false
  let latest = 0
  let check = (): void => {}
  const reached = (revision: number): Promise<void> =>
    new Promise((resolve, reject) => {
      const timer = setTimeout(() => reject(new Error('the names were not read in time')), READ_MS)
      timer.unref()
      check = () => {
        if (latest < revision) return
        clearTimeout(timer)
        resolve()
      }
      check()
    })
  const first = await names.put(LAST_KEY, { closedMs: Date.now() })
  const unwatch = names.watch(
    {
      initial: true,
      onLost: () => {
        isLost = true
      },
    },
    ({ key, value, revision }) => {
      if (value !== undefined && 'blocks' in value) {
        for (const id of unpackIds(value.blocks)) needed.add(id)
        if (value.isIndexed) indexed.push(value)
      }
      if (key !== LAST_KEY) return
      latest = revision
      check()
    },
  )
  try {
    await reached(first)
    // All rows were listed. The changes that were made meanwhile come before this one.
    await reached(await names.put(LAST_KEY, { closedMs: Date.now() }))
    for (const manifest of indexed) for await (const id of blocksOf(manifest, (id) => reader.get(id))) needed.add(id)
    if (isLost) throw new Error('changes of names were missed')
  } finally {
    unwatch()
  }
}

/** How long it may take to read all names, in ms. */
const READ_MS = 600_000
