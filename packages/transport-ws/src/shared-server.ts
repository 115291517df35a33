import type { EventEmitter } from 'node:events'
import type { IncomingMessage } from 'node:http'
import type { Duplex } from 'node:stream'
import { Server as TlsServer } from 'node:tls'
import { AddressInUseError } from '@troupe/core'
import { wrapEmit } from '@troupe/core/internal/network'

/** A server of `node:http` or `node:https`, or one of `node:http2` with `allowHTTP1`. */
export interface HttpServer extends Pick<EventEmitter, 'emit' | 'on' | 'off' | 'listenerCount'> {
  address(): unknown
}

/** The handlers of one path. */
export interface Route {
  upgrade(request: IncomingMessage, socket: Duplex, head: Buffer): void
  /** Called for a WebSocket handshake that has lost its `Upgrade` header. The application answers it. */
  missed(): void
}

/** Node keeps this option of `createServer` on the server. */
type Deciding = HttpServer & { shouldUpgradeCallback?(request: IncomingMessage): boolean }

/** The paths that transports have taken on each server. */
const taken = new WeakMap<HttpServer, Map<string, Route>>()

/**
 * Takes the upgrades of one path from an application's server. All other requests reach the application as before.
 *
 * @returns releases the path
 * @throws {AddressInUseError} if another transport has the path
 */
export function takeUpgrades(server: HttpServer, path: string, route: Route): () => void {
  const paths = taken.get(server) ?? intercept(server)
  if (paths.has(path))
    throw new AddressInUseError(`the path ${path}`, { wayOut: 'give each transport of this server its own path' })
  // Node emits `upgrade` only if it has a listener.
  if (paths.size === 0) server.on('upgrade', asPlainRequest)
  paths.set(path, route)
  return () => {
    if (paths.get(path) === route) paths.delete(path)
    if (paths.size === 0) server.off('upgrade', asPlainRequest)
  }
}

/**
 * Wraps `emit`, because a listener would not do: Node calls all listeners, and those of `ws`, Hono and Fastify close each socket
 * whose path they do not know.
 */
function intercept(server: HttpServer): Map<string, Route> {
  const paths = new Map<string, Route>()
  const routeOf = ({ url }: IncomingMessage): Route | undefined => paths.get(url?.split('?', 1)[0] ?? '')
  wrapEmit(server, (event, args, emit) => {
    const [request, socket, head] = args as Parameters<Route['upgrade']>
    const isMissed = event === 'request' && request.headers?.['sec-websocket-key'] !== undefined
    const route = event === 'upgrade' || isMissed ? routeOf(request) : undefined
    if (isMissed) route?.missed()
    if (route === undefined || isMissed) return emit()
    route.upgrade(request, socket, head)
    return true
  })
  decideUpgrades(server, (request) => routeOf(request) !== undefined)
  taken.set(server, paths)
  return paths
}

/**
 * Some clients offer HTTP/2 in an `Upgrade` header with each request. Node ignores that header while the server has no listener for it,
 * and the listener of Troupe must not change that for other paths.
 */
function decideUpgrades(server: Deciding, isTaken: (request: IncomingMessage) => boolean): void {
  const decide = server.shouldUpgradeCallback
  if (decide === undefined) return
  server.shouldUpgradeCallback = (request) => {
    const others = server.listenerCount('upgrade') - server.listenerCount('upgrade', asPlainRequest)
    return (others > 0 || isTaken(request)) && decide.call(server, request)
  }
}

/** Does the same on a host without `shouldUpgradeCallback`: the server gets the connection again, and reads the request without that header. */
function asPlainRequest(this: HttpServer, request: IncomingMessage, socket: Duplex, head: Buffer): void {
  if (this.listenerCount('upgrade') > 1) return
  const { method, url, httpVersion, rawHeaders } = request
  const lines = [`${method} ${url} HTTP/${httpVersion}`]
  for (let i = 0; i < rawHeaders.length; i += 2)
    if (rawHeaders[i]!.toLowerCase() !== 'upgrade') lines.push(`${rawHeaders[i]}: ${rawHeaders[i + 1]}`)
  socket.unshift(Buffer.concat([Buffer.from(`${lines.join('\r\n')}\r\n\r\n`, 'latin1'), head]))
  this.emit(this instanceof TlsServer ? 'secureConnection' : 'connection', socket)
}
