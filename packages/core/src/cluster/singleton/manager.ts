import { actor, hosted } from '../../kernel/actor/actor.ts'
import type { Actor, AnyActor, Context } from '../../kernel/actor/context.ts'
import { type Deferred, type Protocol, protocol } from '../../kernel/actor/protocol.ts'
import { ActorRef, type Ref } from '../../kernel/actor/ref.ts'
import { checkActor } from '../../kernel/actor/spawn-options.ts'
import type { Terminated } from '../../kernel/actor/watcher.ts'
import { resumeAfterWork } from '../../kernel/supervision/strategies.ts'
import { STOP, type Supervision, type Supervisor } from '../../kernel/supervision/supervision.ts'
import { networkOf } from '../../network/network-of.ts'
import type { LocalSystem } from '../../system/local-system.ts'
import { Campaign, Candidates, isRefusal, isTenure } from './election.ts'
import { Departure, HandOver, Tenure } from './hand-over.ts'
import {
  type Claim,
  type Held,
  type Hosting,
  Peers,
  type SingletonManager,
  type Status,
  type Vote,
} from './messages.ts'
import type { SingletonSettings } from './options.ts'
import { Participants } from './participants.ts'
import { HostTracker, type SingletonProxy, type SingletonRoute } from './proxy.ts'

/** How often messages that may be lost are repeated, in ms. */
const RETRY_MS = 250
/** The host repeats where it is after so many retries. */
const TELL_EVERY = 4

/**
 * How long after a member is down no node takes over, in ms. A node that wakes after a stall finds the others replaced by new
 * runs. It must hear from those first, or it would believe that it is the only member left.
 */
const TAKEOVER_DELAY_MS = 1_000

/** After more failed set-ups in a row another node tries: the fault may be one of this node. */
const MAX_FAILED_SETUPS = 5

/** The parts of a node that a manager works with. */
export interface SingletonPost {
  readonly system: LocalSystem
  readonly route: SingletonRoute
  readonly proxy: Ref<SingletonProxy>
}

/**
 * Decides whether the singleton runs on this node. It starts on the oldest participant that is up, once all other participants of the role
 * have agreed, and none of them hosts it. Members that are down are not asked. So after a crash of the host the next one
 * starts when the membership has decided that it is down, and not before. A host keeps the singleton when an older participant
 * appears. That is safe in all releases, because a host grants no vote.
 */
export function singletonManager<P>(settings: SingletonSettings<P>, post: SingletonPost): Actor<SingletonManager> {
  const token = managerProtocol(settings.name)
  return actor(token, (context) => {
    const participants = new Participants(post.system, token.id, () => context.self.tell('absent'))
    const manager = new Managing(context, settings as SingletonSettings<never>, post, participants)
    let reviewed: unknown = null
    const changed = (isDown: boolean): void => {
      // A member table reports many changes with one list, and each review scans that list.
      if (networkOf(post.system).hasMemberTable) {
        if (!isDown && post.system.members === reviewed) return
        reviewed = post.system.members
      }
      context.self.tell('changed', isDown)
    }
    const unsubscribe = post.system.events.subscribe((event) => {
      if ('member' in event) changed(event.type === 'member-down' && !participants.isAbsent(event.member.uid))
      else if (event.type === 'actor-failed' && isRefusal(event.error)) context.self.tell('refused', event.path)
    })
    context.onStop(() => {
      unsubscribe()
      post.route.target = null
    })
    context.register(token)
    // With a member table, only a node that is to host the singleton needs the other managers.
    if (!networkOf(post.system).hasMemberTable) context.subscribe(token, 'peers')
    context.every(RETRY_MS, 'tick')
    return manager
  })
}

function managerProtocol(name: string): Protocol<SingletonManager> {
  return protocol<SingletonManager>(`troupe.singleton.${name}`)
}

