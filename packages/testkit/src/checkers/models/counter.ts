import { HistoryError } from '../history-error.ts'
import type { Model } from '../model.ts'

/** A counter. `add` takes an integer, which may be negative (default 1), and `read` returns the sum. */
export function counterModel(initial = 0): Model<number> {
  return {
    name: 'counter',
    initial,
    identify: String,
    isRead: (f) => f === 'read',
    step(state, { f, input, output }) {
      if (f === 'read') return output === state ? { state } : null
      if (f !== 'add') throw new HistoryError(`a counter supports add and read, not ${f}`)
      const delta = input ?? 1
      if (!Number.isSafeInteger(delta)) throw new HistoryError('the value of add must be an integer')
      return { state: state + Number(delta) }
    },
  }
}
