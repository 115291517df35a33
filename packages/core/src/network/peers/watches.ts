import type { TerminationReason } from '../../host/errors.ts'
import { MalformedFrameError } from '../../host/errors.ts'
import type { Watcher } from '../../kernel/actor/watcher.ts'
import type { LocalTarget } from '../../kernel/cell/cell-host.ts'
import type { Sender } from '../outbound/sender.ts'
import { chosenKey, Kind, type To } from '../wire/envelopes.ts'

/** Maximum of watches that one peer may have here. Each takes memory as long as its actor lives. */
const MAX_WATCHES = 262_144
/** Approximate memory of one watch, in bytes. */
const WATCH_BYTES = 200

/** A watch of an actor of the peer. */
interface Outward {
  readonly to: To
  readonly watcher: Watcher
  /** Called before the watcher is told that the peer is down. */
  readonly onDown: (() => void) | undefined
}

/** A watch by an actor of the peer. */
class Inward implements Watcher {
  readonly target: LocalTarget | null
  readonly terminated: (reason: TerminationReason) => void

  constructor(target: LocalTarget | null, terminated: (reason: TerminationReason) => void) {
    this.target = target
    this.terminated = terminated
  }
}

/** Sends system messages. */
type SystemSender = Pick<Sender, 'pushSystem' | 'pushNotice'>

/** Shared by all peers without watches. Most clients have none, and a map takes 200 bytes. */
const NONE = new Map<never, never>()

/**
 * The watches between this node and one peer, in both directions. Their messages arrive once and in order
 * (`SystemLog`), so each watch brings one notice, however often the connection is lost.
 */
export class RemoteWatches {
  readonly #sender: SystemSender
  readonly #local: (to: To) => LocalTarget | null
  #outward: Map<number, Outward> = NONE
  #ids: Map<Watcher, number> = NONE
  #inward: Map<number | string, Inward> = NONE
  #lastId = 0
  #isOver = false

  constructor(sender: SystemSender, local: (to: To) => LocalTarget | null) {
    this.#sender = sender
    this.#local = local
  }

  watch(to: To, watcher: Watcher, onDown?: () => void): void {
    if (this.#isOver) return void watcher.terminated('node-down')
    if (this.#outward.size === 0) {
      this.#outward = new Map()
      this.#ids = new Map()
    }
    const id = ++this.#lastId
    this.#outward.set(id, { to, watcher, onDown })
    this.#ids.set(watcher, id)
    this.#sender.pushSystem([Kind.watch, to, id, watcher.uid ?? 0])
  }

  unwatch(watcher: Watcher): void {
    const id = this.#ids.get(watcher)
    if (id === undefined) return
    this.#forget(id, watcher)
    this.#sender.pushSystem([Kind.unwatch, id])
  }

  /** Whether any actor here watches one of the peer. */
  get watching(): boolean {
    return this.#outward.size > 0
  }

  /** Memory of the peer's watches, in bytes. */
  get heldBytes(): number {
    return WATCH_BYTES * this.#inward.size
  }

  /** A watched actor of the peer has ended. */
  terminated(id: number, reason: string): void {
    const outward = this.#outward.get(id)
    if (outward === undefined) return
    this.#forget(id, outward.watcher)
    outward.watcher.terminated(isTerminationReason(reason) ? reason : 'stopped')
  }

  /**
   * Adds a watch by the peer.
   *
   * @param by uid of its watching actor; 0 for none
   * @throws {MalformedFrameError} above the maximum
   */
  watchedBy(to: To, id: number, by: number): void {
    if (this.#inward.has(chosenKey(id))) return
    if (this.#inward.size >= MAX_WATCHES)
      throw new MalformedFrameError(`the peer requested more than ${MAX_WATCHES.toLocaleString('en')} watches`)
    const target = this.#local(to)
    const inward = new Inward(target, (reason) => {
      this.#inward.delete(chosenKey(id))
      this.#sender.pushNotice([Kind.terminated, id, reason], by)
    })
    if (this.#inward.size === 0) this.#inward = new Map()
    this.#inward.set(chosenKey(id), inward)
    if (target === null) inward.terminated('not-found')
    else target.addWatcher(inward)
  }

  unwatchedBy(id: number): void {
    const inward = this.#inward.get(chosenKey(id))
    if (inward === undefined) return
    this.#inward.delete(chosenKey(id))
    inward.target?.removeWatcher(inward)
  }

  /** This run of the peer is down. */
  end(reason: 'node-down' | 'node-restarted'): void {
    this.#isOver = true
    for (const inward of this.#inward.values()) inward.target?.removeWatcher(inward)
    const outward = [...this.#outward.values()]
    this.#inward.clear()
    this.#outward.clear()
    this.#ids.clear()
    for (const { onDown } of outward) onDown?.()
    for (const { watcher } of outward) watcher.terminated(reason)
  }

  #forget(id: number, watcher: Watcher): void {
    this.#outward.delete(id)
    this.#ids.delete(watcher)
  }
}

const REASONS: Readonly<Record<TerminationReason, true>> = {
  stopped: true,
  failed: true,
  killed: true,
  'not-found': true,
  'node-down': true,
  'node-restarted': true,
}

function isTerminationReason(text: string): text is TerminationReason {
  return Object.hasOwn(REASONS, text)
}
