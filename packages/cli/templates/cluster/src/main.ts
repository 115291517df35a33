import { setTimeout as sleep } from 'node:timers/promises'
import { startNode } from 'troupe/server'
import { Desk, deskOf, seatsOf } from './seats.ts'

// This reads the settings that README.md lists. The files in `deploy` set them for several machines.
const system = await startNode()

// Every node has its own desk, and all desks share the seats.
const seats = seatsOf(system)
const desk = system.spawn(deskOf(seats), { name: 'desk' })
system.register(Desk, desk)

// A first request. It fails while most nodes are down, and is safe to repeat.
while (!system.stopped) {
  try {
    // This node becomes a member when a majority of the seeds is running.
    await system.ready({ members: 1, timeoutMs: 30_000 })
    const isReserved = await desk.ask('reserve', { seat: 'row1/a', guest: system.name }, { timeoutMs: 60_000 })
    console.log(`${system.name} ${isReserved ? 'has' : 'did not get'} the seat row1/a`)
    break
  } catch (error) {
    console.log(`waiting for a quorum: ${error}`)
    await sleep(1_000)
  }
}
