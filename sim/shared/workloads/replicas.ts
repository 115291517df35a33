import { type Protocol, protocol, type Ref } from '@troupe/core'
import {
  appoint,
  type Replica,
  type ReplicationStrategy,
  replica,
  type StateMachine,
} from '@troupe/strategies/replication'
import type { SimulatedClient, SimulatedCluster, SimulatedNode } from '@troupe/testkit'

/** A replica of a list to which clients append numbers. */
export type Copy = Replica<number, string>

export const NAMES = ['n1', 'n2', 'n3'] as const

/** One protocol for each replica, so that clients can address each one. */
const tokens: ReadonlyMap<string, Protocol<Copy>> = new Map(NAMES.map((name) => [name, protocol<Copy>(`copy-${name}`)]))

/** All numbers that each node has ever had in its replica. */
const held = new WeakMap<SimulatedNode, Set<number>>()

/** A list of numbers. `apply` returns the name of its node. */
class NumberList implements StateMachine<number, string> {
  readonly #node: string
  readonly #held: Set<number>
  #numbers: number[] = []

  constructor(node: string, held: Set<number>) {
    this.#node = node
    this.#held = held
  }

  apply(number: number): string {
    this.#numbers.push(number)
    this.#held.add(number)
    return this.#node
  }

  snapshot(): unknown {
    return [...this.#numbers]
  }

  restore(snapshot: unknown): void {
    this.#numbers = [...(snapshot as number[])]
    for (const number of this.#numbers) this.#held.add(number)
  }
}

/** Starts a node with one replica. Disconnections never count as a node that is down. */
export async function startReplica(node: SimulatedNode, strategy: ReplicationStrategy): Promise<void> {
  // Reducing a failure must not remove a replica: that would be another fault.
  if (node.others.length + 1 < NAMES.length) throw new RangeError(`there must be ${NAMES.length} copies`)
  const system = await node.createSystem({ seeds: node.others, disconnectGraceMs: 600_000 })
  const numbers = new Set<number>()
  held.set(node, numbers)
  // 300 ms is longer than an appointment takes, so a retry may reach a replaced primary.
  const retryMs = node.random.stream('retries').below(3) === 0 ? 300 : 30
  const options = { timeoutMs: 300, retryMs, logLimit: 4 }
  const copy = system.spawn(
    replica(strategy, () => new NumberList(node.name, numbers), options),
    { name: 'copy' },
  )
  system.register(tokens.get(node.name)!, copy)
}

/** Returns the number of nodes that have had a number. */
export function copiesOf(number: number, { nodes }: SimulatedCluster): number {
  return [...nodes.values()].filter((node) => held.get(node)?.has(number)).length
}

/** An appointment: the name of the primary, and the number of replicas. */
export interface View {
  readonly epoch: number
  readonly primary: string
  readonly size: number
}

/** Returns the replicas that a system knows, by name. */
export function knownCopies(system: SimulatedClient['system']): ReadonlyMap<string, Ref<Copy>> {
  const known = new Map<string, Ref<Copy>>()
  for (const [name, token] of tokens) {
    const [ref] = system.findAll(token)
    if (ref !== undefined) known.set(name, ref)
  }
  return known
}

/** Appoints a primary. At least `minimum` replicas must answer. */
export async function appointOne(
  copies: ReadonlyMap<string, Ref<Copy>>,
  epoch: number,
  minimum: number,
): Promise<View> {
  const { primary, backups } = await appoint([...copies.values()], epoch, { minimum, timeoutMs: 200 })
  const [name] = [...copies].find(([, ref]) => ref.id === primary.id)!
  return { epoch, primary: name, size: backups.length + 1 }
}

/** Returns the replica that is primary in the latest epoch. */
export async function findPrimary(copies: ReadonlyMap<string, Ref<Copy>>): Promise<string | null> {
  let best: { readonly name: string; readonly epoch: number } | null = null
  const asked = [...copies].map(async ([name, ref]) => {
    const { role, epoch } = await ref.ask('$status', undefined, { timeoutMs: 200 })
    if (role === 'primary' && epoch > (best?.epoch ?? 0)) best = { name, epoch }
  })
  await Promise.allSettled(asked)
  return (best as { readonly name: string } | null)?.name ?? null
}
