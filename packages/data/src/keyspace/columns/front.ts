import { type Actor, actor, alwaysResume, type Clock, type Deferred, type Protocol, protocol } from '@troupe/core'
import type {
  DeleteRequest,
  GetRequest,
  KeyspaceMessages,
  KeyspacePage,
  PageRequest,
  PutRequest,
  Versioned,
} from '../../rows/keyspace-messages.ts'
import { replyWith, timeLeftMs } from '../../shards/replies.ts'

/** Handles the requests of a keyspace, and stores the rows under derived keys. */
export interface Front {
  put(request: PutRequest<unknown>, timeoutMs: number): Promise<number>
  get(request: GetRequest, timeoutMs: number): Promise<Versioned<unknown> | undefined>
  delete(request: DeleteRequest, timeoutMs: number): Promise<boolean>
  batch(requests: readonly (PutRequest<unknown> | DeleteRequest)[], timeoutMs: number): Promise<number>
  page(request: PageRequest, timeoutMs: number): Promise<KeyspacePage<unknown>>
}

/** The actor of a front. */
export function frontActor(
  id: string,
  clock: Clock | undefined,
  create: (clock: Clock) => Front,
): Actor<KeyspaceMessages<unknown>> {
  const token: Protocol<KeyspaceMessages<unknown>> = protocol<KeyspaceMessages<unknown>>(id)
  return actor(
    token,
    (ctx) => {
      const front = create(clock ?? ctx.clock)
      const answer = <R>(work: (timeoutMs: number) => Promise<R>): Deferred<R> => replyWith(ctx, work(timeLeftMs(ctx)))
      return {
        put: (request) => answer((timeoutMs) => front.put(request, timeoutMs)),
        get: (request) => {
          const full = typeof request === 'object' ? request : { key: request }
          return answer((timeoutMs) => front.get(full, timeoutMs))
        },
        delete: (request) => answer((timeoutMs) => front.delete(request, timeoutMs)),
        batch: (requests) => answer((timeoutMs) => front.batch(requests, timeoutMs)),
        page: (request) => answer((timeoutMs) => front.page(request, timeoutMs)),
      }
    },
    { supervise: alwaysResume },
  )
}
