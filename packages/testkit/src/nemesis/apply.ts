import { sendMalformed } from '../fuzz/fuzz.ts'
import type { World } from '../simulation/world.ts'
import type { NemesisAction, NemesisOperation } from './nemesis.ts'
import type { Operator } from './operator.ts'
import { FOLLOWERS, LEADER } from './partitions.ts'

/**
 * Applies a nemesis operation to a world. An operation that does not fit the current state, or names an unknown
 * machine, has no effect.
 */
export function applyNemesis(world: World, action: NemesisAction, operator?: Operator): void {
  const { network } = world
  switch (action.op) {
    case 'heal':
      return void network.heal()
    case 'partition': {
      const groups = action.groups.map((group) => group.filter((name) => world.has(name)))
      return void network.partition(groups, { oneWay: action.oneWay ?? false })
    }
    case 'cut':
    case 'restore':
    case 'clog':
    case 'unclog':
    case 'hold':
    case 'release':
    case 'reset':
      if (world.has(action.from) && world.has(action.to)) network[action.op](action.from, action.to)
      return
    case 'shape':
      if (world.has(action.from) && world.has(action.to)) world.shapeLink(action.from, action.to, action)
      return
    case 'procedure':
      return void operator?.run(action)
    default:
      if (world.has(action.node)) applyToNode(world, operator, action)
  }
}

function applyToNode(
  world: World,
  operator: Operator | undefined,
  action: Extract<NemesisAction, { readonly node: string }>,
): void {
  switch (action.op) {
    case 'start':
      return void world.boot(action.node)
    case 'upgrade':
      world.crash(action.node)
      return void world.boot(action.node, action.version)
    case 'clock':
      return void world.setClock(action.node, action)
    case 'disk':
      return void world.setDisk(action.node, action.changes)
    case 'fuzz':
      return void sendMalformed(world, action)
    case 'mistake':
      return void operator?.makeMistake(action)
    case 'undo':
      return void operator?.undo(action.node)
    case 'copy-folder':
      return void operator?.copyFolder(action.node)
    case 'slow':
      return void world.slow(action.node, action.turnMs)
    default:
      return void world[action.op](action.node)
  }
}

/** Replaces the placeholders for the leader and its followers by names. Returns null if there is no leader. */
export function namedLeader(
  operation: NemesisOperation,
  nodes: readonly string[],
  leader: () => string | null,
): NemesisOperation | null {
  if (operation.op !== 'partition' || !operation.groups.some((group) => group.includes(LEADER))) return operation
  const name = leader()
  if (name === null) return null
  const followers = nodes.filter((other) => other !== name)
  const resolved = (member: string): readonly string[] =>
    member === LEADER ? [name] : member === FOLLOWERS ? followers : [member]
  return { ...operation, groups: operation.groups.map((group) => group.flatMap(resolved)) }
}
