import { type ActorSystem, createSystem, type Ref, type Transport } from '@troupe/core'
import { memoryNetwork } from '@troupe/transport-memory'
import { webSocketTransport } from '@troupe/transport-ws'
import type { Variant } from './bench.ts'
import { bytesAllocated, promisesMade } from './counting.ts'
import { askAll, CountingActor, lend, type Tally, tellAll } from './tally.ts'

/** Messages sent at once before waiting for them: enough to share the wake-up, and few enough to stay in the cache. */
export const BURST = 1_000

interface Target {
  readonly actor: CountingActor
  readonly ref: Ref<Tally>
}

/** Three actors: on this node, behind memory links, and behind sockets. */
export class Stage {
  readonly #systems: readonly ActorSystem[]
  readonly #local: Target
  readonly #memory: Target
  readonly #ws: Target

  private constructor(systems: readonly ActorSystem[], local: Target, memory: Target, ws: Target) {
    this.#systems = systems
    this.#local = local
    this.#memory = memory
    this.#ws = ws
  }

  static async open(): Promise<Stage> {
    const alone = await createSystem({ name: 'alone', log: false })
    const actor = new CountingActor()
    const local = { actor, ref: alone.spawn(actor.definition) }
    const network = memoryNetwork()
    const memory = await pair(network.transport(), network.transport())
    const ws = await pair(webSocketTransport({ port: 0 }), webSocketTransport())
    return new Stage([alone, ...memory.systems, ...ws.systems], local, memory.target, ws.target)
  }

  async close(): Promise<void> {
    await Promise.all(this.#systems.map((system) => system.stop()))
  }

  variants(scaled: (count: number) => number): Variant[] {
    const loop = new BareLoop(2_048)
    const bare = {
      sum: 0,
      note: (number: number): void => {
        bare.sum += number
      },
    }
    const tells = (name: string, { actor, ref }: Target, count: number): Variant => ({
      name,
      count: scaled(count),
      run: (all) => tellAll(ref, actor, all, BURST),
    })
    const asks = (name: string, { ref }: Target, count: number): Variant => ({
      name,
      count: scaled(count),
      run: (all) => askAll(ref, all, 100),
    })
    return [
      {
        name: 'bare loop',
        count: scaled(500_000),
        run: (all) => {
          for (let sent = 0; sent < all; sent += BURST) {
            for (let i = 0; i < BURST; i++) loop.tell(bare, i)
            loop.drain()
          }
        },
      },
      tells('tell', this.#local, 500_000),
      asks('ask', this.#local, 100_000),
      tells('tell over memory links', this.#memory, 50_000),
      asks('ask over memory links', this.#memory, 20_000),
      tells('tell over WebSockets', this.#ws, 50_000),
      asks('ask over WebSockets', this.#ws, 20_000),
    ]
  }

  /** Counts the promises and bytes per local tell. */
  async count(tells: number): Promise<Record<string, number>> {
    const { actor, ref } = this.#local
    await tellAll(ref, actor, 50_000, BURST)
    // Large bursts, because waiting for the end of one creates a few promises, whatever its size.
    const promises = await promisesMade(() => tellAll(ref, actor, tells, 50_000))
    const bytes = await bytesAllocated(() => tellAll(ref, actor, 20_000, BURST))
    return { promisesPerTell: promises / tells, bytesPerTell: bytes / 20_000 }
  }
}

async function pair(
  first: Transport,
  second: Transport,
): Promise<{ readonly systems: readonly ActorSystem[]; readonly target: Target }> {
  const there = await createSystem({ name: 'there', transport: first, log: false })
  const here = await createSystem({ name: 'here', transport: second, log: false })
  await here.connect(there.address)
  const actor = new CountingActor()
  const ref = await lend(there, there.spawn(actor.definition), here)
  return { systems: [here, there], target: { actor, ref } }
}

/** The lower bound for the cost of a tell: one ring of actors and payloads, and one call. */
class BareLoop {
  readonly #who: ({ note: (payload: number) => void } | null)[]
  readonly #what: number[]
  readonly #mask: number
  #head = 0
  #tail = 0

  /** @param capacity a power of two */
  constructor(capacity: number) {
    this.#who = new Array<null>(capacity).fill(null)
    this.#what = new Array<number>(capacity).fill(0)
    this.#mask = capacity - 1
  }

  tell(actor: { note: (payload: number) => void }, payload: number): void {
    const at = this.#tail++ & this.#mask
    this.#who[at] = actor
    this.#what[at] = payload
  }

  drain(): void {
    while (this.#head !== this.#tail) {
      const at = this.#head++ & this.#mask
      const actor = this.#who[at]!
      this.#who[at] = null
      actor.note(this.#what[at]!)
    }
  }
}
