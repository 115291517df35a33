import { SystemStoppedError, toError } from '../host/errors.ts'
import type { AnyRef } from '../kernel/actor/ref.ts'
import {
  DialBackoff,
  GRACE_PIECE_MS,
  jitter,
  MAX_REST_SHARE,
  MAX_WAIT_SHARE,
  mayRetry,
  TOKEN_MS,
} from '../network/handshake/retry.ts'
import { DialError, RefusedError } from '../network/transport/link-errors.ts'
import type { Transport } from '../network/transport/transport.ts'
import type { Peer } from '../system/peers.ts'
import { type Answer, introduce, type Prover } from './greeting.ts'
import type { Page } from './page.ts'
import { goneRef, PageRef } from './ref.ts'
import { type Server, SUPERSEDED, serverOf } from './server.ts'

/** How often a seed is checked, and the longest wait between two attempts of `connect`, in ms. */
const SEED_MS = 1_000
const MAX_REFUSED_MS = 30_000
/** The time after the start of a new session in which a page can send the refs of its actors again, in ms. */
const RENEWAL_MS = 1_000

export interface ServersSettings {
  readonly name: string
  /** The key of the uid. Only servers get it. */
  readonly key: string
  readonly cluster: string
  readonly secret?: Prover
  readonly token?: string | (() => string | undefined | Promise<string | undefined>)
  readonly disconnectGraceMs: number
  readonly heartbeatMs: number
  readonly handshakeTimeoutMs: number
  readonly reconnectMinMs: number
  readonly seeds?: readonly string[]
}

/** The servers that a page knows. */
export interface Servers {
  readonly peers: readonly Peer[]
  /** Why the last attempt to connect has failed. */
  failure(): string
  connect(address: string, timeoutMs: number): Promise<Peer>
  close(): Promise<void>
}

