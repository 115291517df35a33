import { type ActorSystem, actor, alwaysResume, type Extension, extension, type Protocol, protocol } from '@troupe/core'
import { nodeOf } from '@troupe/core/internal/kernel'
import { networkOf, withLag } from '@troupe/core/internal/network'
import { readinessState, within } from '@troupe/core/internal/operations'
import { JOINING_MS } from '../embedded/folder/witness.ts'
import { OPEN_MS, SURGE_MS } from '../embedded/host/readiness.ts'
import { type JoinedKeyspace, localData } from './local-data.ts'

/** `missing`: it lacks replicas that it has had. `small`: it has fewer nodes than `copies`. `moving`: it is rebalancing. */
type Need = 'missing' | 'small' | 'moving'
type Needs = readonly (readonly [type: string, need: Need])[]

interface Needy {
  /** The types of the receiver that could use another node. */
  $needs: () => Needs
}

const Needy: Protocol<Needy> = /* @__PURE__ */ protocol<Needy>('troupe/store-needs')

/** The wait for a member that does not answer, and for a small type beside those that the program has opened. */
const BRIEF_MS = 5_000
const ASK_MS = 2_000
/** A probe waits this long for the answers. Later ones serve the next probe. */
const PROBE_MS = 500

/**
 * The readiness of a store, whenever its program opens its types. A node that starts waits for the types that need it, although it has
 * not opened them yet. A node that is in service stays so while it catches up with a further type.
 */
export class NodeReadiness {
  readonly #system: ActorSystem
  readonly #keyspaces: ReadonlyMap<string, JoinedKeyspace>
  readonly #createdMs: number
  /** The time of the first probe that found this node up. */
  #upMs: number | null = null
  /** The latest answer of each node, by uid. */
  readonly #answers = new Map<string, Needs>()
  #survey: Promise<unknown> | null = null
  #isAnswering = false

  constructor(system: ActorSystem) {
    this.#system = system
    this.#keyspaces = system.extension(localData).keyspaces
    this.#createdMs = system.clock.now()
  }

  /** Whether a load balancer may send requests here. A probe between two calls of a starting program does not count. */
  get isInService(): boolean {
    return this.#system.extension(readinessState).hasPassed && this.#system.clock.now() - this.#createdMs > JOINING_MS
  }

  /** Call it for a store that can hold replicas. */
  awaitTypes(): void {
    const system = this.#system
    if (system.members.length === 0) return
    // A large cluster sends registrations only to nodes that have looked them up.
    system.findAll(Needy)
    system.extension(readinessState).startChecks.set('types of the cluster', () => this.#check())
  }

  /** Call it for each type that this node joins. */
  answerOthers(): void {
    if (this.#isAnswering || this.#system.members.length === 0) return
    this.#isAnswering = true
    const needy = actor(Needy, (ctx) => {
      ctx.register(Needy)
      return { $needs: async () => (await Promise.all([...this.#keyspaces].map(needsOf))).flat() }
    })
    this.#system.spawn(needy, { name: 'troupe-store-needs', supervise: alwaysResume })
  }

  async #check(): Promise<string | true> {
    const system = this.#system
    const census = networkOf(system).census()
    // The check of the membership fails meanwhile.
    if (census === null) return true
    // This probe does not check a type that is opened while it waits for the other nodes.
    const opened = new Set(this.#keyspaces.keys())
    const hasTypes = opened.size > 0
    if (hasTypes && [...this.#keyspaces.values()].every(({ options }) => !options.holdsCopies)) return true
    if (!hasTypes && census.awaitsDialers) return 'this node waits for a cluster that may have it as its seed'
    this.#upMs ??= system.clock.now()
    const waitedMs = system.clock.now() - this.#upMs
    const others = system.findAll(Needy).filter((ref) => nodeOf(ref) !== system.uid)
    const ask = async (ref: (typeof others)[number]): Promise<void> => {
      this.#answers.set(nodeOf(ref), await ref.ask('$needs', undefined, { timeoutMs: withLag(ref, ASK_MS) }))
    }
    // A node that does not answer is asked again at the next probe.
    this.#survey ??= Promise.allSettled(others.map(ask)).then(() => {
      this.#survey = null
    })
    await within(system, PROBE_MS, this.#survey, () => null)
    const answers = others.map((ref) => this.#answers.get(nodeOf(ref)))
    if (waitedMs < BRIEF_MS && answers.includes(undefined)) return 'this node has not heard from all members yet'
    const limitsMs = { missing: OPEN_MS, small: hasTypes ? BRIEF_MS : OPEN_MS, moving: hasTypes ? 0 : SURGE_MS }
    const awaited = answers
      .flatMap((needs) => needs ?? [])
      .filter(([name, need]) => !opened.has(name) && waitedMs < limitsMs[need])
    if (awaited.length === 0) return true
    const names = [...new Set(awaited.map(([name]) => `"${name}"`))].sort().join(', ')
    return `the cluster needs replicas of ${names} on this node, and the program has not opened that yet`
  }
}

export const nodeReadiness: Extension<NodeReadiness> = /* @__PURE__ */ extension(
  'node-readiness',
  (system) => new NodeReadiness(system),
)

async function needsOf([name, { host, options }]: readonly [string, JoinedKeyspace]): Promise<Needs> {
  const { missing, moving, nodes } = await host.ask('status', undefined)
  if (missing > 0) return [[name, 'missing']]
  if (nodes.filter(({ holdsCopies }) => holdsCopies).length < options.replicate.copies) return [[name, 'small']]
  return moving > 0 ? [[name, 'moving']] : []
}
