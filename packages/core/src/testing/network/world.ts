import {
  type ActorSystem,
  actor,
  type CreateSystemOptions,
  type Deferred,
  type Peer,
  type ProtocolShape,
  protocol,
  type Ref,
  SeededRandom,
  type SystemEvent,
  type Terminated,
} from '@troupe/core'
import { type ClientOptions, type ClientSystem, createSystem as createClient } from '@troupe/core/client'
import { type Dialect, type ManualRuntime, manualRuntime } from '@troupe/core/testing'
import { type MemoryNetwork, memoryNetwork } from '@troupe/transport-memory'
import { type SimulatedNetwork, simulatedNetwork } from '@troupe/transport-memory/simulated'
import { createSystemSpeaking } from '../../create-system.ts'
import { DIALECT } from '../../network/wire/dialect.ts'
import { RawPeer } from './raw-peer.ts'

/** A node with all its events. */
export interface Node<S extends ClientSystem = ActorSystem> {
  readonly system: S
  readonly events: SystemEvent[]
}

/** Several nodes on one network and one manual clock. */
export class World {
  readonly time: ManualRuntime
  readonly network: MemoryNetwork
  readonly #systems: ClientSystem[] = []
  #lent = 0

  constructor(seed = 1, network: MemoryNetwork = memoryNetwork()) {
    this.time = manualRuntime(seed)
    this.network = network
  }

  /** Starts a node that listens at `memory://NAME`. */
  async node(name: string, options: Partial<CreateSystemOptions> = {}, dialect: Dialect = DIALECT): Promise<Node> {
    return this.#joined(await createSystemSpeaking(this.#optionsOf(name, options), dialect))
  }

  /** Starts a client on the runtime of pages. */
  async page(name: string, options: Partial<ClientOptions> = {}): Promise<Node<ClientSystem>> {
    const transport = options.transport ?? this.network.transport(`memory://${name}`)
    return this.#joined(await createClient({ name, runtime: this.time, log: false, ...options, transport }))
  }

