import { toError } from '../../host/errors.ts'
import type { Random } from '../../host/random.ts'
import type { Deadline, TimerQueue } from '../../host/timer-queue.ts'
import { Attempt } from '../../kernel/ask/attempt.ts'
import type { Remoting } from '../../network/remoting.ts'
import type { LocalSystem } from '../../system/local-system.ts'
import type { MembershipSettings } from '../membership/options.ts'
import type { MembershipService } from '../membership/service.ts'
import type { Discovery } from './discovery.ts'

/** How long one reason keeps a node out of a cluster before its log has a warning, in ms. */
const WARN_AFTER_MS = 10_000
/** How long the addresses found must be the same before a cluster begins, in ms, if no answer is outdated. */
const FOUND_AFTER_MS = 5_000
/** After so many periods without a lookup, the addresses may have changed and changed back. */
const BLIND_PERIODS = 3

/** Looks up seeds as long as the node runs, connects to them, and says when this node may begin a cluster. */
export class SeedSearch {
  readonly #discovery: Discovery
  readonly #system: LocalSystem
  readonly #remoting: Remoting
  readonly #members: MembershipService | null
  readonly #founding: Founding
  readonly #finder: SeedFinder
  #problem = ''
  #problemSinceMs = 0
  #hasWarned = false

  /** @param members null without the option `membership`: then no node begins a cluster */
  constructor(
    discovery: Discovery,
    settings: { readonly lookupPeriodMs: number; readonly membership: MembershipSettings | null },
    system: LocalSystem,
    remoting: Remoting,
    members: MembershipService | null,
  ) {
    const { lookupPeriodMs: periodMs, membership } = settings
    const { aloneAfterMs = 0, minMembers = 1 } = membership ?? {}
    // Too few nodes for `minMembers` begin no cluster, however outdated the addresses are that they find.
    const isSafe = minMembers > 1 || typeof membership?.foundAfterMs === 'number'
    const cacheMs = isSafe ? 0 : (discovery.cacheMs ?? 0)
    const foundAfterMs = membership?.foundAfterMs ?? FOUND_AFTER_MS
    this.#discovery = discovery
    this.#system = system
    this.#remoting = remoting
    this.#members = members
    const blindMs = Math.max(BLIND_PERIODS * periodMs, foundAfterMs)
    this.#founding = new Founding({ foundAfterMs, cacheMs, aloneAfterMs, blindMs })
    this.#finder = new SeedFinder(discovery, system.timers, {
      periodMs,
      random: system.runtime.random.stream('seeds'),
      isSearching: () => (members === null ? remoting.peers.length === 0 : !members.isUp),
      waits: () => this.#founding.waits(system.clock.now()),
      found: (addresses, failure) => this.#found(addresses, failure),
    })
  }

  start(): void {
    this.#finder.start()
  }

  stop(): void {
    this.#finder.stop()
  }

  #found(addresses: readonly string[] | null, failure: unknown): void {
    const nowMs = this.#system.clock.now()
    const remoting = this.#remoting
    // After a failed lookup the seeds found before stay connected.
    if (addresses !== null) remoting.followSeeds(addresses)
    if (this.#members === null || this.#members.isUp) {
      return void this.#report(failure === null ? null : toError(failure).message, nowMs)
    }
    this.#founding.found(addresses, nowMs)
    const view = {
      isSelf: (address: string) => remoting.isSelf(address),
      isAnswering: (address: string) => this.#isAnswering(address),
    }
    const obstacle = this.#founding.obstacle(view, nowMs)
    this.#members.mayFound(obstacle === null)
    this.#report(failure === null ? obstacle : `${obstacle}: ${toError(failure).message}`, nowMs)
  }

  /** A connection is not enough: only the membership knows whether that node is in a cluster already. */
  #isAnswering(address: string): boolean {
    const peer = this.#remoting.peerAt(address)
    return peer !== null && this.#members?.knows(peer.uid) === true
  }

  /** Warns once of a problem that lasts. */
  #report(problem: string | null, nowMs: number): void {
    if (problem !== this.#problem) {
      this.#problem = problem ?? ''
      this.#problemSinceMs = nowMs
      this.#hasWarned = false
    }
    if (this.#problem === '' || this.#hasWarned || nowMs - this.#problemSinceMs < WARN_AFTER_MS) return
    this.#hasWarned = true
    this.#system.log.warn(`${this.#discovery.name}: ${this.#problem}`)
  }
}

