import { assert, renewed } from '@troupe/core/internal/kernel'
import type { EntityRows } from '@troupe/data'
import { type HolderFields, holderOf, type State, type StoredJob, storedHolder } from '../format.ts'
import { BATCH_JOBS, keyOf, type QueueContext } from '../messages.ts'
import type { JobStore } from './job-store.ts'

/** A worker that has jobs. One renewal extends all its leases. */
export interface Holder extends HolderFields {
  readonly leases: Set<Lease>
}

export interface Lease {
  readonly token: number
  readonly key: string
  readonly job: StoredJob
  /** The number of the turn that has granted or loaded it. */
  readonly turn: number
  isParked: boolean
}

/** The row of a parked lease, by token. It is valid while its job has `readyMs`. */
interface ParkedLease {
  readonly worker: string
  readonly key: string
}

/** Each exchange lists all leases of its worker. */
const MAX_LEASES = 1_000
/** This many leases always stay in the state. */
const FEW = 16
/** Further leases are parked after this many turns, when writing them again has cost as much as parking them. */
const PARK_AFTER_TURNS = 16
/** From this number on, leases are parked immediately. */
const MANY = 128
/** The delay of a parked job, beyond the term of its lease. It is extended when it ends. */
const PARKED_MS = 10 * 60_000

/**
 * The leases of one partition.
 *
 * A lease starts in the state, where a short job costs no row. Each turn writes the state, so the leases of many long jobs are
 * *parked*: each moves to a row, and its job is saved as delayed.
 *
 * Invariants: a job has at most one lease, each holder has a lease between turns, and a leased job is not in the index `ready`.
 */
export class Leases {
  readonly #ctx: QueueContext
  readonly #state: State
  readonly #jobs: JobStore
  readonly #rows: EntityRows<ParkedLease, number>
  readonly #holders = new Map<string, Holder>()
  /** By the key of the job. A failed turn restarts the entity, which then loads them again. */
  #leases = new Map<string, Lease>()
  /** The tokens of invalid rows, which an update from 0.1.0 may have left. */
  #stale: readonly number[] = []
  #isLoaded: boolean
  #parked = 0
  #turn = 0

  constructor(ctx: QueueContext, state: State, jobs: JobStore) {
    this.#ctx = ctx
    this.#state = state
    this.#jobs = jobs
    this.#rows = ctx.rows('leases')
    this.#isLoaded = state.holders.length === 0 && state.hasParked === undefined
  }

  get isLoaded(): boolean {
    return this.#isLoaded
  }

  get size(): number {
    return this.#leases.size
  }

  /** The number of leased jobs that are saved as delayed. The others are saved as ready. */
  get parked(): number {
    return this.#parked
  }

  /** The number of further leases that the partition may grant. */
  get room(): number {
    return MAX_LEASES - this.#leases.size
  }

