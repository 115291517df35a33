/** Decides whether a type of the embedded store is on a disk or in memory, so that none is in memory by accident. */
import { type ActorSystem, type Disk, extension, InvalidOptionError } from '@troupe/core'
import { internalsOf } from '@troupe/core/internal'
import { type JoinedKeyspace, localData, type StoreOptions } from './local-data.ts'

type Choice = Pick<StoreOptions, 'disk' | 'inMemory'>

const WAY_OUT =
  'call store(system, { disk: nodeDisk(folder) }) before the first type, or choose memory with { inMemory: true }'

const choices = /* @__PURE__ */ extension('disk-choices', () => ({
  /** The name of the first type with a disk. */
  onDisk: null as string | null,
  /** The types that are in memory without `inMemory`, until they are logged. */
  unchosen: [] as string[],
}))

/**
 * The options of a type take precedence over those of the store.
 *
 * @returns null for memory
 * @throws {InvalidOptionError} in production, for memory that was not chosen
 */
export function chooseDisk(
  system: ActorSystem,
  kind: JoinedKeyspace['kind'],
  name: string,
  options: Choice & { readonly holdsCopies?: boolean },
): Disk | null {
  checkChoice(kind, options)
  if (options.inMemory === true) return null
  const store = system.extension(localData).defaults
  const disk = options.disk ?? store?.disk ?? null
  if (options.holdsCopies === false) return disk

  const node = system.extension(choices)
  if (disk !== null) node.onDisk ??= name
  else if ((options.inMemory ?? store?.inMemory) !== true) {
    if (internalsOf(system).runtime.isProduction === true) {
      const expected = `set in production, because "${name}" would lose its data at a restart (${WAY_OUT})`
      throw new InvalidOptionError('store', 'disk', expected, undefined)
    }
    node.unchosen.push(name)
  }
  if (node.onDisk !== null)
    for (const type of node.unchosen.splice(0))
      system.log.warn(
        `"${type}" is only in memory, and loses its data when all nodes stop, whereas "${node.onDisk}" is on disk; ${WAY_OUT}`,
      )
  return disk
}

/** @throws {InvalidOptionError} */
export function checkChoice(where: string, { disk, inMemory }: Choice): void {
  if (inMemory === true && disk !== undefined)
    throw new InvalidOptionError(where, 'inMemory', 'omitted when "disk" is set', inMemory)
}