  #optionsOf(name: string, options: Partial<CreateSystemOptions>): CreateSystemOptions {
    const transport = options.transport ?? this.network.transport(`memory://${name}`)
    return { name, runtime: this.time, log: false, ...options, transport }
  }

  #joined<S extends ClientSystem>(system: S): Node<S> {
    const events: SystemEvent[] = []
    system.events.subscribe((event) => events.push(event))
    this.#systems.push(system)
    return { system, events }
  }

  /** Two connected nodes. */
  async pair(options: Partial<CreateSystemOptions> = {}): Promise<[a: Node, b: Node]> {
    const a = await this.node('a', options)
    const b = await this.node('b', options)
    await this.connect(b, a)
    return [a, b]
  }

  connect(from: Node<ClientSystem>, to: Node): Promise<Peer> {
    return this.during(from.system.connect(to.system.address))
  }

  /** The ref that `to` has of an actor of `owner`. */
  lend<P extends ProtocolShape<P>>(ref: Ref<P>, owner: Node, to: Node<ClientSystem>): Promise<Ref<P>> {
    const lent = protocol<P>(`lent-${++this.#lent}`)
    owner.system.register(lent, ref)
    return this.during(to.system.find(lent))
  }

  /** A peer at `memory://NAME` that is controlled by the test. */
  raw(name: string): Promise<RawPeer> {
    return RawPeer.listen(this.network.transport(`memory://${name}`), this.time)
  }

  /** Advances the time in steps of 1 ms until `work` is done. */
  async during<T>(work: Promise<T>, withinMs = 20_000): Promise<T> {
    let done = false
    const end = (): void => {
      done = true
    }
    work.then(end, end)
    await this.until('end of it', () => done, withinMs)
    return work
  }

  /** Advances the time in steps of 1 ms until a condition holds. */
  async until(what: string, holds: () => boolean, withinMs = 20_000): Promise<void> {
    for (let ms = 0; !holds(); ms++) {
      if (ms > withinMs) throw new Error(`no ${what} within ${withinMs} ms`)
      await this.time.advance(ms === 0 ? 0 : 1)
    }
  }

  /** Ends a node without a goodbye, like a killed process. */
  kill(node: Node): void {
    this.network.sever(node.system.address)
  }

  async stop(): Promise<void> {
    await this.during(Promise.all(this.#systems.map((system) => system.stop())), 60_000)
  }
}

/** The events of one type. */
export function eventsOf<T extends SystemEvent['type']>(
  node: Node<ClientSystem>,
  type: T,
): Extract<SystemEvent, { type: T }>[] {
  return node.events.filter((event): event is Extract<SystemEvent, { type: T }> => event.type === type)
}

export interface Recorder {
  /** Records a number. */
  note: (number: number) => void
  /** Records a number, and answers it. */
  echo: (number: number) => number
  /** Answers when `release` comes. */
  hold: () => string
  release: () => void
  /** Tells another actor to record a number. */
  tellTo: (order: { to: Ref<Recorder>; number: number }) => void
  /** Tells another actor to record 1, 2 and 3, and ends. */
  sayGoodbye: (to: Ref<Recorder>) => void
  crash: () => void
}
export const Recorder = protocol<Recorder>('recorder')

/** Starts an actor that records its messages in a list. */
export function recorder(
  node: Node<ClientSystem>,
  name?: string,
): { readonly ref: Ref<Recorder>; readonly noted: number[] } {
  const noted: number[] = []
  const definition = actor(Recorder, (context) => {
    let held: Deferred<string> | null = null
    return {
      note: (number) => {
        noted.push(number)
      },
      echo: (number) => {
        noted.push(number)
        return number
      },
      hold: () => {
        held = context.reply<string>()
        return held
      },
      release: () => held?.resolve('released'),
      tellTo: ({ to, number }) => to.tell('note', number),
      sayGoodbye: (to) => {
        for (const number of [1, 2, 3]) to.tell('note', number)
        context.stop()
      },
      crash: () => {
        throw new RangeError('as told')
      },
    }
  })
  return { ref: node.system.spawn(definition, name === undefined ? {} : { name }), noted }
}

export interface Watcher {
  gone: (notice: Terminated) => void
  end: () => void
}

/** Starts an actor that watches `target`, and lists the reasons of its notices. */
export function watcher(
  node: Node<ClientSystem>,
  target: Ref<Recorder>,
): { readonly ref: Ref<Watcher>; readonly reasons: string[] } {
  const reasons: string[] = []
  const definition = actor(protocol<Watcher>('watcher'), (context) => {
    context.watch(target, 'gone')
    return {
      gone: ({ reason }) => {
        reasons.push(reason)
      },
      end: () => context.unwatch(target),
    }
  })
  return { ref: node.system.spawn(definition), reasons }
}

export const MIB: number = 1024 * 1024

export interface Store {
  put: (bytes: Uint8Array) => number
  note: (number: number) => number
  get: (sizeBytes: number) => Uint8Array
}
export const Store = protocol<Store>('store')

/** Starts an actor that records numbers, and the sizes of bytes; NaN if they are not {@link filled}. */
export function store(node: Node<ClientSystem>): { readonly ref: Ref<Store>; readonly noted: number[] } {
  const noted: number[] = []
  const definition = actor(Store, () => ({
    put: (bytes) => noted.push(Buffer.compare(bytes, filled(bytes.length)) === 0 ? bytes.length : Number.NaN),
    note: (number) => noted.push(number),
    get: filled,
  }))
  return { ref: node.system.spawn(definition), noted }
}

/** Bytes whose value depends on their number. */
export function filled(sizeBytes: number): Uint8Array {
  return new Uint8Array(sizeBytes).fill(sizeBytes % 251)
}

/** Links with a bandwidth of 64 MiB/s and a buffer of 128 KiB. */
export function narrowNetwork(): SimulatedNetwork {
  const model = { minLatencyMs: 0.5, meanLatencyMs: 0.5, capacityBytes: MIB / 8, bytesPerSecond: 64 * MIB }
  return simulatedNetwork({ random: new SeededRandom(1), model })
}
