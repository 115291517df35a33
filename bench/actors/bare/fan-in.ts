import { Gate, type Pass } from '../runtime.ts'
import type { Size } from '../workloads.ts'
import { tell } from './loop.ts'

export function fanIn({ actors, each }: Size): Pass {
  const gate = new Gate()
  const sink = new Sink(gate, actors * each)
  const sources = Array.from({ length: actors }, () => new Source(sink))
  return () =>
    gate.pass(() => {
      for (const source of sources) tell(source, 'next', each)
    })
}

class Source {
  readonly #sink: Sink

  constructor(sink: Sink) {
    this.#sink = sink
  }

  next(left: number): void {
    tell(this.#sink, 'item', left)
    if (left > 1) tell<Source, 'next'>(this, 'next', left - 1)
  }
}

class Sink {
  readonly #gate: Gate
  readonly #items: number
  #count = 0

  constructor(gate: Gate, items: number) {
    this.#gate = gate
    this.#items = items
  }

  item(_item: number): void {
    if (++this.#count < this.#items) return
    this.#gate.open(2 * this.#count)
    this.#count = 0
  }
}
