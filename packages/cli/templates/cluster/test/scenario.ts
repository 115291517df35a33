import { store } from 'troupe/data'
import { operations, type Scenario, scenario } from 'troupe/testkit'
import { Desk, deskOf, type Reservation, seatsOf } from '../src/seats.ts'

/** Guests want the same few seats, while nodes crash and come back, and the network is partitioned. */
export const theatre: Scenario = scenario({
  name: 'theatre',
  clients: 3,
  durationMs: 20_000,
  thinkMs: 500,
  faults: { kinds: ['crash', 'partition'] },
  async start(node) {
    const system = await node.createSystem({ seeds: node.others, membership: true })
    store(system, { disk: node.disk })
    const desk = system.spawn(deskOf(seatsOf(system)))
    system.register(Desk, desk)
  },
  async client(client) {
    const desk = await client.system.find(Desk, { timeoutMs: 1_000 })
    const request = { seat: `row1/${client.random.below(9)}`, guest: `guest ${client.unique()}` }
    await client.operation('reserve', { value: request }, () => desk.ask('reserve', request))
  },
  invariant({ history }) {
    const given = operations(history).filter(({ output }) => output === true)
    const seats = given.map(({ input }) => (input as Reservation).seat)
    return new Set(seats).size === seats.length ? null : `a seat was given away twice: ${seats.sort().join(' ')}`
  },
})