class Managing {
  readonly #context: Context<SingletonManager>
  readonly #settings: SingletonSettings<never>
  readonly #post: SingletonPost
  readonly #candidates: Candidates
  readonly #peers: Peers
  readonly #campaign: Campaign
  readonly #tracker: HostTracker
  readonly #handOver: HandOver
  readonly #departure: Departure
  /** Null while the singleton does not run here. */
  #tenure: Tenure | null = null
  #ticks = 0
  #followsPeers: boolean
  /** When this node may take over at the earliest. */
  #takeoverMs = 0

  constructor(
    context: Context<SingletonManager>,
    settings: SingletonSettings<never>,
    post: SingletonPost,
    participants: Participants,
  ) {
    const { system, route, proxy } = post
    this.#context = context
    this.#settings = settings
    this.#post = post
    this.#followsPeers = !networkOf(system).hasMemberTable
    this.#candidates = new Candidates(system, settings.role, participants)
    this.#peers = new Peers(context.self, this.#candidates)
    this.#campaign = new Campaign(context, settings.name, system, this.#peers)
    this.#tracker = new HostTracker(context, route, proxy)
    this.#handOver = new HandOver(context, this.#peers, settings)
    this.#departure = new Departure(context, this.#peers, proxy, settings.handOverMs)
  }

  // Messages of other managers

