// A built-in actor passes a request on, and gets the outcome in a call. That needs no promise, no closure and no further microtask.
import type { Dispatcher } from '../dispatch/dispatcher.ts'
import type { EarlierQueue } from '../overload/admission.ts'
import { type AskOptions, IN_PLACE_OF } from './ask.ts'
import { type Caller, FOR_CALLER } from './caller.ts'
import type { Origin } from './origin.ts'

/** Gets the outcome of a request: one of these calls, once, in any asynchronous context. Neither may throw. */
export interface AskListener {
  /** Whether `answered` only passes its value to a reply that accepts an `Undecoded` one. See `Origin.acceptsUndecoded`. */
  readonly acceptsUndecoded: boolean
  answered(value: unknown): void
  failed(error: unknown): void
}

interface Askable {
  ask(name: string, payload: never, options: AskOptions): Promise<unknown>
}

/** Asks `to`, and reports the outcome to `listener`, never before this call returns. It creates no promise if `options` is a `Passage`. */
export function askWith(to: object, name: string, payload: unknown, options: AskOptions, listener: AskListener): void {
  const passage = options instanceof Passage ? options : null
  passage?.begin(to, listener)
  const answer = (to as Askable).ask(name, payload as never, options)
  if (passage?.isTaken !== true) listenTo(answer, listener)
}

function listenTo(answer: Promise<unknown>, listener: AskListener): void {
  answer.then(
    (value) => listener.answered(value),
    (error) => listener.failed(error),
  )
}

/** Further listeners are called in a loop. A request may pass a router thousands of times, and its answer would overflow the stack. */
const MAX_NESTING = 32
/** The number of listeners that are running within each other. */
let nesting = 0
const flattened: (readonly [passage: Passage, value: unknown])[] = []

/**
 * The options of one `askWith` that stands for another request. A ref that does not take the passage, such as that of an entity, sees
 * plain options, and returns a promise.
 */
export class Passage implements AskOptions {
  readonly timeoutMs: number
  declare signal?: AbortSignal
  readonly [IN_PLACE_OF]: Origin | null
  readonly [FOR_CALLER]: Caller | null
  readonly #dispatcher: Dispatcher
  #earlierQueue: EarlierQueue | null = null
  #to: object | null = null
  #listener: AskListener | null = null
  #isTaken = false
  #acceptsUndecoded = false

  constructor(dispatcher: Dispatcher, timeoutMs: number, original: Origin | null, caller: Caller | null) {
    this.timeoutMs = timeoutMs
    this[IN_PLACE_OF] = original
    this[FOR_CALLER] = caller
    this.#dispatcher = dispatcher
  }

  /** The queue of the `node` that the request comes out of. */
  get earlierQueue(): EarlierQueue | null {
    return this.#earlierQueue
  }

  through(queue: EarlierQueue): this {
    this.#earlierQueue = queue
    return this
  }

  begin(to: object, listener: AskListener): void {
    this.#to = to
    this.#listener = listener
    // Reading it later would pass through all earlier passages of the request.
    this.#acceptsUndecoded = listener.acceptsUndecoded
  }

  get acceptsUndecoded(): boolean {
    return this.#acceptsUndecoded
  }

  get isTaken(): boolean {
    return this.#isTaken
  }

  /**
   * Lets the asked ref report the outcome without a promise.
   *
   * @returns false for any other ref: the asked one may pass these options to it, and needs a promise from it
   */
  take(ref: object): boolean {
    if (ref !== this.#to || this.#isTaken) return false
    this.#isTaken = true
    return true
  }

  /** A listener may answer the next passage. The last one has the value before the first call returns, as `acceptsUndecoded` requires. */
  answered(value: unknown): void {
    if (nesting < MAX_NESTING) return void this.callListener(value)
    if (flattened.push([this, value]) > 1) return
    try {
      for (const [passage, answer] of flattened) passage.callListener(answer)
    } finally {
      flattened.length = 0
    }
  }

  /** The answer may come from a handler. The listener runs outside of that turn, so that its asks do not count as the handler's. */
  private callListener(value: unknown): void {
    const dispatcher = this.#dispatcher
    const { running, envelope } = dispatcher
    dispatcher.running = null
    dispatcher.envelope = undefined
    nesting++
    try {
      this.#listener!.answered(value)
    } finally {
      nesting--
      dispatcher.running = running
      dispatcher.envelope = envelope
    }
  }

  failed(error: unknown): void {
    this.#listener!.failed(error)
  }
}
