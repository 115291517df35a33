/** Reads one entity from a backup, and sends it to the node that runs it. `entities/region/restores.ts` is the other side. */
import { type ActorSystem, AskError, extension, InvalidOptionError, ReplyError } from '@troupe/core'
import { checkOptions, is } from '@troupe/core/internal/kernel'
import { retry } from '@troupe/core/internal/operations'
import { entityTypesOf } from '../entities/api/types.ts'
import { packAlarm } from '../entities/format/alarm.ts'
import { SUFFIX_LENGTH } from '../entities/format/placed-keys.ts'
import { MOVED, pathOf } from '../entities/format/region-protocol.ts'
import type { EntityContent, RestoreAction } from '../entities/format/restore-protocol.ts'
import { decodeRow, type SavedRow } from '../entities/format/row-format.ts'
import { eventRow, generationRows, positionOf, stateRow } from '../entities/format/row-keys.ts'
import type { Router } from '../entities/routing/router.ts'
import { BackupError } from '../rows/errors.ts'
import type { KeyedRow } from '../rows/row.ts'
import type { BackupOptions } from './backup.ts'
import { type BackupChunks, type BackupHead, BackupReader } from './format.ts'
import { awaitRelease, bytesOfImport, STEP_BYTES } from './importing.ts'

/** An entity, such as the result of `carts.get('ada')`. */
export interface EntityName {
  /** The `name` of its entity type. */
  readonly type: string
  readonly key: string
}

/** The parts of an entity that a restore has brought back. */
export interface RestoredEntity {
  /** The wall time of the backup; null if it was read from the folders of stopped nodes. */
  readonly atMs: number | null
  readonly rows: number
  /** Alarms and jobs. */
  readonly alarms: number
  readonly events: number
  /** The oldest events of the backup, which did not fit into one write together with the state. */
  readonly omittedEvents: number
}

/** The state and the events are saved in one write. The events get what the state leaves of this size. */
const CONTENT_BYTES = 2 * 1024 * 1024
/** Longer than a region waits for a running handler. */
const STEP_MS = 15_000

const attempts = /* @__PURE__ */ extension('entity-restores', () => ({ count: 0 }))

/** See `Store.restoreEntity`. */
export async function restoreEntity(
  system: ActorSystem,
  entity: EntityName,
  read: () => BackupChunks,
  options: Pick<BackupOptions, 'timeoutMs'> = {},
): Promise<RestoredEntity> {
  const { joined } = entityTypesOf(system)
  if (typeof entity?.type !== 'string' || typeof entity.key !== 'string')
    throw new InvalidOptionError('restoreEntity', 'entity', 'a ref to an entity, or { type, key }', entity)
  const router = joined.get(entity.type)?.router
  if (router === undefined) {
    const expected = `an entity type that this node has joined (${[...joined.keys()].join(', ') || 'none'})`
    throw new InvalidOptionError('restoreEntity', 'type', expected, entity.type)
  }
  if (typeof read !== 'function')
    throw new InvalidOptionError('restoreEntity', 'from', 'a function that opens a backup, or a valid Date', read)
  checkOptions('restoreEntity', options, { timeoutMs: is.number(1) })
  return new EntityRestoration(router, entity.key, read).run(options.timeoutMs ?? 30_000)
}

/** An entity in a backup that was read to its end. */
interface Found {
  readonly backup: string
  readonly head: BackupHead
  readonly row: SavedRow
  /** The latest events that fit, oldest first. */
  readonly events: readonly Uint8Array[]
}

class EntityRestoration {
  readonly #router: Router
  readonly #key: string
  readonly #read: () => BackupChunks
  readonly #path: string
  #attempt = ''

  constructor(router: Router, key: string, read: () => BackupChunks) {
    this.#router = router
    this.#key = key
    this.#read = read
    this.#path = pathOf(router.type, key)
  }