/** How long a lookup may take, in ms. A resolver waits 5 s for each name server that is down. */
const LOOKUP_TIMEOUT_MS = 20_000
/** Each address is dialled. More than this is a fault of the name server, and no cluster. */
const MAX_ADDRESSES = 4_096
/** The period is so many times longer while no node is searched for. */
const CALM_PERIODS = 10

export interface SeedFinderOptions {
  readonly periodMs: number
  readonly random: Random
  /** Whether this node still needs others. */
  isSearching(): boolean
  /** Called in each period in which a lookup is in progress. */
  waits?(): void
  /** @param addresses null when the lookup failed or took too long */
  found(addresses: readonly string[] | null, failure: unknown): void
}

/** Asks a {@link Discovery} periodically, one lookup at a time. */
export class SeedFinder {
  readonly #discovery: Discovery
  readonly #timers: TimerQueue
  readonly #options: SeedFinderOptions
  #lookup: Attempt | null = null
  #next: Deadline | null = null
  #isStopped = false

  constructor(discovery: Discovery, timers: TimerQueue, options: SeedFinderOptions) {
    this.#discovery = discovery
    this.#timers = timers
    this.#options = options
  }

  start(): void {
    this.#lookUp()
  }

  stop(): void {
    this.#isStopped = true
    this.#next?.cancel()
    this.#release()
  }

  #lookUp(): void {
    if (this.#isStopped) return
    const lookup = new Attempt()
    this.#lookup = lookup
    this.#wait()
    const error = (): Error => new Error(`no answer within ${LOOKUP_TIMEOUT_MS} ms`)
    lookup
      .run(() => this.#discovery.lookup(lookup.signal), { timers: this.#timers, timeoutMs: LOOKUP_TIMEOUT_MS, error })
      .then(checked)
      .then(
        (addresses) => this.#ended(addresses, null),
        (failure: unknown) => this.#ended(null, failure),
      )
  }

  #wait(): void {
    this.#next = this.#timers.after(this.#options.periodMs, () => {
      this.#options.waits?.()
      this.#wait()
    })
  }

  /** Aborts the signal of the lookup, also after its answer, so that the discovery frees what it still holds. */
  #release(): void {
    this.#lookup?.giveUp(() => new DOMException('the lookup has ended', 'AbortError'))
    this.#lookup = null
  }

  #ended(addresses: readonly string[] | null, failure: unknown): void {
    if (this.#isStopped) return
    this.#next?.cancel()
    this.#release()
    this.#options.found(addresses, failure)
    if (this.#isStopped) return
    const { periodMs, random } = this.#options
    const waitMs = this.#options.isSearching() ? periodMs : periodMs * CALM_PERIODS
    // 10 % of jitter, so that nodes that start together do not ask together.
    this.#next = this.#timers.after((waitMs * (900 + random.below(201))) / 1000, () => this.#lookUp())
  }
}

/** Checks what users' code has returned. */
function checked(found: readonly string[]): readonly string[] {
  const isList = Array.isArray(found) && found.every((address) => typeof address === 'string' && address !== '')
  if (!isList) throw new TypeError('the lookup did not return an array of non-empty addresses')
  if (found.length <= MAX_ADDRESSES) return found
  throw new RangeError(`the lookup found ${found.length} addresses, more than ${MAX_ADDRESSES}`)
}

/** Tells {@link Founding} about addresses. */
export interface FoundingView {
  isSelf(address: string): boolean
  /** Whether the node there is connected, and it is known whether it is in a cluster. */
  isAnswering(address: string): boolean
}

