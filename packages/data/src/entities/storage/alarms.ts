import type { Cancellable } from '@troupe/core'
import type { Change, Page } from '../../rows/operations.ts'
import { numberAt } from '../../rows/table.ts'
import { ALARM, alarmRow } from '../messages.ts'
import type { ShardClient } from '../region/claimed-shard.ts'
import type { Repetition } from '../turn/alarm-time.ts'

/** A message that an entity gets at some time. It has at most one of each name. */
export interface Alarm {
  readonly name: string
  readonly payload: unknown
  /** By the wall clock. */
  readonly atMs: number
  /** Null for one that comes once. */
  readonly repetition: Repetition | null
}

/** The alarms of an entity. The time of the first one is also the key of a row, by which its shard finds it. */
export class Alarms {
  /** The first one first. */
  all: readonly Alarm[]
  /** The times that may have a row. There are several only while it is unknown whether a save was done. */
  #rows: readonly number[]

  constructor(saved: readonly Alarm[]) {
    this.all = saved
    this.#rows = saved.slice(0, 1).map(({ atMs }) => atMs)
  }

  get(name: string): Alarm | undefined {
    return this.all.find((alarm) => alarm.name === name)
  }

  /** Changes the row of the entity with `key` to the present time. */
  changes(key: string): readonly Change[] {
    const nextMs = this.all[0]?.atMs
    const changes = this.#rows
      .filter((atMs) => atMs !== nextMs)
      .map((atMs) => ({ key: alarmRow(atMs, key), value: null }))
    if (nextMs === undefined) return changes
    if (this.#rows.includes(nextMs)) {
      if (this.#rows.length === 1) return changes
    } else this.#rows = [...this.#rows, nextMs]
    return [...changes, { key: alarmRow(nextMs, key), value: EMPTY }]
  }

  /** The latest changes are done. */
  saved(savedMs: number | undefined): void {
    this.#rows = savedMs === undefined ? [] : [savedMs]
  }
}

const EMPTY = new Uint8Array()

/** @returns the alarms with another one, or without that name if it is null */
export function withAlarm(alarms: readonly Alarm[], name: string, alarm: Alarm | null): readonly Alarm[] {
  const others = alarms.filter((other) => other.name !== name)
  return alarm === null ? others : [...others, alarm].sort((a, b) => a.atMs - b.atMs)
}

/** Time between two looks at a shard with alarms. The wall clock may be set anew meanwhile. */
const MAX_WAIT_MS = 60_000
/** How soon an alarm whose handler has failed comes again. */
const RETRY_MS = 1_000
const PAGE_ROWS = 1_000

interface Clocks {
  readonly clock: { now(): number; wall(): number }
  after(delayMs: number, name: '$ring', shard: number): Cancellable
}

/** Wakes the entities of a shard at their times. It has one timer for all of them. */
export class AlarmClock {
  readonly #ctx: Clocks
  readonly #shard: number
  readonly #client: ShardClient
  readonly #wake: (key: string) => void
  #timer: Cancellable | null = null
  /** When the timer ends, by the wall clock. */
  #atMs = Number.POSITIVE_INFINITY

  /** @param wake called for each entity with an alarm that is due, again until it is done */
  constructor(ctx: Clocks, shard: number, client: ShardClient, wake: (key: string) => void) {
    this.#ctx = ctx
    this.#shard = shard
    this.#client = client
    this.#wake = wake
  }

  /** An alarm for that time is saved. */
  set(atMs: number): void {
    if (atMs >= this.#atMs) return
    this.#timer?.cancel()
    const waitMs = Math.min(MAX_WAIT_MS, atMs - this.#ctx.clock.wall())
    this.#atMs = atMs
    this.#timer = this.#ctx.after(Math.max(0, Math.ceil(waitMs)), '$ring', this.#shard)
  }

  /** Wakes the entities with alarms that are due, and waits for the next one. */
  async ring(): Promise<void> {
    this.#atMs = Number.POSITIVE_INFINITY
    const nowMs = this.#ctx.clock.wall()
    let isDue = false
    for (let start: string | null = ALARM; start !== null; ) {
      const listing = { start, end: `${ALARM}\uffff`, reverse: false, limit: PAGE_ROWS }
      const page = (await this.#client.ask('read', { kind: 'list', ...listing })) as Page
      for (const [row] of page.rows) {
        const atMs = numberAt(row, 1)
        if (atMs > nowMs) this.set(atMs)
        else this.#wake(row.slice(5))
        if (atMs > nowMs) return isDue ? this.set(nowMs + RETRY_MS) : undefined
        isDue = true
      }
      start = page.next
    }
    if (isDue) this.set(nowMs + RETRY_MS)
  }

  end(): void {
    this.#timer?.cancel()
  }
}
