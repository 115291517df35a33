import type { Caller, Exposure } from 'troupe'
import { entitiesOf } from 'troupe/data'
import { z } from 'zod'
import { MAX_ROOM_KEY_LENGTH, Room, User } from '../shared/protocol.ts'

/** Decides whether a caller may use a room. */
export type IsMember = (caller: Caller, room: string) => Promise<boolean>

export const UserName = z.string().regex(/^[a-z0-9_-]{2,24}$/)
const LineKey = z.int().min(0).max(1e15)
const NewLine = z.object({ id: text(128), text: text(2_000) })

/** Pages can send only these messages: to their own user, and to the rooms of that user. */
export function rules(isMember: IsMember): Exposure[] {
  return [
    entitiesOf(User, {
      messages: {
        create: text(40),
        leave: text(MAX_ROOM_KEY_LENGTH),
        rooms: z.undefined(),
      },
      allow: (caller, key) => key === caller.id,
    }),
    entitiesOf(Room, {
      messages: {
        say: NewLine,
        lines: LineKey,
        history: LineKey.optional(),
        invite: UserName,
        people: z.undefined(),
      },
      allow: isMember,
    }),
  ]
}

function text(maxLength: number): z.ZodString {
  return z.string().trim().min(1).max(maxLength)
}
