import { type ActorSystem, createSystem, type LogSink, type Ref } from '@troupe/core'
import { type ReplicaGroup, type ReplicaGroupStatus, replicaGroup } from '@troupe/strategies/replication'
import { type SimulatedNode, World } from '@troupe/testkit'
import { memoryEngine } from '../engine/memory/memory-engine.ts'
import { type Keyspace, keyspace, type Store, store } from '../index.ts'
import type { MemoryBucket } from './memory-bucket.ts'

/** The functions of this release, or of another one. */
const CURRENT: Release = { createSystem, keyspace, replicaGroup, store }

interface Release {
  readonly createSystem: typeof createSystem
  readonly keyspace: typeof keyspace
  readonly replicaGroup: typeof replicaGroup
  readonly store: typeof store
}

type Counter = Ref<ReplicaGroup<void, number, void, number>>

export interface GroupProgram {
  /** Default: one called `numbers`. */
  readonly groups?: readonly string[]
  readonly copies?: number
  /** The time between the start of the node and its groups. */
  readonly lateMs?: number
  /** Default true. */
  readonly hasRows?: boolean
  /** The name of a database in place of the embedded store. */
  readonly database?: 'first' | 'second'
  /** Whether the node has no transport. */
  readonly isAlone?: boolean
  /** Gets a backup each minute, and a new cluster restores the newest one. */
  readonly bucket?: MemoryBucket
  readonly release?: Release
}

const DATABASES: Record<string, typeof memoryEngine> = {
  first: (clock) => memoryEngine(clock),
  second: (clock) => memoryEngine(clock),
}

/** Nodes on virtual time with a store, the keyspace `rows`, and counters in replica groups. */
export class GroupSite {
  readonly world: World = new World({ seed: 1 })
  /** The warnings and errors. */
  readonly log: string[] = []
  readonly #programs = new Map<string, GroupProgram & { readonly seeds: readonly string[] }>()
  readonly #groups = new Map<string, Counter>()
  readonly #nodes = new Map<string, { system: ActorSystem; store: Store; rows: Keyspace<number> | null }>()

  /** @param names a letter for each node @param seeds the same for all nodes of the cluster */
  async start(names: string, program: GroupProgram = {}, seeds: string = names): Promise<this> {
    for (const name of names) {
      this.#programs.set(name, { ...program, seeds: [...seeds] })
      if (!this.world.has(name)) this.world.add(name, (node) => this.#run(node))
    }
    await this.during(Promise.all([...names].map((name) => this.world.boot(name))))
    await this.world.advance(6_000)
    return this
  }

  async #run(node: SimulatedNode): Promise<void> {
    const { name, disk, runtime, transport } = node
    const program = this.#programs.get(name)!
    const { groups = ['numbers'], copies = 3, hasRows = true, lateMs, bucket, release = CURRENT } = program
    const engine = program.database && node.outside(DATABASES[program.database]!)
    const seeds = program.seeds.filter((seed) => seed !== name).map((seed) => `sim://${seed}`)
    const membership = engine?.membership ?? { minMembers: Math.min(2, seeds.length + 1), foundAfterMs: 100 }
    const log: LogSink = (level, _path, text) => void ((level === 'warn' || level === 'error') && this.log.push(text))
    const cluster = program.isAlone === true ? {} : { transport, membership, ...(engine === undefined && { seeds }) }
    const system = await release.createSystem({ name, runtime, log, ...cluster })
    const data = release.store(system, engine === undefined ? { disk } : { engine })
    const rows = hasRows ? release.keyspace<number>(system, 'rows', { shards: 1 }) : null
    this.#nodes.set(name, { system, store: data, rows })
    const join = (): void => {
      for (const group of groups)
        this.#groups.set(`${name}/${group}`, release.replicaGroup(system, group, counter, { disk, copies }))
    }
    if (lateMs === undefined) join()
    else system.after(lateMs, join)
    if (bucket !== undefined) void data.scheduleBackups({ to: bucket, cron: '* * * * *', keep: 2, restore: true })
  }

  /** @param loses whether their files are lost too */
  crash(names: string, loses?: 'all' | 'groups'): void {
    for (const name of names) this.world.crash(name)
    if (loses === undefined) return
    const stays = ([file]: readonly [string, unknown]): boolean => loses === 'groups' && !file.startsWith('replicas-')
    for (const name of names) this.world.setFiles(name, new Map([...this.world.files(name)].filter(stays)))
  }

  /** Restarts nodes gracefully, one after the other. */
  async deploy(names: string, program: GroupProgram, loses?: 'all'): Promise<void> {
    for (const name of names) {
      await this.during(this.system(name).stop())
      this.crash(name, loses)
      await this.start(name, program, names)
      await this.world.advance(6_000)
    }
  }

  during<T>(work: Promise<T>): Promise<T> {
    return this.world.during(work, 700_000)
  }

  system(node: string): ActorSystem {
    return this.#nodes.get(node)!.system
  }

  store(node: string): Store {
    return this.#nodes.get(node)!.store
  }

  rows(node: string): Keyspace<number> {
    return this.#nodes.get(node)!.rows!
  }

  /** Increments a counter, and lets the list learn of that. */
  async next(node: string, group = 'numbers'): Promise<number> {
    const number = await this.during(this.#groups.get(`${node}/${group}`)!.ask('write'))
    await this.world.advance(1_000)
    return number
  }

  status(node: string, group = 'numbers'): Promise<ReplicaGroupStatus> {
    return this.during(this.#groups.get(`${node}/${group}`)!.ask('status'))
  }

  backup(node: string, omit: readonly string[] = []): Promise<Uint8Array[]> {
    return this.during(Array.fromAsync(this.store(node).backup({ omit, timeoutMs: 3_000 })))
  }
}

function counter() {
  let count = 0
  return {
    apply: (): number => ++count,
    query: (): number => count,
    snapshot: (): number => count,
    restore: (saved: unknown): void => {
      count = saved as number
    },
  }
}
