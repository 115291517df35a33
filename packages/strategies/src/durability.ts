/** Decides where acknowledged writes are stored, so that none is in memory by accident. Only virtual time needs no choice. */
import { type Actor, type ActorSystem, type Disk, type Extension, extension, InvalidOptionError } from '@troupe/core'
import { withRuntimeCheck } from '@troupe/core/internal/kernel'
import { internalsOf } from '@troupe/core/internal/operations'

/** The options of a replica group or a type, or of the store of its node. */
interface DiskChoice {
  readonly disk?: Disk
  readonly inMemory?: boolean
}

interface NodeChoice {
  store: DiskChoice
  /** The name of a group or a type that is in memory only because it runs on virtual time. */
  unchosen: string | null
}

const OR_MEMORY = 'or choose memory with { inMemory: true }'

const choices: Extension<NodeChoice> = /* @__PURE__ */ extension(
  'disk-choices',
  (): NodeChoice => ({ store: {}, unchosen: null }),
)

/**
 * The options of a replica group or a type take precedence over those of the store.
 *
 * @param where the function that errors name
 * @returns null for memory
 * @throws {InvalidOptionError} for memory that was not chosen
 */
export function chooseDisk(
  system: ActorSystem,
  where: string,
  name: string,
  options: DiskChoice & { readonly holdsCopies?: boolean },
): Disk | null {
  checkOneChoice(where, 'disk', options.disk, options.inMemory)
  if (options.inMemory === true) return null
  const node = system.extension(choices)
  const disk = options.disk ?? node.store.disk ?? null
  if (disk !== null || options.holdsCopies === false || (options.inMemory ?? node.store.inMemory) === true) return disk
  if (internalsOf(system).runtime.isVirtual !== true) {
    const wayOut = `pass { disk: nodeDisk(folder) }, call store(system, { disk }) before it, ${OR_MEMORY}`
    const expected = `set, because "${name}" would lose its data at a restart (${wayOut})`
    throw new InvalidOptionError(where, 'disk', expected, undefined)
  }
  node.unchosen ??= name
  return null
}

/**
 * Makes the options of a store the defaults of later groups and types.
 *
 * @throws {InvalidOptionError} if it has both a disk and `inMemory`, or if a group would have needed its disk
 */
export function setDefaultDisk(system: ActorSystem, store: DiskChoice): void {
  checkOneChoice('store', 'disk', store.disk, store.inMemory)
  const node = system.extension(choices)
  if (store.disk !== undefined && node.unchosen !== null) {
    const expected = `set before the first replica group ("${node.unchosen}" is already joined, and has no disk)`
    throw new InvalidOptionError('store', 'disk', expected, store.disk)
  }
  node.store = store
}

/**
 * Makes `spawn` refuse an actor that has neither `storage` nor `inMemory`.
 *
 * @param example an expression that makes its storage
 * @throws {InvalidOptionError} if it has both
 */
export function needingStorage<P>(
  definition: Actor<P>,
  where: string,
  { storage, inMemory }: { readonly storage?: object; readonly inMemory?: boolean },
  example: string,
): Actor<P> {
  checkOneChoice(where, 'storage', storage, inMemory)
  if (storage !== undefined || inMemory === true) return definition
  const expected = `set, because a restart would lose acknowledged writes (pass { storage: ${example} }, ${OR_MEMORY})`
  return withRuntimeCheck(definition, ({ isVirtual }) => {
    if (isVirtual !== true) throw new InvalidOptionError(where, 'storage', expected, undefined)
  })
}

function checkOneChoice(where: string, option: string, place: object | undefined, inMemory: boolean | undefined): void {
  if (inMemory === true && place !== undefined)
    throw new InvalidOptionError(where, 'inMemory', `omitted when "${option}" is set`, inMemory)
}
