import type { TerminationReason } from '../host/errors.ts'
import type { AnyRef } from '../kernel/actor/ref.ts'
import type { Watcher } from '../kernel/actor/watcher.ts'
import type { Link } from '../network/transport/transport.ts'
import { FINISH_FACTOR, POLL_MS, PROGRESS_BYTES, TRIFLE_BYTES, unfinishedWarning } from '../network/wire/budget.ts'
import type { Peer } from '../system/peers.ts'
import type { Cell } from './cell.ts'
import { answering, failWith, inbox, type ServersAsk } from './inbox.ts'
import { type Offers, offersOf } from './offers.ts'
import { mailOf, type Outgoing, outbox } from './outbox.ts'
import type { Page } from './page.ts'
import type { Offer, QueuedMessage } from './queue.ts'
import {
  ABORT,
  ABORTS,
  ASK,
  BYE,
  CHUNK,
  CREDIT,
  type Envelope,
  EVERYBODY,
  encodePayload,
  FAILURE,
  FINISHING,
  JOIN,
  MAY_FINISH,
  OFFER,
  PING,
  PONG,
  REPLY,
  ROOM,
  ROOM_REPORTS,
  seal,
  TELL,
  TERMINATED,
  UNWATCH,
  unseal,
  WATCH,
} from './wire.ts'

/** One session with one run of a server: at most one open link, and what outlives it. */
export interface Server {
  peer: Peer
  /** Where it has answered last: behind a proxy, not the address that it has itself. */
  dialled: string
  /** Number of links so far. */
  epoch: number
  /** The largest message that the server accepts. */
  messageBytes: number
  /** From the last welcome. */
  features: number
  session?: string | undefined
  callerHash?: string | undefined
  /** The actors of this page whose refs were sent in this session. */
  lent: WeakSet<Cell>
  /** This session has ended. Whatever it still sends is ignored. */
  isDown: boolean
  readonly isConnected: boolean
  /** @returns false if the message exceeds the budget, and is a dead letter */
  tell(to: number, ref: AnyRef, queued: QueuedMessage): boolean
  offer(to: number, ref: AnyRef, queued: QueuedMessage, offer: Offer): void
  watch(to: number, watcher: Watcher): void
  unwatch(watcher: Watcher): void
  /** A link is open. */
  open(link: Link): void
  receive(frame: Uint8Array): void
  drained(): void
  /** @param over the link that was lost: ignored unless it is the present one */
  closed(why: string, over?: Link): void
  /** An attempt to connect has failed: asks and offers fail without waiting for the next one. */
  unreachable(): void
  end(reason: 'node-down' | 'node-restarted' | 'left'): void
  /** Whether a goodbye would leave messages behind. */
  readonly needsFinishing: boolean
  /** Sends the waiting messages, as `Remoting.finishSending` does. Resolves when the server has them, or is lost. */
  finish(): Promise<void>
  /** Sends a goodbye behind all that can be sent. */
  leave(): void
}

/** A server that is silent for so many heartbeats is disconnected. */
const MAX_BEATS = 4
const NOTHING = new Uint8Array()
/** Another link has replaced this one, so its end is no loss. */
export const SUPERSEDED = 'superseded'

/**
 * @param refOf makes a ref of its parts
 * @param onLost makes another link
 * @param onLinkEnd gets the lifetime of each link, in ms
 */
