import { type Actor, type AnyRef, actor, type Context, type Deferred, protocol, type Ref } from '@troupe/core'
import {
  builtIn,
  CARRIES,
  currentAsk,
  encodesAnswer,
  explainTimeout,
  type Handler,
  type OutputRequest,
  toError,
  withReads,
} from '@troupe/core/internal/kernel'
import { warnLimited } from '@troupe/core/internal/operations'
import { Client, type ClientMessages, type Reply } from '../consensus/raft/client.ts'
import type { MemberRef } from '../consensus/raft/group.ts'
import { GroupConflictError, GroupFullError } from './errors.ts'
import type { Settings } from './options.ts'
import { Subscription, type SubscriptionMessages } from './outputs/subscription.ts'
import type { Route } from './route.ts'
import type { ReplicaGroupStatus } from './status.ts'
import { protocolOf } from './view.ts'

/** The messages of a replica group. `O` is an operation, `R` its result, `Q` a query and `A` its answer. All are plain data. */
export interface ReplicaGroup<O, R, Q, A> {
  /** Applies an operation once, also through a failover. After a timeout it may have been applied, or may be later. */
  write: (operation: O) => R
  /** Answers from a state that has every acknowledged write that the strategy has not lost, unless the option `reads` is `any`. */
  query: (query: Q) => A
  status: () => ReplicaGroupStatus
}

interface Front extends ClientMessages, SubscriptionMessages {
  $routed: () => void
  /** Answers when the told writes have ended. */
  $flush: () => void
  $replicas: (listed: { readonly history: string; readonly refs: readonly MemberRef[] }) => void
}

/** The actor behind the ref of a group: a Raft client of the current history, which holds requests while there is none. */
export function frontOf({ name, program, reads }: Settings, routeNow: () => Route): Actor<Front> {
  const { facade } = program
  const definition = actor(
    protocol<Front>(facade.id),
    (ctx) => {
      const client: Client = new Client(ctx, `replica group "${name}"`, true, () => whyLate())
      const told = new ToldWrites(ctx, `replica group "${name}"`)
      /** Changes with `$routed`, so that no request overtakes the stashed ones. */
      let route: Pick<Route, 'history' | 'conflict'> = { history: null, conflict: null }
      let followed: { readonly history: string; readonly lister: AnyRef; refs: readonly MemberRef[] } | null = null
      const readRecent = (query: unknown): unknown => {
        const { history, local } = routeNow()
        if (local === null || history !== route.history) return client.add(query, 'recentRead')
        if (!client.mayReadFrom(local)) return client.add(query, 'recentRead', local.isRecent)
        try {
          return local.answer(query, encodesAnswer(ctx))
        } catch (error) {
          return ctx.replyError(error)
        }
      }
      const whyLate = (): string | null => {
        const { problem, primary } = routeNow().status
        if (problem === null) return client.whyLate()
        return primary === null ? `${problem}; a primary needs a majority of the replicas` : problem
      }
      const subscriptions = new Map(
        [...facade.outputs].map(([output, replay]) => [output, new Subscription(ctx, output, replay, routeNow)]),
      )
      const isHeld = (): boolean => subscriptions.size > 0 && subscriptions.values().some((one) => one.holdsRequest())
      /** A write that cannot be stored would delay the queries after it. */
      const refusalOf = (kind: 'write' | 'read'): Error | null => {
        if (route.conflict !== null) return new GroupConflictError(route.conflict)
        const { fullDisks } = routeNow()
        return kind === 'write' && fullDisks !== null ? new GroupFullError(fullDisks) : null
      }
      const handlerOf = (message: string, kind: 'write' | 'read'): Handler => {
        return (payload) => {
          const isTold = kind === 'write' && ctx.remainingMs === null
          const refusal = refusalOf(kind)
          if (refusal !== null) return isTold ? told.add(message).reject(refusal) : ctx.replyError(refusal)
          if (route.history === null || isHeld()) {
            explainTimeout(ctx, whyLate)
            return ctx.stash()
          }
          const wrapped = facade.wrap(message, payload, kind === 'write' ? currentAsk(ctx)?.requestId : undefined)
          if (kind === 'read' && reads === 'any') return readRecent(wrapped)
          return isTold ? client.addTold(wrapped, told.add(message)) : client.add(wrapped, kind)
        }
      }
      const status = (): ReplicaGroupStatus => routeNow().status
      const handlers = [...facade.kinds].map(([message, kind]): [string, Handler] => [
        message,
        kind === 'status' ? status : handlerOf(message, kind),
      ])
      for (const [output, subscription] of subscriptions)
        handlers.push([output, (request) => subscription.handle(request as OutputRequest<unknown>)])
      return {
        ...(Object.fromEntries(handlers) as object),
        // Only a local ask has an id, so the wrapped payload is at most an item of an array.
        [CARRIES]: (message: string) => facade.kinds.get(message) === 'write',
        $routed: () => {
          route = routeNow()
          const { history } = route
          if (history !== null && history !== followed?.history) {
            if (followed !== null) ctx.stop(followed.lister)
            followed = { history, lister: ctx.spawn(listerOf(name, history, ctx.self)), refs: [] }
            client.startAgain()
          }
          for (const subscription of subscriptions.values()) subscription.rerouted()
          ctx.unstash()
        },
        $release: ({ output, isOverdue }) => {
          subscriptions.get(output)!.release(isOverdue)
          ctx.unstash()
        },
        $flush: () => (isHeld() ? ctx.stash() : told.flush()),
        $replicas: ({ history, refs }) => {
          if (history !== followed?.history) return
          followed.refs = refs
          client.update(refs)
        },
        $leads: (notice) => {
          if (followed?.refs.some(({ id }) => id === notice.member.id)) client.follow(notice)
        },
        $again: (number) => client.send(number),
        $check: () => client.check(),
      }
    },
    { stashCapacity: 100_000 },
  )
  const queries = [...facade.kinds].filter(([, kind]) => kind !== 'write').map(([message]) => message)
  return withReads(builtIn(definition), queries)
}

