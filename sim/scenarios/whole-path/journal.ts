/** A replicated list of ids: its replicas, its appointments and its audit. */
import { type ActorSystem, type Protocol, protocol, type Ref } from '@troupe/core'
import { appoint, type Replica, replica, type StateMachine } from '@troupe/strategies/replication'
import type { SimulatedCluster, SimulatedNode } from '@troupe/testkit'
import type { Violate } from './laws.ts'
import { REPLICA_NODES, REPLICATION, type Terms } from './terms.ts'

type Member = Replica<number, void>

/** The smallest limit that a node may announce. A large state is then cheap. */
export const MESSAGE_BYTES: number = 256 * 1024
const BALLAST = Array.from({ length: 5 }, () => new Uint8Array(MESSAGE_BYTES / 4))
/** The documented `minimum` for three replicas. */
const MINIMUM = 2
const CATCH_UP_MS = 10_000

interface State {
  ids: number[]
  /** All ids that the replica has ever had. */
  readonly known: Set<number>
}

export class Journal {
  /** The node of the latest appointed primary, as a configuration service would publish it. */
  primary: string | null = null
  snapshots = 0
  readonly #terms: Terms
  readonly #violate: Violate
  /** The state in the latest process of each node. */
  readonly #states = new Map<string, State>()
  /** The latest replica of each node that a system has seen. */
  readonly #seen = new Map<ActorSystem, Map<string, Ref<Member>>>()
  readonly #acknowledged: number[] = []
  #epoch = 0

  constructor(terms: Terms, violate: Violate) {
    this.#terms = terms
    this.#violate = violate
  }

  startReplica({ name, system }: SimulatedNode): void {
    const { replication, logLimit } = this.#terms
    const member = replica(REPLICATION[replication](), () => this.#newMachine(name), { logLimit })
    system.register(replicaOn(name), system.spawn(member, { name: 'replica' }))
  }

  /** @returns false if no primary is known */
  async append(system: ActorSystem, id: number): Promise<boolean> {
    const primary = this.#replicas(system).get(this.primary ?? '')
    if (primary === undefined) return false
    await primary.ask('write', id)
    this.#acknowledged.push(id)
    return true
  }

  /** Names the whole group, also its unreachable replicas. @returns the number of backups */
  async appoint(system: ActorSystem, minimum: number = MINIMUM): Promise<number> {
    const replicas = this.#replicas(system)
    if (replicas.size < REPLICA_NODES.length) throw new Error('some replicas are not known yet')
    const { primary, backups } = await appoint([...replicas.values()], ++this.#epoch, { minimum })
    this.primary = REPLICA_NODES.find((name) => replicas.get(name)!.id === primary.id)!
    return backups.length
  }

  /** Appoints a primary after all faults, and judges the replicas. @returns whether they are equal */
  async audit(cluster: SimulatedCluster, system: ActorSystem): Promise<boolean> {
    // All replicas answer now, so an operator may lower the minimum if too few of them have data.
    await this.appoint(system).catch(() => this.appoint(system, 1))
    await this.append(system, cluster.unique()).catch(() => {})
    const primary = this.#states.get(this.primary!)!
    const lagging = (): string[] =>
      REPLICA_NODES.filter((name) => `${this.#states.get(name)!.ids}` !== `${primary.ids}`)
    const untilMs = cluster.nowMs + CATCH_UP_MS
    while (lagging().length > 0 && cluster.nowMs < untilMs) await cluster.sleep(100)
    if (lagging().length > 0) {
      this.#violate('backup-never-catches-up', `the state of ${lagging()} differs from that of ${this.primary}`)
      return false
    }
    const final = new Set(primary.ids)
    if (final.size < primary.ids.length) this.#violate('entry-applied-twice', `${this.primary} has ${primary.ids}`)
    if (this.#terms.replication !== 'asynchronous') this.#auditLosses(final)
    return true
  }

  /** An acknowledged write may be lost only with all processes that had it. */
  #auditLosses(final: ReadonlySet<number>): void {
    for (const [name, { known }] of this.#states) {
      const erased = this.#acknowledged.filter((id) => known.has(id) && !final.has(id))
      if (erased.length === 0) continue
      this.#violate('replica-with-data-outvoted', `${name} still runs, and lost the acknowledged writes ${erased}`)
    }
  }

  #replicas(system: ActorSystem): ReadonlyMap<string, Ref<Member>> {
    const seen = this.#seen.get(system) ?? new Map<string, Ref<Member>>()
    this.#seen.set(system, seen)
    for (const name of REPLICA_NODES) for (const ref of system.findAll(replicaOn(name))) seen.set(name, ref)
    return seen
  }

  #newMachine(name: string): StateMachine<number, void> {
    const state: State = { ids: [], known: new Set() }
    this.#states.set(name, state)
    return {
      apply: (id) => {
        state.ids.push(id)
        state.known.add(id)
      },
      snapshot: () => {
        this.snapshots++
        return { ids: [...state.ids], ballast: this.#terms.isLarge ? BALLAST : [] }
      },
      restore: (snapshot) => {
        state.ids = [...(snapshot as Pick<State, 'ids'>).ids]
        for (const id of state.ids) state.known.add(id)
      },
    }
  }
}

function replicaOn(name: string): Protocol<Member> {
  return protocol<Member>(`replica-${name}`)
}
