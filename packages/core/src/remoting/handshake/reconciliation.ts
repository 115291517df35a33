import { firstUidOf } from '../peers/peer.ts'
import type { Remoting } from '../remoting.ts'
import type { Hello, Refusal, Welcome } from './greeting.ts'

type Counts = Required<Pick<Welcome, 'peerCount' | 'clientCount'>>

/** A run that has marked this node as down, or the reverse. Its address is empty if it only dials. */
interface Apart {
  readonly uid: string
  readonly address: string
}

/** A member that was paused learns within this time that its cluster has marked it as down. It then stops, or gets a new uid. */
const MEMBER_WAIT_MS = 3_000
/** Nodes and clients that were cut off together return within this time. By then, a paused node has also noticed which links are dead. */
const RETURN_MS = 10_000
/** How often a node that stays apart checks whether it may rejoin now, in ms. */
const RECHECK_MS = 1_000

/**
 * Brings two running nodes together again after one has marked the other as down, unless both are members: their cluster decides that.
 *
 * One of the two rejoins, as a member does. Either would do, because its new uid is not quarantined, and it forgets its own quarantine.
 * But its other peers see a restart, so the one with fewer connected nodes rejoins. That is the one that was paused or cut off. In a tie
 * it is the one with fewer clients. The dialler compares the numbers. A member, or a node before 0.4, announces none and
 * never yields, although it may be the one that was paused. So a node with other peers does not rejoin for it at once.
 *
 * Before `defaults: '0.4'`, a node neither yields nor announces numbers while another peer would lose its refs.
 */
export class Reconciliation {
  readonly #remoting: Remoting
  /** By address, the run that has to rejoin. The next hello tells it so. */
  readonly #due = new Map<string, string>()
  /** By address, the member for which this node rejoins if it still answers at that time, in ms of the clock. */
  readonly #awaited = new Map<string, { readonly uid: string; readonly untilMs: number }>()
  /** By address, or else by name, the runs from which this node stays apart for the sake of its other peers. */
  readonly #apart = new Map<string, Apart>()

  constructor(remoting: Remoting) {
    this.#remoting = remoting
  }

  get #isPlainNode(): boolean {
    const { role, rules } = this.#remoting.settings
    return role === 'node' && rules === null
  }

  /** Whether this node may rejoin for the run `uid`. */
  #mayYield(uid: string): boolean {
    return this.#isPlainNode && (this.#remoting.settings.rejoinsDespitePeers || !this.#hasRefHolders(uid))
  }

  /**
   * Whether a connected peer beside `uid` would lose its refs by a rejoin. A client that has just come, or a node that has just rejoined,
   * does not count: it would keep this node out only because it was faster after the same pause or partition.
   */
  #hasRefHolders(uid: string): boolean {
    const { node, runs } = this.#remoting
    const nowMs = node.runtime.clock.now()
    return runs.book.all.some(({ peer, connected, sinceMs }) => {
      const isNew = nowMs - sinceMs < RETURN_MS && (peer.role === 'client' || firstUidOf(peer.uid) !== peer.uid)
      return connected && peer.uid !== uid && !isNew
    })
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
    return role !== 'client' && this.#mayYield(uid) ? this.#countsBeside(uid) : {}
  }

  /** Rejoins if the dialler demands it, or if that is marked as down and cannot yield. @returns whether another dial may succeed */
  yieldsTo(hello: Hello): boolean {
    const { node, runs } = this.#remoting
    if (!this.#isPlainNode || hello.role === 'client') return false
    const isDown = runs.quarantine.has(hello.uid) && !this.#isReplaced(hello.uid, hello.address)
    if (!isDown && hello.down !== node.uid) return false
    if (!this.#mayYield(hello.uid)) {
      this.#stayApart(hello, hello.address || hello.name)
      return false
    }
    const cannotYield = hello.down === undefined || hello.rules !== undefined
    if (cannotYield) return this.#giveWay(hello, hello.address || hello.name)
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
    const mayYield = this.#mayYield(answer.uid)
    if (peerCount === undefined) {
      if (!mayYield && this.#isPlainNode) this.#stayApart({ uid: answer.uid, address }, address)
      return mayYield && this.#giveWay(answer, address)
    }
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
   * Rejoins for a node that cannot yield, at once if no other peer sees that. Otherwise it gives a member time to get a new uid, and
   * stays apart from a node before 0.4.
   *
   * @returns whether another dial may succeed
   */
  #giveWay({ uid, rules }: Hello | Welcome | Refusal, address: string): boolean {
    if (this.#remoting.settings.rejoinsDespitePeers && this.#remoting.peers.some((peer) => peer.uid !== uid)) {
      if (!rules) return false
      const nowMs = this.#remoting.node.runtime.clock.now()
      if (this.#awaited.get(address)?.uid !== uid) this.#awaited.set(address, { uid, untilMs: nowMs + MEMBER_WAIT_MS })
      if (nowMs < this.#awaited.get(address)!.untilMs) return true
    }
    this.#rejoin(address)
    return true
  }

  /**
   * Dials that run again once no peer keeps this node from rejoining, and warns once if that takes long. A node that has just resumed
   * may still count peers that have given it up.
   */
  #stayApart({ uid, address }: Apart, other: string): void {
    if (this.#apart.get(other)?.uid === uid) return
    const { node } = this.#remoting
    const apart = { uid, address }
    this.#apart.set(other, apart)
    let checks = 0
    const check = (): void => {
      if (this.#apart.get(other) !== apart) return
      const isBack = this.#remoting.peers.some((peer) => firstUidOf(peer.uid) === firstUidOf(uid))
      if (isBack || this.#isReplaced(uid, address)) return void this.#apart.delete(other)
      if (this.#mayYield(uid)) {
        this.#apart.delete(other)
        if (address !== '') this.#redial(address)
        return
      }
      if (++checks === RETURN_MS / RECHECK_MS)
        node
          .logger('/')
          .warn(
            `this node or ${other} has marked the other as down. They stay apart, because a rejoin would end the refs that other ` +
              "peers hold; restart one of the two, or set defaults: '0.4' on all nodes",
          )
      node.timers.after(RECHECK_MS, check)
    }
    node.timers.after(RECHECK_MS, check)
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
    const known = [...runs.book.all.map(({ peer }) => peer), ...this.#apart.values()]
    const addresses = known.flatMap(({ address }) => address || [])
    node
      .logger('/')
      .warn(
        `this node or ${other} has marked the other as down. This node is rejoining under a new uid, so find its actors again; ` +
          'to tolerate longer pauses and partitions, raise disconnectGraceMs',
      )
    this.#awaited.clear()
    this.#apart.clear()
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