export interface FoundingTimes {
  /** How long the addresses found must have been the same, in ms. */
  readonly foundAfterMs: number
  /** How long after this node others may find its address, in ms: on top of `foundAfterMs`. */
  readonly cacheMs: number
  /** How long to wait for an address that does not answer, in ms; at least `foundAfterMs`. */
  readonly aloneAfterMs: number
  /** After this time without a lookup the addresses may have changed, in ms. */
  readonly blindMs: number
}

/**
 * Decides whether a node may begin a cluster with the nodes that it found. Of all nodes that find the same addresses only the
 * one with the lowest may. So nodes that start together begin one cluster, provided that two of them find different addresses
 * for less than `foundAfterMs` and `cacheMs` together. Pure: time is an argument.
 */
export class Founding {
  readonly #times: FoundingTimes
  readonly #silentMs: number
  /** Sorted; null while nothing is known. */
  #found: readonly string[] | null = null
  /** Since when the addresses are the same. */
  #sinceMs = 0
  /** Since when each of them is found. */
  #foundSinceMs: ReadonlyMap<string, number> = new Map()
  #lastLookupMs = 0
  /** When each address answered last, or else was found first. */
  readonly #answeredMs = new Map<string, number>()

  constructor(times: FoundingTimes) {
    this.#times = times
    // A node that was stalled waits again for `foundAfterMs`. Others must wait for it at least that long.
    this.#silentMs = Math.max(times.aloneAfterMs, times.foundAfterMs)
  }

  /** A lookup is in progress. A slow one is no stall of this node. */
  waits(nowMs: number): void {
    if (nowMs - this.#lastLookupMs <= this.#times.blindMs) this.#lastLookupMs = nowMs
  }

  /** @param addresses null when a lookup has failed */
  found(addresses: readonly string[] | null, nowMs: number): void {
    const found = addresses === null ? null : [...new Set(addresses)].sort()
    const isSame = found !== null && found.join('\n') === this.#found?.join('\n')
    if (!isSame || nowMs - this.#lastLookupMs > this.#times.blindMs) {
      this.#sinceMs = nowMs
      this.#answeredMs.clear()
    }
    this.#found = found
    const before = this.#foundSinceMs
    // A failed lookup does not take back what the name server has told other nodes.
    if (found !== null) this.#foundSinceMs = new Map(found.map((address) => [address, before.get(address) ?? nowMs]))
    this.#lastLookupMs = nowMs
  }

  /** The reason why this node must not begin a cluster, for the log; null when it may. */
  obstacle(view: FoundingView, nowMs: number): string | null {
    const found = this.#found
    if (found === null) return 'the address lookup failed'
    const own = found.find((address) => view.isSelf(address))
    if (own === undefined)
      return `this node's address is not among the discovered addresses (${found.join(', ') || 'none'})`
    // After `cacheMs` all nodes find this one and connect to it, also those that it does not find itself.
    const settledMs = Math.max(this.#sinceMs, this.#foundSinceMs.get(own)! + this.#times.cacheMs)
    const waitMs = settledMs + this.#times.foundAfterMs - nowMs
    const { silent, lost } = this.#silent(found, view, nowMs)
    if (waitMs > 0) return `the discovered addresses may still change (${found.join(', ')})`
    if (silent.length > 0) return `no answer yet from ${silent.join(', ')}`
    const lowest = found.find((address) => !lost.has(address)) ?? own
    return lowest === own ? null : `waiting for the node with the lowest address to bootstrap the cluster: ${lowest}`
  }

  /** The addresses that do not answer. The `lost` have been silent for so long that this node does not wait for them. */
  #silent(
    found: readonly string[],
    view: FoundingView,
    nowMs: number,
  ): { readonly silent: readonly string[]; readonly lost: ReadonlySet<string> } {
    const silent: string[] = []
    const lost = new Set<string>()
    for (const address of found) {
      if (view.isSelf(address)) continue
      const isAnswering = view.isAnswering(address)
      const answeredMs = isAnswering ? nowMs : (this.#answeredMs.get(address) ?? this.#sinceMs)
      this.#answeredMs.set(address, answeredMs)
      if (isAnswering) continue
      if (nowMs - answeredMs >= this.#silentMs) lost.add(address)
      else silent.push(address)
    }
    return { silent, lost }
  }
}
