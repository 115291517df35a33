import { AskError, type Clock, type Ref } from '@troupe/core'
import type { Part, Program } from './program.ts'

/** One message to an entity. A step that runs twice sends two messages. */
export interface Message {
  /** Grows with the time of sending. */
  readonly id: number
  /** The call or step that sent it. */
  readonly part: Part
  readonly to: string
  /** The turn that sent it, or the uid of the system. */
  readonly from: Turn | string
  readonly atMs: number
  /** When its asker gives up; null if nobody waits. */
  readonly deadlineMs: number | null
  /** The runs of its handler, committed or not. */
  readonly turns: Turn[]
  /** Whether the page has sent it, or the message that it forwards. Its handler then sees the page as the caller. */
  isOfPage: boolean
  /** How often a plain actor has received it. */
  received: number
  isDeadLetter: boolean
  /** The ask whose id and payload it repeats. Any other ask with that id has another payload. */
  retryOf?: Message | undefined
  /** How often its job has thrown outside of a turn. */
  thrown: number
  /** Whether the handler for giving up has run for it. */
  isGivenUp: boolean
  /** Whether the entity has stopped the child that was to send it, or has ended its watch. */
  isCancelled: boolean
  outcome: Outcome | null
}

/** One run of a handler, or of a task between two handlers. */
export interface Turn {
  /** Grows with the time of the start. */
  readonly id: number
  readonly key: string
  readonly fence: number
  /** Identifies the run of the set-up. */
  readonly life: number
  /** Null for a task. */
  readonly message: Message | null
  readonly atMs: number
  /** By `ctx.remainingMs`. */
  readonly deadlineMs: number | null
  /** The state at its start. */
  readonly seen: Seen
  /** The rich part of that state, by `shapeOf`. */
  readonly shape: string
  /** The steps so far, including those of tasks that ran meanwhile. `found` is the result of a step that reads. */
  readonly steps: { readonly part: Part; readonly sent: Message | null; found?: unknown }[]
  /** The deferred replies that it has settled. */
  readonly settled: Message[]
  end: 'running' | 'answer' | 'refusal' | 'later' | 'stash' | 'failure'
  /** Whether a link or `overdueHandlerMs` has made it a failure. */
  isAborted?: boolean
  /** For a task: whether a linked actor has failed next, before any handler ran. */
  precedesFailure?: boolean
}

export interface Seen {
  /** For each `write`, the id of its turn. */
  readonly writes: readonly number[]
  readonly padBytes: number
  /** Whether the state still has the field that `delete field` deletes. */
  readonly hasField: boolean
  /** A random default of the initial state. Null in the model until the state is saved. */
  readonly token: number | null
}

/** The answer of a handler. A deferred reply has only `turn`. */
export interface Answer {
  readonly turn: number
  readonly writes?: readonly number[]
  /** The rich part of the state after the turn, by `shapeOf`. */
  readonly shape?: string
  readonly events?: readonly (readonly [number: number, turn: number])[]
  /** `ctx.self`, and the step whose body the asker tells it. */
  readonly self?: readonly [ref: Ref<{ call: (payload: { readonly id: number }) => void }>, step: number]
}

/** The result of an ask. */
export interface Outcome {
  readonly kind: 'answer' | AskError['outcome']
  /** The turn that the answer or the error names. */
  readonly turn: Turn | undefined
  readonly answer?: Answer
  readonly error?: AskError
  readonly atMs: number
}

/** A `follow` or a `stream`. */
export interface Subscription {
  readonly op: 'follow' | 'follow presence' | 'stream rows'
  readonly key: string
  /** The uid of its system. */
  readonly from: string
  readonly atMs: number
  readonly values: { readonly value: unknown; readonly atMs: number }[]
  error: unknown
  isUnsubscribed: boolean
  /** Whether a row has arrived before the consumer had finished the previous one. */
  isOverrun: boolean
}

/** The value of a row is the id of the turn that wrote it. */
export interface Row {
  readonly key: number
  readonly value: number
}

/** A call of the listener of `ctx.onFollow`. */
export interface Notice {
  readonly key: string
  readonly fence: number
  readonly id: string
  readonly isPresent: boolean
}

