import type { Context } from '@troupe/core'
import type { PackedPoll, PackedReport } from '../../packages/data/src/entities/format/following.ts'
import {
  type PackedRequest,
  packRequest,
  unpackRequest,
} from '../../packages/data/src/entities/format/region-protocol.ts'
import type { RowOperation } from '../../packages/data/src/rows/operations.ts'
import { faultyHandlers } from './faulty-parts.ts'
import type { AnyProtocol, FaultyParts } from './planting.ts'

type Write = Extract<RowOperation, { readonly kind: 'write' }>

/** Replaces the fenced writes of Raft clients. @param change gets the correct handler as `write` */
function faultyWrites(
  change: (operation: Write, write: (operation: Write) => unknown, ctx: Context<AnyProtocol>) => unknown,
): FaultyParts {
  return faultyHandlers(({ write, staleRead }, ctx) => {
    if (write === undefined || staleRead === undefined) return {}
    const isFenced = (operation: unknown): operation is Write => (operation as Write).fence !== undefined
    return { write: (operation) => (isFenced(operation) ? change(operation, write, ctx) : write(operation)) }
  })
}

/** Shards acknowledge a write when it begins. */
export const earlyAcknowledgements: FaultyParts = faultyWrites((operation, write, ctx) => {
  ctx.reply().resolve(operation.batches.map(() => ({ revision: 1 })))
  return write(withoutRevisions(operation))
})

/** Shards accept a write with any fence. The revision of a row would stop most of these, so they ignore that too. */
export const ignoredFences: FaultyParts = faultyWrites(({ fence: _, ...operation }, write) =>
  write(withoutRevisions(operation)),
)

/** Shards acknowledge a write, but leave out its changes to one kind of row. @param prefix that of `row-keys.ts` */
export function skippedRows(prefix: string): FaultyParts {
  return faultyWrites((operation, write) =>
    write({
      ...operation,
      batches: operation.batches.map((batch) => batch.filter(({ key }) => !key.startsWith(prefix))),
    }),
  )
}

/** A message of an outbox gets a new stamp each time it is sent, so its receiver does not recognize a repetition. */
export const restampedMessages: FaultyParts = faultyHandlers(({ $request, $claims }, ctx) => {
  if ($request === undefined || $claims === undefined) return {}
  let count = 0
  return {
    $request: (packed) => {
      const request = unpackRequest(packed as PackedRequest)
      if (request.mode.kind !== 'durable') return $request(packed)
      const stamp = { fence: ctx.clock.wall(), shard: 0, number: ++count }
      return $request(packRequest({ ...request, mode: { kind: 'durable', source: { ...request.mode.source, stamp } } }))
    },
  }
})

/** Changes the polls for the query of the streams. */
export function faultyStreams(change: (request: PackedPoll) => readonly unknown[]): FaultyParts {
  return faultyHandlers(({ $follow }) => {
    if ($follow === undefined) return {}
    return { $follow: (poll) => $follow((poll as PackedPoll)[3] === 'rows' ? change(poll as PackedPoll) : poll) }
  })
}

/** Entities do not learn that a follower has left. */
export const stayingFollowers: FaultyParts = faultyHandlers(({ $roster }) => {
  if ($roster === undefined) return {}
  return {
    $roster: (report) => {
      const [shard, fence, key, roster, changes] = report as PackedReport
      return $roster([shard, fence, key, roster, changes.filter(({ length }) => length === 2)])
    },
  }
})

function withoutRevisions(write: Write): Write {
  return { ...write, batches: write.batches.map((batch) => batch.map(({ revision: _, ...row }) => row)) }
}
