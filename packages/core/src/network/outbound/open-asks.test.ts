import test from 'ava'
import * as fc from 'fast-check'
import { PendingAsk } from '../../kernel/ask/pending-ask.ts'
import { OpenAsks } from './open-asks.ts'

/** Notes its end, and needs no promise. */
class Ask extends PendingAsk {
  readonly #ended: Ask[]

  constructor(ended: Ask[]) {
    super({ toString: () => 'target' }, 'm', 1)
    this.#ended = ended
    this.markSent()
  }

  protected override failWith(): void {
    this.#ended.push(this)
  }
}

test('each answer finds its own ask, in any order, and a lost link ends the others oldest first', (t) => {
  const steps = fc.array(fc.option(fc.nat(), { freq: 2 }), { maxLength: 200, size: 'max' })
  void fc.assert(
    fc.property(steps, (picks) => {
      const asks = new OpenAsks()
      const open = new Map<number, Ask>()
      const ended: Ask[] = []
      for (const pick of picks) {
        if (pick === null || open.size === 0) {
          const ask = new Ask(ended)
          open.set(asks.add(ask), ask)
          continue
        }
        const [correlation, ask] = [...open][pick % open.size]
        if (asks.take(correlation) !== ask || asks.take(correlation + 2 ** 32) !== null) return false
        ask.settle(null)
        open.delete(correlation)
        if (asks.take(correlation) !== null || asks.isEmpty !== (open.size === 0)) return false
      }
      asks.abandonSent('link-lost')
      return asks.isEmpty && ended.length === open.size && [...open.values()].every((ask, i) => ask === ended[i])
    }),
    { numRuns: 50 },
  )
  t.pass()
})
