import type { TerminationReason } from '../../host/errors.ts'
import type { ActorRef, AnyRef } from '../actor/ref.ts'
import type { Watcher } from '../actor/watcher.ts'
import type { OfferFailureReason, PendingOffer } from '../ask/offer.ts'
import { type Envelope, nameOf, type Origin, originOf } from '../ask/origin.ts'
import { Cell } from './cell.ts'
import type { CellHost, LocalTarget } from './cell-host.ts'
import { LocalRef } from './local-ref.ts'

/** An actor that is stopped while it is idle, and is spawned again for its next message. */
export interface Passivated {
  /** Null while it is stopped. */
  current(): AnyRef | null
  /** Spawns it. Callbacks run in the order of the calls, with null if it cannot start. */
  wake(started: (actor: AnyRef | null) => void): void
}

/** One address for the successive actors of a {@link Passivated}. Holders and watchers of its ref notice no passivation. */
export class StandIn implements LocalTarget {
  readonly host: CellHost
  readonly path: string
  readonly uid: number
  readonly ref: ActorRef<never> = new StandInRef(this)
  /** Null after the end. */
  #actor: Passivated | null
  #watchers: Set<Watcher> | null = null
  /** Messages that wait for a start. Later ones must not overtake them. */
  #waiting = 0

  constructor(host: CellHost, path: string, actor: Passivated) {
    this.host = host
    this.path = path
    this.uid = host.nextUid()
    this.#actor = actor
  }

  get stopped(): boolean {
    return this.#actor === null
  }

  /** The actor that takes messages now; null if there is none. */
  get cell(): Cell | null {
    return this.#waiting > 0 ? null : cellOf(this.#actor?.current() ?? null)
  }

  get capacity(): number {
    // A passivating actor has a successor.
    return this.stopped ? 0 : this.cell?.capacity || Number.POSITIVE_INFINITY
  }

  get taken(): number {
    return this.cell?.taken ?? 0
  }

  enqueue(envelope: Envelope, payload: unknown): boolean {
    const { cell } = this
    if (cell !== null) return cell.enqueue(envelope, payload)
    const drop = (reason: 'stopped' | 'mailbox-full'): void =>
      this.host.undelivered(reason, this.path, nameOf(envelope), payload, originOf(envelope))
    if (this.#actor === null || this.#isFromCleanUp) drop('stopped')
    else {
      this.#waiting++
      this.#actor.wake((actor) => {
        this.#waiting--
        const started = this.stopped ? null : cellOf(actor)
        if (started?.enqueue(envelope, payload) !== true) drop(started === null ? 'stopped' : 'mailbox-full')
      })
    }
    return true
  }

  /** Whether the sender is a stopping actor of this address, or one below it. Its message would undo each passivation. */
  get #isFromCleanUp(): boolean {
    const { running } = this.host.dispatcher
    for (let cell = running instanceof Cell ? running : null; cell !== null; cell = cell.parent)
      if (cell.path === this.path) return cell !== cellOf(this.#actor?.current() ?? null)
    return false
  }

  offer(envelope: Envelope, payload: unknown): OfferFailureReason | 'full' | null {
    const { cell } = this
    if (cell !== null) return cell.offer(envelope, payload)
    if (this.stopped) return 'stopped'
    this.enqueue(envelope, payload)
    return null
  }

  /** Follows an `offer` that has found a full mailbox. */
  waitForRoom(offer: PendingOffer, payload: unknown, envelope?: Envelope): void {
    this.cell!.waitForRoom(offer, payload, envelope)
  }

  addWatcher(watcher: Watcher): void {
    if (this.stopped) return void watcher.terminated('not-found')
    this.#watchers ??= new Set()
    this.#watchers.add(watcher)
  }

  removeWatcher(watcher: Watcher): void {
    this.#watchers?.delete(watcher)
  }

  fail(error: Error): void {
    this.cell?.fail(error)
  }

  markKnown(): void {}

  /** Ends the address permanently. */
  end(reason: TerminationReason): void {
    if (this.stopped) return
    this.#actor = null
    this.host.released(this.uid)
    for (const watcher of this.#watchers ?? []) watcher.terminated(reason)
    this.#watchers = null
  }
}

/** Asks go to the current actor itself, so that self-asks and cycles are reported. */
class StandInRef extends LocalRef<never> {
  override ask(name: string, ...rest: readonly unknown[]): Promise<never> {
    const { cell } = this.target as StandIn
    return cell === null ? super.ask(name, ...rest) : (cell.ref as LocalRef<never>).ask(name, ...rest)
  }

  override deliver(name: string, payload: unknown, origin: Origin | null): void {
    const { cell } = this.target as StandIn
    if (cell === null) super.deliver(name, payload, origin)
    else cell.ref.deliver(name, payload, origin)
  }
}

function cellOf(ref: AnyRef | null): Cell | null {
  return ref === null ? null : ((ref as LocalRef<never>).target as Cell)
}