  claim(claim: Claim): void {
    const uid = this.#peers.learn(claim)
    if (uid === null || !isTenure(claim.tenure)) return
    const isChosen = this.#tenure === null && this.#candidates.chosen?.uid === uid
    const vote = this.#peers.election.vote(uid, claim.tenure, isChosen)
    claim.from.tell('vote', { ...this.#peers.status, tenure: claim.tenure, ...vote })
    // The claim may have shown that another node is to host it, and not this one.
    this.#review()
  }

  vote(vote: Vote): void {
    const uid = this.#peers.learn(vote)
    const { election } = this.#peers
    if (uid === null || vote.tenure !== election.candidacy?.tenure) return
    election.count(uid, vote.granted === true, isTenure(vote.above) ? vote.above : 0)
    this.#review()
  }

  hosting(hosting: Hosting): void {
    const { tenure, service, from } = hosting
    const uid = this.#peers.learn(hosting)
    const { election } = this.#peers
    if (uid === null || !isTenure(tenure) || !(service instanceof ActorRef)) return
    // The sender does not know yet that a later tenure has begun.
    if (tenure < election.known) return void from.tell('freed', this.#peers.status)
    if (this.#tracker.isHeld(tenure) || !this.#candidates.isThere(uid)) return
    election.heard(tenure)
    // Two clusters that have joined may have begun the same tenure. Only a chosen host keeps it then.
    if (this.#tenure?.number === tenure && this.#tenure.moveUntilMs === null && !this.#candidates.isChosen)
      this.#beginMove(this.#tenure)
    if (this.#tracker.isNew(tenure) && this.#tenure === null) {
      this.#tracker.found(service, tenure, from as ActorRef<SingletonManager>)
      this.#proceedDeparture()
    }
    if (networkOf(this.#post.system).hasMemberTable && !this.#tracker.isNew(tenure))
      from.tell('hosted', { ...this.#peers.status, tenure })
    this.#review()
  }

  hosted(held: Held): void {
    const uid = this.#peers.learn(held)
    if (uid !== null && this.#tenure?.number === held.tenure) this.#tenure.confirmed.add(uid)
  }

  hold(held: Held): void {
    const { from, tenure } = held
    if (this.#peers.learn(held) === null || !isTenure(tenure)) return
    this.#tracker.hold(tenure)
    // The answer must arrive after all messages of this node to the singleton. The host asks again.
    if (!this.#tracker.hasUnsent) from.tell('held', { ...this.#peers.status, tenure })
  }

  held(held: Held): void {
    const uid = this.#peers.learn(held)
    if (uid === null || this.#tenure?.number !== held.tenure) return
    this.#tenure.held.add(uid)
    this.#handOver.proceed(this.#tenure, false)
  }

  freed(status: Status): void {
    if (this.#peers.learn(status) !== null) this.#review(true)
  }

  flush(status: Status): void {
    // Arrived after all messages of that node to the singleton here.
    if (this.#peers.learn(status) !== null) status.from.tell('flushed', this.#peers.status)
  }

  flushed(status: Status): void {
    if (this.#tracker.isHost(this.#peers.learn(status))) this.#departure.end()
  }

  // Messages of this node

  peers(refs: readonly Ref<SingletonManager>[]): void {
    const { managers } = this.#peers
    managers.clear()
    for (const ref of refs) {
      if (!(ref instanceof ActorRef) || ref.nodeUid === this.#post.system.uid) continue
      managers.set(ref.nodeUid, ref)
      this.#candidates.participants.met(ref.nodeUid)
    }
    if (this.#tenure !== null) this.#peers.tellHosting(this.#tenure, false)
    this.#review(true)
  }

  changed(isDown: boolean): void {
    if (isDown) this.#takeoverMs = this.#nowMs + TAKEOVER_DELAY_MS
    this.#review()
  }

  absent(): void {
    this.#review(true)
    this.#proceedDeparture()
  }

  refused(path: string): void {
    // There was a later token that no present node remembers. A new tenure begins above it.
    if (this.#tenure?.ref?.path !== path || this.#tenure.moveUntilMs !== null) return
    this.#peers.election.refusals++
    this.#beginMove(this.#tenure)
  }

  tick(): void {
    this.#ticks++
    if (this.#ticks % TELL_EVERY === 0) this.#tellAgain()
    this.#askAhead()
    this.#campaign.tick()
    if (this.#tenure !== null) this.#handOver.proceed(this.#tenure, true)
    this.#review(true)
    this.#proceedDeparture()
  }

  ended(notice: Terminated): void {
    this.#tracker.lost(notice)
    const tenure = this.#tenure
    if (tenure?.ref?.id !== notice.ref.id) return
    const isHandedOver = tenure.moveUntilMs !== null
    const { name } = this.#settings
    this.#tenure = null
    if (!isHandedOver) {
      this.#candidates.giveUp(tenure.cannotStart)
      this.#context.log.error(`singleton "${name}" stopped itself; this node will not host it again`)
    }
    const reason = isHandedOver ? 'handed-over' : 'gave-up'
    this.#post.system.events.emit({ type: 'singleton-stopped', singleton: name, fence: tenure.fence, reason })
    this.#peers.tellFreed()
    this.#review(true)
    this.#proceedDeparture()
  }

  leave(): Deferred<void> {
    const reply = this.#context.reply<void>()
    this.#departure.begin(reply)
    this.#review()
    this.#proceedDeparture()
    return reply
  }

  // Decisions

  /**
   * Starts or moves the singleton if it has to.
   *
   * @param again whether to repeat messages that may be lost
   */
  #review(again = false): void {
    const { isChosen, chosen, participants } = this.#candidates
    const tenure = this.#tenure
    if (tenure !== null) {
      // After two clusters have joined, resources may know a later tenure. Then this node begins a new one.
      const isLatest = this.#peers.election.known <= tenure.number
      const stays = isLatest && this.#candidates.mayKeep
      if (!stays && tenure.moveUntilMs === null) this.#beginMove(tenure)
      return
    }
    if (!isChosen) {
      if (chosen !== undefined && this.#post.route.target === null) participants.ask(chosen)
      return void this.#campaign.end()
    }
    if (!this.#followsPeers) this.#context.subscribe(managerProtocol(this.#settings.name), 'peers')
    this.#followsPeers = true
    const { host } = this.#tracker
    if (host !== null && this.#candidates.isThere(host.nodeUid)) return void this.#campaign.end()
    const agreed = this.#campaign.collect(again)
    if (agreed !== null && this.#nowMs >= this.#takeoverMs) this.#start(agreed)
  }

  #start(number: number): void {
    this.#campaign.end()
    this.#peers.election.heard(number)
    const tenure = new Tenure(number)
    const { name } = this.#settings
    const service = hosted(
      incarnations(this.#settings, tenure, (fence) => {
        this.#post.system.events.emit({ type: 'singleton-started', singleton: name, fence })
        this.#context.log.info(`singleton "${name}" is starting on this node with fencing token ${fence}`)
      }),
    )
    const supervise = this.#settings.supervise ?? service.options?.supervise ?? this.#supervision(tenure)
    tenure.ref = this.#context.spawn(service, { name, supervise })
    this.#tenure = tenure
    this.#tracker.found(tenure.ref, number, null)
    this.#peers.tellHosting(tenure, false)
  }

  /** Keeps the service running after each failure, unless it cannot start here and another node would host it. */
  #supervision(tenure: Tenure): Supervision {
    const supervise = (): Supervisor => {
      const restarts = resumeAfterWork.supervise()
      let failedSetups = 0
      return {
        decide: (failure) => {
          failedSetups = failure.inSetup ? failedSetups + 1 : 0
          tenure.cannotStart = failedSetups > MAX_FAILED_SETUPS && this.#candidates.hasOther
          return tenure.cannotStart ? STOP : restarts.decide(failure)
        },
      }
    }
    return { ...resumeAfterWork, supervise }
  }

  #beginMove(tenure: Tenure): void {
    this.#tracker.holdHere()
    this.#handOver.begin(tenure)
  }

  /** Does nothing unless this node is about to stop. */
  #proceedDeparture(): void {
    this.#departure.proceed(this.#tenure !== null, this.#tracker.host)
  }

  /** Asks members early, so that one without a manager cannot delay a later election if it crashes or stalls. */
  #askAhead(): void {
    const { participants } = this.#candidates
    if (this.#ticks % TELL_EVERY === 0) participants.prune()
    if (!this.#followsPeers) return
    for (const member of this.#candidates.all) if (member.reachable) participants.ask(member)
  }

  #tellAgain(): void {
    if (this.#tenure !== null) this.#peers.tellHosting(this.#tenure, true)
    // A node that has missed it would wait for this one for ever.
    else if (this.#candidates.hasGivenUp) this.#peers.tellFreed()
  }

  get #nowMs(): number {
    return this.#context.clock.now()
  }
}

interface Made {
  readonly fence: number
  readonly actor: Actor<never>
}

/**
 * The service as one actor that keeps its ref through restarts, and gets a new fencing token with each.
 *
 * @param started called with the token at each start
 */
function incarnations(
  { service, name, handOverMs }: SingletonSettings<never>,
  tenure: Tenure,
  started: (fence: number) => void,
): Actor<never> & Pick<AnyActor, 'maxFinishingMs'> {
  const make = (): Made => {
    const fence = tenure.nextFence()
    try {
      const made: Actor<never> = service(fence)
      checkActor(`the service of singleton "${name}"`, made)
      return { fence, actor: made }
    } catch (error) {
      return { fence, actor: failing(error) }
    }
  }
  // The first one is made before the start, because its options apply to all.
  let next: Made | null = make()
  const { id, options } = next.actor
  return {
    id,
    // No node serves requests during this wait, and a long poll would use all of it.
    maxFinishingMs: handOverMs / 2,
    setup: (context, args) => {
      const made = next ?? make()
      next = null
      started(made.fence)
      return made.actor.setup(context, args)
    },
    ...(options === undefined ? {} : { options }),
  }
}

/** Takes the place of an actor that could not be made. It fails in its set-up, so that the supervision decides. */
function failing(error: unknown): Actor<never> {
  return actor(protocol<never>('troupe.singleton-failed'), () => {
    throw error
  })
}
