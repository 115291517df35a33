/*
 * Splits of an entity type's shards in an engine. A split moves no row, so it is one short transaction at any size.
 *
 * The shards with which a space was created are its roots, and each row is stored under its root permanently. A split retires a shard,
 * and adds shards for halves of its positions, or for halves of those. Each has its own owner and fence.
 *
 * The shards below a root are numbered like a binary heap. So a number always stands for the same positions, also after a rewind.
 */
import type { Span } from '../rows/operations.ts'
import type { Cut } from '../shards/busy-time.ts'
import type { Offload } from '../shards/offload.ts'

/** The maximum number of roots. Stored numbers of shards depend on it. */
export const MAX_ROOTS = 4_096
/** The owner of a shard that was split. No node has this uid. */
export const RETIRED = ''
/** The halves of a higher number would not fit in 31 bits. */
const MAX_DIVISIBLE = 2 ** 29
const HASHES = 2 ** 32
/** A cut may miss its share of the busy time by this part. Each halving of the error would add a shard. */
const TOLERANCE = 0.25

/** The shard under which the rows of a shard are stored. */
export function rootOf(shard: number): number {
  return ((shard - 1) % MAX_ROOTS) + 1
}

export function isRoot(shard: number): boolean {
  return shard <= MAX_ROOTS
}

/** @param roots the number of roots of the space */
export function spanOf(shard: number, roots: number): Span {
  let from = Math.ceil(((rootOf(shard) - 1) * HASHES) / roots)
  let to = Math.ceil((rootOf(shard) * HASHES) / roots)
  for (const half of heapIndexOf(shard).toString(2).slice(1)) {
    const middle = Math.floor((from + to) / 2)
    if (half === '0') to = middle
    else from = middle
  }
  const position = (hash: number): string => hash.toString(16).padStart(8, '0')
  return { from: from === 0 ? '' : position(from), to: to === HASHES ? null : position(to) }
}

/** The shards that replace one, so that the space has at least `count`. The widest shards are split first. */
export function partsForCount(shard: number, roots: number, count: number): readonly number[] {
  if (rootOf(shard) + roots * heapIndexOf(shard) > count) return [shard]
  return halvesOf(shard).flatMap((half) => partsForCount(half, roots, count))
}

/**
 * The shards that replace one, so that about the busy time on one side of a cut can move.
 *
 * @param cuts the busy time between two of them counts as that of the first one's key
 */
export function partsForCut(
  shard: number,
  roots: number,
  cuts: readonly Cut[],
  { side, at }: NonNullable<Offload['part']>,
): readonly { readonly shard: number; readonly moves: boolean }[] {
  const shareBefore = (position: string | null): number =>
    position === null ? 1 : (cuts.find(([cut]) => cut >= position)?.[1] ?? 1)
  const cut = shareBefore(at)
  const divide = (part: number): ReturnType<typeof partsForCut> => {
    const { from, to } = spanOf(part, roots)
    const before = cut - shareBefore(from)
    const after = shareBefore(to) - cut
    const isMixed = Math.min(before, after) > TOLERANCE * Math.min(cut, 1 - cut)
    if (isMixed && part <= MAX_DIVISIBLE) return halvesOf(part).flatMap(divide)
    return [{ shard: part, moves: side === 'before' ? before > after : after > before }]
  }
  return divide(shard)
}

/** 1 for a root. */
function heapIndexOf(shard: number): number {
  return Math.ceil(shard / MAX_ROOTS)
}

function halvesOf(shard: number): readonly number[] {
  const first = shard + MAX_ROOTS * heapIndexOf(shard)
  return [first, first + MAX_ROOTS]
}
