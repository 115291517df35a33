import { InvalidOptionError } from '@troupe/core'
import { ensurePrivateFolder, is, requireOptions } from '@troupe/core/internal/kernel'
import { LmdbMissingError } from '../corrupt-file.ts'
import type { RowStore } from '../table.ts'
import { FileRows } from './file-rows.ts'
import { LmdbFolder } from './lmdb-folder.ts'
import { DEFAULT_BUDGET_BYTES, MemoryBudget } from './memory-budget.ts'

/**
 * Keeps the row files of a node in another folder than `rows` in that of its disk, such as one on a faster drive. Unlike the default,
 * it rejects if the package `lmdb` cannot be loaded.
 *
 * @param options `path`: a folder for this node. Files named `*.mdb` in it may be deleted
 * @returns rejects with {@link LmdbMissingError} or {@link InvalidOptionError}
 */
export async function lmdbRows(options: { readonly path: string }): Promise<RowStore> {
  requireOptions('lmdbRows', options, { path: is.string }, {})
  const engine = await import('lmdb').catch((cause) => {
    throw new LmdbMissingError({ cause }, 'lmdbRows')
  })
  const { path } = options
  try {
    ensurePrivateFolder(path)
  } catch (error) {
    throw new InvalidOptionError('lmdbRows', 'path', `a writable folder (${String(error)})`, path)
  }
  // A keyspace replaces the budget and the log by those of its node.
  const log = { info: (): void => {}, warn: (): void => {} }
  const folder = new LmdbFolder(path, async () => engine)
  return new FileRows({ folder, budget: new MemoryBudget(DEFAULT_BUDGET_BYTES), log })
}
