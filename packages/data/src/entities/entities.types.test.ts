// Calls that must compile, and mistakes that must not. The type checker tests this file.
import { type ActorSystem, type CreateSystemOptions, exposed, protocol } from '@troupe/core'
import type { ClientSystem } from '@troupe/core/client'
import * as v from 'valibot'
import { z } from 'zod'
import { type EntityRef, entities, entitiesOf, entity, type GivenUp, job, query } from '../index.ts'
import { entities as clientEntities } from './clients/client.ts'

interface Account {
  deposit: (cents: number) => number
  transfer: (order: { readonly to: string; readonly cents: number }) => number
}
const Account = protocol<Account>('account')

// No annotation: an entity reaches its own type without circular types.
const account = entity(Account, (ctx) => ({
  deposit: (cents) => cents,
  transfer: async ({ to, cents }) => {
    const other = ctx.entity(Account, to)
    ctx.tell(other, 'deposit', cents)
    // @ts-expect-error the payload is a number
    ctx.tell(other, 'deposit', `${cents}`)
    // @ts-expect-error no such message
    ctx.tell(other, 'withdraw', cents)
    const balance: number = await ctx.ask(other, 'deposit', cents, { id: to })
    return balance
  },
}))

interface Room {
  say: (text: string) => number
  page: (before: number) => readonly { readonly key: number; readonly value: string }[]
  first: () => string | undefined
}

export const room: unknown = entity(protocol<Room>('room'), (ctx) => {
  const lines = ctx.rows<string, number>('lines')
  // @ts-expect-error the keys are strings
  ctx.rows<string, string>('names').append('ada')
  // @ts-expect-error the values are strings
  lines.put(1, 1)
  return {
    say: lines.append,
    page: query((before) => lines.list({ end: before, reverse: true, limit: 50 })),
    first: query(() => lines.get(1)),
  }
})

interface Agent {
  prompt: (text: string) => void
  answer: (text: string) => void
  tidy: () => void
  failed: (failure: GivenUp<string>) => void
  count: (n: number) => number
}

export const agent: unknown = entity(protocol<Agent>('agent'), (ctx) => ({
  prompt: (text) => {
    ctx.job('answer', text, { id: 'a', attempts: 3, backoff: { minMs: 10 }, onGiveUp: 'failed' })
    ctx.job('tidy')
    ctx.alarm('answer', { afterMs: 1, id: 'b', attempts: 1, onGiveUp: 'tidy' }, text)
    // @ts-expect-error the handler does not take a failure
    ctx.job('answer', text, { attempts: 3, onGiveUp: 'count' })
    // @ts-expect-error the failure has another payload
    ctx.job('count', 1, { attempts: 3, onGiveUp: 'failed' })
    // @ts-expect-error the payload is a string
    ctx.job('answer', 1)
    for (const alarm of ctx.alarms()) if (alarm.name === 'answer') ctx.cancel(alarm.name, alarm.payload)
  },
  answer: job(async (text, { commit }) => {
    const length: number = await commit(async () => text.length)
    return () => length
  }),
  tidy: job((_, { signal }) => signal.aborted),
  failed: ({ payload }) => payload.length,
  count: (n) => n,
}))

export async function listed(system: ActorSystem): Promise<void> {
  const setup = account.setup
  const all = entities(
    system,
    entity(Account, setup, { index: { rich: (state: { cents: number }) => state.cents > 9 } }),
  )
  // @ts-expect-error an index has no objects
  entity(Account, setup, { index: { all: (state: object) => state } })
  for await (const { state } of all.list<{ cents: number }>({ where: { rich: true } })) state.cents.toFixed()
  entity(Account, setup, { index: { by: { sortBy: (state: { to: string; at?: number }) => [state.to, state.at] } } })
  // @ts-expect-error only a sorted index has arrays
  entity(Account, setup, { index: { by: (state: { to: string }) => [state.to] } })
  const { items, cursor } = await all.page<{ cents: number }>({ where: { by: ['ada', { gte: 1 }] } })
  await all.page({ cursor, limit: items[0]!.state.cents })
  // @ts-expect-error a range has no such bound
  await all.count({ where: { by: { min: 1 } } })
}

export async function use(system: ActorSystem, page: ClientSystem): Promise<readonly number[]> {
  const [own, far] = [entities(system, account).get('ada'), clientEntities(page, Account).get('ada')]
  // @ts-expect-error an id is a string
  await own.ask('deposit', 1, { id: 7 })
  return [await own.ask('deposit', 1, { id: 'one' }), await far.ask('deposit', 1, { id: 'one', timeoutMs: 1_000 })]
}

declare module '@troupe/core' {
  interface Caller {
    readonly accounts?: readonly string[]
  }
}

const order = {
  zod: z.object({ to: z.string(), cents: z.int() }),
  valibot: v.object({ to: v.string(), cents: v.number() }),
}
export const options: CreateSystemOptions = {
  name: 'bank',
  admit: async ({ headers, token }) =>
    token === undefined ? null : { id: token, session: headers.cookie, accounts: [] },
  expose: [
    entitiesOf(Account, { messages: ['transfer'], allow: (caller, key) => caller.accounts?.includes(key) === true }),
    entitiesOf(Account, { messages: { transfer: order.zod, deposit: z.string().transform(Number) } }),
    exposed(Account, { messages: { transfer: order.valibot, deposit: true }, allow: (_, name) => name === 'deposit' }),
    exposed(protocol<{ a: () => void; b: (n?: number) => void }>('p'), { messages: { a: z.void(), b: v.void() } }),
    // @ts-expect-error the payload is required
    exposed(Account, { messages: { deposit: z.void() } }),
    ...[Account].map(entitiesOf),
    // @ts-expect-error no such message
    entitiesOf(Account, { messages: ['withdraw'] }),
    // @ts-expect-error no such message
    exposed(Account, { messages: { withdraw: true } }),
    // @ts-expect-error the output of the schema is not the payload
    entitiesOf(Account, { messages: { deposit: z.string() } }),
    // @ts-expect-error the output of the schema lacks a field
    exposed(Account, { messages: { transfer: v.object({ to: v.string() }) } }),
    // @ts-expect-error a caller has only its declared fields
    exposed(Account, { messages: [], allow: (caller) => caller.isAdmin }),
  ],
}

// @ts-expect-error messages of nodes have no caller
export const careless: unknown = entity(Account, (ctx) => ({ deposit: () => ctx.caller.id.length, transfer: () => 0 }))

interface Feed {
  lines: (after: number) => Promise<{ key: number; value: string }[]>
  latest: (after?: number) => readonly { readonly key: number; readonly value: boolean }[]
  all: () => { key: number; value: string }[]
  named: (after: number) => { key: string; value: string }[]
  search: (text: string) => { key: number; value: string }[]
  say: (count: number) => number
}

export async function streams(ref: EntityRef<Feed>, page: ClientSystem): Promise<void> {
  for (const room of [ref, clientEntities(page, protocol<Feed>('room')).get('tea')]) {
    for await (const { key, value } of room.stream('lines', 7)) value.repeat(key)
    room.stream('latest').subscribe(({ value }) => value satisfies boolean)
    // @ts-expect-error it takes no cursor
    room.stream('all')
    // @ts-expect-error its keys are strings
    room.stream('named')
    // @ts-expect-error its payload is not a cursor
    room.stream('search')
    // @ts-expect-error it returns no rows
    room.stream('say')
  }
}
