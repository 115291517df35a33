import type { Remoting } from '../remoting.ts'
import type { Hello, Refusal, Welcome } from './greeting.ts'

type Counts = Required<Pick<Welcome, 'peerCount' | 'clientCount'>>

/** A member that was paused learns within this time that its cluster has marked it as down. It then stops, or gets a new uid. */
const MEMBER_WAIT_MS = 3_000

/**
 * Brings two running nodes together again after one has marked the other as down, unless both are members: their cluster decides that.
 *
 * One of the two rejoins, as a member does. Either would do, because its new uid is not quarantined, and it forgets its own quarantine.
 * But its other peers see a restart, so the one with fewer connected nodes rejoins. That is the one that was paused or cut off. In a tie
 * it is the one with fewer clients. The dialler compares the numbers. A member announces none and
 * never yields, although it may be the one that was paused. So a node with other peers does not rejoin for it at once.
 */
export class Reconciliation {
  readonly #remoting: Remoting
  /** By address, the run that has to rejoin. The next hello tells it so. */
  readonly #due = new Map<string, string>()
  /** By address, the member for which this node rejoins if it still answers at that time, in ms of the clock. */
  readonly #awaited = new Map<string, { readonly uid: string; readonly untilMs: number }>()

  constructor(remoting: Remoting) {
    this.#remoting = remoting
  }

  get #isPlainNode(): boolean {
    const { role, rules } = this.#remoting.settings
    return role === 'node' && rules === null
  }

  /** The field of this node's hello to `address`. */
  helloTo(address: string): Pick<Hello, 'down'> {
    const uid = this.#due.get(address)
    if (uid !== undefined && this.#remoting.runs.quarantine.has(uid)) return { down: uid }
    this.#due.delete(address)
    return this.#isPlainNode ? { down: '' } : {}
  }

  /** The fields of this node's answer to a hello. */
  answerTo({ role, uid }: Hello): Partial<Counts> {
    return role !== 'client' && this.#isPlainNode ? this.#countsBeside(uid) : {}
  }

  /** Rejoins if the dialler demands it, or if that is marked as down and cannot yield. @returns whether another dial may succeed */
  yieldsTo(hello: Hello): boolean {
    const { node, runs } = this.#remoting
    if (!this.#isPlainNode || hello.role === 'client') return false
    const isDown = runs.quarantine.has(hello.uid) && !this.#isReplaced(hello.uid, hello.address)
    if (!isDown && hello.down !== node.uid) return false
    const isMember = hello.rules !== undefined
    if (isMember) return this.#giveWay(hello, hello.address || hello.name)
    if (hello.down !== node.uid) return false
    this.#rejoin(hello.name)
    return true
  }

  /**
   * Decides which node rejoins. In a tie, that is the one that is marked as down.
   *
   * @param answer a refusal of this node as quarantined, or a welcome by a node that this one has quarantined
   * @returns whether another dial may succeed
   */
  resolve(answer: Refusal | Welcome, address: string): boolean {
    if (this.#remoting.settings.role === 'client' || this.#isReplaced(answer.uid, address)) return false
    const { peerCount, clientCount = 0 } = answer
    const mayYield = this.#isPlainNode
    if (peerCount === undefined) return mayYield && this.#giveWay(answer, address)
    const own = this.#countsBeside(answer.uid)
    const lead = own.peerCount - peerCount || own.clientCount - clientCount
    if (mayYield && (lead === 0 ? answer.troupe === 'refusal' : lead < 0)) {
      this.#rejoin(address)
    } else {
      this.#remoting.declareDown(answer.uid)
      this.#due.set(address, answer.uid)
    }
    this.#redial(address)
    return true
  }

  /**
   * Rejoins for a member, immediately if no other peer sees that. Otherwise it gives the member time to get a new uid.
   *
   * @returns whether another dial may succeed
   */
  #giveWay({ uid }: Hello | Welcome | Refusal, address: string): boolean {
    if (this.#remoting.peers.some((peer) => peer.uid !== uid)) {
      const nowMs = this.#remoting.node.runtime.clock.now()
      if (this.#awaited.get(address)?.uid !== uid) this.#awaited.set(address, { uid, untilMs: nowMs + MEMBER_WAIT_MS })
      if (nowMs < this.#awaited.get(address)!.untilMs) return true
    }
    this.#rejoin(address)
    return true
  }

  /** Whether another run is connected at that address. Then a greeting of this one is merely late. */
  #isReplaced(uid: string, address: string): boolean {
    return this.#remoting.runs.book.othersAt(address, uid).some(({ connected }) => connected)
  }

  #countsBeside(uid: string): Counts {
    const others = this.#remoting.peers.filter((peer) => peer.uid !== uid)
    const clientCount = others.filter(({ role }) => role === 'client').length
    return { peerCount: others.length - clientCount, clientCount }
  }

  #rejoin(other: string): void {
    const { node, runs } = this.#remoting
    const addresses = runs.book.all.flatMap(({ peer }) => peer.address || [])
    node
      .logger('/')
      .warn(
        `this node or ${other} has marked the other as down. This node is rejoining under a new uid, so find its actors again; ` +
          'to tolerate longer pauses and partitions, raise disconnectGraceMs',
      )
    this.#awaited.clear()
    this.#remoting.rejoin()
    for (const address of addresses) this.#redial(address)
  }

  /** The peer may be no seed, and may be unable to dial this node. */
  #redial(address: string): void {
    const { node, settings } = this.#remoting
    node.timers.after(settings.reconnectMinMs, () => {
      this.#remoting
        .connect(address, settings.disconnectGraceMs + settings.handshakeTimeoutMs)
        .catch((error) => node.logger('/').debug(`cannot connect to ${address}`, error))
    })
  }
}
