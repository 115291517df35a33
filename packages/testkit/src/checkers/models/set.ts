import { canonical } from '../canonical.ts'
import { HistoryError } from '../history-error.ts'
import type { Model } from '../model.ts'

/**
 * A set. `add` and `remove` take an element and may be repeated, `read` returns all elements in any order, and
 * `contains` returns whether its element is in the set.
 */
export function setModel(): Model<ReadonlySet<string>> {
  return {
    name: 'set',
    initial: new Set(),
    identify: (state) => [...state].sort().join('\n'),
    isRead: (f) => f === 'read' || f === 'contains',
    step(state, { f, input, output }) {
      if (f === 'read') return isAll(state, output) ? { state } : null
      const element = canonical(input)
      if (f === 'contains') return output === state.has(element) ? { state } : null
      const changed = new Set(state)
      if (f === 'add') changed.add(element)
      else if (f === 'remove') changed.delete(element)
      else throw new HistoryError(`a set supports add, remove, contains and read, not ${f}`)
      return { state: changed }
    },
  }
}

function isAll(state: ReadonlySet<string>, output: unknown): boolean {
  if (!Array.isArray(output) && !(output instanceof Set)) throw new HistoryError('a read of a set must return a list')
  const elements = new Set([...output].map(canonical))
  return elements.size === state.size && [...elements].every((element) => state.has(element))
}
