import { type Actor, type ActorSystem, actor, type Disk, type Protocol, protocol } from 'troupe'
import { type Keyspace, keyspace } from 'troupe/data'

export interface Seat {
  readonly guest: string
}

/** The messages of a desk: other programs can import them without the actor. */
export interface Desk {
  /** Answers whether the seat now belongs to the guest. */
  reserve: (request: { readonly seat: string; readonly guest: string }) => Promise<boolean>
}
export const Desk: Protocol<Desk> = protocol<Desk>('desk')

/** The seats, which all nodes share. Each has three replicas. */
export function seatsOf(system: ActorSystem, disk: Disk): Keyspace<Seat> {
  return keyspace<Seat>(system, 'seats', { disk })
}

/** Reserves seats. Every node has a desk, and a seat is given away once. */
export function deskOf(seats: Keyspace<Seat>): Actor<Desk> {
  return actor(Desk, () => ({
    reserve: async ({ seat, guest }) => {
      const taken = await seats.update(seat, (now) => now ?? { guest })
      return taken?.guest === guest
    },
  }))
}
