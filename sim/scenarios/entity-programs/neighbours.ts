import { type ActorSystem, type AnyRef, actor, protocol, type Ref, stopOnFailure } from '@troupe/core'
import { SystemStoppedError } from '@troupe/core/internal/kernel'
import type { EntityContext } from '@troupe/data'
import type { Interpreted } from './interpreter.ts'
import type { Journal, Message, Turn } from './journal.ts'
import { has, type Part, RETRY } from './program.ts'

const Child = protocol<{ end: () => void }>('child')
export const Plain = protocol<Interpreted>('plain')

/** Calls `act` after a delay, and stops. */
const delayed = actor(Child, (ctx, [delayMs, act]: readonly [number, () => void]) => {
  ctx.after(delayMs, 'end')
  return {
    end: () => {
      act()
      ctx.stop()
    },
  }
})

interface Spawned {
  readonly ref: AnyRef
  /** The message that it is to send. */
  readonly sent: Message | null
}

/** Runs the steps of one incarnation that involve other actors: children, watches, links and the receptionist. */
export class Neighbours {
  /** When a linked child has failed. */
  failedMs: number = Number.POSITIVE_INFINITY
  readonly #ctx: EntityContext<Interpreted>
  readonly #system: ActorSystem
  readonly #journal: Journal
  /** The children that have neither acted nor been stopped, by name. */
  readonly #children = new Map<string, Spawned>()
  readonly #links = new Set<AnyRef>()
  /** By the path of the watched ref. */
  readonly #watches = new Map<string, Spawned>()
  #spawned = 0

  constructor(ctx: EntityContext<Interpreted>, system: ActorSystem, journal: Journal) {
    this.#ctx = ctx
    this.#system = system
    this.#journal = journal
  }

  /** Whether the context lists the children that are at work, and none of an earlier incarnation. */
  get areChildrenListed(): boolean {
    const { children, child } = this.#ctx
    const isListed = ([name, { ref }]: [string, Spawned]): boolean =>
      child(Child, name)?.id === ref.id && children.some(({ id }) => id === ref.id)
    return children.length <= this.#spawned && [...this.#children].every(isListed)
  }

  /** @param sent the message with the body of the step @returns a promise if the handler has to wait */
  step(turn: Turn, { op, n = 0 }: Part, sent: Message | null, target: () => AnyRef): unknown {
    const ctx = this.#ctx
    const system = this.#system
    const own = { id: sent?.id ?? -1 }
    const listed = protocol<Interpreted>(`message ${own.id}`)
    const notice = (rule: string): unknown => this.#journal.noticed.push([rule, turn])
    switch (op) {
      case 'child': {
        const { self } = ctx
        return this.#spawn(n, sent, () => self.tell('run', own))
      }
      case 'stop children':
        for (const { ref, sent } of this.#children.values()) {
          ctx.stop(ref)
          this.#links.delete(ref)
          if (sent !== null) sent.isCancelled = true
        }
        return this.#children.clear()
      case 'watch child':
      case 'watch': {
        const ref = op === 'watch' ? target() : this.#spawn(n, null, () => {})
        cancel(this.#watches.get(ref.path))
        this.#watches.set(ref.path, { ref, sent })
        return ctx.watch(ref, 'run', own)
      }
      case 'unwatch':
        for (const watch of this.#watches.values()) {
          ctx.unwatch(watch.ref)
          cancel(watch)
        }
        return this.#watches.clear()
      case 'link': {
        if (wouldRestartForEver(turn)) return
        const ref: AnyRef = this.#spawn(n, null, () => this.#fail(ref))
        this.#links.add(ref)
        return ctx.link(ref)
      }
      case 'unlink':
        for (const ref of this.#links) ctx.unlink(ref)
        return this.#links.clear()
      case 'give self': {
        const { self } = ctx
        return system.after(n, () => self.tell('run', own))
      }
      case 'register': {
        // A registration that is not found shows as a lost message.
        const tell = (ref: Ref<Interpreted>): unknown => ref.tell('run', own)
        system.after(n, () => void system.find(listed, { timeoutMs: 100 }).then(tell, () => {}))
        return ctx.register(listed)
      }
      case 'subscribe': {
        const idle = actor(listed, (late) => {
          late.after(n, 'view')
          return { view: () => late.register(listed) } as never
        })
        try {
          system.spawn(idle, { name: `message-${own.id}` })
        } catch (error) {
          // The subscription ends with the node.
          if (!(error instanceof SystemStoppedError)) throw error
        }
        return ctx.subscribe(listed, 'listed')
      }
      case 'find':
        return ctx
          .find(Plain)
          .then(
            ({ address }) =>
              address === ctx.self.address || notice('E12 An entity is an actor: find passes over its node'),
          )
      case 'onStop': {
        const { signal, log } = ctx
        let runs = 0
        return ctx.onStop(() => {
          log.debug('cleans up')
          if (++runs > 1 || !signal.aborted) notice('E12 An entity is an actor: a clean-up runs early or twice')
        })
      }
      default:
        return
    }
  }

  #spawn(delayMs: number, sent: Message | null, act: () => void): AnyRef {
    const name = `child-${++this.#spawned}`
    const args = [delayMs, () => void (this.#children.delete(name) && act())] as const
    const ref = this.#ctx.spawn(delayed, { name, args, supervise: stopOnFailure })
    this.#children.set(name, { ref, sent })
    return ref
  }

  #fail(child: AnyRef): never {
    if (this.#links.has(child)) {
      this.#journal.aborts++
      this.failedMs = Math.min(this.failedMs, this.#journal.clock.now())
    }
    throw new Error('a child fails')
  }
}

/** A restart does not count as an attempt, so an alarm or a job whose turn always restarts its entity would never end. */
function wouldRestartForEver({ message }: Turn): boolean {
  if (message === null || !has([message.part], 'alarm', 'new alarm', 'alarm with id', 'job')) return false
  return message.turns.filter(({ isAborted }) => isAborted).length > RETRY.attempts
}

function cancel(watch: Spawned | undefined): void {
  if (watch?.sent) watch.sent.isCancelled = true
}
