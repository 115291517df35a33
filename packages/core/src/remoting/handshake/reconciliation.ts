import type { Remoting } from '../remoting.ts'
import type { Hello, Refusal, Welcome } from './greeting.ts'

type Counts = Required<Pick<Welcome, 'peerCount' | 'clientCount'>>

/**
 * Brings two running nodes together again after one has marked the other as down, unless both are members: their cluster decides that.
 *
 * One of the two rejoins, as a member does. Either would do, because its new uid is not quarantined, and it forgets its own quarantine.
 * But its other peers see a restart, so the one with fewer connected nodes rejoins. That is the one that was paused or cut off. In a tie
 * it is the one with fewer clients. The dialler compares the numbers. A member, or a node before 0.4, announces none and
 * never yields.
 */
export class Reconciliation {
  readonly #remoting: Remoting
  /** By address, the run that has to rejoin. The next hello tells it so. */
  readonly #due = new Map<string, string>()

  constructor(remoting: Remoting) {
    this.#remoting = remoting
  }

  get #mayYield(): boolean {
    const { role, rules } = this.#remoting.settings
    return role === 'node' && rules === null
  }

  /** The field of this node's hello to `address`. */
  helloTo(address: string): Pick<Hello, 'down'> {
    const uid = this.#due.get(address)
    if (uid !== undefined && this.#remoting.runs.quarantine.has(uid)) return { down: uid }
    this.#due.delete(address)
    return this.#mayYield ? { down: '' } : {}
  }

  /** The fields of this node's answer to a hello. */
  answerTo({ role, uid }: Hello): Partial<Counts> {
    return this.#mayYield && role !== 'client' ? this.#countsBeside(uid) : {}
  }

  /** Rejoins if the dialler demands it, or if that is marked as down and cannot yield. @returns whether this node has rejoined */
  yieldsTo(hello: Hello): boolean {
    const { node, runs } = this.#remoting
    if (!this.#mayYield || hello.role === 'client') return false
    const cannotYield = hello.down === undefined || hello.rules !== undefined
    const isStuck = cannotYield && runs.quarantine.has(hello.uid) && !this.#isReplaced(hello.uid, hello.address)
    if (hello.down !== node.uid && !isStuck) return false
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
    if (!this.#mayYield && answer.peerCount === undefined) return false
    const own = this.#countsBeside(answer.uid)
    const { peerCount = Number.POSITIVE_INFINITY, clientCount = 0 } = answer
    const lead = own.peerCount - peerCount || own.clientCount - clientCount
    if (this.#mayYield && (lead === 0 ? answer.troupe === 'refusal' : lead < 0)) {
      this.#rejoin(address)
    } else {
      this.#remoting.declareDown(answer.uid)
      this.#due.set(address, answer.uid)
    }
    this.#redial(address)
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
