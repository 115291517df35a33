import { Gate, type Pass, type Prepare } from '../runtime.ts'
import type { Size } from '../workloads.ts'
import { type Behaviour, type Kit, spawn, spawnAll } from './kit.ts'

export function fanIn<R>(kit: Kit<R>): Prepare {
  return async ({ actors, each }: Size): Promise<Pass> => {
    const gate = new Gate()
    const sink = await spawn(kit, new Sink(gate, actors * each))
    const sources = Array.from({ length: actors }, () => new Source(kit, sink))
    const refs = await spawnAll(kit, sources)
    for (const [i, source] of sources.entries()) source.self = refs[i]!
    return () =>
      gate.pass(() => {
        for (const ref of refs) kit.tell(ref, each)
      })
  }
}

class Source<R> implements Behaviour<number> {
  self: R | null = null
  readonly #kit: Kit<R>
  readonly #sink: R

  constructor(kit: Kit<R>, sink: R) {
    this.#kit = kit
    this.#sink = sink
  }

  receive(left: number): void {
    this.#kit.tell(this.#sink, left)
    if (left > 1) this.#kit.tell(this.self!, left - 1)
  }
}

class Sink implements Behaviour<number> {
  readonly #gate: Gate
  readonly #items: number
  #count = 0

  constructor(gate: Gate, items: number) {
    this.#gate = gate
    this.#items = items
  }

  receive(_item: number): void {
    if (++this.#count < this.#items) return
    this.#gate.open(2 * this.#count)
    this.#count = 0
  }
}
