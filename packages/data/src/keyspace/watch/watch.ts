import { type ActorSystem, actor, alwaysResume, type Context, type Protocol, protocol, type Ref } from '@troupe/core'
import type { Refusal } from '../../embedded/host/identity/identity.ts'
import type { HostMessages, Met } from '../../embedded/host/peers.ts'
import { type Host, hostProtocol } from '../../embedded/host/protocol.ts'
import type { Revisions } from '../../embedded/replicas/revisions.ts'
import type { ShardMap } from '../../shards/shard-map.ts'
import { decodePosition } from './watch-position.ts'
import { Sources, type WatchSources } from './watch-sources.ts'
import { Run, Watcher, type WatchRequest } from './watcher.ts'

/** Call it to end the watch, or declare it with `using`. */
export interface Watch extends Disposable {
  (): void
  /** The position after the last change that was, or is being, passed to `onChange`. Save it for the option `after`. */
  position(): string
}

interface WatcherMessages {
  $map: (map: ShardMap) => void
  $hosts: (refs: readonly Ref<HostMessages>[]) => void
  $reachable: (refs: readonly Ref<HostMessages>[]) => void
  $met: (host: Met) => void
  $tick: () => void
  $refused: () => void
}

const TICK_MS = 1_000

type SourcesOf = (ctx: Context<WatcherMessages>) => WatchSources

/** The watches of one keyspace on this node. */
export class Watches {
  readonly #system: ActorSystem
  readonly #name: string
  readonly #revisions: Revisions
  readonly #sourcesOf: SourcesOf
  /** Each watcher, with the function that ends it after a refusal. */
  readonly #watches = new Map<Ref<WatcherMessages>, () => void>()
  #map: ShardMap | null = null
  #isOpen = false
  #refusal: Refusal | null = null

  constructor(
    system: ActorSystem,
    name: string,
    revisions: Revisions,
    sourcesOf: SourcesOf = (ctx) => new Sources(ctx),
  ) {
    this.#sourcesOf = sourcesOf
    this.#system = system
    this.#name = name
    this.#revisions = revisions
  }

  /** Watchers use the map of their own node, because another host may have the folder of another cluster. */
  apply(map: ShardMap): void {
    this.#map = map
    if (this.#isOpen) for (const ref of this.#watches.keys()) ref.tell('$map', map)
  }

  /** Watchers get no changes before this call. */
  open(): void {
    if (this.#isOpen) return
    this.#isOpen = true
    if (this.#map !== null) this.apply(this.#map)
  }

  /** Forgets a deleted keyspace. The watchers start again with the next map. */
  reset(): void {
    this.#refusal = null
    this.#map = null
  }

  /** Ends all current and future watches with the error. */
  refuse(refusal: Refusal): void {
    this.#refusal = refusal
    this.#map = null
    for (const end of this.#watches.values()) end()
  }

  /** @throws {InvalidOptionError} */
  start<V>(request: WatchRequest<V>): Watch {
    const name = this.#name
    const watched = { name, start: request.start, end: request.end }
    const call = { atMs: this.#system.clock.now(), revisions: this.#revisions.current }
    const saved = request.after === null ? null : decodePosition(watched, request.after)
    const first = new Run(saved !== null || request.initial ? null : call, saved)
    let watcher: Watcher | null = null
    const token: Protocol<WatcherMessages> = protocol<WatcherMessages>(`keyspace-watch/${name}`)
    const definition = actor(token, (ctx) => {
      const sources = this.#sourcesOf(ctx)
      const own = new Watcher(ctx, name, request as WatchRequest<unknown>, sources, first)
      watcher = own
      ctx.subscribe<Host>(hostProtocol(name), '$hosts')
      ctx.subscribe<Host>(hostProtocol(name), '$reachable', { reachable: true })
      ctx.every(TICK_MS, '$tick')
      return {
        $map: (map) => own.apply(map),
        $hosts: (refs) => sources.update(refs),
        $reachable: (refs) => sources.setReachable(refs),
        $met: (host) => sources.meet(host),
        $tick: () => sources.update(null),
        $refused: () => {
          if (!this.#watches.has(ref)) return
          stop()
          own.fail(this.#refusal!)
        },
      }
    })
    const ref: Ref<WatcherMessages> = this.#system.spawn(definition, { supervise: alwaysResume })
    const run = (): Run => watcher?.run ?? first
    const stop = (): void => {
      this.#watches.delete(ref)
      run().isOver = true
      void this.#system.stop(ref)
    }
    // `onError` runs in a turn of the watcher, so never before `watch` has returned.
    const refuse = (): void => {
      run().isOver = true
      ref.tell('$refused')
    }
    this.#watches.set(ref, refuse)
    if (this.#refusal !== null) refuse()
    else if (this.#isOpen && this.#map !== null) ref.tell('$map', this.#map)
    return Object.assign(stop, { position: () => run().position(watched), [Symbol.dispose]: stop })
  }
}
