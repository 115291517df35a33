import { createHash, randomBytes } from 'node:crypto'
import type { Caller, Exposure } from 'troupe'
import { entitiesOf } from 'troupe/data'
import { Board } from './messages.ts'

/** Pages can send only these messages, and only to the board of their own caller. */
export const expose: readonly Exposure[] = [
  entitiesOf(Board, { messages: ['write', 'notes'], allow: (caller, key) => key === caller.id }),
]

/** A random cookie stands in for a sign-in. Replace these two functions with your own sessions. */
export function newCookie(): string {
  return `visitor=${randomBytes(32).toString('hex')}`
}

/** @returns null without a valid cookie. The id is a hash, because keys appear in logs and in the dashboard */
export function callerOf(cookies = ''): Caller | null {
  const secret = /(?:^|; *)visitor=([0-9a-f]{64})(?:;|$)/.exec(cookies)?.[1]
  if (secret === undefined) return null
  return { id: createHash('sha256').update(secret).digest('hex') }
}
