/*
 * Adds the saved entities of a claimed shard to the indexes of this program. A pass reads their rows, and activates each entity whose
 * terms may be wrong, because only its setup knows its defaults and its migration. The setup's turn then corrects the terms.
 *
 * A pass that was costly leaves a marker, so that later claims skip it. The marker is a row of the alarm index, due at each claim,
 * for a key that no entity has. That key depends on the index functions and on the shard's positions. Any other program, also on an
 * older version of Troupe, deletes the row as a stale alarm when it claims the shard: it may remove entities from the indexes.
 * The marker's value is the version of the state, because a migration may change indexed values.
 */
import { hash32 } from '@troupe/core'
import type { Change, StoredRow } from '../../rows/operations.ts'
import { Inbound } from '../activation/inbound.ts'
import type { Handler } from '../api/handlers.ts'
import type { Outcome } from '../format/outcome.ts'
import { withHash } from '../format/placed-keys.ts'
import { after, alarmRow, keyOf, stateRow } from '../format/row-keys.ts'
import { SORTED } from '../format/sorted-terms.ts'
import { decodeValue } from '../format/stored-values.ts'
import { areEqual } from '../format/values.ts'
import { AT_CLAIM, EntityRow } from '../row/entity-row.ts'
import { areSameTerms, type Indexes, indexNameOf, isSorted, sourcesOf, termsOf } from '../row/indexes.ts'
import type { Runner } from '../runner/runner.ts'
import type { ClaimedShard } from '../shard/claimed-shard.ts'
import { type Declared, declaredBy } from '../shard/dry-run.ts'
import type { Row } from '../shard/listings.ts'

/** A pass reads and activates this many entities at a time, so that requests get their turns in between. */
const BATCH = 200
/** The time until a pass continues after a failure, or checks a full store again. */
const PAUSE_MS = 1_000
/** The search for a marker finds the stored ones of earlier releases, unless their shard is very narrow. */
const MAX_MARKER_ATTEMPTS = 4_096

/** The entities of the shard that are in memory. */
interface Runners {
  readonly runners: ReadonlyMap<string, Runner>
  runnerOf(key: string): Runner
  evict(runner: Runner): boolean
}

export class IndexFill {
  /** The key of the marker. */
  readonly marker: string
  readonly #shard: ClaimedShard
  readonly #entities: Runners
  readonly #indexes: Indexes
  #filled: Promise<void> | null = null
  /** The keys of the entities that could not start, or whose state an index function rejects. */
  readonly #failed = new Set<string>()
  /** The state that the setup declares, read at most once; null if the setup throws. */
  #declared: Declared | null | undefined

  constructor(shard: ClaimedShard, entities: Runners, indexes: Indexes) {
    this.#shard = shard
    this.#entities = entities
    this.#indexes = indexes
    this.marker = markerOf(shard, indexes)
  }

  /** Starts the pass, unless it has started. @returns resolves after the pass. If the claim ends first, it resolves early or never */
  fill(): Promise<void> {
    this.#filled ??= this.#fill()
    return this.#filled
  }

