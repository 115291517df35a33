import type { Context, DataCodec, Ref } from '@troupe/core'
import type { GroupClient } from '../../replication/replication.ts'
import type {
  BatchResult,
  Change,
  Found,
  Page,
  RowAnswer,
  RowOperation,
  RowQuestion,
  RowResult,
} from '../../rows/operations.ts'
import { numberAt } from '../../rows/table.ts'
import type { NumberedEvent } from '../entity.ts'
import { eventRow } from '../messages.ts'
import { AlarmClock } from '../storage/alarms.ts'
import type { Activation } from './activation.ts'

export type ShardClient = Ref<GroupClient<RowOperation, RowResult, RowQuestion, RowAnswer>>

/** Most that goes to the shard in one operation, and comes from it in one answer. */
const MAX_BYTES = 2 * 1024 * 1024
/** Rows that are read in one request. With keys of 512 characters it has 3 MiB at most. */
const MAX_LOADS = 2_048
const RETRY_MS = 50
const ALARM_RETRY_MS = 1_000

/** The messages by which a shard comes back to its turn. */
export interface ShardMessages {
  $flush: (shard: number) => void
  $ring: (shard: number) => void
}

/** The node that has claimed a shard. */
export interface ShardOwner {
  /** The claim has ended. */
  over(shard: ClaimedShard): void
  readonly codec: DataCodec
  /** The entity of a key has an alarm that is due. */
  ring(shard: ClaimedShard, key: string): void
}

/** The position of a client in its stream of requests. */
interface Stream {
  readonly number: number
  next: number
}

/** A shard whose entities run on this node, until another claim. Requests of one turn go to its copies together. */
export class ClaimedShard {
  readonly number: number
  readonly fence: number
  /** By key. */
  readonly activations: Map<string, Activation> = new Map()
  /** Whether another node may run the entities. Nothing that was done here since the last confirmation may get out. */
  isOver = false
  readonly alarms: AlarmClock
  /** For all that entities save. */
  readonly codec: DataCodec
  readonly #ctx: Context<ShardMessages>
  readonly #client: ShardClient
  readonly #owner: ShardOwner
  readonly #streams = new Map<string, Stream>()
  #loads: Activation[] = []
  #saves: Activation[] = []
  #outputs: (() => void)[] = []
  #isAwake = false
  #versions = 0

  constructor(ctx: Context<ShardMessages>, client: ShardClient, number: number, fence: number, owner: ShardOwner) {
    this.#ctx = ctx
    this.#client = client
    this.number = number
    this.fence = fence
    this.#owner = owner
    this.codec = owner.codec
    this.alarms = new AlarmClock(ctx, number, client, (key) => owner.ring(this, key))
  }

  /** Whether a request is the next one of its client. If not, an earlier one was lost, and the client repeats them in order. */
  accepts(client: string, stream: number, place: number): boolean {
    let known = this.#streams.get(client)
    if (known === undefined || known.number < stream) {
      known = { number: stream, next: 0 }
      this.#streams.set(client, known)
    }
    if (known.number !== stream || known.next !== place) return false
    known.next++
    return true
  }

  /** A text that no other activation of an entity has got, on any node. */
  nextVersion(): string {
    return `${this.fence}.${++this.#versions}`
  }

  load(activation: Activation): void {
    this.#loads.push(activation)
    this.#wake()
  }

  save(activation: Activation): void {
    this.#saves.push(activation)
    this.#wake()
  }

