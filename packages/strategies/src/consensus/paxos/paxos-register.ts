import { realRuntime } from '@troupe/core'
import { is, type OptionCheck, requireOptions } from '@troupe/core/internal/kernel'
import type { Guarantee } from '../../replication/guarantee.ts'
import { isReplicas, ReplicaSet, type Replicas } from '../../replication/replica-set.ts'
import type { PaxosAcceptor } from './acceptor.ts'
import { type Change, type Changed, Proposal } from './proposal.ts'
import { Proposer, type ProposerRuntime } from './proposer.ts'

export interface PaxosRegisterOptions {
  /** The acceptors, or a function that is called at each round, if they change. */
  readonly acceptors: Replicas<PaxosAcceptor>
  /**
   * The number of acceptors, reachable or not: a majority is more than half of it. Every proposer must use the same
   * number. Required with a function. Default: the number of the given refs.
   */
  readonly size?: number
  /** The name of this proposer in ballots. Use another one at each start of the program, like the `uid` of a system. */
  readonly proposer: string
  /**
   * How long a change may be tried, in ms. Default 2,000. Changes of a key that arrive during another are made
   * together.
   */
  readonly timeoutMs?: number
  /** Clock, timers and random numbers for the pauses after conflicts. Default: those of the process. */
  readonly runtime?: ProposerRuntime
}

/** Two round trips within a site take a few ms. No healthy acceptor pauses for 2 s. */
const DEFAULT_TIMEOUT_MS = 2_000

interface Waiting {
  readonly change: Change<unknown>
  readonly resolve: (changed: Changed<unknown>) => void
  readonly reject: (error: unknown) => void
}

/**
 * A set of registers, one for each key. Functions of the present value change them, and Paxos replicates them without
 * a leader, an election or a log. Any proposer may change any key. Each operation is linearizable, and needs the
 * answers of a majority.
 *
 * A change takes one round trip if this proposer made the last change of the key, otherwise two. A read takes one, or
 * two during a change. Proposers that change the same key at the same time hinder each other. For such loads, use
 * `raft`, which has a leader.
 *
 * Each acceptor saves once for each round trip of a change. A read causes a save only on acceptors that lacked the value. Changes
 * to one key that a proposer batches share their round trips and saves. Each stored value records which changes have been applied
 * to it, so no change is applied twice.
 *
 * @see Rystsov 2018, "CASPaxos: Replicated State Machines without logs"
 */
export class PaxosRegister<V = unknown> {
  readonly guarantee: Guarantee = GUARANTEE
  readonly #name: string
  readonly #proposer: Proposer
  /** Changes that wait for the present change of their key. */
  readonly #waiting = new Map<string, Waiting[]>()

  /** @throws {InvalidOptionError | UnknownOptionError} */
  constructor(options: PaxosRegisterOptions) {
    requireOptions('PaxosRegister', options, { acceptors: isReplicas, proposer: is.string }, paxosOptionChecks)
    const { acceptors, size, proposer, timeoutMs = DEFAULT_TIMEOUT_MS, runtime = realRuntime() } = options
    const all = new ReplicaSet('PaxosRegister', acceptors, size)
    this.#name = proposer
    this.#proposer = new Proposer(proposer, all, timeoutMs, runtime)
  }

  /** Returns the present value, or undefined if there is none. @throws {NoMajorityError | ConflictLostError} */
  async read(key: string): Promise<V | undefined> {
    const accepted = await this.#proposer.read(key)
    // Repeated changes could delay this read forever. So it takes its turn as a change.
    if (accepted === null) return (await this.change(key, (value) => value)).after
    return accepted.deleted ? undefined : (accepted.value as V)
  }

  /** @throws {NoMajorityError | ConflictLostError} whose `outcome` says whether the change may take effect later */
  async write(key: string, value: V): Promise<void> {
    await this.change(key, () => value)
  }

  /** Deletes a key. Its tombstone stays at the acceptors. @throws like `write` */
  async delete(key: string): Promise<void> {
    await this.change(key, () => undefined)
  }

