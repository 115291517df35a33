/** Records the reads and writes of the caches, and judges them. */
import type { Clock } from '@troupe/core'
import type { SimulatedNode } from '@troupe/testkit'
import { wayOf } from './database.ts'
import { STALE_MS, type Violate } from './laws.ts'
import type { Terms } from './terms.ts'

const NEVER = Number.POSITIVE_INFINITY
/** A stop with unsaved writes takes at least this long: `stopTimeoutMs`, less some time to hand them over. */
const MIN_STOP_MS = 4_000

/** `began` and `ended` are ticks, which also order the events of one instant. */
export interface Write {
  readonly key: string
  readonly id: number
  readonly writer?: SimulatedNode
  /** The uids of the processes that the writer was connected to when the write was acknowledged. */
  witnesses?: readonly string[]
  readonly began: number
  /** `NEVER` while the outcome of a `set` is unknown: it may take effect at any time. */
  ended: number
  outcome: 'unknown' | 'acknowledged' | 'not-sent'
  acknowledgedAtMs: number
  landed: number
  landedAtMs: number
  /** The process whose cache took the write. */
  holder: SimulatedNode | null
  isHandedOver: boolean
}

interface Read {
  readonly reader: SimulatedNode
  readonly write: Write
  readonly began: number
  readonly beganAtMs: number
  readonly ended: number
}

export class Ledger {
  readonly #terms: Terms
  readonly #clock: Clock
  readonly #violate: Violate
  readonly #writes = new Map<string, Write[]>()
  readonly #reads: Read[] = []
  /** The processes whose store has failed recently, or just before their end. */
  readonly #outages = new Map<SimulatedNode, { readonly sinceMs: number; readonly lastMs: number }>()
  #tick = 0

  constructor(terms: Terms, clock: Clock, violate: Violate) {
    this.#terms = terms
    this.#clock = clock
    this.#violate = violate
  }