  /** The events of an entity after that number. */
  async events(key: string, after: number): Promise<readonly NumberedEvent<unknown>[]> {
    const [start, end] = [eventRow(key, after + 1), eventRow(key, Number.MAX_SAFE_INTEGER)]
    const page = (await this.#client.ask('read', { kind: 'list', start, end, reverse: false, limit: 1_000 })) as Page
    return page.rows.map(([row, { value }]) => ({
      number: numberAt(row, row.length - 4),
      event: this.codec.decode(value),
    }))
  }

  /** Calls `output` if the claim is still valid then. It must rest on saved state. */
  confirm(output: () => void): void {
    this.#outputs.push(output)
    this.#wake()
  }

  end(): void {
    if (this.isOver) return
    this.isOver = true
    this.alarms.end()
    this.#owner.over(this)
  }

  #wake(): void {
    if (this.#isAwake || this.isOver) return
    this.#isAwake = true
    this.#ctx.self.tell('$flush', this.number)
  }

  /** Looks for alarms. */
  ring(): void {
    if (this.isOver) return
    this.alarms.ring().catch(() => {
      if (!this.isOver && !this.#ctx.signal.aborted) this.alarms.set(this.#ctx.clock.wall() + ALARM_RETRY_MS)
    })
  }

  /** Sends what was asked for since the last time. */
  flush(): void {
    this.#isAwake = false
    if (this.isOver) return
    const [loads, saves, outputs] = [this.#loads, this.#saves, this.#outputs]
    this.#loads = []
    this.#saves = []
    this.#outputs = []
    for (let first = 0; first < loads.length; first += MAX_LOADS) this.#load(loads.slice(first, first + MAX_LOADS))
    if (saves.length > 0) this.#save(saves)
    if (outputs.length > 0) this.#confirm(outputs)
  }

  #load(activations: readonly Activation[]): void {
    const keys = activations.map(({ row }) => row)
    this.#client.ask('read', { kind: 'get', keys, maxBytes: MAX_BYTES }).then(
      (answer) => {
        if (this.isOver) return
        const found = answer as Found
        // A transfer has ended the claim.
        if ('elsewhere' in found) return this.end()
        for (const [i, activation] of activations.entries())
          if (i < found.rows.length) activation.loaded(found.rows[i]!)
          else this.load(activation)
      },
      () => this.#later(() => this.#loads.push(...activations)),
    )
  }

  #save(activations: readonly Activation[]): void {
    let some: Activation[] = []
    let batches: (readonly Change[])[] = []
    let bytes = 0
    for (const activation of activations) {
      const changes = activation.changes()
      const size = changes.reduce((sum, { key, value }) => sum + key.length + (value?.length ?? 0), 0)
      if (bytes > 0 && bytes + size > MAX_BYTES) {
        this.#write(some, batches)
        some = []
        batches = []
        bytes = 0
      }
      some.push(activation)
      batches.push(changes)
      bytes += size
    }
    this.#write(some, batches)
  }

  #write(activations: readonly Activation[], batches: readonly (readonly Change[])[]): void {
    const operation: RowOperation = { kind: 'write', nowMs: this.#ctx.clock.wall(), batches, fence: this.fence }
    this.#client.ask('write', operation).then(
      (answer) => {
        if (this.isOver) return
        const results = answer as readonly BatchResult[]
        for (const [i, activation] of activations.entries()) {
          const result = results[i]!
          if ('revision' in result) activation.saved(result.revision)
          // An earlier attempt without an answer has been done, or the row has expired: nobody else writes it.
          else if ('conflict' in result) activation.saveAgain(result.conflict.revision)
          else return this.end()
        }
      },
      () => this.#later(() => activations.forEach((activation) => void activation.saveAgain())),
    )
  }

  #confirm(outputs: readonly (() => void)[]): void {
    this.#client.ask('read', { kind: 'fence' }).then(
      (fence) => {
        if (this.isOver) return
        if (fence !== this.fence) return this.end()
        for (const output of outputs) output()
      },
      () => this.#later(() => outputs.forEach((output) => void this.#outputs.push(output))),
    )
  }

  /** The shard lacks a majority of its copies now. */
  #later(again: () => void): void {
    if (this.isOver || this.#ctx.signal.aborted) return
    again()
    if (this.#isAwake) return
    this.#isAwake = true
    this.#ctx.after(RETRY_MS, '$flush', this.number)
  }
}
