import { actor, type Context, type Handlers, protocol, type Ref } from '@troupe/core'
import { Gate, type Pass } from '../runtime.ts'
import type { Size } from '../workloads.ts'
import { system } from './system.ts'

export function fanIn({ actors, each }: Size): Pass {
  const gate = new Gate()
  const sinkRef = system.spawn(sink, { args: { gate, expected: actors * each } })
  const sources = Array.from({ length: actors }, () => system.spawn(source, { args: sinkRef }))
  return () =>
    gate.pass(() => {
      for (const ref of sources) ref.tell('next', each)
    })
}

interface Source {
  next: (left: number) => void
}

class SourceActor implements Handlers<Source> {
  readonly #self: Ref<Source>
  readonly #sink: Ref<Sink>

  constructor(context: Context<Source>, sink: Ref<Sink>) {
    this.#self = context.self
    this.#sink = sink
  }

  next(left: number): void {
    this.#sink.tell('item', left)
    if (left > 1) this.#self.tell('next', left - 1)
  }
}

const source = actor(protocol<Source>('source'), (context, sink: Ref<Sink>) => new SourceActor(context, sink))

interface Sink {
  item: (item: number) => void
}

interface SinkArgs {
  readonly gate: Gate
  /** Number of messages that end a pass. */
  readonly expected: number
}

class SinkActor implements Handlers<Sink> {
  readonly #gate: Gate
  readonly #items: number
  #count = 0

  constructor({ gate, expected }: SinkArgs) {
    this.#gate = gate
    this.#items = expected
  }

  item(_item: number): void {
    if (++this.#count < this.#items) return
    this.#gate.open(2 * this.#count)
    this.#count = 0
  }
}

const sink = actor(protocol<Sink>('sink'), (_context, args: SinkArgs) => new SinkActor(args))
