import { type Actor, type ActorSystem, actor, type Protocol, protocol } from '@troupe/core'
import type { Keyspace } from '@troupe/data'
import { FileSystemError } from '../file-system-error.ts'
import type { Manifest } from '../names/manifest.ts'
import { createdMsOf, LAST_KEY, type NameRow } from '../names/rows.ts'
import { deleteDetached } from '../names/trees.ts'
import { COPIES } from './block.ts'
import { BlockFilter } from './block-filter.ts'
import { blocksOf } from './block-list.ts'
import { BlockReader } from './block-reader.ts'
import { LivingStores, stateOf } from './living-stores.ts'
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
    const rounds = new Rounds(options)
    ctx.signal.addEventListener('abort', () => rounds.forget())
    const next = (tookMs = 0): void => {
      ctx.after(Math.max(options.periodMs, REST * tookMs), 'look')
    }
    next()
    return {
      look: () => {
        const stores = LivingStores.of(options.system)
        if (stores.first !== options.node) return next()
        ctx.pipe(rounds.run(stores), 'looked', 'failed')
      },
      looked: (tookMs) => next(tookMs),
      failed: (error) => {
        if (error instanceof FileSystemError)
          ctx.log.warn('no space is freed while the block list of a large file is lost; see the lost files', error)
        // Nodes or names cannot be reached now, most often.
        else ctx.log.debug('the search for unused blocks was cut short', error)
        next()
      },
    }
  })
}

/** A filter takes a few unused blocks for needed ones, so the search is also repeated after this time without changes, in ms. */
const REPEAT_MS = 3_600_000

/** Searches for unused blocks, unless the last search has left none, and no name and no block has changed since it began. */
class Rounds {
  readonly #options: CollectorOptions
  #turn = 0
  #finished: { readonly state: string; readonly atMs: number } | null = null
  /** Ends the watch for the next change of a name; null once there was one. */
  #unwatch: (() => void) | null = null

  constructor(options: CollectorOptions) {
    this.#options = options
  }

  /** @returns how long it took, in ms */
  async run(stores: LivingStores): Promise<number> {
    const { system, names, unusedMs } = this.#options
    const startMs = system.clock.now()
    const reports = await stores.reports()
    const state = stateOf(reports)
    if (this.#unwatch !== null && this.#finished?.state === state && startMs < this.#finished.atMs + REPEAT_MS) return 0
    this.#finished = null
    this.#watch()
    await deleteDetached(system, names)
    // Names of an earlier version may still be missing. And by other names than their own, all blocks would look unused.
    const createdMs = await createdMsOf(names)
    if (createdMs === null || reports.some(({ namesCreatedMs }) => (namesCreatedMs ?? createdMs) !== createdMs))
      return 0
    // A full disk takes no label, and needs this search most. The next one tries again.
    const unbound = reports.filter(({ namesCreatedMs }) => namesCreatedMs === null)
    await Promise.allSettled(unbound.map(({ node }) => stores.ref(node).ask('bind', createdMs)))

    const copies = reports.reduce((sum, { blocks }) => sum + blocks, 0)
    const needed = BlockFilter.for((2 * copies) / Math.min(COPIES, stores.size), ++this.#turn)
    await addNeeded(needed, names, system)
    const request = {
      needed: { bits: needed.bits, turn: needed.turn },
      unusedMs: unusedMs + system.clock.now() - startMs,
    }
    const discards = stores.nodes.map((node) => stores.ref(node).ask('discard', request, { timeoutMs: DISCARD_MS }))
    if ((await Promise.all(discards)).every((left) => left === 0)) this.#finished = { state, atMs: startMs }
    return system.clock.now() - startMs
  }

  forget(): void {
    this.#unwatch?.()
    this.#unwatch = null
  }

  #watch(): void {
    const forget = (): void => this.forget()
    this.#unwatch ??= this.#options.names.watch({ end: LAST_KEY, onLost: forget }, forget)
  }
}

/** How long a node may take to look at all its blocks, in ms. */
const DISCARD_MS = 3_600_000

/**
 * Adds the blocks of all files that there were at any moment of the search. A file may be moved from a folder that was not read
 * yet to one that was: the changes tell of it.
 */
async function addNeeded(needed: BlockFilter, names: Keyspace<NameRow>, system: ActorSystem): Promise<void> {
  const reader = new BlockReader(system)
  const indexed: Manifest[] = []
  let isLost = false
  let latest = 0
  let check = (): void => {}
  const reached = (revision: number): Promise<void> =>
    new Promise((resolve, reject) => {
      const timer = system.after(READ_MS, () => reject(new Error('the names were not read in time')))
      check = () => {
        if (latest < revision) return
        timer.cancel()
        resolve()
      }
      check()
    })
  const first = await names.put(LAST_KEY, { closedMs: system.clock.wall() })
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
    await reached(await names.put(LAST_KEY, { closedMs: system.clock.wall() }))
    for (const manifest of indexed) for await (const id of blocksOf(manifest, (id) => reader.get(id))) needed.add(id)
    if (isLost) throw new Error('changes of names were missed')
  } finally {
    unwatch()
  }
}

/** How long it may take to read all names, in ms. */
const READ_MS = 600_000
