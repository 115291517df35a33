import { type ActorSystem, protocol } from '@troupe/core'
import { type Entities, entities, entity, memoryEngine, query, store } from '@troupe/data'
import type { DrillOptions, SimulatedNode } from '@troupe/testkit'
import { type AnyEvent, countMissing, DATA, joinCluster, range, sleep, startSystem, untilFailover } from '../program.ts'

const EDIT_MS = 100
/** A program connects to its other services first. */
const OPEN_AFTER_MS = 4_000

type Article = {
  attach: (bytes: number) => void
  edit: (id: number) => void
  read: () => { edits: number[]; bytes: number }
}
type App = { readonly articles: Entities<Article>; readonly node: SimulatedNode }

/** Entities on the nodes' disks. */
export function entitiesOnDisks(event: AnyEvent): DrillOptions<App> {
  return wiki(event, DATA.valueBytes, joinWithDisk)
}

/** Entities in the simulated PostgreSQL. Their data stay in the database, so they are small. */
export function entitiesOnEngine(event: AnyEvent): DrillOptions<App> {
  return { ...wiki(event, 1, joinWithEngine), slowDatabase: ({ node }) => node.outside(memoryEngine).inject('slow') }
}

/** Entities that only the memory of the nodes holds. */
export function entitiesInMemory(event: AnyEvent): DrillOptions<App> {
  return wiki(event, DATA.valueBytes, async (node) => {
    const system = await joinCluster(node)
    store(system, { inMemory: true })
    return system
  })
}

/** Entities on disks, which the program opens some seconds after its node has begun to answer probes. */
export function entitiesOpenedLate(event: AnyEvent): DrillOptions<{ readonly opened: Promise<App> }> {
  const program = wiki(event, DATA.valueBytes, async (node) => node.system)
  return {
    async start(node, meter) {
      await joinWithDisk(node)
      return { opened: sleep(node, OPEN_AFTER_MS).then(() => program.start(node, meter)) }
    },
    prepare: async ({ opened }) => program.prepare!(await opened),
    request: async ({ opened }, index) => program.request(await opened, index),
    countLost: async ({ opened }, answered) => program.countLost!(await opened, answered, []),
    perSecond: program.perSecond,
    bytesPerSecond: DATA.bytesPerSecond,
  }
}

export async function joinWithDisk(node: SimulatedNode): Promise<ActorSystem> {
  const system = await joinCluster(node)
  store(system, { disk: node.disk })
  return system
}

export async function joinWithEngine(node: SimulatedNode): Promise<ActorSystem> {
  const engine = node.outside(memoryEngine)
  const system = await startSystem(node, { membership: engine.membership })
  store(system, { engine })
  return system
}

/** Half of the requests edit an article, which takes CPU time, and half read the front page. The batch imports articles. */
function wiki(
  event: AnyEvent,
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
