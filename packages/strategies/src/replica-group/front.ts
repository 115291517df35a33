import { type Actor, type AnyRef, actor, type Deferred, type Forwarded, protocol, type Ref } from '@troupe/core'
import { withReads } from '@troupe/core/internal'
import { Client, type ClientMessages } from '../consensus/raft/client.ts'
import type { MemberRef } from '../consensus/raft/group.ts'
import { GroupConflictError } from './errors.ts'
import type { Route } from './host.ts'
import type { ReplicaGroupStatus } from './status.ts'
import { protocolOf } from './view.ts'

/** The messages of a replica group. `O` is an operation, `R` its result, `Q` a query and `A` its answer. All are plain data. */
export interface ReplicaGroup<O, R, Q, A> {
  /** Applies an operation once, also through a failover. After a timeout it may have been applied, or may be later. */
  write: (operation: O) => R
  /** Answers from the primary's state, which has every acknowledged write that the strategy has not lost. */
  query: (query: Q) => A
  status: () => ReplicaGroupStatus
}

export type AnyReplicaGroup = ReplicaGroup<unknown, unknown, unknown, unknown>

interface Front extends AnyReplicaGroup, ClientMessages {
  $routed: () => void
  $replicas: (listed: { readonly history: string; readonly refs: readonly MemberRef[] }) => void
}

/** The actor behind the ref of a group: a Raft client of the current history, which holds requests while there is none. */
export function frontOf(name: string, routeNow: () => Route): Actor<Front> {
  const definition = actor(
    protocol<Front>('replica-group'),
    (ctx) => {
      const client = new Client(ctx, `replica group "${name}"`)
      /** Changes with `$routed`, so that no request overtakes the stashed ones. */
      let route: Omit<Route, 'status'> = { history: null, conflict: null }
      let followed: { readonly history: string; readonly lister: AnyRef; refs: readonly MemberRef[] } | null = null
      const send = (kind: 'write' | 'read', payload: unknown): Deferred<unknown> | Forwarded => {
        if (route.conflict !== null) return ctx.replyError(new GroupConflictError(route.conflict))
        return route.history === null ? ctx.stash() : client.add(payload, kind)
      }
      return {
        write: (operation) => send('write', operation),
        query: (query) => send('read', query),
        status: () => routeNow().status,
        $routed: () => {
          route = routeNow()
          const { history } = route
          if (history !== null && history !== followed?.history) {
            if (followed !== null) ctx.stop(followed.lister)
            followed = { history, lister: ctx.spawn(listerOf(name, history, ctx.self)), refs: [] }
            client.startAgain()
          }
          ctx.unstash()
        },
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
  return withReads(definition, ['query', 'status'])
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
