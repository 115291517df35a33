/** A link shortener: caller → cache → balancer → one of three nodes → primary replica → backups. */
import { type ActorSystem, actor, oneForOne, protocol, type Ref } from 'troupe'
import { singleton } from 'troupe/cluster'
import { balancer, node } from 'troupe/strategies/balancing'
import { cache, MemoryStore } from 'troupe/strategies/caching'
import { appoint, type QueryableReplica, replica } from 'troupe/strategies/replication'
import type { Strategies } from './flags.ts'

type Link = { key: string; url: string | undefined }
type Table = QueryableReplica<Link, void, string, string | undefined>
type Links = Pick<Table, 'write' | 'query'>
const Table = protocol<Table>('table')
const Links = protocol<Links>('links')
const Leader = protocol<Links & { changed: (replicas: readonly Ref<Table>[]) => void }>('leader')

/** Options of `createSystem`. The role keeps the leader on the servers. */
export const SERVER = { membership: { minMembers: 2, roles: ['server'] } }
export const CALLER = { membership: { minMembers: 2 } }

/** Each server runs a replica of the table, and a node that limits the requests to it. */
export function serve(system: ActorSystem, { replication }: Strategies) {
  system.register(Table, system.spawn(replica(replication, table)))
  const supervise = oneForOne({ maxRestarts: Infinity, backoff: { maxMs: 500 } })
  const primary = singleton(system, { name: 'leader', role: 'server', service: leader, supervise })
  const links = actor(
    Links,
    () => ({ write: (link) => primary.ask('write', link), query: (key) => primary.ask('query', key) }),
    { interleave: ['write', 'query'] },
  )
  system.register(Links, system.spawn(node(links)))
}

/** The caller runs a cache, and a balancer that follows the nodes as they come and go. */
export function connect(system: ActorSystem, { balancing, eviction, writes }: Strategies) {
  // Healthy nodes fail too during a failover, so an ejected node returns soon, and with its full share.
  const recovery = { eject: { baseMs: 500, maxMs: 1_000 }, slowStart: false } as const
  const nodes = system.spawn(balancer({ follow: Links, strategy: balancing, idempotent: ['query'], ...recovery }))
  const links = cache<string>(new MemoryStore({ policy: eviction, maxEntries: 25 }), {
    load: (key) => nodes.ask('query', key),
    save: (key, url, signal) => nodes.ask('write', { key, url }, { signal }),
    writes,
  })
  return { links: system.spawn(links), nodes }
}

/** The replicated state. */
function table() {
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

/** Appoints a primary, and forwards requests to it. It restarts with a higher epoch when a replica leaves or joins. */
function leader(epoch: number) {
  return actor(Leader, (ctx) => {
    let primary: Ref<Table> | undefined
    const forward = () => (primary ? ctx.forward(primary) : ctx.stash())
    ctx.subscribe(Table, 'changed', { reachable: true })
    return {
      write: forward,
      query: forward,
      changed: async (replicas) => {
        if (primary) throw new Error('the replicas have changed')
        const view = await appoint(replicas, epoch, { minimum: 2, size: 3 })
        if (view.backups.length + 1 < replicas.length) throw new Error('a replica has missed the appointment')
        primary = view.primary
        ctx.unstash()
      },
    }
  })
}
