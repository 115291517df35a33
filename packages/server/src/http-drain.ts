import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Server, Socket } from 'node:net'
import { setImmediate as nextIteration, setTimeout as sleep } from 'node:timers/promises'
import { Server as TlsServer } from 'node:tls'
import type { ActorSystem } from '@troupe/core'
import { sparingUnused, wrapEmit } from '@troupe/core/internal/network'
import { internalsOf } from '@troupe/core/internal/operations'
import { SHARED_PATH } from './http-client/shared-connection.ts'

/** A flood of connections keeps the port of a stopping node open for at most this time. */
const MAX_ACCEPT_MS = 2_000
/** A connection is unlikely to arrive during an iteration of the event loop that is this short. */
const SHORT_ITERATION_MS = 0.5
/** A proxy sends its request within this time after it has connected. */
const FIRST_REQUEST_MS = 100

/**
 * Makes the stop of a system begin with an HTTP server: it accepts no more connections, and finishes its requests while the
 * system still works. Call it before the server listens.
 */
export function drainOnStop(system: ActorSystem, server: Server, timeoutMs: number): void {
  const open = new Set<ServerResponse>()
  const sessions = new Set<{ close(): void }>()
  let onEnd: (() => void) | null = null
  const track = (request: IncomingMessage, response: ServerResponse): void => {
    if (isEventSource(request) || open.has(response)) return
    open.add(response)
    if (onEnd !== null) endKeepAlive(response)
    response.once('close', () => {
      open.delete(response)
      onEnd?.()
    })
  }
  // Not a listener: libraries such as Socket.IO replace the listeners, and Node behaves differently once there is one.
  wrapEmit(server, (event, args, emit) => {
    if (event === 'request' || event === 'checkContinue') track(...(args as Parameters<typeof track>))
    return emit()
  })
  server.on('session', (session) => {
    sessions.add(session)
    session.once('close', () => sessions.delete(session))
  })
  const listener = new Listener(server)
  const drain = async (): Promise<void> => {
    onEnd = () => {}
    for (const response of open) endKeepAlive(response)
    await listener.close()
    for (const session of sessions) session.close()
    await new Promise<void>((resolve) => {
      const limit = system.after(timeoutMs, () => {
        system.log.warn(
          `this node is stopping with ${open.size} unfinished HTTP requests; raise drainTimeoutMs (${timeoutMs})`,
        )
        resolve()
      })
      onEnd = () => {
        if (open.size > 0) return listener.closeUsedIdle()
        listener.closeAllIdle()
        limit.cancel()
        resolve()
      }
      onEnd()
    })
  }
  internalsOf(system).stopPhases.addOwn('requests', 'HTTP server', drain, MAX_ACCEPT_MS + timeoutMs + 1_000)
}

/** The same for the server at a port of this process, which a framework owns. Its next request reveals it. */
export function drainPortOnStop(system: ActorSystem, port: number, timeoutMs: number): void {
  const channel = 'http.server.request.start'
  // Node publishes a request before the server emits it, so this request is drained too.
  const onRequest = (message: unknown): void => {
    const { server, socket } = message as { readonly server: Server; readonly socket: Socket }
    if (socket.localPort !== port) return
    stopLooking()
    drainOnStop(system, server, timeoutMs)
  }
  const stopLooking = (): void => void unsubscribe(channel, onRequest)
  subscribe(channel, onRequest)
  internalsOf(system).stopPhases.addOwn('requests', 'search for the HTTP server', stopLooking)
}

/**
 * Closes the port of a server without a reset. A proxy tries another node after a refused connection, but repeats no POST after a reset.
 * The kernel resets the connections in its queue, of which Node accepts only one in each iteration of the event loop.
 */
class Listener {
  readonly #server: Server & { closeIdleConnections?(): void }
  readonly #sockets = new Set<Socket>()
  #accepted = 0
  #acceptedMs = Number.NEGATIVE_INFINITY

  constructor(server: Server) {
    this.#server = server
    server.on('connection', () => {
      this.#accepted++
      this.#acceptedMs = performance.now()
    })
    server.on(server instanceof TlsServer ? 'secureConnection' : 'connection', (socket: Socket) => {
      this.#sockets.add(socket)
      socket.once('close', () => this.#sockets.delete(socket))
    })
  }

  /** Resolves when the last connections have had the time to start their requests. */
  async close(): Promise<void> {
    await this.#emptyQueue()
    const isAwaiting = performance.now() - this.#acceptedMs < MAX_ACCEPT_MS
    sparingUnused(this.#sockets, () => this.#server.close())
    if (!isAwaiting) return
    await sleep(FIRST_REQUEST_MS)
    // In a busy process, timers run before the input that has arrived meanwhile is read.
    await nextIteration()
    await nextIteration()
  }

  closeUsedIdle(): void {
    sparingUnused(this.#sockets, () => this.closeAllIdle())
  }

  closeAllIdle(): void {
    this.#server.closeIdleConnections?.()
  }

  async #emptyQueue(): Promise<void> {
    // The rest of the current iteration may not poll the port.
    await nextIteration()
    const endMs = performance.now() + MAX_ACCEPT_MS
    for (let startMs = performance.now(); startMs < endMs; startMs = performance.now()) {
      const accepted = this.#accepted
      await nextIteration()
      if (this.#accepted === accepted && performance.now() - startMs < SHORT_ITERATION_MS) return
    }
  }
}

/** Its response never ends, and the browser reconnects by itself. */
function isEventSource({ method, headers, url }: IncomingMessage): boolean {
  return (
    (method === 'GET' || url?.endsWith(SHARED_PATH) === true) &&
    headers.accept?.startsWith('text/event-stream') === true
  )
}

/** The client then sends its next request to another node. HTTP/2 forbids the header, and has GOAWAY instead. */
function endKeepAlive(response: ServerResponse): void {
  if (!response.headersSent && response.req.httpVersionMajor === 1) response.setHeader('connection', 'close')
}
