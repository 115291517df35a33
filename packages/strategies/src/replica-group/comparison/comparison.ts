/*
 * Reports replicas whose results or states differ from those of the primary.
 *
 * It changes nothing. Raft's own checks rebuild a replica that a majority outvotes, but with a random id in a handler all replicas
 * differ, and a rebuilt one would differ again. Backups send their digests at each tick of their host, so no write waits for this.
 */
import type { ActorSystem, Context, Ref } from '@troupe/core'
import { defects } from '@troupe/core/internal/operations'
import type { RunningMember } from '../../consensus/raft/raft.ts'
import { type Command, ONCE } from '../../consensus/raft/sessions.ts'
import type { LocalReplica } from '../local-replica.ts'
import type { Settings } from '../options.ts'
import type { HostMessages } from '../roster.ts'
import { codec } from '../state/copies.ts'
import type { DigestBatch, Digests, StateDigest } from './digests.ts'

/** The digests of a backup. */
export interface SentDigests extends DigestBatch {
  readonly history: string
  /** The id of the replica. */
  readonly id: string
  readonly node: string
}

/** The last result and the last state that a primary was sent. */
interface Sent {
  readonly digests: Digests
  readonly primary: string
  result: number
  state: number
}

/** A backup may hash a state before the primary does. */
const KEPT_STATES = 64

/** One node's part of the comparison. */
export class Comparison {
  readonly #ctx: Context<HostMessages>
  readonly #system: ActorSystem
  readonly #settings: Settings
  readonly #replica: LocalReplica
  #sent: Sent | null = null
  /** The latest states of each backup, by the id of its replica. */
  readonly #states = new Map<string, { readonly node: string; readonly states: readonly StateDigest[] }>()
  /** The ids of the replicas that were reported. A difference causes further ones, which say nothing new. */
  readonly #reported = new Set<string>()

  constructor(ctx: Context<HostMessages>, system: ActorSystem, settings: Settings, replica: LocalReplica) {
    this.#ctx = ctx
    this.#system = system
    this.#settings = settings
    this.#replica = replica
  }

  /** @param primary the host of the primary; undefined if that is unknown, or this one */
  tick(primary: Ref<HostMessages> | undefined): void {
    const { digests, member, leading, view } = this.#replica
    if (digests === null) return
    if (member !== null) digests.tick(member.core.log.applied)
    if (primary !== undefined) this.#send(primary, digests)
    for (const [id, { node, states }] of this.#states) {
      if (leading === null || !view!.members.some((one) => one.id === id)) this.#states.delete(id)
      else this.#compareStates(id, node, states)
    }
  }

  /** A new primary gets all that is kept, because the one before may have differed, and been stopped for that. */
  #send(primary: Ref<HostMessages>, digests: Digests): void {
    if (this.#sent?.digests !== digests || this.#sent.primary !== primary.id)
      this.#sent = { digests, primary: primary.id, result: 0, state: 0 }
    const sent = this.#sent
    const batch = digests.after(sent.result, sent.state)
    if (batch.results.length === 0 && batch.states.length === 0) return
    sent.result = digests.last
    sent.state = batch.states.at(-1)?.index ?? sent.state
    const { id, view } = this.#replica
    primary.tell('$digests', { ...batch, history: view!.history, id, node: this.#system.name })
  }

  receive(sent: SentDigests): void {
    const { digests, member, view } = this.#replica
    const { history, id, node } = sent
    if (digests === null || member === null || history !== view?.history || this.#reported.has(id)) return
    const index = digests.differingResult(sent)
    const states = [...(this.#states.get(id)?.states ?? []), ...sent.states].slice(-KEPT_STATES)
    this.#states.set(id, { node, states })
    this.#compareStates(id, node, index === null ? states : states.filter((state) => state.index < index))
    if (index !== null) this.#report(id, node, `different results for ${this.#describe(member, index)}`)
  }

  #compareStates(id: string, node: string, states: readonly StateDigest[]): void {
    const { digests, member } = this.#replica
    for (const state of states) {
      const part = digests!.differingPart(state)
      if (part !== null)
        return void this.#report(id, node, `a different ${part} after ${this.#describe(member!, state.index)}`)
    }
  }

  #describe({ core }: RunningMember, index: number): string {
    const data = core.log.from(index, 1)?.[0]?.data
    const command = data === undefined ? null : (codec.decode(data) as Command)
    const isWrite = Array.isArray(command) && command[0] === ONCE
    return `${isWrite ? this.#settings.program.describe(command[4]) : 'a write'} (entry ${index})`
  }

  #report(id: string, node: string, difference: string): void {
    this.#states.delete(id)
    if (this.#reported.has(id)) return
    this.#reported.add(id)
    const { name } = this.#settings
    const text =
      `replica group "${name}" has ${difference} on ${this.#system.name} and ${node}, so a failover may change acknowledged writes; ` +
      'make the code deterministic, change nothing in a query, keep the whole state in its snapshot, and raise its version when a rule changes'
    this.#ctx.log.warn(text)
    this.#system.extension(defects).report?.(text)
  }
}