/** A listing that has ended. */
export interface Listing {
  readonly type: string
  /** The number of writes modulo 2 that it asked the index for; null for all entities. */
  readonly parity: number | null
  /** When it began. */
  readonly atMs: number
  readonly found: readonly { readonly key: string; readonly writes: readonly number[] }[]
}

/** Records a run for the judge. It lives outside of all nodes, so it survives their crashes. */
export class Journal {
  readonly clock: Clock
  program: Program = []
  readonly messages: Message[] = []
  readonly turns: Turn[] = []
  readonly subscriptions: Subscription[] = []
  readonly notices: Notice[] = []
  readonly listings: Listing[] = []
  readonly tasks: { readonly turn: Turn; hasRun: boolean }[] = []
  /** The systems that have ended, by uid. */
  readonly ended: Map<string, 'crashed' | 'stopped'> = new Map()
  /** The number of nodes that the page connects to. */
  servers = 0
  /** The node that has last started an entity. */
  readonly owners: Map<string, string> = new Map()
  /** Until when the set-up of an entity throws. */
  readonly brokenUntilMs: Map<string, number> = new Map()
  readonly failedSetUps: { readonly key: string; readonly atMs: number }[] = []
  /** The messages of the errors that the page knows only by an id of the server's log. */
  readonly hiddenErrors: Map<string, string> = new Map()
  /** Violations that a handler can see by itself. */
  readonly noticed: (readonly [rule: string, turn: Turn])[] = []
  lives = 0
  /** How often a linked actor has failed, or a handler was overdue. */
  aborts = 0
  /** The uid of the page's system. */
  page: string | null = null
  /** When the last line had run and the last fault had healed. */
  healedMs: number = Number.POSITIVE_INFINITY
  /** The types in which the operator has given up failing work. */
  readonly discardedTypes: Set<string> = new Set()

  constructor(clock: Clock) {
    this.clock = clock
  }

  /** The text of an error. For a hidden one, that is what the server has logged. */
  textOf(error: unknown): string {
    const [, id = ''] = /under the id (\S+)/.exec(String(error)) ?? []
    return this.hiddenErrors.get(id) ?? String(error)
  }

  send(part: Part, to: string, from: Turn | string, timeoutMs: number | null = null): Message {
    const atMs = this.clock.now()
    const deadlineMs = timeoutMs === null ? null : atMs + timeoutMs
    const fate = {
      turns: [],
      received: 0,
      thrown: 0,
      isGivenUp: false,
      isDeadLetter: false,
      isCancelled: false,
      outcome: null,
    }
    const message = {
      id: this.messages.length,
      part,
      to,
      from,
      atMs,
      deadlineMs,
      isOfPage: from === this.page,
      ...fate,
    }
    this.messages.push(message)
    return message
  }

  /** Records the outcome of an ask. */
  async await(message: Message, asked: Promise<Answer>): Promise<void> {
    try {
      const { self: _, ...rest } = await asked
      const answer = structuredClone({ ...rest, pad: null, ref: null })
      message.outcome = { kind: 'answer', turn: this.turns[answer.turn], answer, atMs: this.clock.now() }
    } catch (error) {
      if (!(error instanceof AskError)) throw error
      const named = error.outcome === 'failed' ? /in turn (\d+)/.exec(error.message) : null
      const turn = this.turns[Number(named?.[1])]
      message.outcome = { kind: error.outcome, turn, error, atMs: this.clock.now() }
    }
  }
}

/** The number of failed attempts of an alarm or a job. The entity may count fewer, because a crash loses the last failure. */
export function failuresOf({ turns, thrown }: Message): number {
  return turns.filter(({ end }) => end === 'failure').length + Math.min(1, thrown)
}

/** When the handler of a message recovers from its outage; null without one. */
export function recoveryOf({ part, atMs }: Message): number | null {
  const ending = part.body?.at(-1)
  return ending?.op === 'outage' ? atMs + ending.n! : null
}

/** For `node.outside`. */
export const journalOf = (clock: Clock): Journal => new Journal(clock)
