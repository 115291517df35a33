import type { Named } from '../../rows/errors.ts'
import type { RowsMachine } from '../../rows/machine/machine.ts'
import type { RowStore } from '../../rows/table.ts'

/** An estimate of what replicas occupy. */
export interface Footprint {
  readonly heapBytes: number
  /** The heap and the buffers together. */
  readonly memoryBytes: number
}

/** The heap that a row takes beside its key: its record, the view of its value, and its share of the tree. */
const ROW_HEAP_BYTES = 240

/** Rows in files count only as far as they cannot be written. The budget of the node limits the rest. */
export function footprintOf(
  machine: RowsMachine,
  { kind, rows }: Named & { readonly rows: RowStore | null },
): Footprint {
  const maxBytes = rows === null ? Infinity : (machine.files?.stuckBytes ?? 0)
  const { size, keyLength } = machine
  // The keys of entities have characters beyond Latin-1, so V8 stores two bytes for each character.
  const heapBytes = ROW_HEAP_BYTES * size.rows + (kind === 'entities' ? 2 : 1) * keyLength
  const memoryBytes = heapBytes + size.bytes - keyLength
  return { heapBytes: Math.min(heapBytes, maxBytes), memoryBytes: Math.min(memoryBytes, maxBytes) }
}

export function sumOf(footprints: readonly Footprint[]): Footprint {
  const sum = { heapBytes: 0, memoryBytes: 0 }
  for (const { heapBytes, memoryBytes } of footprints) {
    sum.heapBytes += heapBytes
    sum.memoryBytes += memoryBytes
  }
  return sum
}
