// The requests of consoles that workflows and queues have in common.

import { type ActorSystem, InvalidOptionError } from '@troupe/core'
import type { StatusPart } from '@troupe/core/internal/operations'
import type { Progress } from './bulk.ts'
import { nextTimeOf, type Schedule } from './schedule.ts'

export type Operations = Required<Pick<StatusPart, 'inspect' | 'act'>>

const SHOWN = 50
const MAX_SHOWN = 10_000
const NUMBERS: readonly string[] = ['sinceMs', 'untilMs', 'version']

/** Reads a filter from the fields of a query. The listing checks its values. */
export function filterOf<F>(query: Readonly<Record<string, string>>, fields: readonly (keyof F & string)[]): F {
  const given = fields.filter((name) => query[name] !== undefined)
  return Object.fromEntries(
    given.map((name) => [name, NUMBERS.includes(name) ? Number(query[name]) : query[name]]),
  ) as F
}

/** The first items of a listing. @param limit the field of the query */
export async function firstOf<T>(items: AsyncIterable<T>, limit: string = String(SHOWN)): Promise<T[]> {
  const count = Number(limit)
  if (!Number.isInteger(count) || count < 1 || count > MAX_SHOWN)
    throw new InvalidOptionError('list', 'limit', `an integer from 1 to ${MAX_SHOWN}`, limit)
  const first: T[] = []
  for await (const item of items) if (first.push(item) === count) break
  return first
}

/** @throws {InvalidOptionError} unless `action` is one of the names */
export function actionOf<A>(actions: Readonly<Record<string, A>>, action: unknown, others: readonly string[] = []): A {
  if (typeof action === 'string' && Object.hasOwn(actions, action)) return actions[action]!
  throw new InvalidOptionError('action', 'action', `one of ${[...Object.keys(actions), ...others].join(', ')}`, action)
}

/** An action on many items needs a filter, even an empty one, so that a forgotten id does not select everything. */
export function requireFilter<F>(filter: unknown): F {
  if (typeof filter === 'object' && filter !== null) return filter as F
  throw new InvalidOptionError('action', 'filter', 'an object, unless you pass an "id"', filter)
}

/** The progress after an action on one item. */
export function progressOf(result: unknown): Progress {
  return { done: 1, changed: result === false ? 0 : 1, failed: 0, error: null }
}

/** The schedules of a workflow or a queue. */
interface Schedules {
  schedules(): AsyncIterable<Schedule>
  pauseSchedule(id: string): Promise<boolean>
  resumeSchedule(id: string): Promise<boolean>
}

/** Adds the query and the actions for schedules to those for runs or jobs. */
export function withSchedules({ clock }: ActorSystem, owner: Schedules, { inspect, act }: Operations): Operations {
  return {
    async inspect(query, timeoutMs) {
      if (query.show !== 'schedules') return inspect(query, timeoutMs)
      const schedules = await firstOf(owner.schedules(), query.limit)
      return schedules.map((schedule) => ({ ...schedule, nextMs: nextTimeOf(schedule, clock.wall()) }))
    },
    async act(request, watching) {
      if (request.action === 'pause-schedule') return progressOf(await owner.pauseSchedule(request.id as string))
      if (request.action === 'resume-schedule') return progressOf(await owner.resumeSchedule(request.id as string))
      return act(request, watching)
    },
  }
}