  storeFailed(node: SimulatedNode): void {
    this.#outages.set(node, {
      sinceMs: this.#outages.get(node)?.sinceMs ?? this.#clock.now(),
      lastMs: this.#clock.now(),
    })
  }

  /** A process that outlives an outage of its store must have sent its changes of that time. */
  running(nodes: Iterable<SimulatedNode>): void {
    for (const node of nodes)
      if (this.#clock.now() > (this.#outages.get(node)?.lastMs ?? NEVER) + STALE_MS) this.#outages.delete(node)
  }

  begin(writer: SimulatedNode, key: string, id: number): Write {
    const write = { ...newWrite(key, id, ++this.#tick), writer }
    this.#writesOf(key).push(write)
    return write
  }

  end(write: Write, outcome: 'acknowledged' | 'not-sent'): void {
    write.outcome = outcome
    write.witnesses = write.writer!.system.peers.map(({ uid }) => uid)
    write.ended = Math.min(write.ended, ++this.#tick)
    if (outcome === 'acknowledged') write.acknowledgedAtMs = this.#clock.now()
  }

  /** The cache of a process has a value. It holds the write if the source does not have that yet. */
  held(node: SimulatedNode, key: string, id: number | undefined): void {
    const write = this.#find(key, id)
    if (write?.landed === NEVER) write.holder = node
  }

  /** A stopping cache has given the application the writes that it could not save. */
  handedOver(writes: ReadonlyMap<string, number | undefined>): void {
    for (const [key, id] of writes) this.#find(key, id)!.isHandedOver = true
  }

  landed(key: string, id: number): void {
    const write = this.#find(key, id)
    if (write === undefined) return void this.#violate('value-never-written', `${key} = ${id} was saved`)
    write.landed = Math.min(write.landed, ++this.#tick)
    write.landedAtMs = Math.min(write.landedAtMs, this.#clock.now())
    // The database itself orders the writes that bypass the cache.
    if (wayOf(key) !== 'set') write.ended = write.landed
    const newer = this.#newerThan(write).find(({ outcome, landed }) => outcome === 'acknowledged' && landed < NEVER)
    if (newer === undefined) return
    this.#violate('older-write-lands-later', `${key} = ${id} was saved over the newer, acknowledged ${newer.id}`)
  }

  /** Runs and records a read of some keys through the front of a process. */
  async read(
    reader: SimulatedNode,
    keys: readonly string[],
    get: () => Promise<readonly (number | undefined)[]>,
  ): Promise<readonly (number | undefined)[]> {
    const began = ++this.#tick
    const beganAtMs = this.#clock.now()
    const ids = await get()
    for (const [i, key] of keys.entries()) {
      const write = this.#find(key, ids[i])
      if (write !== undefined) this.#reads.push({ reader, write, began, beganAtMs, ended: ++this.#tick })
      else if (ids[i] === undefined) this.#violate('row-reported-absent', `${reader.name} read no value of ${key}`)
      else this.#violate('value-never-written', `${reader.name} read ${key} = ${ids[i]}`)
    }
    return ids
  }

  /** Judges a graceful stop: each acknowledged write of the process is saved, replaced or handed over. */
  stopped(node: SimulatedNode, tookMs: number): void {
    for (const [key, writes] of this.#writes) {
      const last = writes.findLast(({ holder, outcome }) => holder === node && outcome === 'acknowledged')
      if (last === undefined) continue
      const current = writes.filter((write) => !isOlder(write, last) && write.outcome !== 'not-sent')
      if (last.landed < NEVER || current.some(({ landed }) => landed > last.began && landed < NEVER)) continue
      const what = `${node.name} stopped in ${Math.round(tookMs)} ms without saving ${key} = ${last.id}`
      if (tookMs < MIN_STOP_MS) this.#violate('stop-gives-up-early', what)
      else if (!current.some(({ isHandedOver }) => isHandedOver)) this.#violate('unsaved-write-not-handed-over', what)
    }
  }

  /** Judges all reads, and the final rows of the source. */
  audit(rows: ReadonlyMap<string, number>, running: readonly SimulatedNode[], healedAtMs: number): void {
    // Write-behind loses its unsaved writes with its process. `stopped` has judged the graceful stops.
    const isLost = ({ landed, holder }: Write): boolean =>
      this.#terms.writes === 'behind' && landed === NEVER && holder !== null && !running.includes(holder)
    // A reader acknowledges a waiting write together with the later one that replaces it.
    const takenFor = (write: Write): Write[] =>
      write.holder !== null || write.landed < NEVER
        ? [write]
        : this.#writesOf(write.key).filter(({ began }) => began > write.began && began < write.ended)
    const isKept = (write: Write): boolean => !takenFor(write).some(isLost)
    for (const key of this.#writes.keys()) if (wayOf(key) === 'set') this.#auditRow(key, rows.get(key) ?? 0, isKept)
    // Nobody can tell Redis of a change whose process has ended during its outage.
    const isUntold = ({ writer, acknowledgedAtMs }: Write): boolean =>
      !running.includes(writer!) && acknowledgedAtMs >= (this.#outages.get(writer!)?.sinceMs ?? Number.NaN)
    // Nor can anybody tell an owner of a failover whose processes have all ended.
    const isForgotten = ({ writer, witnesses }: Write): boolean =>
      this.#terms.failover &&
      witnesses !== undefined &&
      !running.some((node) => node === writer || witnesses.includes(node.system.uid))
    for (const read of this.#reads) {
      const newer = this.#newerThan(read.write).filter(
        (write) => isKept(write) && !isUntold(write) && !isForgotten(write),
      )
      if (newer.length > 0) this.#auditOldRead(read, newer, healedAtMs)
    }
  }

  #auditRow(key: string, id: number, isKept: (write: Write) => boolean): void {
    const unsent = this.#writesOf(key).find(({ outcome, landed }) => outcome === 'not-sent' && landed < NEVER)
    if (unsent !== undefined) this.#violate('unsent-write-lands', `${key} = ${unsent.id} was "not sent", and saved`)
    const lost = this.#newerThan(this.#find(key, id)!).find((each) => each.outcome === 'acknowledged' && isKept(each))
    if (lost === undefined) return
    this.#violate('source-lacks-write', `the source ends with ${key} = ${id}, not the acknowledged ${lost.id}`)
  }

  #auditOldRead({ reader, write, began, beganAtMs }: Read, newer: readonly Write[], healedAtMs: number): void {
    const what = `${reader.name} read ${write.key} = ${write.id} at ${Math.round(beganAtMs)} ms`
    // Redis may lose an unsaved write, which then only its own cache has.
    const isOfOtherQueue = (holder: SimulatedNode | null): boolean =>
      this.#terms.layout !== 'distributed' && holder !== null && holder !== reader
    const isPrivate = ({ write: { holder, landed }, began }: Read): boolean => isOfOtherQueue(holder) && landed > began
    const earlier = this.#reads.filter((read) => read.reader === reader && read.ended < began)
    const seen = earlier.find((read) => newer.includes(read.write) && !isPrivate(read))
    if (seen !== undefined) {
      const state = seen.write.acknowledgedAtMs < beganAtMs ? 'acknowledged' : 'unacknowledged'
      this.#violate('reader-goes-back', `${what}, after it had read the newer, ${state} ${seen.write.id}`)
    }
    const dueMs = beganAtMs - STALE_MS - this.#terms.lendMs
    const isDue = ({ acknowledgedAtMs, landedAtMs, holder }: Write): boolean =>
      Math.max(acknowledgedAtMs, healedAtMs, isOfOtherQueue(holder) ? landedAtMs : 0) <= dueMs
    const missed = newer.findLast(isDue)
    if (missed === undefined) return
    const ofRedis = wayOf(write.key) === 'invalidate' ? 'shared-tag-is-stale' : 'shared-key-is-stale'
    this.#violate(
      this.#terms.layout === 'distributed' ? 'stale-after-healing' : ofRedis,
      `${what}, although ${missed.id} was acknowledged at ${Math.round(missed.acknowledgedAtMs)} ms`,
    )
  }

  #newerThan(write: Write): Write[] {
    return this.#writesOf(write.key).filter((other) => isOlder(write, other))
  }

  #find(key: string, id: number | undefined): Write | undefined {
    return this.#writesOf(key).find((write) => write.id === id)
  }

  #writesOf(key: string): Write[] {
    return this.#writes.getOrInsertComputed(key, () => [{ ...newWrite(key, 0, 0), ended: 0, landed: 0 }])
  }
}

/** Writes that overlap have no order. */
function isOlder(a: Write, b: Write): boolean {
  return a.ended < b.began
}

function newWrite(key: string, id: number, began: number): Write {
  const open = { ended: NEVER, acknowledgedAtMs: NEVER, landed: NEVER, landedAtMs: NEVER }
  return { key, id, began, ...open, outcome: 'unknown', holder: null, isHandedOver: false }
}
