import { type Actor, type ActorSystem, actor, oneForOne, protocol, type Ref } from '@troupe/core'
import { singleton } from '@troupe/core/cluster'
import { appoint, PrimaryBackup, type QueryableReplica, replica } from '@troupe/strategies/replication'
import type { DrillOptions, SimulatedNode } from '@troupe/testkit'
import { countMissing, DATA, joinCluster, limited, range, untilFailover } from '../program.ts'

const APPLY_MS = 20

type Note = { readonly id: string; readonly text: Uint8Array }
type Notes = QueryableReplica<Note, void, string, boolean>
type Group = Pick<Notes, 'write' | 'query'>
type Front = Group & { changed: (replicas: readonly Ref<Notes>[]) => void }
type App = { readonly group: Ref<Group>; save(note: Note): Promise<unknown> }
const Notes = protocol<Notes>('notes')

/** A state machine in memory, with the failover of the guide on replicas. */
export function replicas(): DrillOptions<App> {
  let leader = ''
  const write = (app: App, id: string, bytes = 20): Promise<unknown> => app.save({ id, text: new Uint8Array(bytes) })
  const initial = range(DATA.values).map((i) => `initial-${i}`)
  return {
    async start(node) {
      const system = await joinCluster(node)
      system.register(Notes, spawnReplica(system, node))
      const service = (epoch: number): Actor<Front> => {
        leader = node.name
        return front(epoch)
      }
      const supervise = oneForOne({ maxRestarts: Number.POSITIVE_INFINITY, backoff: { maxMs: 500 } })
      const group: Ref<Group> = singleton(system, { name: 'notes', service, supervise })
      return { group, save: limited(system, 8, (note: Note) => group.ask('write', note)) }
    },
    async prepare(app) {
      for (const id of initial) await write(app, id, DATA.valueBytes)
    },
    request: (app, index) => write(app, `note-${index}`),
    countLost: ({ group }, answered, imported) =>
      countMissing(
        [...initial, ...answered.map((index) => `note-${index}`), ...imported.map((index) => `imported-${index}`)],
        (id) => group.ask('query', id),
      ),
    perSecond: 5,
    // The primary and the backups apply a batch of writes in turn.
    capacity: 1_000 / (2 * APPLY_MS),
    bytesPerSecond: DATA.bytesPerSecond,
    batch: { size: 1_000, inFlight: 20, request: (app, index) => write(app, `imported-${index}`) },
    victim: () => leader,
    mayFail: untilFailover,
  }
}

function spawnReplica(system: ActorSystem, node: SimulatedNode): Ref<Notes> {
  return system.spawn(
    replica(new PrimaryBackup(), () => {
      let texts = new Map<string, Uint8Array>()
      return {
        apply({ id, text }: Note): void {
          node.compute(APPLY_MS)
          texts.set(id, text)
        },
        query: (id: string) => texts.has(id),
        snapshot: () => new Map(texts),
        restore(snapshot: unknown): void {
          texts = new Map(snapshot as typeof texts)
        },
      }
    }),
  )
}

function front(epoch: number): Actor<Front> {
  return actor(protocol<Front>('front'), (ctx) => {
    let primary: Ref<Notes> | undefined
    const forward = () => (primary ? ctx.forward(primary) : ctx.stash())
    ctx.subscribe(Notes, 'changed', { reachable: true })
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
