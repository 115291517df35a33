import { type Actor, type ActorSystem, actor, type Protocol, protocol } from 'troupe'
import { type Keyspace, keyspace } from 'troupe/data'

export interface Seat {
  readonly guest: string
}

export interface Reservation {
  readonly seat: string
  readonly guest: string
}

/** The messages of a desk: other programs can import them without the actor. */
export interface Desk {
  /** Answers whether the seat now belongs to the guest. */
  reserve: (reservation: Reservation) => Promise<boolean>
}
export const Desk: Protocol<Desk> = protocol<Desk>('desk')

/** The seats, which all nodes share. Each has three replicas, in the stores of the nodes. */
export function seatsOf(system: ActorSystem): Keyspace<Seat> {
  return keyspace<Seat>(system, 'seats')
}

/** Reserves seats. Every node has a desk, and a seat is given away once. */
export function deskOf(seats: Keyspace<Seat>): Actor<Desk> {
  return actor(Desk, () => ({
    reserve: async ({ seat, guest }) => {
      // `update` is atomic: if another desk changes the seat first, the function runs again.
      const taken = await seats.update(seat, (current) => current ?? { guest })
      return taken?.guest === guest
    },
  }))
}
