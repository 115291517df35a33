import type { Context, Deferred, Forwarded, Handlers } from '@troupe/core'
import { stashOrRefuse } from './commands.ts'
import type { Links } from './core/raft-core.ts'
import { HistoryLostError, ResultsDifferError } from './errors.ts'
import type { Inner, Loaded, MemberRef } from './group.ts'
import { Member, type MemberParts } from './member.ts'
import { Peers } from './peers.ts'
import { PLAIN } from './sessions.ts'
import type { RaftStorage } from './storage.ts'
import type { PartResult } from './uploads.ts'

/**
 * The handlers of a member's actor. Requests are stashed until `$loaded` delivers the stored log.
 *
 * @param storage closed when the actor ends
 */
export function memberHandlers(
  ctx: Context<Inner>,
  id: string,
  storage: RaftStorage,
  partsOf: (loaded: Loaded, links: Links) => MemberParts,
): Handlers<Inner> {
  const peers = new Peers(ctx, id, (other) => ctx.self.tell('$met', other))
  let member: Member | null = null
  let registered: readonly MemberRef[] = []
  let isNew = false
  let storageName: string | undefined
  const whenLoaded = <T>(act: (member: Member) => T): T | Forwarded =>
    member === null ? stashOrRefuse(ctx, id) : act(member)
  ctx.onStop(() => {
    member?.leave()
    return storage.close()
  })
  return {
    write: (operation) => whenLoaded(({ commands }) => commands.write([PLAIN, operation])),
    $open: (request) => whenLoaded(({ commands }) => commands.open(request)),
    $write: (request) => whenLoaded(({ commands }) => commands.writeOnce(request)),
    $part: (request) => whenLoaded(({ commands }) => commands.writePart(request) as Deferred<PartResult> | Forwarded),
    read: (query) => whenLoaded(({ queries }) => queries.read(query)),
    $read: (request) => whenLoaded(({ commands }) => commands.readInOrder(request)),
    $recent: (request) => whenLoaded((member) => member.readRecent(request)),
    followerRead: (query) => whenLoaded(({ queries }) => queries.followerRead(query)),
    staleRead: (query) => whenLoaded(({ queries }) => queries.staleRead(query)),
    $readIndex: () => whenLoaded(({ queries }) => queries.readIndex()),
    $entries: (range) => whenLoaded(({ queries }) => queries.entries(range)),
    status: () => whenLoaded((member) => member.status()),
    change: (change) => whenLoaded(({ commands }) => commands.change(change)),
    $change: (change) => member?.commands.changeAgain(change),
    transfer: (to) => whenLoaded((member) => member.transfer(to)),
    settle: (members) => whenLoaded((member) => member.settle(members)),
    $version: (change) => whenLoaded(({ commands }) => commands.changeVersion(change)),
    $compact: () => whenLoaded((member) => member.compact()),
    $follow: (client) => whenLoaded((member) => member.follow(client)),
    $left: (client) => member?.left(client),
    $id: () =>
      whenLoaded(({ founders, position }) => ({
        id,
        founders,
        isNew,
        ...position,
        ...(storageName !== undefined && { storage: storageName }),
      })),
    // Messages that arrive before the log is loaded are dropped: their senders repeat them.
    $step: (message) => member?.step(message),
    $view: (view) => member?.view(view),
    $piece: (piece) => whenLoaded((member) => member.piece(piece)),
    $members: (refs) => {
      registered = refs
      if (member === null) return
      peers.update(refs)
      member.failureDetector.watchOthers()
    },
    $met: (other) => {
      member?.meet(other)
      ctx.unstash()
    },
    $meet: (ref) => peers.meet(ref),
    $forgotten: (name) => {
      if (isNew || (name !== undefined && name === storageName)) throw new HistoryLostError(id, {})
    },
    $outvoted: (index) => {
      throw new HistoryLostError(id, { cause: new ResultsDifferError(index) })
    },
    $loaded: (loaded) => {
      isNew = loaded.isNew
      storageName = loaded.stored.snapshot.storage
      member = new Member(ctx, peers, partsOf(loaded, peers))
      // Peers check the initial members of the group, which are known only now.
      peers.update(registered)
      ctx.unstash()
    },
    $lost: (other) => member?.failureDetector.lost(other),
    $turn: () => member?.turn(),
    $tick: () => member?.tick(),
    $sweep: () => member?.commands.sweep(),
  }
}
