import { canonical } from '../canonical.ts'
import { HistoryError } from '../history-error.ts'
import type { Model } from '../model.ts'

/**
 * A first-in, first-out queue. `enqueue` takes a value, and `dequeue` returns the oldest, or null when the queue is
 * empty. A dequeue of unknown outcome may have removed the oldest value at any later time.
 */
export function queueModel(): Model<readonly unknown[]> {
  return {
    name: 'queue',
    initial: [],
    identify: canonical,
    isRead: () => false,
    step(state, { f, input, output, outcome }) {
      if (f === 'enqueue') return { state: [...state, input] }
      if (f !== 'dequeue') throw new HistoryError(`a queue supports enqueue and dequeue, not ${f}`)
      if (outcome !== 'unknown' && canonical(output ?? null) !== canonical(state[0] ?? null)) return null
      return { state: state.slice(1) }
    },
  }
}
