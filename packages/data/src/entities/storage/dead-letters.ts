/* The dead letters of an entity type, for the program and for consoles. `region/dead-letters.ts` is the other side. */
import { AskError, InvalidOptionError, ReplyError } from '@troupe/core'
import { copyState } from '@troupe/core/internal/operations'
import { type DeadReason, decodeLetter, nameOfWork } from '../format/dead-letter.ts'
import { decodePayload } from '../format/durable-message.ts'
import { type LetterAction, MOVED } from '../format/region-protocol.ts'
import { DEAD_LETTERS, keyOf, positionOf, SIDE_ROWS } from '../format/row-keys.ts'
import { decodeValue } from '../format/stored-values.ts'
import type { HostedType } from '../shard/hosted-type.ts'
import type { SavedEntities } from './saved-entities.ts'

/** A durable message, an alarm or a job that has ended without being handled. */
export interface EntityDeadLetter {
  /** The entity that it was for. The type differs only for a message to a type that no node had. */
  readonly type: string
  readonly key: string
  readonly name: string
  readonly payload: unknown
  /** `refused` by `ctx.replyError`, `discarded` by an operator, or `failed`: out of `attempts`, poison, or without a usable handler. */
  readonly reason: DeadReason
  /** The text of the last error. */
  readonly error: string
  /** The wall time at which it became a dead letter. */
  readonly atMs: number
  /** Sends it again, once. @returns false if it is no dead letter any more */
  retry(): Promise<boolean>
  /** Deletes it permanently. @returns false if it is no dead letter any more */
  remove(): Promise<boolean>
}

/** A dead letter as a console shows it. */
export type DeadLetterView = Omit<EntityDeadLetter, 'retry' | 'remove'>

export interface DeadLetterListing {
  /** The first ones that match. */
  readonly letters: readonly DeadLetterView[]
  readonly count: number
}

type Request = Readonly<Record<string, unknown>>

const SHOWN = 100
/** The actions on this many dead letters share their writes. */
const CONCURRENCY = 256

export class DeadLetterStore {
  readonly #type: HostedType
  readonly #saved: SavedEntities

  constructor(type: HostedType, saved: SavedEntities) {
    this.#type = type
    this.#saved = saved
  }

  /** It leaves out the later ones, so that a loop which retries each does not meet them again. */
  async *all(): AsyncGenerator<EntityDeadLetter, void, undefined> {
    const { codec, clock, name: ownType } = this.#type
    const untilMs = Math.ceil(clock.latestWall())
    for await (const [row, { value }] of this.#saved.rows(DEAD_LETTERS, SIDE_ROWS)) {
      const { work, reason, error, atMs } = decodeLetter(value)
      if (atMs > untilMs) continue
      const { type, key } = 'message' in work ? work.message : { type: ownType, key: keyOf(row) }
      const payload =
        'message' in work ? decodePayload(work.message, codec).payload : decodeValue(codec, work.alarm.payload)
      const retry = (): Promise<boolean> => this.#act(row, 'retry')
      const remove = (): Promise<boolean> => this.#act(row, 'remove')
      yield { type, key, name: nameOfWork(work), payload, reason, error, atMs, retry, remove }
    }
  }

  /** The query of a console. */
  async show(filter: Request): Promise<DeadLetterListing> {
    const letters: DeadLetterView[] = []
    const { clock } = this.#type.system
    let count = 0
    for await (const { type, key, name, payload, reason, error, atMs } of this.#matching(filter))
      if (count++ < SHOWN)
        letters.push({ type, key, name, payload: copyState(payload, {}, clock), reason, error, atMs })
    return { letters, count }
  }

  /** The actions `retry` and `remove` of a console. */
  async change(
    action: LetterAction['action'],
    filter: Request,
    { signal, onProgress }: { readonly signal: AbortSignal; readonly onProgress: (progress: unknown) => void },
  ): Promise<{ readonly changed: number }> {
    let changed = 0
    const batch: EntityDeadLetter[] = []
    const flush = async (): Promise<void> => {
      const results = await Promise.all(batch.splice(0).map((letter) => letter[action]()))
      changed += results.filter(Boolean).length
      onProgress({ changed })
    }
    for await (const letter of this.#matching(filter)) {
      if (signal.aborted) return { changed }
      if (batch.push(letter) === CONCURRENCY) await flush()
    }
    await flush()
    return { changed }
  }

  async *#matching({ message, key, reason }: Request): AsyncGenerator<EntityDeadLetter, void, undefined> {
    for (const [option, value] of Object.entries({ message, key, reason }))
      if (value !== undefined && typeof value !== 'string')
        throw new InvalidOptionError('dead letters', option, 'a string', value)
    for await (const letter of this.all()) {
      const isNamed = (message ?? letter.name) === letter.name
      if (isNamed && (key ?? letter.key) === letter.key && (reason ?? letter.reason) === letter.reason) yield letter
    }
  }

  async #act(row: string, action: LetterAction['action']): Promise<boolean> {
    const { router } = this.#type
    const key = keyOf(row)
    const result = await this.#saved.untilAnswered(async () => {
      const claim = router.claimAt(positionOf(key))
      const request = claim && { shard: claim.shard, fence: claim.fence, key, row, action }
      const answer = await claim?.region.ask('$deadLetter', request!).catch(refusalIn)
      if (answer == null) router.askForClaims()
      return answer ?? null
    })
    if (typeof result !== 'boolean') throw result
    return result
  }
}

/** @returns null if another attempt may succeed */
function refusalIn(error: unknown): Error | null {
  if (!(error instanceof AskError)) throw error
  const cause = error.cause as Error
  if (error.outcome !== 'failed') return null
  return (cause instanceof ReplyError ? cause.causeName : cause.name) === MOVED ? null : error
}
