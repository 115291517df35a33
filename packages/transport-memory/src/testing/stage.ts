import { type Link, SeededRandom, type Transport } from '@troupe/core'
import { type ManualRuntime, manualRuntime } from '@troupe/core/testing'
import { LinkRecorder } from '@troupe/core/testing/internal'
import {
  type NetworkEvent,
  type SimulatedNetwork,
  type SimulatedNetworkOptions,
  simulatedNetwork,
} from '../simulated.ts'

/** Both ends of a link. */
export interface Ends {
  readonly near: LinkRecorder
  readonly far: LinkRecorder
}

/** A simulated network on manual time, which records all events. */
export class Stage {
  readonly time: ManualRuntime = manualRuntime()
  readonly network: SimulatedNetwork
  readonly events: (NetworkEvent & { readonly atMs: number })[] = []
  readonly #accepted = new Map<string, Link[]>()
  readonly #transports = new Map<string, Transport>()

  constructor(options: Partial<SimulatedNetworkOptions> = {}, seed = 1) {
    this.network = simulatedNetwork({
      random: new SeededRandom(seed),
      observe: (event) => void this.events.push({ ...event, atMs: this.time.clock.now() }),
      ...options,
    })
  }

  async node(name: string): Promise<string> {
    const accepted: Link[] = []
    const transport = this.network.transport(name)
    this.#accepted.set(name, accepted)
    this.#transports.set(name, transport)
    const address = await transport.listen((link) => accepted.push(link), this.time)
    return address ?? ''
  }

  dial(from: string, to: string, signal: AbortSignal = new AbortController().signal): Promise<Link> {
    return this.#transports.get(from)!.dial(`sim://${to}`, signal)
  }

  async close(name: string): Promise<void> {
    await this.#transports.get(name)!.close()
  }

  /** An open link between two nodes. Starts them if needed. */
  async link(from = 'a', to = 'b'): Promise<Ends> {
    for (const name of [from, to]) if (!this.#transports.has(name)) await this.node(name)
    const dialled = this.dial(from, to)
    await this.time.advance(100)
    const near = this.open(await dialled)
    return { near, far: this.accepted(to) }
  }

  /** The accepted end of a link, which is opened here. */
  accepted(name: string): LinkRecorder {
    return this.open(this.#accepted.get(name)!.shift()!)
  }

  /** Lets the name be used for another run of the node. */
  forget(name: string): void {
    this.#transports.delete(name)
  }

  open(link: Link): LinkRecorder {
    const recorder = new LinkRecorder(link, this.time.scheduler)
    link.open(recorder)
    return recorder
  }

  /** Counts what happened to frames from one node to another: `sent`, `received`, `dropped: cut` and so on. */
  tally(from: string, to: string): Record<string, number> {
    const counts: Record<string, number> = {}
    for (const { kind, reason, bytes, ...event } of this.events) {
      if (bytes === null || event.from !== from || event.to !== to) continue
      const what = reason === '' ? kind : `${kind}: ${reason}`
      counts[what] = (counts[what] ?? 0) + 1
    }
    return counts
  }
}

/** A frame that contains its number. */
export function numbered(n: number): Uint8Array {
  return Uint8Array.of(n >>> 24, n >>> 16, n >>> 8, n)
}

/** The numbers of the received frames. */
export function numbersOf(recorder: LinkRecorder): number[] {
  return recorder.frames.map((bytes) => new DataView(bytes.buffer).getUint32(0))
}

/**
 * Runs transports on manual time for tests that wait in real time. It advances 1 ms in each turn of the event loop,
 * from the first `listen` until 200 ms after the last `close`.
 */
export class Drive {
  readonly #time: ManualRuntime
  #listening = 0
  #isMoving = false

  constructor(time: ManualRuntime) {
    this.#time = time
  }

  transport(transport: Transport): Transport {
    let isOpen = false
    return {
      name: transport.name,
      listen: async (accept: (link: Link) => void) => {
        const address = await transport.listen(accept, this.#time)
        isOpen = true
        this.#listening++
        void this.#move()
        return address
      },
      dial: (address, signal) => transport.dial(address, signal),
      close: () => {
        if (isOpen) this.#listening--
        isOpen = false
        return transport.close()
      },
    }
  }

  async #move(): Promise<void> {
    if (this.#isMoving) return
    this.#isMoving = true
    for (let idle = 0; idle < 200; idle = this.#listening > 0 ? 0 : idle + 1) await this.#time.advance(1)
    this.#isMoving = false
  }
}
