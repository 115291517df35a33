import { type Context, type Protocol, protocol, type Ref } from '@troupe/core'
import { patiently } from '@troupe/core/internal/network'
import { logRetry } from '@troupe/core/internal/operations'
import type { SentDigests } from './comparison/comparison.ts'
import type { OperatorMessages, SurveyedHost } from './operations/agent.ts'
import type { FeedBatch } from './outputs/feeds.ts'
import type { Poll } from './outputs/polls.ts'
import type { Report } from './view.ts'

/** The messages of a group's actor on each node. Only `$exchange`, `$digests`, `$poll` and the orders of operators cross nodes. */
export interface HostMessages extends OperatorMessages {
  $exchange: (sent: Numbered & { readonly from: Ref<HostMessages> }) => Numbered
  /** Sent to the primary. */
  $digests: (sent: SentDigests) => void
  /** Sent to the primary. */
  $poll: (poll: Poll) => FeedBatch | null
  $hosts: (reachable: readonly Ref<HostMessages>[]) => void
  $tick: () => void
  /** The local Raft member has ended. */
  $ended: () => void
  /** Answers when this node may stop. */
  $leave: () => void
}

export function hostProtocol(name: string): Protocol<HostMessages> {
  return protocol<HostMessages>(`replica-group/${name}`)
}

/** Reports arrive in requests and in replies, so they may overtake each other. */
export interface Numbered {
  readonly number: number
  readonly report: Report
}

interface Peer {
  readonly ref: Ref<HostMessages>
  latest: Numbered | null
  /** The number of the last own report that it has received. */
  confirmed: number
  isAsked: boolean
}

const EXCHANGE_MS = 2_000

/** The reports of the reachable nodes. A node sends its own when that changes, so an idle group sends nothing. */
export class Roster {
  readonly #ctx: Context<HostMessages>
  #peers = new Map<string, Peer>()
  #own: Numbered
  #ownText = ''

  constructor(ctx: Context<HostMessages>, report: Report) {
    this.#ctx = ctx
    this.#own = { number: 0, report }
  }

  get others(): readonly Report[] {
    return [...this.#peers.values()].flatMap(({ latest }) => latest?.report ?? [])
  }

  get hosts(): readonly SurveyedHost[] {
    return [...this.#peers.values()].flatMap(({ ref, latest }) =>
      latest === null ? [] : { report: latest.report, host: ref },
    )
  }

  update(reachable: readonly Ref<HostMessages>[]): void {
    const peerOf = (ref: Ref<HostMessages>): Peer =>
      this.#peers.get(ref.id) ?? { ref, latest: null, confirmed: -1, isAsked: false }
    const others = reachable.filter(({ id }) => id !== this.#ctx.self.id)
    this.#peers = new Map(others.map((ref) => [ref.id, peerOf(ref)]))
  }

  /** Call it on each tick: it also repeats the exchanges that have failed. */
  publish(report: Report): void {
    const text = JSON.stringify(report)
    if (text !== this.#ownText) this.#own = { number: this.#own.number + 1, report }
    this.#ownText = text
    for (const peer of this.#peers.values())
      if (!peer.isAsked && peer.confirmed < this.#own.number) this.#ctx.task(() => this.#exchange(peer))
  }

  /** Sends a last report, while the node stops. */
  farewell(report: Report): void {
    const sent = { number: this.#own.number + 1, report, from: this.#ctx.self }
    for (const { ref } of this.#peers.values()) ref.tell('$exchange', sent)
  }

  /** A sender that is not listed yet is asked when it is. */
  answer(from: Ref<HostMessages>, sent: Numbered): Numbered {
    const peer = this.#peers.get(from.id)
    if (peer !== undefined) this.#receive(peer, sent)
    return this.#own
  }

  async #exchange(peer: Peer): Promise<void> {
    const sent = { ...this.#own, from: this.#ctx.self }
    peer.isAsked = true
    try {
      const answer = await patiently(peer.ref, EXCHANGE_MS, (options) => peer.ref.ask('$exchange', sent, options))
      peer.confirmed = sent.number
      this.#receive(peer, answer)
    } catch (error) {
      logRetry(this.#ctx, error, { what: `cannot reach ${peer.ref}` })
    } finally {
      peer.isAsked = false
    }
  }

  #receive(peer: Peer, received: Numbered): void {
    if (received.number <= (peer.latest?.number ?? -1) || this.#ctx.signal.aborted) return
    peer.latest = received
    this.#ctx.self.tell('$tick')
  }
}
