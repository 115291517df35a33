import { type Actor, actor, alwaysResume, type Protocol, protocol } from '@troupe/core'
import { builtIn, checkOptions, is, withReads } from '@troupe/core/internal/kernel'
import { Client, type ClientMessages } from './client.ts'
import type { AnyGroup, MemberRef, RaftGroup } from './group.ts'
import type { RaftGroupStatus } from './status.ts'

/** The messages of a client of a group. */
export interface RaftClient<O, R, Q, A> {
  /** Applies an operation exactly once, through crashes, elections and lost connections. */
  write: (operation: O) => R
  /** Answers a question from a state that includes every operation acknowledged before. */
  read: (question: Q) => A
  /** The same, answered by all members in turn. The leader has less to do, and each answer takes one round trip more. */
  followerRead: (question: Q) => A
  /** Answers from the present state of any member, without a leader too. It may lack any number of the latest operations. */
  staleRead: (question: Q) => A
  /** Asks all members for their state. Those that do not answer within 1 s, plus the time of a slow link, have none. */
  status: () => RaftGroupStatus
}

interface Inner extends RaftClient<unknown, unknown, unknown, unknown>, ClientMessages {
  $members: (refs: readonly MemberRef[]) => void
}

export interface RaftClientOptions<O = never> {
  /**
   * The kind of read behind `read`, for callers that do not choose themselves. `followerRead` and `staleRead` ask the member on this node first,
   * if there is one. Default `read`.
   */
  readonly reads?: 'read' | 'followerRead' | 'staleRead'
  /**
   * Selects the operations that go through the log in parts of 256 KiB, so that they delay neither heartbeats nor other operations.
   * Such an operation may have 64 MiB, and is still applied atomically and once. Later operations may overtake it.
   * Default: none.
   */
  readonly inParts?: (operation: O) => boolean
}

/**
 * Creates an actor that represents a group. It finds the leader, or a member that forwards to it, and repeats requests
 * until the deadline of the ask. An operation whose ask has timed out may still be applied, once. Start one for each part
 * of a program that writes independently.
 *
 * The first request waits up to 5 s for the members to start; increase `timeoutMs` if they take longer. After 2 s, the client logs
 * what it is waiting for. A request is not sent again while its link makes progress, or its leader still leads.
 *
 * @throws {UnknownOptionError | InvalidOptionError}
 */
export function raftClient<O, R, Q, A>(
  group: Protocol<RaftGroup<O, R, Q, A>>,
  options?: RaftClientOptions<O>,
): Actor<RaftClient<O, R, Q, A>>
export function raftClient(
  group: Protocol<AnyGroup>,
  options: RaftClientOptions<unknown> = {},
): Actor<RaftClient<unknown, unknown, unknown, unknown>> {
  checkOptions('raftClient', options, { reads: is.oneOf('read', 'followerRead', 'staleRead'), inParts: is.function })
  const { reads = 'read', inParts } = options
  const token: Protocol<Inner> = protocol<Inner>('raft-client')
  const definition = actor(
    token,
    (ctx) => {
      const client = new Client(ctx, group.id)
      ctx.subscribe(group, '$members', { reachable: true })
      return {
        write: (operation) => (inParts?.(operation) ? client.upload(operation) : client.add(operation, 'write')),
        read: (question) => client.add(question, reads, reads !== 'read'),
        followerRead: (question) => client.add(question, 'followerRead'),
        staleRead: (question) => client.add(question, 'staleRead'),
        status: () => client.status(),
        $members: (refs) => client.update(refs),
        $leads: (notice) => client.follow(notice),
        $again: (number) => client.send(number),
        $check: () => client.check(),
      }
    },
    { supervise: alwaysResume },
  )
  return withReads(builtIn(definition), ['read', 'followerRead', 'staleRead', 'status'])
}
