import type { Turn } from '../turn/turn.ts'
import type { Activation } from './activation.ts'
import { Followers } from './followers.ts'
import { Presence } from './presence.ts'

/** Those who follow an entity: the polls that wait for a new answer, and the list that its handlers see. */
export class Audience {
  followers: Followers | null = null
  presence: Presence | null = null
  /** Whether a handler has listed the alarms, so that a followed answer may depend on them. */
  seesAlarms = false
  /** Whether `ctx.notifyFollowers` was called, so that a followed answer may depend on variables that a restart resets. */
  seesVariables = false

  get isEmpty(): boolean {
    return this.followers?.isEmpty !== false && (this.presence?.size ?? 0) === 0
  }

  /** Whether a followed answer may depend on the effects of a turn. */
  sees(turn: Turn, areAlarmsChanged: boolean): boolean {
    if (turn.isStateChanged || turn.isForgotten || turn.events !== null || turn.rows !== null) return true
    return turn.notifiesFollowers || (areAlarmsChanged && this.seesAlarms)
  }

  expire(nowMs: number): void {
    this.followers?.expire(nowMs)
    this.presence?.expire(nowMs)
  }
}

export function audienceOf(activation: Activation): Audience {
  activation.audience ??= new Audience()
  activation.runner.tidyLater()
  return activation.audience
}

export function followersOf(activation: Activation): Followers {
  const audience = audienceOf(activation)
  audience.followers ??= new Followers(activation)
  return audience.followers
}

export function presenceOf(activation: Activation): Presence {
  const audience = audienceOf(activation)
  audience.presence ??= new Presence(activation)
  return audience.presence
}
