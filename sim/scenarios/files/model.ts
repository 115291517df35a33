/** The contents of the files, and the sequential specification of two paths between which a file moves. */
import type { Model } from '@troupe/testkit'
import { BLOCK_BYTES, type BlockId, blockIdOf } from '../../../packages/files/src/model/block.ts'
import { MAX_INLINE_BYTES } from '../../../packages/files/src/model/manifest.ts'

/** The last two have two blocks. The first block of a `shared` file is that of others too, which may have been deleted. */
export type Size = 'inline' | 'block' | 'shared' | 'large'
/** Names the content of one write. */
export type Version = `${Size} ${number}`

export interface Stored {
  readonly path: string
  readonly version: Version
  readonly ids: readonly BlockId[]
}

/** Each content ends with its version, padded to this length. */
const LABEL_BYTES = 16

export function blocksOf(version: Version): readonly Buffer[] {
  const label = version.padEnd(LABEL_BYTES)
  if (version.startsWith('inline')) return [Buffer.from(label)]
  if (version.startsWith('block')) return [Buffer.alloc(MAX_INLINE_BYTES + LABEL_BYTES, label)]
  return [Buffer.alloc(BLOCK_BYTES, version.startsWith('shared') ? 'shared' : label), Buffer.from(label)]
}

export function idsOf(version: Version): readonly BlockId[] {
  return version.startsWith('inline') ? [] : blocksOf(version).map(blockIdOf)
}

/** @returns `torn` unless these are all bytes of one write */
export function versionOf(bytes: Buffer): Version | 'torn' {
  const version = bytes.subarray(-LABEL_BYTES).toString().trim() as Version
  return bytes.equals(Buffer.concat(blocksOf(version))) ? version : 'torn'
}

export interface Input {
  /** The index of the path. A move goes from there to the other one. */
  readonly side: number
  readonly version?: Version
}

/** A read answers with a version, and a change with `done`. Without a file, the answer is null. */
export const pairModel: Model<readonly (Version | null)[]> = {
  name: 'pair of paths',
  initial: [null, null],
  identify: String,
  isRead: (f) => f === 'read',
  step(state, { f, input, output, outcome }) {
    const { side, version } = input as Input
    const now = state[side] ?? null
    if (f === 'read') return output === now ? { state } : null
    if (f === 'write') return { state: state.with(side, version!) }
    if (outcome === 'ok' && (output === null) !== (now === null)) return null
    const without = state.with(side, null)
    return { state: f === 'move' && now !== null ? without.with(1 - side, now) : without }
  },
}
