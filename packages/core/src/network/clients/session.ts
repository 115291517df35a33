import type { Deadline } from '../../host/timer-queue.ts'
import { Attempt } from '../../kernel/ask/attempt.ts'
import type { Caller } from '../../kernel/ask/caller.ts'
import type { LocalTarget } from '../../kernel/cell/cell-host.ts'
import type { LocalSystem } from '../../system/local-system.ts'
import { firstUidOf } from '../../system/peers.ts'
import type { RemoteReply } from '../inbound/answers.ts'
import type { Association } from '../peers/association.ts'
import type { Remoting } from '../remoting.ts'
import { AccessError, type Call, type Check, type Relay, type Verdict } from './access.ts'
import type { SignIn } from './sign-in.ts'

/** The credit for a message above the rate limit is returned after this time, which makes the sender wait. */
const WITHHELD_MS = 1_000
/** A caller that spreads a flood over many connections or receivers cannot connect for this time. */
const BLOCKED_MS = 10_000
/** A client hears of one rejected tell within this time. */
const NOTICE_MS = 1_000

/** A message that waits for its verdict, or for that of an earlier one. */
interface Waiting {
  /** Null until the verdict is known. */
  run: (() => void) | null
  next: Waiting | null
}

/** One client on a server that has callers, rules or a rate limit. It decides on the client's messages, and keeps their order. */
export class Session {
  /** Null without `admit`. */
  caller: Caller | null = null
  /** The time at which `admit` was last called for this client, in ms of the clock. */
  admittedMs = 0
  readonly #remoting: Remoting
  readonly #association: Association
  #expiry: Deadline | null = null
  #signIn: SignIn | null = null
  #isRevoked = false
  #first: Waiting | null = null
  #last: Waiting | null = null
  #withheld: (() => void)[] = []
  #noticedMs = Number.NEGATIVE_INFINITY

  constructor(remoting: Remoting, association: Association) {
    this.#remoting = remoting
    this.#association = association
  }

  /** Called for each connection that `admit` has accepted. */
  renew(caller: Caller, signIn: SignIn, admittedMs: number): void {
    const { timers, runtime } = this.#remoting.node
    this.caller = caller
    this.#signIn = signIn
    this.admittedMs = admittedMs
    this.#remoting.sessions.add(this)
    this.#expiry?.cancel()
    if (caller.expiresAtMs === undefined) return
    const leftMs = Math.max(0, caller.expiresAtMs - runtime.clock.wall())
    this.#expiry = timers.after(leftMs, () => this.#disconnect('the session has expired'))
  }

