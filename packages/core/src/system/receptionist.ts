import { ServiceNotFoundError } from '../host/errors.ts'
import type { TimerQueue } from '../host/timer-queue.ts'
import type { Protocol } from '../kernel/actor/protocol.ts'
import { ActorRef, type AnyRef, type Ref } from '../kernel/actor/ref.ts'
import type { Cell } from '../kernel/cell/cell.ts'
import type { Registry, SubscribeOptions } from '../kernel/cell/cell-host.ts'
import { LocalRef } from '../kernel/cell/local-ref.ts'

type Refs = readonly ActorRef<never>[]
type Listener = (refs: Refs) => void

/** The other nodes, as a receptionist needs them. */
export interface Surroundings {
  /** Whether the node `uid` can be reached, as far as is known. */
  isReachable(uid: string): boolean
  /** Why actors of other nodes cannot be found, and what to do; null if a node is connected. */
  readonly isolation: string | null
}

/** The refs that another node says it has registered under one protocol. */
export interface Listing {
  readonly protocol: string
  readonly refs: readonly unknown[]
}

/** Exchanges registrations with the members of a table. */
export interface RegistryTable {
  /** This node needs the registrations of a protocol from now on. */
  lookedUp(protocol: string): void
  /** Calls `listener` once the other nodes' registrations of a protocol are known. @returns false, without a call, if they are known */
  whenRead(protocol: string, listener: () => void): boolean
  /** The local registrations of a protocol have changed. */
  changed(protocol: string): void
}

/** In place of the uid of this node. */
const HERE = ''

/** The actors registered under each protocol, on this node and on others. Those of this node come first. */
export class Receptionist implements Registry {
  readonly #timers: TimerQueue
  surroundings: Surroundings
  /** By node, protocol and id, so that adding or removing one of many is O(1). This node comes first. */
  readonly #nodes = new Map<string, Map<string, Map<unknown, ActorRef<never>>>>([[HERE, new Map()]])
  /** The protocols of each registered actor of this node. */
  readonly #protocolsOf = new Map<ActorRef<never>, readonly string[]>()
  /** By protocol, each with whether it wants only refs that can be reached. */
  readonly #listeners = new Map<string, Map<Listener, boolean>>()
  /** Rejects each pending `find`. */
  readonly #finding = new Set<(error: Error) => void>()
  /** Called after each change to the registrations of this node, to tell other nodes. */
  onLocalChange: ((protocol: string, added: Refs, removed: Refs) => void) | null = null
  /** Null without a member table. */
  table: RegistryTable | null = null
  /** The protocols that have changed in the running batch; null outside of one. */
  #batched: Set<string> | null = null

  constructor(timers: TimerQueue, surroundings: Surroundings) {
    this.#timers = timers
    this.surroundings = surroundings
  }

  /** Registers an actor of this node. Not one that has ended: it would never unregister, and be found for ever. */
  register(protocol: string, ref: ActorRef<never>): void {
    const protocols = this.#protocolsOf.get(ref) ?? []
    if (protocols.includes(protocol)) return
    this.#protocolsOf.set(ref, [...protocols, protocol])
    this.#changeHere(protocol, [ref], [])
  }

  /** The protocols under which an actor of this node is registered. */
  protocolsOf(ref: ActorRef<never>): readonly string[] {
    return this.#protocolsOf.get(ref) ?? []
  }

  unregister(ref: ActorRef<never>): void {
    const protocols = this.#protocolsOf.get(ref) ?? []
    this.#protocolsOf.delete(ref)
    for (const protocol of protocols) this.#changeHere(protocol, [], [ref])
  }

  /** Removes one registration of an actor of this node. */
  withdraw(protocol: string, ref: ActorRef<never>): void {
    const protocols = this.protocolsOf(ref)
    if (!protocols.includes(protocol)) return
    const others = protocols.filter((other) => other !== protocol)
    this.#protocolsOf.set(ref, others)
    this.#changeHere(protocol, [], [ref])
  }

  /** Whether an actor of another node is registered under `protocol`. */
  hasRemote(protocol: string, ref: ActorRef<never>): boolean {
    return this.#nodes.get(ref.nodeUid)?.get(protocol)?.has(ref.id) === true
  }

  /** All registered under `protocol`, those on this node first. */
  all<Q>({ id }: Protocol<Q>): readonly Ref<Q>[] {
    this.table?.lookedUp(id)
    return this.#refs(id) as readonly Ref<never>[] as readonly Ref<Q>[]
  }

  /** Resolves with the first that can be reached; if none can, with the first. */
  find<Q>({ id }: Protocol<Q>, timeoutMs: number): Promise<Ref<Q>> {
    return new Promise((resolve, reject) => {
      const end = (error?: Error): void => {
        deadline.cancel()
        unlisten()
        this.#finding.delete(end)
        // Without an error it has resolved.
        reject(error)
      }
      const found = ([first]: Refs): void => {
        if (first === undefined) return
        resolve(first as Ref<never> as Ref<Q>)
        end()
      }
      const deadline = this.#timers.after(timeoutMs, () =>
        end(new ServiceNotFoundError(id, timeoutMs, this.surroundings.isolation)),
      )
      const unlisten = this.#listen(id, found, true)
      this.#finding.add(end)
      found(this.#refs(id, true))
    })
  }

