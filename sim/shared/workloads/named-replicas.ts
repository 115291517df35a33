import type { ActorSystem, Protocol, Ref } from '@troupe/core'

const NAMES = ['n1', 'n2', 'n3', 'n4'] as const

/** Replicas with a protocol each, so that a client can tell when it knows only some of them. */
export class NamedReplicas<P> {
  readonly #tokens: ReadonlyMap<string, Protocol<P>>

  /** @param tokenOf returns the protocol of the replica on a node */
  constructor(tokenOf: (node: string) => Protocol<P>) {
    this.#tokens = new Map(NAMES.map((node) => [node, tokenOf(node)]))
  }

  /** @param node name of its node */
  register(system: ActorSystem, node: string, replica: Ref<P>): void {
    system.register(this.#tokens.get(node)!, replica)
  }

  /** Returns the replicas that a node knows, at most one for each name. */
  knownTo(system: ActorSystem): Ref<P>[] {
    return [...this.#tokens.values()].flatMap((token) => system.findAll(token).slice(0, 1))
  }
}
