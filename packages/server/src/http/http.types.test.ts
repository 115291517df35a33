import { IncomingMessage, type ServerResponse } from 'node:http'
import { protocol } from '@troupe/core'
import type { ClientSystem } from '@troupe/core/client'
import type { WORK_OPTIONS } from '@troupe/core/internal/network'
import { type AddOptions, queueOf, type RunInfo, type StartOptions, workflowsOf } from '@troupe/workflows'
import { workflows } from '@troupe/workflows/client'
import { z } from 'zod'
import { type HttpRequestOptions, type HttpRunInfo, httpClient } from '../http-client/client.ts'
import type { HonoRequest } from './fetch-exchange.ts'
import type { HttpHandler } from './handler.ts'
import type { FastifyReply, FastifyRequest } from './node-exchange.ts'

declare const page: ClientSystem
const Refund = protocol<{
  run: (order: { cents: number }) => string
  approve: (yes: boolean) => void
  poke: () => void
}>('refund')
const Board = protocol<{
  write: (note: string) => number
  count: () => number
  lines: (after: number) => { key: number; value: string }[]
}>('board')

workflowsOf(Refund, {
  start: z.object({ cents: z.number() }),
  signals: { approve: z.boolean(), poke: true },
  allow: (caller, id, action) => id === caller.id && action !== 'signal:approve',
})
workflowsOf(Refund, { start: true, signals: ['poke'] })
// @ts-expect-error: the schema does not give the input
workflowsOf(Refund, { start: z.string() })
// @ts-expect-error: `run` is no signal
workflowsOf(Refund, { signals: ['run'] })
// @ts-expect-error: the schema does not give the payload
queueOf<{ to: string }>('mails', { add: z.string() })

export async function calls(info: RunInfo): Promise<void> {
  info satisfies HttpRunInfo
  const troupe = httpClient('/troupe')
  const board = troupe.entities(Board).get('a')
  ;(await board.ask('write', 'tea', { id: '1' })) satisfies number
  for await (const count of board.follow('count')) count satisfies number
  for await (const { value } of board.stream('lines')) value satisfies string
  // @ts-expect-error: a wrong payload
  await board.ask('write', 5)
  // @ts-expect-error: not a stream
  board.stream('count')
  for (const refunds of [troupe.workflows(Refund), workflows(page, Refund)]) {
    await refunds.start('a', { cents: 1 })
    ;(await refunds.get('a').result()) satisfies string
    // @ts-expect-error: a wrong input
    await refunds.start('a', 'tea')
  }
  await troupe.workflows(Refund).get('a').signal('poke')
  await workflows(page, Refund).get('a').signal('approve', true, { id: '1' })
  // @ts-expect-error: a wrong payload
  await troupe.workflows(Refund).get('a').signal('approve', 'yes')
  // @ts-expect-error: no such signal
  await workflows(page, Refund).get('a').signal('reject')
}

// A handler takes plain and wrapped requests.
declare const handler: HttpHandler
declare const hono: HonoRequest
declare const fastify: FastifyRequest
declare const reply: FastifyReply
export const wrappers: readonly HttpHandler[] = [
  { fetch: (...all) => handler.fetch(...all), node: (...all) => handler.node(...all) },
  { ...handler, fetch: (request) => handler.fetch('raw' in request ? request.raw : request) },
  {
    fetch: (request) => handler.fetch(request instanceof Request ? request : request.raw),
    node: (request, response) => handler.node(request instanceof IncomingMessage ? request : request.raw, response),
  },
  // @ts-expect-error: no such field
  { ...handler, fetch: (request) => handler.fetch(request.body.raw) },
]
handler.fetch satisfies (request: Request | HonoRequest) => unknown
handler.node satisfies (request: FastifyRequest, reply: FastifyReply) => void
// @ts-expect-error: no request
void handler.fetch({})
// @ts-expect-error: no response
handler.node(fastify, {})

void handler.fetch(hono)
handler.node(fastify, reply)
handler.node satisfies (request: IncomingMessage, response: ServerResponse) => void
handler.fetch satisfies (request: Request, bindings: { incoming: IncomingMessage }) => unknown

// A new option of a start or an add must join the list, so that clients and the outbox refuse it until they pass it on.
declare const option: Exclude<keyof StartOptions | keyof AddOptions, keyof HttpRequestOptions>
option satisfies (typeof WORK_OPTIONS)[number]