  /** Reads the leased jobs. It changes no row, so a query may call it. */
  async load(): Promise<void> {
    const stored = this.#state.holders.map(holderOf)
    const rows = this.#state.hasParked ? await this.#rows.list() : []
    const keys = [...stored.flatMap(({ leases }) => leases), ...rows.map(({ value }) => value)].map(({ key }) => key)
    const jobs = new Map(await Promise.all(keys.map(async (key) => [key, await this.#jobs.get(key)] as const)))
    for (const { leases, ...fields } of stored) {
      const holder = { ...fields, leases: new Set<Lease>() }
      this.#holders.set(holder.worker, holder)
      for (const { token, key } of leases) {
        const job = jobs.get(key)
        assert(job?.phase === 'ready', 'the job of a lease in the state is saved as ready')
        this.#add(holder, { token, key, job, turn: 0, isParked: false })
      }
    }
    const stale: number[] = []
    for (const { key: token, value } of rows) {
      const { worker, key } = value
      const holder = this.#holders.get(worker)
      const job = jobs.get(key)
      if (holder === undefined || job?.extras?.readyMs === undefined) stale.push(token)
      else this.#add(holder, { token, key, job, turn: 0, isParked: true })
    }
    this.#stale = stale
    this.#isLoaded = true
  }

  of(key: string): Lease | undefined {
    return this.#leases.get(key)
  }

  all(): readonly Lease[] {
    return [...this.#leases.values()]
  }

  /** The holder of a worker. A new one lasts until `save`, unless it gets a lease. */
  holderOf(worker: string, leaseMs: number): Holder {
    const holder = this.#holders.getOrInsertComputed(worker, newHolder)
    holder.leaseMs = leaseMs
    return holder
  }

  /** A holder that has not renewed its leases in time. */
  expired(): Holder | undefined {
    const nowMs = this.#ctx.clock.wall()
    return [...this.#holders.values()].find(({ untilMs }) => untilMs <= nowMs)
  }

  renew(holder: Holder): void {
    holder.untilMs = this.#ctx.clock.wall() + holder.leaseMs
  }

  /** Leases a job that was taken from the index `ready`. */
  grant(holder: Holder, job: StoredJob): Lease {
    const token = ++this.#state.lastNumber
    const lease = { token, key: keyOf(job), job, turn: this.#turn, isParked: false }
    this.#add(holder, lease)
    return lease
  }

  #add(holder: Holder, lease: Lease): void {
    assert(!this.#leases.has(lease.key), 'a job has at most one lease')
    this.#leases.set(lease.key, lease)
    holder.leases.add(lease)
    if (lease.isParked) this.#parked++
  }

  /** Ends a lease. Its job is then saved as ready, but is in no index. */
  release(holder: Holder, lease: Lease): void {
    assert(holder.leases.delete(lease), 'a lease ends once')
    this.#leases.delete(lease.key)
    if (!lease.isParked) return
    this.#parked--
    this.#rows.delete(lease.token)
    this.#jobs.unpark(lease.job)
  }

  /** Called when the delay of a parked job has ended. */
  extend({ job }: Lease): void {
    const leaseMs = Math.max(...Array.from(this.#holders.values(), (holder) => holder.leaseMs))
    this.#jobs.park(job, this.#ctx.clock.wall() + leaseMs + PARKED_MS)
  }

  /** Puts the leases into the state, or parks them, and sets the alarm for their end. Call it at the end of each turn. */
  save(): void {
    const state = this.#state
    for (const token of this.#stale) this.#rows.delete(token)
    this.#stale = []
    this.#turn++
    this.#leases = renewed(this.#leases)
    if (this.size - this.#parked > FEW) this.#parkSome()
    for (const holder of this.#holders.values())
      if (holder.leases.size === 0) this.#holders.delete(holder.worker)
      else this.#jobs.wakeAt(holder.untilMs)
    state.holders = Array.from(this.#holders.values(), (holder) => storedHolder(holder, unparkedOf(holder)))
    if (this.#parked > 0) state.hasParked = true
    else if (state.hasParked) delete state.hasParked
  }

  #parkSome(): void {
    const lastTurn = this.size >= MANY ? this.#turn : this.#turn - PARK_AFTER_TURNS
    const maxParked = this.#parked + 2 * BATCH_JOBS
    for (const holder of this.#holders.values())
      for (const lease of unparkedOf(holder))
        if (lease.turn <= lastTurn && this.#parked < maxParked) this.#park(holder, lease)
  }

  #park({ worker, leaseMs }: Holder, lease: Lease): void {
    const { token, key, job } = lease
    lease.isParked = true
    this.#parked++
    this.#rows.put(token, { worker, key })
    this.#jobs.park(job, this.#ctx.clock.wall() + leaseMs + PARKED_MS)
  }
}

function unparkedOf({ leases }: Holder): readonly Lease[] {
  return [...leases].filter(({ isParked }) => !isParked)
}

function newHolder(worker: string): Holder {
  return { worker, leaseMs: 0, untilMs: 0, suspects: null, leases: new Set() }
}