export function serverOf(
  page: Page,
  peer: Peer,
  heartbeatMs: number,
  refOf: (pieces: unknown) => AnyRef,
  onLost: (server: Server) => void,
  onLinkEnd: (server: Server, livedMs: number) => void,
): Server {
  const out = outbox()
  const mail = mailOf(page, (id) => {
    if (server.features & ABORTS) push({ to: 0, payload: NOTHING, envelope: () => [ABORT, id] })
  })
  const offers = new Map<number, Offers>()
  /** False during an outage, and for a server that sends no reports of room. */
  let expectsReports = true
  let link: Link | null = null
  let openedMs = 0
  let pulse: Pulse | null = null
  let isFull = false
  let isFlushing = false
  let hasFailedDial = false
  /** A frame is due, if only with an acknowledgement. */
  let isDue = false

  /** System messages arrive exactly once: the last numbers sent and received, and the unacknowledged messages. */
  let lastNumber = 0
  let received = 0
  let log: Envelope[] = []
  /** The first messages of a new link. */
  let first: Envelope[] = []

  const server: Server = {
    peer,
    dialled: peer.address,
    epoch: 0,
    features: 0,
    messageBytes: Infinity,
    lent: new WeakSet(),
    isDown: false,
    get isConnected() {
      return link !== null
    },
    tell(to, ref, queued) {
      page.lent = server.lent
      const item = mail.outgoing(to, ref, queued, queued.origin === null ? TELL : ASK, server.messageBytes)
      if (!server.isDown && offers.get(to)?.precede() !== false && push(item)) return true
      item.lost?.(server.isDown ? 'node-down' : 'outbound-full')
      return false
    },
    offer(to, ref, queued, offer) {
      page.lent = server.lent
      const item = mail.outgoing(to, ref, queued, OFFER, server.messageBytes)
      if (!offers.has(to))
        offers.set(
          to,
          offersOf(page.now, push, () => expectsReports),
        )
      if (server.isDown) offer.end('node-down')
      else offers.get(to)!.add(item, offer)
    },
    watch(to, watcher) {
      if (server.isDown) watcher.terminated('node-down')
      else watches.add(to, watcher)
    },
    unwatch: (watcher) => watches.remove(watcher),

    open(opened) {
      link = opened
      openedMs = page.now()
      isFull = false
      expectsReports = (server.features & ROOM_REPORTS) !== 0
      first = [...log, ...incoming.opened(expectsReports)]
      pulse = pulseOf(page, opened, heartbeatMs, (silentBeats) => {
        if (silentBeats >= MAX_BEATS) return server.closed('silent')
        if (silentBeats >= 0.5) send([[PING]])
        flushSoon()
      })
      page.report({ type: 'peer-up', peer: server.peer })
      flushSoon()
    },
    receive(frame) {
      pulse!.heardMs = page.now()
      const [acknowledged, envelopes] = unseal(frame) as [number, Envelope[]]
      log = log.filter((envelope) => (envelope.at(-1) as number) > acknowledged)
      for (const envelope of envelopes) if (link) take(envelope)
    },
    drained() {
      for (const each of offers.values()) each.drained()
      isFull = false
      flush()
    },
    closed(why, over = link!) {
      if (link === null || link !== over) return
      detach(why)
      expectsReports = false
      page.report({ type: 'peer-lost', peer: server.peer, why })
      onLost(server)
    },
    unreachable() {
      hasFailedDial = true
      out.drop('unreachable', false)
      expectsReports = false
      for (const each of offers.values()) each.refuse('unreachable')
    },
    end(reason) {
      if (server.isDown) return
      detach(reason)
      server.isDown = true
      for (const each of offers.values()) each.refuse('node-down')
      out.drop('node-down', true)
      watches.end(reason === 'left' ? 'node-down' : reason)
      page.registry.forget(server.peer.uid)
      // A server that was never connected is not reported.
      if (server.epoch > 0) page.report({ type: 'peer-down', peer: server.peer, reason })
    },
    get needsFinishing() {
      return link === null ? isConnecting() && !out.isEmpty : out.usedBytes > TRIFLE_BYTES
    },
    async finish() {
      const endMs = page.now() + FINISH_FACTOR * page.stopTimeoutMs
      let progressMs = page.now()
      let takenBytes = 0
      const waitWhile = async (isWaiting: () => unknown): Promise<void> => {
        while (isWaiting() && page.now() < Math.min(endMs, progressMs + page.stopTimeoutMs)) {
          await new Promise<void>((resolve) => void page.after(POLL_MS, resolve))
          const bytes = link ? pulse!.sentBytes - link.bufferedBytes : 0
          if (bytes - takenBytes < PROGRESS_BYTES) continue
          takenBytes = bytes
          progressMs = page.now()
        }
      }
      await waitWhile(isConnecting)
      for (const each of offers.values()) each.precede()
      const mayFinish = server.features & MAY_FINISH
      if (mayFinish) {
        first.push(numbered([FINISHING]))
        out.ignoresCredit = true
      }
      flushSoon()
      await waitWhile(() => link && !out.isEmpty)
      if (mayFinish) say([FINISHING])
      const isUnfinished = (): unknown => link && (log.length > 0 || !out.isEmpty)
      await waitWhile(isUnfinished)
      if (isUnfinished()) page.log('/').warn(unfinishedWarning(server.peer.name))
    },
    leave() {
      for (const each of offers.values()) each.precede()
      server.drained()
      send([[BYE]])
    },
  }

  const incoming = inbox(page, refOf, () => flushSoon())

  // Out

  const isConnecting = (): boolean => server.epoch === 0 && !hasFailedDial && !server.isDown
  const push = (item: Outgoing): boolean => {
    if (!out.push(item)) return false
    flushSoon()
    return true
  }
  const numbered = (envelope: Envelope): Envelope => {
    log.push([...envelope, ++lastNumber])
    return log.at(-1)!
  }
  /** Sends a system message. @param to all earlier messages for that actor go first */
  const say = (envelope: Envelope, to = 0): boolean => {
    offers.get(to)?.precede()
    return push({ to, payload: NOTHING, envelope: () => numbered(envelope) })
  }
  const watches = watchesOf(page, say)

  const flushSoon = (): void => {
    if (!isFlushing) page.runtime.scheduler.defer(flush)
    isFlushing = true
  }
  const flush = (): void => {
    isFlushing = false
    while (link && !isFull) {
      const envelopes = [...first, ...incoming.credits(), ...out.take()]
      first = []
      for (const each of offers.values()) each.admit()
      if (envelopes.length === 0 && !isDue) return
      send(envelopes)
    }
  }
  const send = (envelopes: readonly Envelope[]): void => {
    isDue = false
    const frame = seal([received, envelopes])
    if (!link) return
    pulse!.sentBytes += frame.length
    if (!link.send(frame)) isFull = true
  }

  const detach = (why: string): void => {
    const lost = link
    link = null
    if (lost && why !== SUPERSEDED) onLinkEnd(server, page.now() - openedMs)
    pulse?.cancel()
    mail.linkLost()
    out.linkLost()
    for (const { window } of offers.values()) window.disconnected()
    lost?.close('normal', why)
  }

  // In

  /** The asks of the server that it may abort, by id. Each new one removes the oldest that have ended. */
  const abortable = new Map<number, ServersAsk>()

  /** Handles a system message unless it has come before. */
  const once = (number: unknown, act: () => void): void => {
    isDue = true
    flushSoon()
    if (number !== received + 1) return
    received++
    act()
  }

  const take = ([kind, to, ...rest]: Envelope): void => {
    const id = to as number
    // The meaning of the fields depends on the kind.
    const [second, third, fourth, fifth, sixth] = rest as [never, never, never, never, never]
    switch (kind) {
      case TELL:
      case OFFER:
      case ASK: {
        // Servers address a page by path only to tell their registrations, or a warning.
        const path = typeof to === 'number' ? null : incoming.nameOf(Array.isArray(to) ? to[0] : to)
        const message = incoming.nameOf(second)
        const [payload, bytes] = incoming.read(third)
        if (path !== null && message === 'warn') return void page.warnOnce('unhandled', '/', String(payload))
        if (path !== null) return void page.registry.heard(server.peer.uid, message, payload)
        const over = link
        const encode = (answer: unknown): Uint8Array => {
          page.lent = server.lent
          return encodePayload(answer, 'reply', server.messageBytes)
        }
        const answer = (envelope: Outgoing['envelope'], payload: Uint8Array = NOTHING): unknown =>
          link === over && push({ to: 0, payload, envelope })
        const origin = kind === ASK ? answering(page, message, fourth, fifth, encode, answer) : null
        // A page gets no other context than `ABORTABLE`.
        if (origin && sixth) {
          for (const [oldId, old] of abortable) {
            if (old.remainingMs()) break
            abortable.delete(oldId)
          }
          origin.isAbortable = true
          abortable.set(fourth, origin)
        }
        incoming.deliver(kind, id, { message, payload, own: false, origin, turn: 0 }, bytes)
        break
      }
      case ABORT:
        abortable.get(id)?.abort()
        break
      case REPLY:
        mail.answered(id, (origin) => origin.settle(incoming.read(second)[0]))
        break
      case FAILURE:
        mail.answered(id, (origin, asked) => failWith(origin, String(asked), rest))
        break
      case WATCH:
        once(fourth, () => watches.watched(id, second, third))
        break
      case UNWATCH:
        once(second, () => watches.unwatched(id))
        break
      case TERMINATED:
        once(third, () => watches.terminated(id, second))
        break
      case FINISHING:
        // A page takes messages without credit anyway.
        once(to, () => {})
        break
      case PING:
        send([[PONG]])
        break
      case BYE:
        server.end('left')
        break
      case CHUNK:
        incoming.add(id, fourth)
        break
      case JOIN:
        incoming.join(id)
        break
      case ROOM:
        offers.get(id)?.reported(second, third, fourth)
        flushSoon()
        break
      case CREDIT:
        if (id === EVERYBODY) for (const { window } of offers.values()) window.forgetEarlier()
        out.credit(id, second, third)
        flushSoon()
    }
  }
  return server
}

