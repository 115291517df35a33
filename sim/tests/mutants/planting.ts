import type { Actor, ActorSystem, AnyRef, CreateSystemOptions, Disk, SpawnOptions } from '@troupe/core'
import type { Scenario, SimulatedNode } from '@troupe/testkit'

/** A bug planted into a part that a scenario uses. */
export interface Mutant {
  /** Names the fault: `timers-late`. */
  readonly name: string
  /** Name of the scenario, which passes without the bug and is to find it. */
  readonly scenario: string
  /** That scenario with the bug in it. */
  readonly planted: Scenario
}

/** Any protocol: a faulty part knows only the messages that it changes. */
export type AnyProtocol = Record<string, (payload: unknown) => unknown>
export type AnyActor = Actor<AnyProtocol, unknown>
export type AnySpawnOptions = SpawnOptions & { readonly args?: unknown }

/** Options of a node's system, with the defaults of the simulator. */
export type GivenOptions = Partial<CreateSystemOptions> & Required<Pick<CreateSystemOptions, 'runtime' | 'transport'>>

/**
 * Faulty parts that replace those of each node. Users can replace all of them too, so the product needs no code for
 * planted bugs, and no change inside it removes one.
 */
export interface FaultyParts {
  readonly disk?: (disk: Disk) => Disk
  readonly options?: (options: GivenOptions, node: SimulatedNode) => Partial<CreateSystemOptions>
  /** Methods that replace those of the started system. */
  readonly system?: (system: ActorSystem) => Partial<ActorSystem>
  /** Called for each actor that a system or another actor spawns. */
  readonly actor?: (actor: AnyActor, options: AnySpawnOptions) => AnyActor
  readonly spawnOptions?: (options: AnySpawnOptions) => AnySpawnOptions
}

/** Gives all nodes of a scenario faulty parts. */
export function mutant(name: string, scenario: Scenario, parts: FaultyParts): Mutant {
  const start = (node: SimulatedNode): unknown => {
    equip(node, parts)
    return scenario.start(node)
  }
  return { name, scenario: scenario.name, planted: { ...scenario, start } }
}

/** Changes the node in place: scenarios identify nodes by their object. */
function equip(node: SimulatedNode, parts: FaultyParts): void {
  const create = node.createSystem.bind(node)
  const createSystem: SimulatedNode['createSystem'] = async (options, dialect) => {
    const given: GivenOptions = { runtime: node.runtime, transport: node.transport, ...options }
    const system = await create({ ...given, ...parts.options?.(given, node) }, dialect)
    replaceSpawn(system as Spawner, parts)
    return Object.assign(system, parts.system?.(system))
  }
  Object.assign(node, { createSystem, disk: parts.disk?.(node.disk) ?? node.disk })
}

/** A system, or the context of an actor. */
interface Spawner {
  spawn(actor: AnyActor, options?: AnySpawnOptions): AnyRef
}

function replaceSpawn(spawner: Spawner, parts: FaultyParts): void {
  const spawn = spawner.spawn.bind(spawner)
  spawner.spawn = (sound, options = {}) => {
    const actor = parts.actor?.(sound, options) ?? sound
    const setup: AnyActor['setup'] = (context, args) => {
      replaceSpawn(context as Spawner, parts)
      return actor.setup(context, args)
    }
    return spawn({ ...actor, setup }, parts.spawnOptions?.(options) ?? options)
  }
}
