import type { Context } from '@troupe/core'
import { spawnedActor } from '@troupe/core/internal/operations'
import type { PackedPoll, PackedReport, PackedShown } from '../../../packages/data/src/entities/format/following.ts'
import {
  type PackedRequest,
  packRequest,
  unpackRequest,
} from '../../../packages/data/src/entities/format/region-protocol.ts'
import type { RowOperation } from '../../../packages/data/src/rows/operations.ts'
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

/** Streams never learn the generation of their rows. The region keeps it, so that their polls still wait for a change. */
export const hiddenGenerations: FaultyParts = faultyHandlers(({ $follow }) => {
  if ($follow === undefined) return {}
  const generations = new Map<string, unknown>()
  return {
    $follow: (poll) => {
      const [shard, fence, key, name, payload, seen, caller] = poll as PackedPoll
      if (name !== 'rows') return $follow(poll)
      const known = seen && [seen[0], seen[1], generations.get(key), seen[3]]
      return withChangedAnswer(
        () => $follow([shard, fence, key, name, payload, known, caller]),
        (shown) => {
          if (shown === null) return null
          const [cursor, answer] = shown as PackedShown
          generations.set(key, cursor[2])
          return [cursor.with(2, null), answer]
        },
      )
    },
  }
})

/** Calls a handler that takes the origin of its ask, and answers through it later. */
function withChangedAnswer(handle: () => unknown, change: (answer: unknown) => unknown): unknown {
  const { takeOrigin } = spawnedActor
  const takeChanged: typeof takeOrigin = (ref) => {
    const origin = takeOrigin(ref)
    if (origin === null) return null
    const settle = origin.settle.bind(origin)
    return Object.assign(origin, { settle: (answer: unknown) => settle(change(answer)) })
  }
  Object.assign(spawnedActor, { takeOrigin: takeChanged })
  try {
    return handle()
  } finally {
    Object.assign(spawnedActor, { takeOrigin })
  }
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
