import type { Context, Ref } from '@troupe/core'
import type { ShardLoad } from '../control/resize.ts'
import type { ShardMap } from '../control/shard-map.ts'
import type { FeedMessages } from './feeds.ts'

/** Requests between hosts. They are repeated, as messages may be lost, and nodes may start at any time. */
export interface HostMessages extends FeedMessages {
  /** @param known the map that the asker has; null without one */
  $introduce: (known: MapVersion | null) => Introduction
  $map: (map: ShardMap) => void
  /** The load of the shards that are led from there. */
  $loads: () => readonly ShardLoad[]
}

export interface MapVersion {
  readonly id: string
  readonly epoch: number
}

export interface Introduction {
  /** The name of the node in shard maps. */
  readonly node: string
  /** The run of its system. */
  readonly uid: string
  /** The name of its system. */
  readonly name: string
  readonly holdsCopies: boolean
  /** See `LeaderOptions`. Absent in the first release. */
  readonly priority?: number
  /** Whether its copies are still reading their rows from the disk. */
  readonly isStarting: boolean
  /** Numbers of the groups whose copy there has not caught up since its restart. */
  readonly behind?: readonly number[]
  /** See `NodeStatus`. */
  readonly problem: string | null
  /** The map that the node follows; null without one. */
  readonly version: MapVersion | null
  /** Its newest map, if the asker has another one. */
  readonly map: ShardMap | null
}

export interface KnownHost extends Omit<Introduction, 'map'> {
  readonly ref: Ref<HostMessages>
}

export interface Met extends Introduction {
  readonly ref: Ref<HostMessages>
}

/** The hosts of a keyspace on other nodes, as far as this one knows them. */
export class Others {
  readonly #ctx: Context<{ $met: (host: Met) => void }>
  #refs: readonly Ref<HostMessages>[] = []
  /** By the id of their ref. */
  readonly #known = new Map<string, KnownHost>()
  /** The ids of the refs whose nodes have a connection with this one. */
  #connected: ReadonlySet<string> = new Set()
  readonly #asked = new Set<string>()
  #next = 0

  constructor(ctx: Context<{ $met: (host: Met) => void }>) {
    this.#ctx = ctx
  }

  get known(): readonly KnownHost[] {
    return [...this.#known.values()]
  }

  /** A killed node stays known for some seconds, until it is down or has started again. Its connection is lost at once. */
  isConnected({ ref }: KnownHost): boolean {
    return this.#connected.has(ref.id)
  }

  setConnected(refs: readonly Ref<HostMessages>[]): void {
    this.#connected = new Set(refs.map(({ id }) => id))
  }

  update(refs: readonly Ref<HostMessages>[]): void {
    this.#refs = refs.filter(({ id }) => id !== this.#ctx.self.id)
    const present = new Set(this.#refs.map(({ id }) => id))
    for (const id of this.#known.keys()) if (!present.has(id)) this.#known.delete(id)
  }

  /** Asks the hosts that have not answered yet, are starting, catching up or have an older map, and another one in turn. */
  ask(known: MapVersion | null): void {
    const next = this.#refs[this.#next++ % Math.max(1, this.#refs.length)]
    for (const ref of this.#refs) {
      const { version = null, isStarting = false, behind = [] } = this.#known.get(ref.id) ?? {}
      const isSteady = !isStarting && behind.length === 0
      const isCurrent = isSteady && version !== null && version.id === known?.id && version.epoch >= known.epoch
      if (this.#asked.has(ref.id) || (isCurrent && ref !== next)) continue
      this.#asked.add(ref.id)
      this.#ctx
        .ask(ref, '$introduce', known, { timeoutMs: ANSWER_MS })
        .then(
          (host) => this.#ctx.self.tell('$met', { ...host, ref }),
          () => {},
        )
        .finally(() => this.#asked.delete(ref.id))
    }
  }

  meet({ map: _, ...host }: Met): void {
    if (this.#refs.some(({ id }) => id === host.ref.id)) this.#known.set(host.ref.id, host)
  }

  tell(map: ShardMap): void {
    for (const ref of this.#refs) ref.tell('$map', map)
  }
}

const ANSWER_MS = 1_000