export function serversOf(page: Page, transport: Transport, settings: ServersSettings): Servers {
  const { name, key, cluster, secret, disconnectGraceMs, heartbeatMs, handshakeTimeoutMs, reconnectMinMs } = settings
  /** By uid. A server that is down is kept, and refused until it starts a new session. */
  const servers = new Map<string, Server>()
  /** By address, the uid of the server that answered last. */
  const uids = new Map<string, string>()
  const dials = new Map<string, Promise<Server>>()
  const backoff = new DialBackoff(page.runtime.clock, reconnectMinMs)
  let isClosed = false
  let failure = 'check `seeds` and `token`'

  const at = (address: string): Server | undefined => servers.get(uids.get(address) ?? '')
  const begin = (peer: Peer): Server => {
    const server = serverOf(page, peer, heartbeatMs, refOf, regain, ({ peer }, livedMs) => {
      for (const [address, uid] of uids) if (uid === peer.uid) backoff.ended(address, livedMs)
    })
    server.isDown = isClosed
    servers.set(peer.uid, server)
    // It ends at once for a server that has just answered.
    regain(server)
    return server
  }
  const refOf = (pieces: unknown): AnyRef => {
    const [address, nodeUid, path, uid] = pieces as [string, string, string, number]
    // A server adds a suffix to the uid of a page that has returned.
    if (nodeUid.startsWith(page.uid)) return page.known.get(uid)?.ref ?? goneRef(page, path, uid)
    // A server is dialled only when there is something to send.
    const server = (): Server => servers.get(nodeUid) ?? begin({ uid: nodeUid, name: '', address })
    const ref: AnyRef = new PageRef<never>(
      page,
      {
        reportsRejections: true,
        put: (queued) => server().tell(uid, ref, queued),
        offer: (queued, offer) => server().offer(uid, ref, queued, offer),
        addWatcher: (watcher) => server().watch(uid, watcher),
        removeWatcher: (watcher) => server().unwatch(watcher),
      },
      path,
      uid,
      nodeUid,
      address,
    )
    return ref
  }

  // Connecting

  /** Makes one attempt per address at a time. Further calls for that address join it. */
  const dial = (address: string): Promise<Server> => {
    const underWay = dials.get(address) ?? attempt(address).finally(() => dials.delete(address))
    dials.set(address, underWay)
    return underWay
  }
  const attempt = async (address: string): Promise<Server> => {
    const token =
      typeof settings.token === 'function'
        ? await Promise.race([
            settings.token(),
            sleep(TOKEN_MS).then(() => {
              throw new Error('`token` timed out')
            }),
          ])
        : settings.token
    const abort = new AbortController()
    const timer = page.after(handshakeTimeoutMs, () => abort.abort())
    const link = await transport.dial(address, abort.signal).finally(() => timer.cancel())
    const last = at(address)
    const hello = {
      cluster,
      name,
      uid: page.uid,
      address: '',
      role: 'client',
      key,
      token,
      epoch: last?.epoch ?? 0,
      down: last?.isDown ? last.peer.uid : '',
      callerHash: last?.callerHash,
    }
    return introduce(page, link, handshakeTimeoutMs, hello, secret, (answer) => {
      if (isClosed) throw new SystemStoppedError(name, 'connect')
      return answer.troupe === 'welcome' ? welcomed(answer, address, hello.down) : refused(answer, address)
    }).catch((error) => {
      const { reason, message } = error
      if (reason !== 'duplicate') {
        // The next attempt of a page that has become another caller succeeds, so it does not wait.
        const isOther = reason === 'quarantined' && last?.callerHash
        if (isOther) Object.assign(last, { callerHash: undefined, lent: new WeakSet() })
        backoff.ended(address, isOther ? Infinity : 0)
        // Only a page that is loaded anew gets what has changed since this one was let in.
        const code = last?.epoch && reason !== 'denied' && !mayRetry(error) ? 'quarantined' : reason
        if (reason) page.report({ type: 'link-refused', peer: address, code, message })
      }
      throw error
    })
  }
  /** @param down the server that the hello has named as down */
  const welcomed = (answer: Answer, dialled: string, down: string): Server => {
    const { uid, name, address, epoch, features = 0, messageBytes, isNew, session, callerHash } = answer
    const peer = { uid, name, address: address || dialled }
    const before = at(peer.address)
    let server = servers.get(uid) ?? begin(peer)
    if (server.epoch && (isNew || session !== server.session)) {
      const old = server
      old.end('node-down')
      server = begin(peer)
      page.after(RENEWAL_MS, () => {
        // Such an actor would wait forever for messages. The followers of entities have ended with the old session.
        if ([...page.known.values()].some((cell) => old.lent.has(cell) && !server.lent.has(cell)))
          page.report({ type: 'link-refused', peer: dialled, code: 'quarantined', message: `${name} lost its refs` })
      })
    }
    for (const address of [dialled, peer.address]) uids.set(address, uid)
    // Behind a balancer, the hello may have named another server. Otherwise this one runs a release without new sessions.
    if (server.isDown)
      throw new RefusedError(dialled, down === uid ? 'quarantined' : 'busy', `${name} is marked as down`)
    if (before !== server) before?.end('node-restarted')
    server.closed(SUPERSEDED)
    return Object.assign(server, { peer, dialled, epoch, features, messageBytes, session, callerHash })
  }
  const refused = ({ uid, code, message }: Answer, address: string): never => {
    if (code === 'duplicate') uids.set(address, uid)
    // Behind a balancer, another server than the last one may have refused.
    else if (code !== 'busy') servers.get(uid)?.end(code === 'stopping' ? 'left' : 'node-down')
    throw new RefusedError(address, code, message)
  }

  /**
   * Tries until there is a connection or `isOver` returns true. The waits double up to `mostMs`, with jitter.
   *
   * @param onFailure called for each failed attempt
   * @param restShare longest rest of an address whose links end soon, as a share of the grace period
   */
  const reach = async (
    address: string,
    isOver: () => boolean,
    mostMs: number,
    onFailure: (error: Error) => void,
    firstMs = 0,
    restShare = MAX_REST_SHARE,
  ): Promise<Server | null> => {
    let limitMs = mostMs
    for (let waitMs = firstMs; ; waitMs = Math.min(limitMs, 2 * waitMs || reconnectMinMs)) {
      const restMs = Math.min(backoff.restMs(address), restShare * disconnectGraceMs)
      const delayMs = Math.max(waitMs, restMs) * jitter(page.runtime.random)
      if (delayMs) await sleep(delayMs)
      if (isOver()) return null
      const known = at(address)
      try {
        return known?.isConnected ? known : await dial(address)
      } catch (thrown) {
        if (isOver()) return null
        const error = toError(thrown)
        failure = error.message
        // A sign-in may end a denial at any time. Only a deploy ends other refusals.
        limitMs = mayRetry(error) || (error as RefusedError).reason === 'denied' ? mostMs : MAX_REFUSED_MS
        onFailure(error)
      }
    }
  }
  const sleep = (ms: number): Promise<void> => new Promise((resolve) => void page.after(ms, resolve))

  /** Reconnects to a server until its grace period is over. Then it counts as down. */
  const regain = (server: Server): void => {
    const { epoch } = server
    const isOver = (): boolean => isClosed || server.isDown || server.epoch !== epoch
    const mostMs = Math.max(reconnectMinMs, MAX_WAIT_SHARE * disconnectGraceMs)
    const redial = async (): Promise<void> => {
      for (let waitMs = reconnectMinMs; !isOver(); waitMs = mostMs) {
        await reach(server.dialled, isOver, mostMs, server.unreachable, waitMs)
        // Another server may have answered there.
        if (!isOver()) server.unreachable()
      }
    }
    void redial()
    const countDown = async (): Promise<void> => {
      let leftMs = disconnectGraceMs
      do {
        const sinceMs = page.now()
        await sleep(Math.min(GRACE_PIECE_MS, leftMs))
        const tookMs = page.now() - sinceMs
        // A stalled page receives nothing, so that time does not count.
        if (tookMs < 2 * GRACE_PIECE_MS) leftMs -= tookMs
        if (isOver()) return
      } while (leftMs > 0)
      server.end('node-down')
      // It was never connected, and may still start.
      if (epoch === 0) servers.delete(server.peer.uid)
    }
    void countDown()
  }

  const followed = new Set<string>()
  /** Connects to an address, again after each lost connection. */
  const follow = async (address: string): Promise<void> => {
    if (followed.has(address)) return
    followed.add(address)
    while (!isClosed) {
      await reach(
        address,
        () => isClosed,
        SEED_MS,
        ({ message }) => page.warnOnce('connection', '/', message),
      )
      await sleep(SEED_MS)
    }
  }

  for (const seed of settings.seeds ?? []) void follow(seed)

  return {
    get peers() {
      return [...servers.values()].filter(({ isConnected }) => isConnected).map(({ peer }) => peer)
    },
    failure: () => failure,
    connect: (address, timeoutMs) =>
      new Promise((resolve, reject) => {
        let isOver = false
        let last: Error = new DialError(address, `no answer within ${timeoutMs} ms`)
        const { waiting } = page.registry
        const end = (error = last): void => {
          isOver = true
          timer.cancel()
          waiting.delete(end)
          reject(error)
        }
        const timer = page.after(timeoutMs, () => end())
        waiting.add(end)
        const failed = (error: Error): void => {
          last = error
          if (!mayRetry(error)) end()
        }
        void reach(address, () => isOver, SEED_MS, failed, 0, 0).then((server) => {
          if (server !== null) {
            resolve(server.peer)
            void follow(address)
          }
          end()
        })
      }),
    async close() {
      // Without a backlog the goodbye leaves in this task, which may be the last one of the page.
      const behind = [...servers.values()].filter((server) => server.needsFinishing)
      if (behind.length > 0) await Promise.all(behind.map((server) => server.finish()))
      isClosed = true
      for (const server of servers.values()) server.leave()
      // Other listeners of `pagehide` may still tell something. Then this never goes on.
      await new Promise<void>((resolve) => page.runtime.scheduler.yield(resolve))
      for (const server of servers.values()) server.end('left')
      await transport.close()
    },
  }
}