  #disconnect(why: string): void {
    this.#association.sender.coalescer.release()
    const { link } = this.#association
    if (link !== null) this.#association.closed(link.connection, why)
  }

  /** Marks the client as down. Messages that still wait for their verdict are rejected. */
  revoke(): void {
    this.#isRevoked = true
    this.#remoting.revokedClients.add(firstUidOf(this.#association.peer.uid), this.#signIn!)
    this.#association.sender.coalescer.release()
    this.#association.end('node-down')
    // A client that has said goodbye is down already, but may have kept its connection.
    this.#disconnect('the session was revoked')
  }

  /** Called when the client is down, and has no connection. */
  end(): void {
    this.#remoting.sessions.delete(this)
    this.#expiry?.cancel()
  }

  /** Counts a message. @returns the error if it exceeds the rate limit */
  limit(isPoll: boolean, sizeBytes: number): Error | null {
    const { rates } = this.#remoting.clients
    if (rates === null) return null
    const rate = isPoll ? rates.polls : rates.messages
    const key = this.#rateKey
    if (rate.take(key, sizeBytes)) return null
    if (!rates.rejections.take(key, sizeBytes)) {
      rates.rejections.block(key, BLOCKED_MS)
      this.#association.sender.coalescer.release()
      this.#association.expel('the client repeatedly exceeded its rate limit')
    }
    return rate.error
  }

  /** Counts a pushed value. @returns the time until the next one, in ms */
  pace(): number {
    return this.#remoting.clients.rates?.pushes.reserve(this.#rateKey) ?? 0
  }

  get #rateKey(): string {
    return this.caller?.id ?? firstUidOf(this.#association.peer.uid)
  }

  /** Delays the credit for a message that has exceeded the rate limit. */
  withhold(credit: () => void): void {
    if (this.#withheld.push(credit) > 1) return
    this.#remoting.node.timers.after(WITHHELD_MS, () => {
      for (const give of this.#withheld.splice(0)) give()
    })
  }

  /** Applies the rules to a message. @param decided is called in the order of the client's messages */
  screen(target: LocalTarget, relay: Relay | null, sent: Call, decided: (verdict: Verdict) => void): void {
    const waiting = this.#enqueue()
    const { taskContext } = this.#remoting.node
    const { access } = this.#remoting.clients
    const check: Check = () => taskContext.run(() => access.check(this.caller, target, relay, sent))
    decide(this.#remoting.node, check, (verdict) => {
      waiting.run = () => decided(this.#isRevoked ? revokedVerdict() : verdict)
      this.#drain()
    })
  }

  /** Runs a task after all earlier messages of the client. */
  inOrder(task: () => void): void {
    this.#enqueue().run = task
    this.#drain()
  }

  /** Makes `allow` decide again on each value for a follower, because the caller may have lost access while it waited. */
  guard(reply: RemoteReply, target: LocalTarget, relay: Relay, sent: Call): void {
    const check = this.#remoting.clients.access.recheck(this.caller, target, relay, sent)
    if (check !== null)
      reply.guard = (decided) =>
        decide(
          this.#remoting.node,
          () => this.#remoting.node.taskContext.run(check),
          ({ error }) => decided(error),
        )
  }

  /** Tells the client why a tell was rejected. */
  notify(error: Error): void {
    const nowMs = this.#remoting.node.runtime.clock.now()
    if (nowMs - this.#noticedMs < NOTICE_MS || !this.#association.connected) return
    this.#noticedMs = nowMs
    this.#remoting.settings.notify(this.#association.peer, `the server rejected a tell: ${error.message}`)
  }

  #enqueue(): Waiting {
    const waiting: Waiting = { run: null, next: null }
    if (this.#last === null) this.#first = waiting
    else this.#last.next = waiting
    this.#last = waiting
    return waiting
  }

  #drain(): void {
    for (let waiting = this.#first; waiting?.run != null; waiting = this.#first) {
      this.#first = waiting.next
      if (this.#first === null) this.#last = null
      try {
        waiting.run()
      } catch (thrown) {
        // With `messages: 'encoded'`, the output of a schema may have no encoding.
        this.#remoting.node.threw("a client's message cannot be delivered", thrown)
      }
    }
  }
}

function revokedVerdict(): Verdict {
  return { error: new AccessError('ACCESS_DENIED', 'the session was revoked') }
}

/** Runs a check, with the time limit of an ask. Checks run concurrently. A check that fails rejects its message. */
export function decide(node: LocalSystem, check: Check, decided: (verdict: Verdict) => void): void {
  let verdict: Verdict | Promise<Verdict>
  try {
    verdict = check()
  } catch (thrown) {
    verdict = failedVerdict(node, thrown)
  }
  if (!(verdict instanceof Promise)) return void decided(verdict)
  const { timers, askTimeoutMs } = node
  const pending = verdict
  const limit = { timers, timeoutMs: askTimeoutMs, error: () => new Error(`no result within ${askTimeoutMs} ms`) }
  void new Attempt().run(() => pending, limit).then(decided, (thrown) => decided(failedVerdict(node, thrown)))
}

/** The client does not learn the cause. */
function failedVerdict(node: LocalSystem, thrown: unknown): Verdict {
  // A stop fails the asks of the checks in progress.
  if (node.whyStopped('allow') === undefined) node.threw('"allow" or a schema in "expose" threw', thrown)
  return { error: new AccessError('ACCESS_DENIED', 'the server could not check the message; see its log', true) }
}
