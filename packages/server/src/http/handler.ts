import type { IncomingMessage, ServerResponse } from 'node:http'
import { type ActorSystem, InvalidOptionError } from '@troupe/core'
import { checkOptions, runContained } from '@troupe/core/internal/kernel'
import { networkOf } from '@troupe/core/internal/network'
import { checkSystem } from '@troupe/core/internal/operations'
import type { Exchange } from './exchange.ts'
import { type FetchClient, FetchExchange, type HonoRequest } from './fetch-exchange.ts'
import { type FastifyReply, type FastifyRequest, NodeExchange, urlOf } from './node-exchange.ts'
import { originOf } from './origins.ts'
import { isOwnPath } from './routes.ts'
import { HttpService } from './service.ts'

/** Options of {@link httpHandler}. */
export interface HttpHandlerOptions {
  /** The start of all routes, as the handler sees them. Default `/troupe`. */
  readonly path?: string
  /** The origins of the pages that may send requests, such as `https://app.example.org` or `tauri://localhost`. Default: the `ORIGIN` of `startServer`, or none. */
  readonly origins?: readonly string[]
}

/** Both functions serve the same routes, and work without `this`. */
export interface HttpHandler {
  /** For Hono, Next.js and other servers of the Fetch API. It never rejects. @param request Hono's `c.req` also works behind middleware that reads the body */
  readonly fetch: (request: Request | HonoRequest, client?: FetchClient) => Promise<Response>
  /** For `node:http`, Express, NestJS and Fastify, also behind their body parsers. It calls `next` for all other paths, and otherwise answers them with 404. */
  readonly node: (
    request: IncomingMessage | FastifyRequest,
    response: ServerResponse | FastifyReply,
    next?: () => void,
  ) => void
}

export const DEFAULT_PATH = '/troupe'

/** The `ORIGIN` of each system of `startServer`. */
export const defaultOrigins: WeakMap<ActorSystem, readonly string[]> = new WeakMap()

/**
 * Serves the entities, workflows and queues of a node's `expose` over HTTP, with its `admit`, rules and rate limits. `startServer`
 * mounts one by itself.
 *
 * ```ts
 * const handler = httpHandler(system, { origins: ['https://app.example.org'] })
 * app.all('/troupe/*', (c) => handler.fetch(c.req))
 * ```
 * @throws {InvalidOptionError | UnknownOptionError} also if the system has no `admit`
 */
export function httpHandler(system: ActorSystem, options: HttpHandlerOptions = {}): HttpHandler {
  checkSystem('httpHandler', system)
  checkOptions('httpHandler', options, { path: isPath, origins: areOrigins })
  const { requests } = networkOf(system).clients
  if (requests === null)
    throw new InvalidOptionError('httpHandler', 'system', 'created with the option "admit"', system.name)
  const path = (options.path ?? DEFAULT_PATH).replace(/\/$/, '')
  const origins = new Set((options.origins ?? defaultOrigins.get(system))?.map((origin) => originOf(origin)!))
  const service = new HttpService(system, requests, path, origins)
  // `admit` may call `enterWith`, which must not reach the caller's context.
  const serve = (exchange: Exchange): void => void runContained(() => service.serve(exchange))
  return {
    fetch: (request, client) => new Promise((resolve) => serve(new FetchExchange(request, client, resolve))),
    node: (request, response, next) => {
      if (next !== undefined && !isOwnPath(path, urlOf(request))) next()
      else serve(new NodeExchange(request, response))
    },
  }
}

function isPath(value: unknown): string | null {
  return typeof value === 'string' && /^\/[^?#]*$/.test(value) ? null : 'a path such as /api/troupe'
}

function areOrigins(value: unknown): string | null {
  const isOrigin = (one: unknown): boolean => typeof one === 'string' && originOf(one) !== null
  return Array.isArray(value) && value.every(isOrigin)
    ? null
    : 'an array of addresses such as https://app.example.org or capacitor://localhost'
}
