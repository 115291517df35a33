import type { ServerResponse } from 'node:http'
import type { ActorSystem } from '@troupe/core'
import { textsOf } from '@troupe/core/internal/kernel'
import type { History } from './history.ts'

/** A quiet stream gets a comment so often, in ms. Proxies and `fetch` close a connection that is idle for long. */
const HEARTBEAT_MS = 10_000
/** A viewer that has read nothing for so long is disconnected, in ms. */
const STUCK_MS = 30_000
const PROGRESS_MS = 200
const MAX_BUFFERED_BYTES = 1024 * 1024

export function json(response: ServerResponse, status: number, value: unknown): void {
  text(response, status, `${jsonOf(value)}\n`, 'application/json; charset=utf-8')
}

export function text(
  response: ServerResponse,
  status: number,
  content: string,
  type = 'text/plain; charset=utf-8',
): void {
  response.writeHead(status, { 'content-type': type, 'content-length': Buffer.byteLength(content) })
  response.end(content)
}

/** JSON on one line for any reader, and safe to print: `JSON.stringify` leaves C1 controls, U+2028 and direction marks as they are. */
function jsonOf(value: unknown): string {
  return JSON.stringify(value).replace(
    /[\p{Cc}\p{Zl}\p{Zp}\p{Bidi_Control}]/gu,
    (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`,
  )
}

/**
 * Streams snapshots, each of which replaces the one before. A slow viewer gets fewer of them: one is in transit, and the latest waits.
 *
 * @param subscribe returns a function that ends the subscription
 */
export function streamLatest(
  response: ServerResponse,
  system: ActorSystem,
  subscribe: (show: (snapshot: object) => void) => () => void,
): void {
  let latest: object | null = null
  let sinceMs = 0
  stream(response, system, (send) => {
    response.on('drain', () => {
      if (latest !== null) send(latest)
      latest = null
    })
    return subscribe((snapshot) => {
      if (!response.writableNeedDrain) return send(snapshot)
      if (latest === null) sinceMs = system.clock.now()
      else if (system.clock.now() - sinceMs > STUCK_MS) response.destroy()
      latest = snapshot
    })
  })
}

/** Streams the events after `lastId`. A slow reader catches up from the history, and is told how many events are no longer there. */
export function streamEvents(response: ServerResponse, system: ActorSystem, history: History, lastId: number): void {
  let sentId = history.isOwn(lastId) ? lastId : null
  stream(response, system, (send) => {
    const catchUp = (): void => {
      if (response.writableLength > MAX_BUFFERED_BYTES) return
      for (const event of history.after(sentId ?? 0)) {
        const count = event.id - 1 - (sentId ?? event.id - 1)
        const text = `${count} events were dropped, because this reader fell behind`
        if (count > 0) send({ id: event.id - 1, atMs: event.atMs, type: 'events-dropped', subject: '', text })
        send(event, event.id)
        sentId = event.id
      }
    }
    catchUp()
    response.on('drain', catchUp)
    return history.subscribe(catchUp)
  })
}

/** Streams the progress of an action, and then its result or error. The action is aborted if the viewer goes. */
export function streamAction(
  response: ServerResponse,
  system: ActorSystem,
  act: (options: {
    readonly signal: AbortSignal
    readonly onProgress: (progress: unknown) => void
  }) => Promise<unknown>,
): void {
  stream(response, system, (send) => {
    const controller = new AbortController()
    let nextMs = system.clock.now() + PROGRESS_MS
    const onProgress = (progress: unknown): void => {
      if (system.clock.now() < nextMs || response.writableNeedDrain) return
      nextMs = system.clock.now() + PROGRESS_MS
      send({ progress })
    }
    void act({ signal: controller.signal, onProgress })
      .then(
        (progress) => send({ progress, isDone: true }),
        (error) => send({ error: textsOf(error).message }),
      )
      .then(() => response.end())
    return () => controller.abort()
  })
}

/** Sends server-sent events until the viewer is gone. @param subscribe returns a function that ends the subscription */
function stream(
  response: ServerResponse,
  system: ActorSystem,
  subscribe: (send: (message: unknown, id?: number) => void) => () => void,
): void {
  if (response.destroyed) return
  // Without the second header nginx holds events back until its buffer is full.
  response.writeHead(200, { 'content-type': 'text/event-stream; charset=utf-8', 'x-accel-buffering': 'no' })
  if (response.req.method === 'HEAD') return void response.end()
  response.flushHeaders()
  const beat = (): void => {
    if (!response.writableNeedDrain && !response.writableEnded) response.write(':\n')
    heartbeat = system.after(HEARTBEAT_MS, beat)
  }
  let heartbeat = system.after(HEARTBEAT_MS, beat)
  const end = subscribe((message, id) => {
    response.write(`${id === undefined ? '' : `id: ${id}\n`}data: ${jsonOf(message)}\n\n`)
  })
  response.on('close', () => {
    heartbeat.cancel()
    end()
  })
}
