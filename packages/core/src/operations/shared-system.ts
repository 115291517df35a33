/** One node for all runs of a module, because development servers run a module again, and may run it several times at once. */

import { InvalidOptionError } from '../host/errors.ts'
import { checkOptions, is } from '../host/options.ts'
import { type Exposure, rulesOf } from '../network/clients/exposure.ts'
import { networkOf } from '../network/network-of.ts'
import type { ActorSystem } from '../system/actor-system.ts'
import { mustBeAwaited } from '../system/awaited.ts'
import { LocalSystem } from '../system/local-system.ts'

/** Options of {@link sharedSystem}. */
export interface SharedSystemOptions {
  /**
   * Whether a repeated call of `entities` or `workflows` applies its code, which restarts running jobs and steps. Pass false in
   * production, where Next.js also runs a module several times, but with the same code. The call that starts the node decides.
   * Default true.
   */
  readonly reload?: boolean
  /**
   * Replaces the `expose` of the node, which must have `admit`. Each reload applies it again, so a newly listed message needs no
   * restart. Default: the node keeps the `expose` that `start` gave it.
   */
  readonly expose?: readonly Exposure[]
}

/** On the global object, which outlives the modules. */
const SYSTEMS = /* @__PURE__ */ Symbol.for('troupe.sharedSystems')

const shared = /* @__PURE__ */ new WeakMap<ActorSystem, { readonly reload: boolean }>()
/** The things that each system has joined, by name. A system joins some before it is shared, inside `start`. */
const joinedBy = /* @__PURE__ */ new WeakMap<ActorSystem, Map<string, unknown>>()

/**
 * Starts a node once in a process, however often its module runs, as in `next dev` and Vite. On that node, a repeated call of
 * `entities`, `workflows`, `queue` or `keyspace` returns the same object, and the new code replaces the old.
 *
 * ```ts
 * const system = await sharedSystem('app', () => startNode())
 * export const carts = entities(system, cart)
 * ```
 * @param key distinguishes the shared systems of a process
 * @param start runs again only if it has failed, or if its system has stopped
 * @throws {InvalidOptionError | UnknownOptionError} also if a bundler has loaded a second copy of Troupe
 */
export function sharedSystem(
  key: string,
  start: () => Promise<ActorSystem>,
  options: SharedSystemOptions = {},
): Promise<ActorSystem> {
  return mustBeAwaited('sharedSystem', findOrStart(key, start, options))
}

async function findOrStart(
  key: string,
  start: () => Promise<ActorSystem>,
  options: SharedSystemOptions,
): Promise<ActorSystem> {
  if (typeof key !== 'string') throw new InvalidOptionError('sharedSystem', 'key', 'a string', key)
  if (typeof start !== 'function')
    throw new InvalidOptionError('sharedSystem', 'start', 'a function, such as () => startNode()', start)
  checkOptions('sharedSystem', options, { reload: is.boolean, expose: isExposeList })
  const rules = options.expose && rulesOf(options.expose, true)
  const holder = globalThis as { [SYSTEMS]?: Map<string, Promise<ActorSystem>> }
  holder[SYSTEMS] ??= new Map()
  const systems = holder[SYSTEMS]
  for (let known = systems.get(key); known !== undefined; known = systems.get(key)) {
    const system = await known
    if (!system.stopped) {
      if (sharingOf(system, key).reload) applyRules(system, rules)
      return system
    }
    if (systems.get(key) === known) systems.delete(key)
  }
  const started = startShared(start, options.reload ?? true, rules)
  systems.set(key, started)
  started.catch(() => systems.delete(key))
  return started
}

async function startShared(
  start: () => Promise<ActorSystem>,
  reload: boolean,
  rules: ExposeRules | undefined,
): Promise<ActorSystem> {
  const system = await start()
  if (!(system instanceof LocalSystem))
    throw new InvalidOptionError('sharedSystem', 'start', 'a function that returns the system it has started', system)
  try {
    applyRules(system, rules)
  } catch (error) {
    // The next call starts another node, which needs the port and the folder.
    await system.stop()
    throw error
  }
  shared.set(system, { reload })
  return system
}

type ExposeRules = ReturnType<typeof rulesOf>

function applyRules(system: ActorSystem, rules: ExposeRules | undefined): void {
  if (rules === undefined) return
  const { access, requests } = networkOf(system).clients
  // A node without `admit` decides at its start whether it checks the messages of clients at all.
  if (requests === null)
    throw new InvalidOptionError('sharedSystem', 'expose', 'used for a node with the option "admit"', system.name)
  access.replace(rules)
}

function isExposeList(value: unknown): string | null {
  return Array.isArray(value) && value.every((one) => typeof one?.id === 'string') ? null : 'an array of protocols'
}

function sharingOf(system: ActorSystem, key: string): { readonly reload: boolean } {
  const sharing = shared.get(system)
  if (sharing !== undefined) return sharing
  const expected =
    'used by one copy of Troupe, but a bundler has loaded another; keep Troupe out of the bundle, ' +
    "with serverExternalPackages: ['troupe'] in Next.js, or ssr: { external: ['troupe'] } in Vite"
  throw new InvalidOptionError('sharedSystem', 'key', expected, key)
}

export function isShared(system: ActorSystem): boolean {
  return shared.has(system)
}

/**
 * Calls `join`, unless a shared system has joined that name before.
 *
 * @param reload applies the caller's new code to the earlier result
 */
export function joinOnce<T>(system: ActorSystem, name: string, join: () => T, reload?: (joined: T) => void): T {
  const all = joinedBy.getOrInsert(system, new Map())
  const sharing = shared.get(system)
  if (sharing === undefined || !all.has(name)) all.set(name, join())
  else if (sharing.reload) reload?.(all.get(name) as T)
  return all.get(name) as T
}
