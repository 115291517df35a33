/*
 * The entity that stores one thread of LangGraph, as records of any size in the order of their keys. A large record is saved in chunks
 * first. One turn then saves a group of records, so a reader sees all of the group or none of it.
 */
import { protocol } from '@troupe/core'
import { type Entity, type EntityRef, entity, query, type RowRange } from '../index.ts'

/** The result of LangGraph's serializer, and the fields that are read without it. */
export interface ThreadRecord<Fields = unknown> {
  readonly key: string
  readonly fields: Fields
  readonly type: string
  readonly bytes: Uint8Array
  /** Whether an existing record with that key is kept instead. */
  readonly isFirstKept?: boolean
}

interface StoredRecord extends Omit<ThreadRecord, 'bytes'> {
  /** The bytes, or the keys of their chunks. */
  readonly content: Uint8Array | readonly string[]
}

export interface ThreadMessages {
  addChunk: (chunk: { readonly key: string; readonly bytes: Uint8Array }) => void
  save: (records: readonly StoredRecord[]) => void
  chunk: (key: string) => Uint8Array | undefined
  get: (keys: readonly string[]) => (StoredRecord | undefined)[]
  list: (range: RowRange<string>) => StoredRecord[]
  forget: () => void
}

/** A larger record has chunks. With `PAGE` it bounds a reply to 6.4 MiB. */
const MAX_INLINE_BYTES = 64 * 1024
const PAGE = 100
/** The size of a chunk, and of the inline records of one turn. */
const CHUNK_BYTES = 1_000_000
/** Long enough for a failover. */
const PATIENT = { timeoutMs: 60_000 } as const

export const thread: Entity<ThreadMessages> = entity(protocol<ThreadMessages>('langgraph'), (ctx) => {
  const records = ctx.rows<StoredRecord, string>('records')
  const chunks = ctx.rows<Uint8Array, string>('chunks')
  return {
    addChunk: ({ key, bytes }) => chunks.put(key, bytes),
    save: async (all) => {
      for (const record of all) {
        const isKept = record.isFirstKept === true && (await records.get(record.key)) !== undefined
        if (!isKept) records.put(record.key, record)
      }
    },
    chunk: query((key) => chunks.get(key)),
    get: query((keys) => Promise.all(keys.map((key) => records.get(key)))),
    list: query(async (range) => (await records.list(range)).map(({ value }) => value)),
    forget: () => ctx.forget(),
  }
})

/** Reads and writes the records of one thread. */
export class Thread {
  readonly #ref: EntityRef<ThreadMessages>
  readonly #newId: () => string

  /** @param newId returns a string that no node has returned before */
  constructor(ref: EntityRef<ThreadMessages>, newId: () => string) {
    this.#ref = ref
    this.#newId = newId
  }

  /** Saves the records atomically. */
  async save(records: readonly ThreadRecord[]): Promise<void> {
    const stored: StoredRecord[] = []
    let roomBytes = CHUNK_BYTES
    for (const { bytes, ...record } of records) {
      const isInline = bytes.length <= Math.min(MAX_INLINE_BYTES, roomBytes)
      if (isInline) roomBytes -= bytes.length
      stored.push({ ...record, content: isInline ? bytes : await this.#addChunks(bytes) })
    }
    await this.#ref.ask('save', stored, PATIENT)
  }

  /** @returns the records that exist */
  async get<Fields>(keys: readonly string[]): Promise<ThreadRecord<Fields>[]> {
    const found: ThreadRecord<Fields>[] = []
    for (let first = 0; first < keys.length; first += PAGE)
      for (const record of await this.#ref.ask('get', keys.slice(first, first + PAGE), PATIENT))
        if (record !== undefined) found.push(await this.#loaded(record))
    return found
  }

  /** The records from `start` to `end`, exclusive, the last one first. @param firstPage the number that the caller expects to read */
  async *backwards<Fields>(start: string, end: string, firstPage: number = PAGE): AsyncGenerator<ThreadRecord<Fields>> {
    let range = { start, end, reverse: true, limit: Math.min(firstPage, PAGE) }
    for (;;) {
      const page = await this.#ref.ask('list', range, PATIENT)
      for (const record of page) yield await this.#loaded(record)
      if (page.length < range.limit) return
      range = { ...range, end: page.at(-1)!.key, limit: PAGE }
    }
  }

  forget(): Promise<void> {
    return this.#ref.ask('forget', undefined, PATIENT)
  }

  async #addChunks(bytes: Uint8Array): Promise<readonly string[]> {
    const keys: string[] = []
    for (let at = 0; at < bytes.length; at += CHUNK_BYTES) {
      const key = this.#newId()
      await this.#ref.ask('addChunk', { key, bytes: bytes.slice(at, at + CHUNK_BYTES) }, PATIENT)
      keys.push(key)
    }
    return keys
  }

  async #loaded<Fields>({ content, ...record }: StoredRecord): Promise<ThreadRecord<Fields>> {
    const fields = record.fields as Fields
    if (ArrayBuffer.isView(content)) return { ...record, fields, bytes: content }
    const bytes = new Uint8Array(content.length * CHUNK_BYTES)
    let length = 0
    for (const key of content) {
      const chunk = await this.#ref.ask('chunk', key, PATIENT)
      if (chunk === undefined) throw new Error(`the thread "${this.#ref.key}" was deleted while it was in use`)
      bytes.set(chunk, length)
      length += chunk.length
    }
    return { ...record, fields, bytes: bytes.slice(0, length) }
  }
}
