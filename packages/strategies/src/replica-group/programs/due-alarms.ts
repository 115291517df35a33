/*
 * Runs the due alarms of a replicated actor on its primary.
 *
 * A handler may end its process, and leaves no trace then. So each primary logs a start before its first alarm. After two unfinished
 * starts, it logs a mark before each alarm, which finds the one to hold back.
 */
import { toError } from '@troupe/core/internal/kernel'
import type { Containers } from '../state/containers.ts'
import { codec } from '../state/copies.ts'
import { type Alarms, HOLD_MINUTES, isSchedule, MAX_MARKS, type Queued, type SavedAlarms } from './alarms.ts'
import type { Behaviour, Turn } from './behaviour.ts'

/** An alarm whose handler has thrown, or has called `ctx.replyError`. */
export interface FailedAlarm {
  readonly name: string
  readonly error: Error
  readonly failures: number
  readonly isRetried: boolean
}

/** The surroundings of one step. `E` is an effect. */
interface Step<E> {
  readonly term: number
  readonly wallMs: number
  /** The limit of an effect. */
  readonly maxBytes: number
  /** Makes the effect of a change, which includes the pending declarations. It throws what `change` throws. */
  write(change: (alarms: Alarms, turn: Turn) => void): E
  onFailure(failed: FailedAlarm): void
}

const MAX_STARTS = 2
const CRASHED = `its handler has ended or blocked ${MAX_MARKS} primaries in a row, so the next attempt waits ${HOLD_MINUTES} minutes`

/** It reads the alarms without a tracker, because each turn of the primary asks for their time. */
export class DueAlarms<E> {
  /** The last effect with a start or a mark. No alarm may run before its commit. */
  announcement: E | null = null
  readonly #behaviour: Behaviour
  readonly #root: { readonly alarms?: SavedAlarms }
  readonly #containers: Containers

  constructor(behaviour: Behaviour, root: { readonly alarms?: SavedAlarms }, containers: Containers) {
    this.#behaviour = behaviour
    this.#root = root
    this.#containers = containers
  }

  /** The time of the next step. A group without writes stays empty until an alarm is due, so that it can give way to one with data. */
  atMs(hasWrites: boolean): number {
    if (!this.isUndeclared) return this.#first?.atMs ?? Number.POSITIVE_INFINITY
    return hasWrites ? 0 : Math.min(...this.#behaviour.declarations.values().map(({ alarm }) => alarm.atMs))
  }

  /** Whether the setup declares other alarms than those that have taken effect. */
  get isUndeclared(): boolean {
    const { declarations } = this.#behaviour
    const declared = this.#root.alarms?.declared
    if (declared === undefined) return declarations.size > 0
    const signatureOf = (slot: unknown): string => this.#containers.get(declared, slot) as string
    const isDropped = (slot: unknown): boolean => !declarations.has(slot as string) && isSchedule(signatureOf(slot))
    if (this.#containers.keysOf(declared).some(isDropped)) return true
    return declarations.entries().some(([slot, { signature }]) => signatureOf(slot) !== signature)
  }

  /** Call it once `atMs` has come. */
  step(step: Step<E>): E {
    const { term, write } = step
    if (this.isUndeclared) return write(() => {})
    const { starts } = this.#root.alarms!
    const { marked } = this.#first!
    if (starts.term !== term) return this.#announce(write((alarms) => alarms.start(term)))
    const isSuspect = marked !== undefined || starts.count >= MAX_STARTS
    if (!isSuspect || marked?.term === term) return this.#run(step)
    if ((marked?.count ?? 0) >= MAX_MARKS) return this.#fail(step, new Error(CRASHED), 'crashed')
    return this.#announce(write((alarms) => alarms.mark(term)))
  }

  #announce(effect: E): E {
    this.announcement = effect
    return effect
  }

  #run(step: Step<E>): E {
    const { wallMs, maxBytes, write, onFailure } = step
    const { name } = this.#first!
    let refusal = null as Error | null
    try {
      const effect = write((alarms, turn) => {
        const answer = this.#behaviour.call([name, codec.decode(alarms.take(wallMs).payload)], turn)
        if ('refusal' in answer) refusal = answer.refusal
        alarms.finishIfIdle(wallMs)
      })
      codec.encode(effect, maxBytes)
      if (refusal !== null) onFailure({ name, error: refusal, failures: 1, isRetried: false })
      return effect
    } catch (thrown) {
      return this.#fail(step, toError(thrown), this.#behaviour.handlers.has(name) ? 'thrown' : 'unhandled')
    }
  }

  #fail({ wallMs, write, onFailure }: Step<E>, error: Error, cause: Parameters<Alarms['fail']>[2]): E {
    const { name } = this.#first!
    return write((alarms) => {
      onFailure({ name, error, ...alarms.fail(error, wallMs, cause) })
      alarms.finishIfIdle(wallMs)
    })
  }

  get #first(): Queued | undefined {
    const queue = this.#root.alarms?.queue
    return queue && (this.#containers.at(queue, 0) as Queued | undefined)
  }
}
