import type { ActorSystem, Context, Deferred } from '@troupe/core'
import type { LocalReplica } from '../local-replica.ts'
import type { Program } from '../programs/program.ts'
import type { Cursor, FeedBatch } from './feeds.ts'

/** A node's request for the next values of an output. */
export interface Poll {
  readonly history: string
  readonly output: string
  /** A new subscriber begins with the latest `replay` values, or those of the last `ageMs`. */
  readonly from: Cursor | { readonly replay: number; readonly ageMs: number }
}

/** A poll without new values is answered after this time. */
export const POLL_MS = 2_000

/** The primary's side of the outputs of a replicated actor. */
export class Polls {
  readonly #ctx: Pick<Context<object>, 'reply'>
  readonly #system: ActorSystem
  readonly #program: Program
  readonly #replica: LocalReplica
  /** Each answers one poll. */
  readonly #open = new Set<() => void>()

  constructor(
    ctx: Pick<Context<object>, 'reply' | 'signal'>,
    system: ActorSystem,
    program: Program,
    replica: LocalReplica,
  ) {
    this.#ctx = ctx
    this.#system = system
    this.#program = program
    this.#replica = replica
    ctx.signal.addEventListener('abort', () => {
      for (const answer of this.#open) answer()
    })
  }

  /** @returns null unless this node is the primary of that history */
  answer({ history, output, from }: Poll): FeedBatch | Deferred<FeedBatch> | null {
    const { leading, view } = this.#replica
    const feeds = leading && this.#program.feedsOf?.(leading.member.machine.userMachine)
    if (feeds == null || view?.history !== history) return null
    if ('replay' in from) return feeds.of(output).begin(from.replay, feeds.now() - from.ageMs)
    const { term } = leading!.member.core
    const read = (): FeedBatch => feeds.of(output).read(from, term)
    const first = read()
    if (hasNews(first)) return first

    const reply = this.#ctx.reply<FeedBatch>()
    const answer = (batch: FeedBatch = first): void => {
      timer.cancel()
      feeds.listeners.delete(check)
      this.#open.delete(answer)
      reply.resolve(batch)
    }
    const check = (): void => {
      const batch = read()
      if (hasNews(batch)) answer(batch)
    }
    const timer = this.#system.after(POLL_MS, () => answer())
    feeds.listeners.add(check)
    this.#open.add(answer)
    return reply
  }
}

function hasNews({ lost, values, end }: FeedBatch): boolean {
  return lost !== 0 || values.length > 0 || end !== null
}