  /** Waits for the pass, and then retries the entities that some of the indexes may still lack. @returns rejects if one fails again */
  async complete(indexes: Indexes): Promise<void> {
    await this.fill()
    const { type } = this.#shard
    for (const key of [...this.#failed]) {
      const row = new EntityRow(type, key, await this.#load(stateRow(key)))
      if (!this.#mayBeStale(row, indexes) || (await this.#activate(key))) continue
      throw new Error(`${row.path} cannot be indexed; fix its setup, its migration or the index function (see the log)`)
    }
  }

  async #fill(): Promise<void> {
    const { type, number } = this.#shard
    if (this.#shard.spans.length === 0) return
    const marker = await this.#load(alarmRow(AT_CLAIM, this.marker))
    if (marker !== null && areEqual(marker.value, await this.#markerValue())) return
    const isOver = (): boolean => this.#shard.isOver
    await type.retry(`fill the indexes of shard ${number}`, () => this.#pass(marker !== null), {
      delayMs: PAUSE_MS,
      isOver,
    })
  }

  /** Empty for the first version of the state. */
  async #markerValue(): Promise<Uint8Array> {
    if (this.#declared === undefined)
      for await (const [row] of this.#shard.listings.rows(stateRow(''), after(stateRow('')), 1)) {
        this.#declaredBy(keyOf(row))
        break
      }
    const version = this.#declared?.stateVersion ?? 0
    return new TextEncoder().encode(version > 1 ? String(version) : '')
  }

  #declaredBy(key: string): Declared | null {
    if (this.#declared === undefined) this.#declared = declaredBy(this.#shard.type, key)
    return this.#declared
  }

  async #pass(hasOutdatedMarker: boolean): Promise<void> {
    const { type, number } = this.#shard
    if (Object.values(this.#indexes).some(isSorted))
      for await (const rows of this.#batches(SORTED)) await this.#deleteOrphans(rows)
    let read = 0
    let activated = 0
    for await (const rows of this.#batches(stateRow(''))) {
      if (this.#shard.isOver) return
      const saved = rows.map(([row, stored]) => new EntityRow(type, keyOf(row), stored))
      const stale = saved.filter((row) => this.#mayBeStale(row))
      while (stale.length > 0 && (type.shards.growthRefusal?.() ?? null) !== null) await this.#pause()
      await Promise.all(stale.map(({ key }) => this.#activate(key)))
      read += saved.length
      activated += stale.length
    }
    if (this.#shard.isOver) return
    if (this.#failed.size > 0) {
      const [first] = this.#failed
      const what = `${this.#failed.size} entities of "${type.name}", such as "${first}", could not start or be indexed`
      const wayOut = 'fix their setup, their migration or the index function'
      return type.warn(`${what}, so queries by an index that may lack them fail; ${wayOut}`, 'fill')
    }
    if (activated > 0) type.system.log.info(`the indexes of "${type.name}" are filled in shard ${number}`)
    if (activated > 0 || read > BATCH || hasOutdatedMarker)
      await this.#write({ key: alarmRow(AT_CLAIM, this.marker), value: await this.#markerValue() })
  }

  /** Activates an entity whose row a restore has replaced, if that row has the terms of another program. */
  async restored(row: EntityRow): Promise<void> {
    if (this.#mayBeStale(row)) await this.#activate(row.key)
  }

  /** Whether an activation could change the entity's terms. Those of an index that this program lacks do not count. */
  #mayBeStale(row: EntityRow, indexes: Indexes = this.#indexes): boolean {
    if (row.state === null) return false
    const saved = row.terms.filter((term) => Object.hasOwn(indexes, indexNameOf(term)))
    const declared = this.#declaredBy(row.key)
    const isOld = declared !== null && declared.stateVersion > row.stateVersion
    let state: object
    try {
      state = decodeValue(this.#shard.type.codec, row.state) as object
      if (!areSameTerms(termsOf(indexes, state, row.key, row.path), saved)) return true
      // An entity whose migration fails keeps its state, and so its terms.
      const migrated = isOld ? declared.migrated(state, row.stateVersion) : null
      if (migrated !== null && !areSameTerms(termsOf(indexes, migrated, row.key, row.path), saved)) return true
    } catch {
      return true
    }
    if (saved.length === Object.keys(indexes).length) return false
    // An index omits the saved state, but may include it after a migration or with a new default.
    if (declared === null || isOld) return true
    return declared.fields.some((name) => !Object.hasOwn(state, name) && !row.deleted.includes(name))
  }

  /** @returns whether the entity is indexed now */
  async #activate(key: string): Promise<boolean> {
    const isIndexed = await this.#start(key)
    if (isIndexed) this.#failed.delete(key)
    else this.#failed.add(key)
    return isIndexed
  }

  async #start(key: string): Promise<boolean> {
    if (this.#shard.isOver) return false
    const entities = this.#entities
    const wasInMemory = entities.runners.has(key)
    const runner = entities.runnerOf(key)
    const { activation } = runner
    // A running entity has corrected its terms, and its handler may take long.
    if (runner.life !== null) {
      const isIndexed = isIndexable(runner)
      return new Promise((resolve) => activation.gate.release(() => resolve(isIndexed)))
    }
    // It goes first, because the handler of an earlier message may query the index.
    const isIndexed = await new Promise<boolean>((resolve) => runner.enqueue(new Start(runner, resolve), true))
    if (!wasInMemory && entities.runners.get(key) === runner) entities.evict(runner)
    return isIndexed
  }

  /** Versions without sorted indexes have dropped the terms from an entity, but left their rows. */
  async #deleteOrphans(rows: readonly Row[]): Promise<void> {
    const deleteIfOrphan = async ([row, { revision }]: Row): Promise<void> => {
      const key = keyOf(row)
      const entity = new EntityRow(this.#shard.type, key, await this.#load(stateRow(key)))
      // If the entity has regained the term since the listing, the row has another revision.
      if (!entity.hasIndexRow(row)) await this.#write({ key: row, value: null, revision })
    }
    await Promise.all(rows.map(deleteIfOrphan))
  }

  /** The rows with a prefix. Ends early if the claim ends. */
  async *#batches(prefix: string): AsyncGenerator<readonly Row[], void, undefined> {
    let rows: Row[] = []
    for await (const row of this.#shard.listings.rows(prefix, after(prefix))) {
      if (rows.push(row) < BATCH) continue
      yield rows
      rows = []
    }
    if (!this.#shard.isOver) yield rows
  }

  #load(row: string): Promise<StoredRow | null> {
    return new Promise((loaded) => this.#shard.load({ row, loaded }))
  }

  #write(change: Change): Promise<unknown> {
    return new Promise((resolve) => this.#shard.save({ batch: () => [change], saved: resolve, conflicted: resolve }))
  }

  #pause(): Promise<void> {
    return new Promise((resolve) => this.#shard.after(PAUSE_MS, resolve))
  }
}

/** A key that the shard owns. */
function markerOf(shard: ClaimedShard, indexes: Indexes): string {
  const text = JSON.stringify([sourcesOf(indexes), shard.spans.map(({ from, to }) => [from, to])])
  const prefix = `\uffffindexes ${hash32(text)} ${hash32(text, 1)} `
  for (let attempt = 0; attempt < MAX_MARKER_ATTEMPTS; attempt++) {
    const key = prefix + attempt
    if (shard.owns(key) || shard.spans.length === 0) return key
  }
  return withHash(prefix, Number.parseInt(shard.spans[0]!.from.padEnd(8, '0'), 16))
}

function isIndexable({ life, activation }: Runner): boolean {
  return life?.state?.isIndexable(activation) ?? true
}

/** A message whose turn does nothing. It is answered when the effects of the setup are saved. */
class Start extends Inbound {
  readonly #runner: Runner
  readonly #answered: (isIndexed: boolean) => void
  #isIndexable = false

  constructor(runner: Runner, answered: (isIndexed: boolean) => void) {
    super(runner.activation, '$index', '$index')
    this.isAwaited = true
    this.#runner = runner
    this.#answered = answered
  }

  override get ownHandler(): Handler {
    return () => {
      this.#isIndexable = isIndexable(this.#runner)
    }
  }

  override get recreates(): boolean {
    return false
  }

  /** Expires instead of waiting for a program that can read a newer state. */
  override remainingMs(): number | null {
    return this.#runner.isFailing ? 0 : null
  }

  override answer(outcome: Outcome | null): void {
    this.#answered(outcome instanceof Uint8Array && this.#isIndexable)
  }
}