/** The told writes in flight. It logs their failures, which no caller learns of. */
class ToldWrites {
  readonly #ctx: Context<Front>
  readonly #title: string
  readonly #flushes: Deferred<void>[] = []
  #count = 0

  constructor(ctx: Context<Front>, title: string) {
    this.#ctx = ctx
    this.#title = title
    ctx.onStop(() => {
      if (this.#count > 0) this.#warnUnconfirmed(`${this.#count} told writes before this node stopped`)
    })
  }

  add(message: string): Reply {
    this.#count++
    return {
      resolve: () => this.#ended(),
      reject: (error) => {
        const rejected = `${this.#title} has rejected a told "${message}"`
        warnLimited(this.#ctx, `${rejected}: ${toError(error).message}`, undefined, rejected)
        this.#ended()
      },
      expire: () => {
        this.#warnUnconfirmed(`a told "${message}"`)
        this.#ended()
      },
    }
  }

  flush(): Deferred<void> | undefined {
    if (this.#count === 0) return undefined
    const reply = this.#ctx.reply<void>()
    this.#flushes.push(reply)
    return reply
  }

  #ended(): void {
    this.#count--
    if (this.#count === 0) for (const reply of this.#flushes.splice(0)) reply.resolve()
  }

  #warnUnconfirmed(writes: string): void {
    warnLimited(
      this.#ctx,
      `${this.#title} has not confirmed ${writes}, which may be lost; use ask to learn the outcome`,
    )
  }
}

/** Reports the members of one history. It is an actor of its own, because a subscription ends only with its actor. */
function listerOf(
  name: string,
  history: string,
  front: Ref<Front>,
): Actor<{ changed: (refs: readonly MemberRef[]) => void }> {
  return actor(protocol<{ changed: (refs: readonly MemberRef[]) => void }>('replica-list'), (ctx) => {
    ctx.subscribe(protocolOf(name, history), 'changed', { reachable: true })
    return { changed: (refs) => void front.tell('$replicas', { history, refs }) }
  })
}
