import type { Ref } from '@troupe/core'
import { PrimaryBackup, type ReplicaGroup, replicaGroup } from '@troupe/strategies/replication'
import type { DrillOptions, SimulatedNode } from '@troupe/testkit'
import { countMissing, DATA, joinCluster, limited, range } from '../program.ts'

const APPLY_MS = 20

type Note = { readonly id: string; readonly text: Uint8Array }
type Group = Ref<ReplicaGroup<Note, void, string, boolean>>
type App = { readonly group: Group; save(note: Note): Promise<unknown> }

/** A state machine in memory, in a replica group. */
export function replicas(): DrillOptions<App> {
  let primary = ''
  const write = (app: App, id: string, bytes = 20): Promise<unknown> => app.save({ id, text: new Uint8Array(bytes) })
  const initial = range(DATA.values).map((i) => `initial-${i}`)
  return {
    async start(node) {
      const system = await joinCluster(node)
      const group = joinGroup(node)
      return { group, save: limited(system, 8, (note: Note) => group.ask('write', note)) }
    },
    async prepare(app) {
      for (const id of initial) await write(app, id, DATA.valueBytes)
      primary = (await app.group.ask('status')).primary!
    },
    request: (app, index) => write(app, `note-${index}`),
    countLost: ({ group }, answered, imported) =>
      countMissing(
        [...initial, ...answered.map((index) => `note-${index}`), ...imported.map((index) => `imported-${index}`)],
        (id) => group.ask('query', id),
      ),
    perSecond: 5,
    capacity: 1_000 / APPLY_MS,
    bytesPerSecond: DATA.bytesPerSecond,
    batch: { size: 1_000, inFlight: 20, request: (app, index) => write(app, `imported-${index}`) },
    victim: () => primary,
  }
}

function joinGroup(node: SimulatedNode): Group {
  return replicaGroup(
    node.system,
    'notes',
    () => {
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
    },
    { strategy: new PrimaryBackup() },
  )
}
