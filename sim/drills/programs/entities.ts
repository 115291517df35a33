import { type ActorSystem, protocol } from '@troupe/core'
import { type Entities, entities, entity, memoryEngine, query, store } from '@troupe/data'
import type { DrillEvent, DrillOptions, SimulatedNode } from '@troupe/testkit'
import { countMissing, DATA, joinCluster, PRODUCTION, range, untilFailover } from '../program.ts'

const EDIT_MS = 100

type Article = {
  attach: (bytes: number) => void
  edit: (id: number) => void
  read: () => { edits: number[]; bytes: number }
}
type App = { readonly articles: Entities<Article>; readonly node: SimulatedNode }

/** Entities on the nodes' disks. */
export function entitiesOnDisks(event: DrillEvent): DrillOptions<App> {
  return wiki(event, DATA.valueBytes, joinWithDisk)
}

/** Entities in the simulated PostgreSQL. Their data stay in the database, so they are small. */
export function entitiesOnEngine(event: DrillEvent): DrillOptions<App> {
  return { ...wiki(event, 1, joinWithEngine), slowDatabase: ({ node }) => node.outside(memoryEngine).inject('slow') }
}

export async function joinWithDisk(node: SimulatedNode): Promise<ActorSystem> {
  const system = await joinCluster(node)
  store(system, { disk: node.disk })
  return system
}

export async function joinWithEngine(node: SimulatedNode): Promise<ActorSystem> {
  const engine = node.outside(memoryEngine)
  const system = await node.createSystem({ ...PRODUCTION, membership: engine.membership })
  store(system, { engine })
  return system
}

/** Half of the requests edit an article, which takes CPU time, and half read the front page. The batch imports articles. */
function wiki(
  event: DrillEvent,
  attachedBytes: number,
  join: (node: SimulatedNode) => Promise<ActorSystem>,
): DrillOptions<App> {
  const editOneIn = event === 'overload' ? 1 : 2
  const isEdit = (index: number): boolean => index % editOneIn === 0
  const keyOf = (index: number): string =>
    isEdit(index) ? `article-${(index / editOneIn) % DATA.values}` : 'front-page'
  return {
    async start(node) {
      const article = entity(protocol<Article>('article'), (ctx) => {
        const state = ctx.state({ edits: [] as number[] })
        const images = ctx.rows<Uint8Array>('images')
        return {
          attach: (bytes) => void images.put('title', new Uint8Array(bytes)),
          edit(id) {
            node.compute(EDIT_MS)
            state.edits.push(id)
          },
          read: query(async () => ({ edits: state.edits, bytes: (await images.get('title'))?.length ?? 0 })),
        }
      })
      return { articles: entities(await join(node), article), node }
    },
    async prepare({ articles }) {
      for (const i of range(DATA.values)) await articles.get(`article-${i}`).ask('attach', attachedBytes)
    },
    request({ articles }, index) {
      const article = articles.get(keyOf(index))
      return isEdit(index) ? article.ask('edit', index) : article.ask('read')
    },
    async countLost({ articles }, answered, imported) {
      const edits = new Set<number>()
      const lostImages = await countMissing(range(DATA.values), async (i) => {
        const article = await articles.get(`article-${i}`).ask('read')
        for (const id of article.edits) edits.add(id)
        return article.bytes === attachedBytes
      })
      const lostImports = await countMissing(imported, async (index) =>
        (await articles.get(`imported-${index}`).ask('read')).edits.includes(index),
      )
      return lostImages + lostImports + answered.filter((index) => isEdit(index) && !edits.has(index)).length
    },
    perSecond: 4,
    capacity: (editOneIn * 3 * 1_000) / EDIT_MS,
    bytesPerSecond: DATA.bytesPerSecond,
    batch: {
      size: 400,
      inFlight: 15,
      request: ({ articles }, index) => articles.get(`imported-${index}`).ask('edit', index),
    },
    mayFail: (request) => request.part === 'database' || untilFailover(request),
  }
}
