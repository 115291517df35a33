/** A link shortener: caller → cache → balancer → one of the nodes → primary replica → backups. */
import { type ActorSystem, actor, protocol } from 'troupe'
import { balancer, node } from 'troupe/strategies/balancing'
import { cache, MemoryStore } from 'troupe/strategies/caching'
import { replicaGroup } from 'troupe/strategies/replication'
import type { Strategies } from './flags.ts'

type Link = { key: string; url: string | undefined }
const Links = protocol<{ write: (link: Link) => void; query: (key: string) => Link['url'] }>('links')

/** Each server joins the replicas of the table, and runs a node that limits the requests to them. */
export function serve(system: ActorSystem, { replication }: Strategies) {
  const group = replicaGroup(system, 'links', table, { strategy: replication })
  const links = actor(
    Links,
    () => ({ write: (link) => group.ask('write', link), query: (key) => group.ask('query', key) }),
    { interleave: ['write', 'query'] },
  )
  system.register(Links, system.spawn(node(links)))
}

/** The caller runs a cache, and a balancer that follows the nodes as they come and go. */
export function connect(system: ActorSystem, { balancing, eviction, writes }: Strategies) {
  const nodes = system.spawn(balancer({ follow: Links, strategy: balancing, idempotent: ['query'] }))
  const links = cache<string>(new MemoryStore({ policy: eviction, maxEntries: 25 }), {
    load: (key) => nodes.ask('query', key),
    save: (key, url, signal) => nodes.ask('write', { key, url }, { signal }),
    writes,
  })
  return { links: system.spawn(links), nodes }
}

/** The replicated state. */
export function table() {
  let urls = new Map<string, Link['url']>()
  return {
    apply: ({ key, url }: Link) => void urls.set(key, url),
    query: (key: string) => urls.get(key),
    snapshot: () => new Map(urls),
    restore: (snapshot: unknown) => {
      urls = new Map(snapshot as typeof urls)
    },
  }
}