  /** Rejects all pending finds, because the system has stopped. */
  close(error: Error): void {
    for (const end of this.#finding) end(error)
  }

  subscribe<Q>(
    { id }: Protocol<Q>,
    listener: (refs: readonly Ref<Q>[]) => void,
    { reachable = false }: SubscribeOptions = {},
  ): () => void {
    const told = listener as (refs: readonly Ref<never>[]) => void
    const end = this.#listen(id, told, reachable)
    told(this.#refs(id, reachable))
    return end
  }

  /** The node `uid` can be reached again, or no more. */
  reachChanged(uid: string): void {
    for (const protocol of this.#nodes.get(uid)?.keys() ?? []) this.#tell(protocol, true)
  }

  /** The registrations of this node, for one that connects. */
  get listings(): readonly Listing[] {
    return Array.from(this.#nodes.get(HERE)!, ([protocol, refs]) => ({ protocol, refs: [...refs.values()] }))
  }

  /** The actors of this node under one protocol. */
  local(protocol: string): Refs {
    return [...(this.#nodes.get(HERE)!.get(protocol)?.values() ?? [])]
  }

  /** Makes many changes, and then calls each listener once. */
  batch(change: () => void): void {
    const protocols = new Set<string>()
    this.#batched = protocols
    change()
    this.#batched = null
    for (const protocol of protocols) this.#tell(protocol)
  }

  /** Forgets the registrations of other nodes under all other protocols, which have no listeners. */
  retain(kept: ReadonlySet<string>): void {
    for (const [uid, protocols] of this.#nodes)
      for (const protocol of protocols.keys()) if (uid !== HERE && !kept.has(protocol)) protocols.delete(protocol)
  }

  /** Replaces the registrations of node `uid` under one protocol. */
  set(uid: string, { protocol, refs }: Listing): void {
    this.update(uid, protocol, refs, this.#nodes.get(uid)?.get(protocol)?.keys() ?? [])
  }

  /** Replaces all that node `uid` has registered. Without listings nothing is kept of it. */
  replace(uid: string, listings: readonly Listing[]): void {
    const before = new Map(this.#nodes.get(uid))
    for (const { protocol, refs } of listings) {
      this.update(uid, protocol, refs, before.get(protocol)?.keys() ?? [])
      before.delete(protocol)
    }
    for (const [protocol, refs] of before) this.update(uid, protocol, [], refs.keys())
    if (listings.length === 0) this.#nodes.delete(uid)
  }

  /** Node `uid` has registered some actors under a protocol, and removed others. It can register its own only. */
  update(uid: string, protocol: string, added: readonly unknown[], removed: Iterable<unknown>): void {
    const own = added.filter((ref): ref is ActorRef<never> => ref instanceof ActorRef && ref.nodeUid === uid)
    for (const ref of own) ref.listedAs?.(protocol)
    this.#change(uid, protocol, own, removed)
  }

  /** @param removed ids */
  #change(uid: string, protocol: string, added: Refs, removed: Iterable<unknown>): void {
    const protocols = this.#nodes.getOrInsertComputed(uid, () => new Map())
    const refs = protocols.getOrInsertComputed(protocol, () => new Map())
    for (const id of removed) refs.delete(id)
    for (const ref of added) refs.set(ref.id, ref)
    if (refs.size === 0) protocols.delete(protocol)
    this.#tell(protocol)
  }

  #changeHere(protocol: string, added: Refs, removed: Refs): void {
    const ids = removed.map(({ id }) => id)
    this.#change(HERE, protocol, added, ids)
    this.onLocalChange?.(protocol, added, removed)
    this.table?.changed(protocol)
  }

  /** @param reachable without those on nodes that cannot be reached, unless there are no others: nodes may come back */
  #refs(protocol: string, reachable = false): Refs {
    const refs = [...this.#nodes.values()].flatMap((protocols) => [...(protocols.get(protocol)?.values() ?? [])])
    const near = reachable ? refs.filter(({ nodeUid }) => this.surroundings.isReachable(nodeUid)) : []
    return near.length === 0 ? refs : near
  }

  /** @param isReach whether only what can be reached has changed */
  #tell(protocol: string, isReach = false): void {
    const listeners = this.#listeners.get(protocol)
    if (listeners === undefined) return
    if (this.#batched !== null) return void this.#batched.add(protocol)
    const all = this.#refs(protocol)
    let near: Refs | null = null
    for (const [listener, reachable] of [...listeners]) {
      if (reachable) {
        near ??= this.#refs(protocol, true)
        listener(near)
      } else if (!isReach) listener(all)
    }
  }

  /** @returns ends the calls of `listener` */
  #listen(protocol: string, listener: Listener, reachable: boolean): () => void {
    this.table?.lookedUp(protocol)
    const listeners = this.#listeners.getOrInsert(protocol, new Map())
    listeners.set(listener, reachable)
    return () => {
      listeners.delete(listener)
      if (listeners.size === 0 && this.#listeners.get(protocol) === listeners) this.#listeners.delete(protocol)
    }
  }
}

/** Whether an actor of another node is no longer registered. The subscriber `self` learns that only behind the messages in its mailbox. */
export function hasWithdrawn(self: AnyRef, protocol: string, ref: AnyRef): boolean {
  if (!(self instanceof LocalRef) || ref instanceof LocalRef) return false
  const { registry } = (self.target as Cell).host
  return registry instanceof Receptionist && !registry.hasRemote(protocol, ref as ActorRef<never>)
}
