import { timingSafeEqual } from 'node:crypto'
import { type Entity, entity, query } from 'troupe/data'
import { MAX_ROOM_KEY_LENGTH, type Password, Room, User } from '../shared/protocol.ts'

/** After a wrong password, the account rejects all attempts for this long. */
const LOCK_MS = 1_000

interface UserState {
  /** Null until somebody signs up with this name. */
  password: Password | null
  retryAtMs: number
}

/** One account. It handles one message at a time, so two people cannot sign up with the same name. */
export const user: Entity<User> = entity(User, (ctx) => {
  // Troupe saves the changes of the state and the rows before it sends a handler's reply.
  const state = ctx.state<UserState>({ password: null, retryAtMs: 0 })
  const rooms = ctx.rows<true, string>('rooms')

  function setMember(room: string, isIn: boolean): void {
    if (isIn) rooms.put(room, true)
    else rooms.delete(room)
    // The message is saved in the same write as the row, and arrives once.
    ctx.tell(ctx.entity(Room, room), 'setMember', { name: ctx.key, isIn })
  }

  async function isMember(room: string): Promise<boolean> {
    // A page can name any room, and the key of a row has a maximum length.
    if (room.length > MAX_ROOM_KEY_LENGTH) return false
    return (await rooms.get(room)) === true
  }

  return {
    // A query only reads.
    salt: query(() => state.password?.salt),

    signIn: ({ password, isNew }) => {
      if (state.password === null) {
        if (!isNew) return 'wrong'
        // The clone turns Buffers into plain data, which a state can hold.
        state.password = structuredClone(password)
        return 'ok'
      }
      if (isNew) return 'taken'
      if (ctx.clock.wall() < state.retryAtMs) return 'wait'
      if (timingSafeEqual(password.hash, state.password.hash)) return 'ok'
      state.retryAtMs = ctx.clock.wall() + LOCK_MS
      return 'wrong'
    },

    create: (title) => setMember(`${ctx.key}/${title}`, true),

    invited: (room) => {
      // Every key has an entity, even if nobody has signed up with that name.
      if (state.password === null) return false
      setMember(room, true)
      return true
    },

    leave: async (room) => {
      if (await isMember(room)) setMember(room, false)
    },

    isIn: query((room) => isMember(room)),

    rooms: query(async () => {
      const rows = await rooms.list()
      return rows.map((row) => row.key)
    }),
  }
})
