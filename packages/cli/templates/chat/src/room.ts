import { type Entity, entity, query } from 'troupe/data'
import { type Line, Room, User } from '../shared/protocol.ts'

interface RoomState {
  members: Set<string>
}

/** One room. The cluster runs it on one node at a time, so all pages see its lines in the same order. */
export const room: Entity<Room> = entity(Room, (ctx) => {
  // The state is loaded whole, so it must stay small. Rows are loaded on demand.
  const state = ctx.state<RoomState>({ members: new Set() })
  const lines = ctx.rows<Line, number>('lines')

  return {
    say: ({ id, text }) => {
      // Only pages send this message, so there is a caller. A page cannot forge it.
      const by = ctx.caller!.id
      return lines.append({ id, text, by, atMs: ctx.clock.wall() })
    },

    lines: query((after) => lines.list({ start: after + 1, limit: 100 })),

    history: query((before) => lines.list({ end: before, reverse: true, limit: 50 })),

    // The user replies directly to the page, so the room does not wait.
    invite: (name) => ctx.forward(ctx.entity(User, name), 'invited', ctx.key),

    setMember: ({ name, isIn }) => {
      if (isIn) state.members.add(name)
      else state.members.delete(name)
    },

    people: query(() => {
      const online = ctx.followers.flatMap((follower) => follower.caller?.id ?? [])
      return { members: [...state.members], online }
    }),
  }
})
