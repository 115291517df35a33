import { type ActorSystem, protocol } from '@troupe/core'
import { type Entities, entities, entity, query } from '@troupe/data'
import type { DrillOptions, SimulatedNode } from '@troupe/testkit'
import { countMissing } from '../program.ts'
import { type Changes, nameOn } from './changes.ts'

type Flag = { raise: () => void; isRaised: () => boolean }
/** The types that a node has opened, by their names. */
type App = ReadonlyMap<string, Entities<Flag>>

/** Two entity types, of which the next release changes one. Each request writes to all types of its node. */
export function types(join: (node: SimulatedNode) => Promise<ActorSystem>, changes: Changes): DrillOptions<App> {
  const writes: { readonly type: string; readonly key: string }[] = []
  return {
    async start(node) {
      const system = await join(node)
      const changed = nameOn(node, changes.type)
      return new Map((changed === null ? ['kept'] : ['kept', changed]).map((type) => [type, open(system, type)]))
    },
    async request(opened, index) {
      const key = `flag-${index}`
      for (const [type, flags] of opened) {
        await flags.get(key).ask('raise')
        writes.push({ type, key })
      }
    },
    countLost: (opened) =>
      countMissing(
        writes.filter(({ type }) => opened.has(type)),
        ({ type, key }) => opened.get(type)!.get(key).ask('isRaised'),
      ),
    perSecond: 1,
  }
}

function open(system: ActorSystem, type: string): Entities<Flag> {
  const flag = entity(protocol<Flag>(type), (ctx) => {
    const state = ctx.state({ isRaised: false })
    return {
      raise() {
        state.isRaised = true
      },
      isRaised: query(() => state.isRaised),
    }
  })
  return entities(system, flag)
}