/** Watches between this page and one server, in both directions. */
export interface Watches {
  /** @param to uid of the watched actor */
  add(to: number, watcher: Watcher): void
  remove(watcher: Watcher): void
  /** A watched actor of the server has ended. */
  terminated(id: number, reason: TerminationReason): void
  /**
   * The server watches an actor of this page.
   *
   * @param by uid of the watching actor: all earlier messages for it are sent before the notice
   */
  watched(actor: number, id: number, by: number): void
  unwatched(id: number): void
  /** That run of the server is down. */
  end(reason: TerminationReason): void
}

/** @param say sends a system message, behind all earlier messages for `to` */
export function watchesOf(page: Page, say: (envelope: Envelope, to?: number) => unknown): Watches {
  const here = new Map<number, Watcher>()
  /** Ends a watch of the server, by its number there. */
  const there = new Map<number, () => void>()
  let lastId = 0
  return {
    add(to, watcher) {
      here.set(++lastId, watcher)
      say([WATCH, to, lastId, watcher.uid ?? 0])
    },
    remove(watcher) {
      for (const [id, other] of here) if (other === watcher && here.delete(id)) say([UNWATCH, id])
    },
    terminated(id, reason) {
      const watcher = here.get(id)
      here.delete(id)
      watcher?.terminated(reason)
    },
    watched(actor, id, by) {
      const cell = page.known.get(actor)
      const watcher: Watcher = {
        terminated(reason) {
          there.delete(id)
          say([TERMINATED, id, reason], by)
        },
      }
      there.set(id, () => cell?.removeWatcher(watcher))
      if (!cell) watcher.terminated('not-found')
      else cell.addWatcher(watcher)
    },
    unwatched(id) {
      there.get(id)?.()
      there.delete(id)
    },
    end(reason) {
      for (const unwatch of there.values()) unwatch()
      for (const watcher of here.values()) watcher.terminated(reason)
    },
  }
}

/** Watches one link for silence. */
export interface Pulse {
  /** When the last frame came, on the clock. */
  heardMs: number
  /** All that was sent. */
  sentBytes: number
  cancel(): void
}

/** @param onBeat called at each heartbeat with the number of silent ones */
export function pulseOf(page: Page, link: Link, heartbeatMs: number, onBeat: (silentBeats: number) => void): Pulse {
  let beatMs = page.now()
  let takenBytes = 0
  const beat = (): void => {
    next = page.after(heartbeatMs, beat)
    const nowMs = page.now()
    const { bufferedBytes } = link
    const leftBytes = pulse.sentBytes - bufferedBytes
    // Silence does not count after a stall of this page, nor while a slow link still sends the last ping.
    const isTaking = bufferedBytes > 0 && leftBytes > takenBytes
    if (isTaking || nowMs - beatMs > 2 * heartbeatMs) pulse.heardMs = nowMs
    beatMs = nowMs
    takenBytes = leftBytes
    onBeat((nowMs - pulse.heardMs) / heartbeatMs)
  }
  let next = page.after(heartbeatMs, beat)
  const pulse: Pulse = { heardMs: beatMs, sentBytes: 0, cancel: () => next.cancel() }
  return pulse
}
