import {
  type Actor,
  actor,
  alwaysResume,
  type Deferred,
  type Forwarded,
  type Protocol,
  protocol,
  relayed,
} from '@troupe/core'
import type { KeyspaceMessages } from '../../rows/keyspace-messages.ts'
import type { ShardMap } from '../../shards/shard-map.ts'
import { Reads } from './reads.ts'
import { type ClientOptions, type FlushMessages, Routing } from './routing.ts'
import { Writes } from './writes.ts'

interface Inner extends KeyspaceMessages<unknown>, FlushMessages {
  $map: (map: ShardMap) => void
}

/** An actor that accesses the rows of a keyspace from this node. Requests that are queued together are batched per shard. */
export function keyspaceClient(
  options: ClientOptions,
): Actor<KeyspaceMessages<unknown> & { $map: (map: ShardMap) => void }> {
  const token: Protocol<Inner> = protocol<Inner>(`keyspace/${options.name}`)
  return actor(
    token,
    (ctx) => {
      const routing = new Routing(ctx, options)
      const writes = new Writes(ctx, options, routing)
      const reads = new Reads(ctx, options, routing)
      /** Rejects an invalid request with the reason, without failing this actor. */
      const valid = (begin: () => Deferred<unknown>): Deferred<unknown> | Forwarded => {
        try {
          return begin()
        } catch (error) {
          return ctx.replyError(relayed(error))
        }
      }
      return {
        put: (request) => valid(() => writes.put(request)),
        get: (request) => valid(() => reads.get(request)),
        delete: (request) => valid(() => writes.delete(request)),
        batch: (requests) => valid(() => writes.batch(requests)),
        page: (listing) => valid(() => reads.page(listing)),
        $map: (map) => {
          writes.follow(map)
          routing.follow(map)
          routing.wake()
        },
        // Answers that arrive together make their callers send more requests. By now these are queued ahead of the next message.
        $wake: () => void ctx.self.tell('$flush'),
        $flush: () => {
          routing.flushing()
          const { map, refusal } = routing
          for (const queue of [writes, reads]) {
            if (refusal !== null) queue.refuse(refusal)
            else if (map === null || map.shards.length === 0) queue.wait()
            else queue.flush(map)
          }
        },
        $again: () => {
          routing.retrying()
          writes.advance()
          routing.wake()
        },
      }
    },
    { supervise: alwaysResume },
  )
}