  /** @param timeoutMs no attempt starts later than this after the first failure */
  async run(timeoutMs: number): Promise<RestoredEntity> {
    const { system } = this.#router
    const found = await this.#find()
    await awaitRelease(system, found.head, [this.#router.type], timeoutMs)
    let untilMs: number | null = null
    const attempt = async (): Promise<RestoredEntity> => {
      try {
        return await this.#send(found)
      } catch (error) {
        if (!(error instanceof Interruption)) throw error
        untilMs ??= system.clock.now() + timeoutMs
        if (system.clock.now() >= untilMs)
          throw this.#failure('unavailable', `${error.message}; check \`troupe status\`, and try again`, error.cause)
        this.#router.askForClaims()
        throw error
      }
    }
    return retry(system, attempt, {
      what: `cannot restore ${this.#path}`,
      delayMs: 200,
      isFinal: (error) => !(error instanceof Interruption),
      isExpected: true,
    })
  }

  async #find(): Promise<Found> {
    const key = this.#key
    const reader = new BackupReader(this.#read())
    const head = await reader.head()
    const eventPrefix = eventRow(key, 0).slice(0, -4)
    let row: SavedRow | null = null
    const events = new Map<string, Uint8Array>()
    let eventBytes = 0
    // A shard is saved in the order of its keys, so the state comes before the events, and the oldest event first.
    for await (const saved of this.#rowsIn(reader)) {
      if (saved.key === stateRow(key)) row = decodeRow(saved.value, null, entityTypesOf(this.#router.system).codec)
      if (row === null || !saved.key.startsWith(eventPrefix)) continue
      if (saved.key <= eventRow(key, row.lastEvent - row.keptEvents) || saved.key > eventRow(key, row.lastEvent))
        continue
      events.set(saved.key, saved.value.slice())
      eventBytes += bytesOfImport(saved)
      if (eventBytes + (row.state?.length ?? 0) <= CONTENT_BYTES) continue
      for (const [oldest, value] of events) {
        events.delete(oldest)
        eventBytes -= bytesOfImport({ ...saved, key: oldest, value })
        if (eventBytes + (row.state?.length ?? 0) <= CONTENT_BYTES) break
      }
    }
    if (row === null || (row.state === null && row.collections?.generation == null && row.alarms.length === 0))
      throw this.#failure(
        'mismatch',
        'the backup does not have that entity; check its type and key with `troupe export`',
      )
    return { backup: reader.checked.id, head, row, events: [...events.values()] }
  }

  async *#rowsIn(reader: BackupReader): AsyncGenerator<KeyedRow, void, undefined> {
    for await (const { keyspace, rows } of reader.pages()) if (keyspace === this.#router.type) yield* rows
  }

  async #send(found: Found): Promise<RestoredEntity> {
    const { system } = this.#router
    const { head, row, events } = found
    this.#attempt = `${system.uid}/${++system.extension(attempts).count}`
    await this.#step({ kind: 'begin' })
    const rows = await this.#stage(found)
    await this.#step({ kind: 'replace', content: contentOf(found) })
    const omittedEvents = Math.min(row.keptEvents, row.lastEvent) - events.length
    return { atMs: head.atMs, rows, alarms: row.alarms.length, events: events.length, omittedEvents }
  }

  /** @returns the number of rows */
  async #stage({ backup, row }: Found): Promise<number> {
    const generation = row.collections?.generation ?? null
    if (generation === null) return 0
    const prefix = generationRows(this.#key, generation)
    const reader = new BackupReader(this.#read())
    await reader.head()
    let rows: (readonly [string, Uint8Array])[] = []
    let bytes = 0
    let count = 0
    for await (const saved of this.#rowsIn(reader)) {
      if (!saved.key.startsWith(prefix)) continue
      if (rows.length > 0 && bytes + bytesOfImport(saved) > STEP_BYTES) {
        await this.#step({ kind: 'stage', rows })
        rows = []
        bytes = 0
      }
      rows.push([saved.key.slice(prefix.length, -SUFFIX_LENGTH), saved.value.slice()])
      bytes += bytesOfImport(saved)
      count++
    }
    if (reader.checked.id !== backup) throw this.#failure('corrupt', 'the backup has changed since it was checked')
    if (rows.length > 0) await this.#step({ kind: 'stage', rows })
    return count
  }

  /** @throws {Interruption} if the entity is unchanged, and another attempt may succeed */
  async #step(action: RestoreAction): Promise<void> {
    const key = this.#key
    const claim = this.#router.claimAt(positionOf(key))
    if (claim === null) throw new Interruption('no node runs its shard')
    const step = { shard: claim.shard, fence: claim.fence, key, attempt: this.#attempt, ...action }
    try {
      await claim.region.ask('$restore', step, { timeoutMs: STEP_MS })
    } catch (error) {
      if (!(error instanceof AskError)) throw error
      throw this.#explained(error, action)
    }
  }

  #explained(error: AskError, { kind }: RestoreAction): Error {
    const cause = error.cause instanceof Error ? error.cause : error
    // A second attempt would undo the requests that have followed the first.
    if (error.outcome === 'unknown' && kind === 'replace') {
      const what = `${this.#path} may or may not be restored, because its node did not answer`
      return new BackupError('unavailable', `${what}; check the entity, and restore it again if necessary`, error)
    }
    const isMoved = (cause instanceof ReplyError ? cause.causeName : cause.name) === MOVED
    if (error.outcome === 'failed' && !isMoved) return this.#failure('unavailable', cause.message, cause)
    return new Interruption(cause.message, { cause })
  }

  #failure(reason: BackupError['reason'], why: string, cause?: unknown): BackupError {
    return new BackupError(reason, `${this.#path} was not restored: ${why}`, cause)
  }
}

class Interruption extends Error {}

function contentOf({ row, events }: Found): EntityContent {
  const { state, stateVersion, alarms, declared, deleted, terms, lastEvent, collections } = row
  const lastNumbers = collections === null || collections.generation === null ? null : [...collections.lastNumbers]
  return {
    state,
    stateVersion,
    alarms: alarms.map(packAlarm),
    declared,
    deleted,
    terms,
    events,
    lastEvent,
    lastNumbers,
  }
}
