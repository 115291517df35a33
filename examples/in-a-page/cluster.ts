/** A link shortener: caller → cache → balancer → one of the nodes → primary replica → backups. */
import { type ActorSystem, actor, protocol } from 'troupe'
import { balancer, node } from 'troupe/strategies/balancing'
import { cache, MemoryStore } from 'troupe/strategies/caching'
import { query, replicaGroup, replicated } from 'troupe/strategies/replication'
import type { Strategies } from './flags.ts'

type Link = { key: string; url: string | undefined }
const Links = protocol<{ save: (link: Link) => void; urlOf: (key: string) => Link['url'] }>('links')

/** The replicated actor. The balancer, the nodes and the replicas all have its protocol. */
export const table = replicated(Links, (ctx) => {
  const { urls } = ctx.state({ urls: new Map<string, Link['url']>() })
  return { save: ({ key, url }) => void urls.set(key, url), urlOf: query((key) => urls.get(key)) }
})

/** Each server joins the replicas of the table, and runs a node that limits the requests to them. */
export function serve(system: ActorSystem, { replication }: Strategies) {
  const group = replicaGroup(system, table, { strategy: replication, inMemory: true })
  const links = actor(Links, (ctx) => ({ save: () => ctx.forward(group), urlOf: () => ctx.forward(group) }))
  system.register(Links, system.spawn(node(links)))
}

/** The caller runs a cache, and a balancer that follows the nodes as they come and go. */
export function connect(system: ActorSystem, { balancing, eviction, writes }: Strategies) {
  const nodes = system.spawn(balancer({ follow: Links, strategy: balancing, idempotent: ['urlOf'] }))
  const links = cache<string>(new MemoryStore({ policy: eviction, maxEntries: 25 }), {
    load: (key) => nodes.ask('urlOf', key),
    save: (key, url, signal) => nodes.ask('save', { key, url }, { signal }),
    writes,
  })
  return { links: system.spawn(links), nodes }
}