  /**
   * Replaces the value if it equals `expected` by content.
   *
   * @param expected undefined for no value
   * @param value undefined deletes the key
   * @returns whether the value was replaced
   * @throws like `write`
   */
  async compareAndSet(key: string, expected: V | undefined, value: V | undefined): Promise<boolean> {
    const { before } = await this.change(key, (present) => (sameData(present, expected) ? value : present))
    return sameData(before, expected)
  }

  /**
   * Replaces the value by the result of `change`, which may be called several times but takes effect once.
   *
   * @param change gets undefined if there is no value, and must not modify it. Its errors are rethrown.
   * @throws like `write`
   */
  change(key: string, change: Change<V>): Promise<Changed<V>> {
    return new Promise((resolve, reject) => {
      // The proposers of this register have written the value, with the type `V`.
      const one = { change, resolve, reject } as Waiting
      const waiting = this.#waiting.get(key)
      if (waiting !== undefined) waiting.push(one)
      else void this.#work(key, [one])
    })
  }

  /** Makes changes, then all that have arrived meanwhile, until there are none. */
  async #work(key: string, first: readonly Waiting[]): Promise<void> {
    for (let all = first; all.length > 0; all = this.#waiting.get(key)!) {
      this.#waiting.set(key, [])
      try {
        const outcomes = await this.#proposer.propose(
          key,
          new Proposal(
            this.#name,
            all.map(({ change }) => change),
          ),
        )
        for (const [i, { resolve, reject }] of all.entries()) {
          const outcome = outcomes[i]!
          if ('error' in outcome) reject(outcome.error)
          else resolve(outcome.changed)
        }
      } catch (error) {
        for (const { reject } of all) reject(error)
      }
    }
    this.#waiting.delete(key)
  }
}

const GUARANTEE: Guarantee = {
  acknowledged: 'A majority of the acceptors has saved the change, and it was applied exactly once.',
  reads:
    'Linearizable for each key: a read returns the result of the last change acknowledged before the read, ' +
    'or of a concurrent change.',
  losesWhen:
    'An acceptor rejoins after losing its saved state, or a majority of the acceptors is permanently unavailable.',
}

/** The checks of these options. `size` is required when `acceptors` is a function. */
export const paxosOptionChecks: Readonly<Record<keyof PaxosRegisterOptions, OptionCheck>> = {
  acceptors: isReplicas,
  size: is.integer(1),
  proposer: is.string,
  timeoutMs: is.number(1),
  runtime: is.object,
}

/** Whether two values are equal after they were sent: by content, in any order of the keys of objects. */
export function sameData(one: unknown, other: unknown): boolean {
  const a = asSent(one)
  const b = asSent(other)
  if (a === b || Object.is(a, b)) return true
  if (typeof a !== 'object' || typeof b !== 'object' || a === null || b === null || kindOf(a) !== kindOf(b))
    return false
  const these = membersOf(a)
  const those = membersOf(b)
  return these.length === those.length && these.every((member, i) => sameData(member, those[i]))
}

const KINDS = [Array, Map, Set, Uint8Array, Date, Error] as const

/** Some objects change when they are sent. A URL, for example, arrives as a string, and 0.5.0 stores all bytes alike. */
function asSent(value: unknown): unknown {
  if (typeof value !== 'object' || value === null || kindOf(value) !== undefined) return value
  if (value instanceof ArrayBuffer) return new Uint8Array(value)
  if (value instanceof DataView) return new Uint8Array(value.buffer, value.byteOffset, value.byteLength)
  const { toJSON } = value as { readonly toJSON?: unknown }
  return typeof toJSON === 'function' ? toJSON.call(value, '') : value
}

function kindOf(value: object): unknown {
  return KINDS.find((kind) => value instanceof kind)
}

function membersOf(value: object): readonly unknown[] {
  if (Array.isArray(value)) return value
  if (value instanceof Date) return [value.getTime()]
  if (value instanceof Error) return [value.name, value.message]
  if (value instanceof Map || value instanceof Set || value instanceof Uint8Array) return [...value]
  const present = Object.entries(value).filter(([, member]) => member !== undefined)
  return present.sort(([a], [b]) => (a < b ? -1 : 1))
}
