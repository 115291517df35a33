import { ServiceNotFoundError } from '../host/errors.ts'
import type { Cancellable } from '../host/runtime.ts'
import { ActorRef, type AnyRef, type Ref } from '../kernel/actor/ref.ts'
import type { SubscribeOptions } from '../kernel/cell/cell-host.ts'
import type { Surroundings } from '../system/receptionist.ts'

type Listener = (refs: readonly Ref<never>[]) => void
/** Registered refs of one node, by protocol id. */
type Listings = Map<string, readonly AnyRef[]>

/** The refs that a server has registered under one protocol. */
interface Listing {
  readonly protocol: string
  readonly refs: readonly AnyRef[]
}

/** The registered actors of this page and of its servers, by protocol. */
export interface Registry {
  /** Registers an actor of this page until it ends. */
  register(id: string, ref: AnyRef): void
  unregister(ref: AnyRef): void
  /** The refs of this page come first. */
  all(id: string): readonly Ref<never>[]
  /** @returns rejects with {@link ServiceNotFoundError} if no actor is registered in time */
  find(id: string, timeoutMs: number): Promise<Ref<never>>
  /** Calls `listener` with all refs, now and after each change. @returns ends the subscription */
  subscribe(id: string, listener: Listener, options?: SubscribeOptions): () => void
  /** Handles the registrations of a server: all of them, or a change. */
  heard(node: string, message: string, said: unknown): void
  /** A server was connected or lost. */
  reachChanged(): void
  /** That run of a server is down. */
  forget(node: string): void
  /** Rejects pending calls of `find` and `connect` when the page stops. */
  readonly waiting: Set<(error: Error) => void>
}

/** @param surroundings tells which servers are connected */
export function registryOf(
  uid: string,
  after: (delayMs: number, task: () => void) => Cancellable,
  surroundings: Surroundings,
): Registry {
  const nodes = new Map<string, Listings>([[uid, new Map()]])
  /** With the protocol id, and whether the listener wants reachable refs only. */
  const listeners = new Map<Listener, readonly [id: string, reachable: boolean]>()
  const waiting = new Set<(error: Error) => void>()

  const all = (id: string): readonly Ref<never>[] =>
    [...nodes.values()].flatMap((listings) => (listings.get(id) ?? []) as readonly Ref<never>[])
  /** The refs that can be reached. All of them if none can. */
  const near = (id: string): readonly Ref<never>[] => {
    const refs = all(id)
    const near = refs.filter((ref) => surroundings.isReachable((ref as ActorRef<never>).nodeUid))
    return near.length === 0 ? refs : near
  }
  const tell = (wantedId?: string): void => {
    for (const [listener, [id, reachable]] of [...listeners])
      if (wantedId === undefined ? reachable : wantedId === id) listener((reachable ? near : all)(id))
  }
  const list = (node: string, id: string, refs: readonly AnyRef[]): void => {
    nodes.get(node)?.set(id, refs)
    tell(id)
  }
  const subscribe = (id: string, listener: Listener, { reachable = false }: SubscribeOptions = {}): (() => void) => {
    listeners.set(listener, [id, reachable])
    listener((reachable ? near : all)(id))
    return () => void listeners.delete(listener)
  }
  const registry: Registry = {
    all,
    subscribe,
    waiting,
    register(id, ref) {
      const own = nodes.get(uid)!.get(id) ?? []
      if (!own.includes(ref)) list(uid, id, [...own, ref])
    },
    unregister(ref) {
      for (const [id, refs] of nodes.get(uid)!)
        if (refs.includes(ref))
          list(
            uid,
            id,
            refs.filter((other) => other !== ref),
          )
    },
    find: (id, timeoutMs) =>
      new Promise((resolve, reject) => {
        const end = (error?: Error): void => {
          timer.cancel()
          listeners.delete(found)
          waiting.delete(end)
          reject(error)
        }
        const found: Listener = ([first]) => {
          if (!first) return
          resolve(first)
          end()
        }
        const timer = after(timeoutMs, () => end(new ServiceNotFoundError(id, timeoutMs, surroundings.isolation)))
        waiting.add(end)
        subscribe(id, found, { reachable: true })
      }),
    heard(node, message, said) {
      const { listings, protocol, added, removed } = Object(said)
      if (!nodes.has(node)) nodes.set(node, new Map())
      const ownOf = (refs: unknown): readonly AnyRef[] =>
        (refs as readonly AnyRef[]).filter((ref) => ref instanceof ActorRef && ref.nodeUid === node)
      if (message === 'replace') {
        const now = new Map((listings as readonly Listing[]).map((listing) => [listing.protocol, ownOf(listing.refs)]))
        for (const id of [...nodes.get(node)!.keys()]) if (!now.has(id)) list(node, id, [])
        for (const [id, refs] of now) list(node, id, refs)
      }
      if (message === 'update') {
        const kept = (nodes.get(node)!.get(protocol) ?? []).filter(({ id }) => !removed.includes(id))
        list(node, protocol, [...kept, ...ownOf(added)])
      }
    },
    reachChanged: () => tell(),
    forget(node) {
      for (const id of [...(nodes.get(node)?.keys() ?? [])]) list(node, id, [])
      nodes.delete(node)
    },
  }
  return registry
}
