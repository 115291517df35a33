/** The application of the tests of HTTP: an entity, a workflow and a queue. Each caller owns the keys that start with its id. */
import { type ActorSystem, type Caller, type Exposure, protocol } from '@troupe/core'
import { type Entities, entities, entitiesOf, entity, query } from '@troupe/data'
import { FinalError, queue, queueOf, type Workflows, workflow, workflows, workflowsOf } from '@troupe/workflows'
import { z } from 'zod'

export const SECRET = 'postgres://app:hunter2@db'

export interface Board {
  write: (note: string) => number
  count: () => number
  lines: (after: number) => readonly { key: number; value: string }[]
  echo: (value: unknown) => unknown
  whoami: () => string
  page: (size: number) => string
  online: () => number
  clear: () => void
  refuse: (code?: string) => void
  leak: () => void
  hang: () => Promise<void>
  self: () => unknown
  hidden: () => void
}

export interface Refund {
  run: (order: { cents: number }) => string
  approve: (isApproved: boolean) => void
  poke: () => void
}

export const Board: ReturnType<typeof protocol<Board>> = protocol<Board>('board')
export const Refund: ReturnType<typeof protocol<Refund>> = protocol<Refund>('refund')

export class Shop {
  /** The keys of the boards that were started. */
  readonly started: string[] = []
  readonly mails: unknown[] = []
  /** The calls of the handler that throws. */
  leaks = 0
  /** `allow` refuses these callers. */
  readonly banned: Set<string> = new Set()

  get expose(): Exposure[] {
    const allow = ({ id }: Caller, key: string): boolean => key.startsWith(id) && !this.banned.has(id)
    const open = ['count', 'lines', 'echo', 'whoami', 'page', 'online', 'clear', 'refuse', 'leak', 'hang', 'self']
    const messages = { ...Object.fromEntries(open.map((name) => [name, true])), write: z.string().trim() }
    const start = z.object({ cents: z.number() })
    return [
      entitiesOf(Board, { messages, allow }),
      workflowsOf(Refund, { start, signals: { approve: z.boolean() }, read: true, cancel: true, allow }),
      queueOf('mails', { add: z.object({ to: z.string() }), allow: ({ id }) => id !== 'eve' }),
    ]
  }

  join(system: ActorSystem): { readonly boards: Entities<Board>; readonly refunds: Workflows<Refund> } {
    const board = entity(Board, (ctx) => {
      this.started.push(ctx.key)
      const state = ctx.state({ count: 0 })
      const lines = ctx.rows<string, number>('lines')
      return {
        write: (note) => {
          lines.append(note)
          return ++state.count
        },
        count: query(() => state.count),
        lines: query((after) => lines.list({ start: after + 1, limit: 2 })),
        echo: (value) => value,
        whoami: () => ctx.caller!.id,
        page: query((size) => String(state.count).padEnd(size)),
        online: () => ctx.followers.length,
        clear: () => ctx.forget(),
        refuse: (code) => ctx.replyError(Object.assign(new Error('not today'), { code })),
        leak: () => {
          this.leaks++
          throw new Error(`cannot connect to ${SECRET}`)
        },
        hang: () => ctx.reply(),
        self: () => ctx.entity(Board, ctx.key),
        hidden: () => {},
      }
    })
    const refund = workflow(Refund, async (ctx, { cents }) => {
      ctx.publish('waiting')
      if (!(await ctx.waitFor('approve')))
        await ctx.step('decline', () => Promise.reject(new FinalError(SECRET)), { attempts: 1 })
      ctx.publish('approved')
      return `refunded ${cents}`
    })
    queue(system, 'mails', { shards: 1 }).work((mail) => void this.mails.push(mail))
    return { boards: entities(system, board, { shards: 1 }), refunds: workflows(system, refund, { shards: 1 }) }
  }
}
