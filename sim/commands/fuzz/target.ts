import { type ActorSystem, actor, type CreateSystemOptions, createSystem, type Protocol, protocol } from '@troupe/core'

interface Echo {
  echo: (value: unknown) => unknown
}
const Echo: Protocol<Echo> = protocol<Echo>('fuzz.echo')
const echo = actor(Echo, () => ({ echo: (value) => value }))

/** A listening system and its honest peer, which must keep working whatever frames arrive. */
export class Target {
  readonly system: ActorSystem
  readonly #peer: ActorSystem
  /** Descriptions of failures. */
  readonly crashes: string[] = []
  readonly #prototypes = prototypeKeys()
  readonly #note = (error: unknown): void => void this.crashes.push(`unhandled: ${String(error)}`)

  /** @param options of both, each with a transport of its own */
  static async start(options: () => Partial<CreateSystemOptions>): Promise<Target> {
    const common = { log: false, disconnectGraceMs: 100 } as const
    const system = await createSystem({ name: 'target', ...common, ...options() })
    const peer = await createSystem({ name: 'peer', ...common, ...options() })
    return new Target(system, peer)
  }

  private constructor(system: ActorSystem, peer: ActorSystem) {
    this.system = system
    this.#peer = peer
    system.events.subscribe((event) => {
      if (event.type === 'actor-failed') this.crashes.push(`an actor failed: ${event.path}`)
    })
    peer.events.subscribe((event) => {
      if (event.type === 'peer-lost') this.crashes.push(`an honest peer was lost: ${event.why}`)
    })
    process.on('unhandledRejection', this.#note)
    system.register(Echo, system.spawn(echo, { name: 'echo' }))
  }

  async connect(): Promise<void> {
    await this.#peer.connect(this.system.address)
    await this.check()
  }

  /** Checks that the peer gets an answer, and that no prototype has changed. */
  async check(): Promise<void> {
    try {
      const ref = await this.#peer.find(Echo)
      if ((await ref.ask('echo', 42)) !== 42) this.crashes.push('a wrong answer')
    } catch (error) {
      this.crashes.push(`no answer: ${String(error)}`)
    }
    if (prototypeKeys() !== this.#prototypes || 'isPolluted' in {}) this.crashes.push('a prototype is polluted')
  }

  async stop(): Promise<void> {
    const ended = this.#peer.stop()
    await Promise.all([ended, this.system.stop()])
    process.off('unhandledRejection', this.#note)
  }
}

function prototypeKeys(): string {
  const prototypes = [Object, Array, Map, Set, Function, String, Number].map(({ prototype }) => prototype as object)
  return JSON.stringify(prototypes.map((prototype) => Object.getOwnPropertyNames(prototype)))
}

/** Results of sending some frames. */
export interface Tally {
  readonly frames: number
  readonly closed: number
  /** Descriptions of failures. */
  readonly crashes: readonly string[]
}

export function sum(tallies: readonly Tally[]): Tally {
  return {
    frames: tallies.reduce((total, { frames }) => total + frames, 0),
    closed: tallies.reduce((total, { closed }) => total + closed, 0),
    crashes: tallies.flatMap(({ crashes }) => crashes),
  }
}
