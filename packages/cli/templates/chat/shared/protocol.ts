/** The messages of the chat. The page imports them without the server's code. */

import { protocol } from 'troupe'

/** The key of a user is the name. */
export interface User {
  salt: () => Uint8Array | undefined
  signIn: (attempt: SignIn) => Verdict
  create: (title: string) => void
  /** @returns false if nobody has signed up with this name */
  invited: (room: string) => boolean
  leave: (room: string) => void
  isIn: (room: string) => boolean
  rooms: () => string[]
}
export const User = protocol<User>('user')

/** The key of a room is `creator/title`. */
export interface Room {
  /** @returns the key of the line */
  say: (line: NewLine) => number
  lines: (after: number) => NumberedLine[]
  /** The page of lines before a key, newest first. */
  history: (before?: number) => NumberedLine[]
  invite: (name: string) => boolean
  setMember: (membership: Membership) => void
  people: () => People
}
export const Room = protocol<Room>('room')

export const MAX_ROOM_KEY_LENGTH = 80

export interface SignIn {
  password: Password
  /** Whether the user wants to create the account. */
  isNew: boolean
}

export type Verdict = 'ok' | 'taken' | 'wrong' | 'wait'

export interface Password {
  salt: Uint8Array
  hash: Uint8Array
}

/** The caller of a page that is signed in. */
export interface Session {
  /** The name of the user. */
  id: string
  /** The hash of the cookie's token. */
  session: string
  expiresAtMs: number
}

export interface NewLine {
  /** The page chooses it, and so recognizes its own line. */
  id: string
  text: string
}

export interface Line extends NewLine {
  by: string
  atMs: number
}

export interface NumberedLine {
  key: number
  value: Line
}

export interface Membership {
  name: string
  isIn: boolean
}

export interface People {
  members: string[]
  online: string[]
}
