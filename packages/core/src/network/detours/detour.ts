import type { Deadline } from '../../host/timer-queue.ts'
import type { Association } from '../peers/association.ts'
import type { Remoting } from '../remoting.ts'

/** Most lost connections are back within this time, in ms. */
const DIRECT_MS = 250
/** A dial and its handshake take at most so many round trips. */
const DIAL_TRIPS = 6
const KNOCK_MS = 1_000
/** A knock may take this long on slow links, in ms. */
const MAX_KNOCK_MS = 5_000
/** So many third nodes are tried at a time. */
const THIRDS = 3
/** The interval of dials while a tunnel is in use, and after a failed one, in ms. */
const REDIAL_MS = 5_000

/**
 * Connects two members through a third one while the link between them is broken, and replaces that tunnel once a dial succeeds.
 *
 * An answer through a third node shows that the peer is running. If a new dial still fails after that answer, the link is broken.
 * So a partition that has just healed causes no tunnel.
 */
export class Detour {
  readonly #remoting: Remoting
  readonly #association: Association
  /** The next step; there is one unless the peer has a direct link. */
  #next: Deadline | null = null
  /** Ends the waits for the knocks of this round. */
  #endKnocks: (() => void)[] = []
  #nextThird = 0
  #isReported = false

  constructor(remoting: Remoting, association: Association) {
    this.#remoting = remoting
    this.#association = association
  }

  /** The peer needs a connection, and has none. */
  wanted(): void {
    this.#after(DIRECT_MS, () => this.#knock())
  }

  /** The peer has a new link. @param via the name of its third node; null for a direct link */
  connected(via: string | null): void {
    const { node } = this.#remoting
    const { name, address } = this.#association.peer
    const link = `the link between "${node.name}" and "${name}"`
    if (via === null) {
      this.stop()
      if (this.#isReported) node.logger('/').info(`${link} works again`)
    } else {
      this.#after(REDIAL_MS, () => this.#redial())
      const wayOut = `check the network, and whether "${node.name}" can reach ${address}`
      if (!this.#isReported)
        node.logger('/').warn(`${link} is broken, so their messages go through "${via}"; ${wayOut}`)
    }
    this.#isReported = via !== null
  }

  stop(): void {
    this.#next?.cancel()
    this.#next = null
    for (const end of this.#endKnocks.splice(0)) end()
  }

  #after(delayMs: number, step: () => void): void {
    this.stop()
    this.#next = this.#remoting.node.timers.after(delayMs, step)
  }

  #knock(): void {
    const { tunnels, node } = this.#remoting
    const all = tunnels.thirds
    const thirds = all.slice(0, THIRDS).map(() => all[this.#nextThird++ % all.length]!)
    const sinceMs = node.runtime.clock.now()
    const answered = (third: Association): void => this.#dialThenTunnel(third, node.runtime.clock.now() - sinceMs)
    this.#endKnocks.push(tunnels.knock(this.#association.peer.uid, thirds, answered))
    if (this.#endKnocks.length > MAX_KNOCK_MS / KNOCK_MS) this.#endKnocks.shift()!()
    this.#next = node.timers.after(KNOCK_MS, () => this.#knock())
  }

  #dialThenTunnel(third: Association, tripMs: number): void {
    this.#after(DIRECT_MS + DIAL_TRIPS * tripMs, () => this.#tunnel(third, tripMs))
    this.#dial()
  }

  #tunnel(third: Association, tripMs: number): void {
    const { tunnels, dialer } = this.#remoting
    const { uid, address } = this.#association.peer
    const tunnel = dialer.isIntroducing(address) ? null : tunnels.open(uid, third)
    this.#after(tunnel === null ? KNOCK_MS : REDIAL_MS + DIAL_TRIPS * tripMs, () => this.#knock())
    if (tunnel !== null) dialer.dialAgain(address, tunnel)
  }

  #redial(): void {
    this.#after(REDIAL_MS, () => this.#redial())
    this.#dial()
  }

  #dial(): void {
    const { address } = this.#association.peer
    if (address !== '') this.#remoting.dialer.dialAgain(address)
  }
}
