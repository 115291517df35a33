import { entities, store } from 'troupe/data'
import { entities as entitiesFrom } from 'troupe/data/client'
import { type Scenario, scenario, setFull } from 'troupe/testkit'
import { expose } from '../src/access.ts'
import { board } from '../src/board.ts'
import { Board } from '../src/messages.ts'

/** Pages write on one board and read it, while the server crashes and comes back, and connections break. */
export const pages: Scenario = scenario({
  name: 'pages',
  nodes: 1,
  clients: 2,
  realClients: { token: 'ada' }, // two tabs of one visitor
  durationMs: 10_000,
  thinkMs: 300,
  faults: { kinds: ['crash', 'partition'], maxDown: 1 },
  async start(node) {
    const system = await node.createSystem({
      membership: true,
      admit: ({ token }) => (token ? { id: token } : null),
      expose,
    })
    store(system, { disk: node.disk })
    entities(system, board)
  },
  async client(client) {
    const own = entitiesFrom(client.system, Board).get('ada')
    if (client.random.below(2) === 0) {
      const value = client.unique()
      await client.operation('add', { value }, () => own.ask('write', { id: String(value), text: 'hello' }))
    } else {
      await client.operation('read', { read: true }, async () => {
        const notes = await own.ask('notes')
        return notes.map((note) => Number(note.id))
      })
    }
  },
  checkers: [setFull()],
})
