import {
  type Actor,
  type AnyRef,
  actor,
  alwaysResume,
  type Context,
  type Deferred,
  InvalidOptionError,
  type Protocol,
  type Ref,
} from '@troupe/core'
import { asRouter, inFrontOf, requireOptions } from '@troupe/core/internal/kernel'
import { type AnyProtocol, orRefuse, refuse, withRole } from '../../relay.ts'
import { isStrategy } from '../strategy.ts'
import type { WeightedTarget } from '../targets/member.ts'
import {
  areTargets,
  asTarget,
  followersOf,
  isProtocol,
  isTargetRef,
  type Listings,
  subscribeTo,
  type TargetControl,
  type TargetSet,
} from '../targets/target-set.ts'
import { Weights } from '../targets/weights.ts'
import { Router, type RouterControl, type RouterNotices, type RouterOptions, routerChecks } from './router.ts'

/** Refs, with or without weights; or the actors registered under a protocol, here and on connected nodes. */
export type GroupTargets<P> = readonly (Ref<P> | WeightedTarget<P>)[] | { readonly follow: Protocol<P> }

/** The messages of a group besides its routees' protocol. */
export interface GroupControl<P> extends RouterControl<P>, TargetControl<P> {}

interface Inner extends GroupControl<AnyProtocol>, RouterNotices, Listings {}

/**
 * A router over actors that others have started. It speaks their protocol, and forwards each message to one of them, with
 * its asker. A routee that ends is removed until it is added, or registered, again.
 *
 * Without routees asks fail at once with NO_ROUTEES and tells become dead letters. A group queues nothing and sends nothing
 * again: messages of a routee that ends are lost with it. Use `balancer` where that matters.
 *
 * A group spawns nothing, so its routees can have any `args`. A group that follows a protocol holds its first message until it
 * has found the routees. Later messages do not overtake that message.
 *
 * @throws {InvalidOptionError | UnknownOptionError}
 */
export function group<P>(targets: GroupTargets<P>, options: RouterOptions): Actor<P & GroupControl<P>>
export function group(targets: GroupTargets<AnyProtocol>, options: RouterOptions): Actor<GroupControl<AnyProtocol>> {
  const follow = checkTargets(targets)
  requireOptions('group', options, { strategy: isStrategy }, routerChecks)
  const token: Protocol<Inner> = { id: follow?.id ?? 'group' }
  const definition = actor(
    token,
    (ctx) => {
      const router = new Router(ctx, options, follow === null ? null : following(ctx, follow))
      const add = (target: Ref<AnyProtocol> | WeightedTarget<AnyProtocol>): void => router.targets.add(asTarget(target))
      if (!('follow' in targets)) for (const target of targets) add(target)
      return {
        ...router.handlers,
        $add: (target) => orRefuse(ctx, '$add', () => add(target)),
        $remove: (ref) => {
          const expected = isTargetRef(ref)
          if (expected === null) return router.whenOpen(() => router.targets.remove(ref))
          return refuse(ctx, '$remove', new InvalidOptionError('$remove', 'ref', expected, ref))
        },
        $followed: (refs) => router.targets.follow(refs),
        $near: (refs) => router.targets.setNear(refs),
        $followers: (refs) => router.targets.setFollowers(refs),
        $weights: (refs) => router.targets.setWeights(refs),
      }
    },
    { supervise: alwaysResume },
  )
  const refs = 'follow' in targets ? null : targets.map((target) => asTarget(target).ref)
  return withRole('group', asRouter(refs === null ? definition : inFrontOf(refs, definition)))
}

/** @returns the protocol to follow, or null */
function checkTargets(targets: GroupTargets<AnyProtocol>): Protocol<AnyProtocol> | null {
  if (typeof targets === 'object' && targets !== null && 'follow' in targets) {
    requireOptions('group targets', targets, { follow: isProtocol })
    return targets.follow
  }
  const expected = areTargets(targets)
  if (expected !== null) throw new InvalidOptionError('group', 'targets', `${expected}, or { follow }`, targets)
  return null
}

interface Listing {
  refs: () => Listed
}

interface Listed {
  readonly weights: readonly AnyRef[]
  readonly followers: readonly AnyRef[]
  readonly followed: readonly Ref<AnyProtocol>[]
}

/** Subscribes a group to a protocol. @returns adds the actors that are registered already */
function following(ctx: Context<Inner>, follow: Protocol<AnyProtocol>): (targets: TargetSet) => Promise<void> {
  subscribeTo(ctx, follow)
  const listing = ctx.spawn(listingOf(follow), { name: 'listing' })
  return async (targets) => {
    const { weights, followers, followed } = await listing.ask('refs')
    targets.setFollowers(followers)
    targets.setWeights(weights)
    targets.follow(followed)
    ctx.stop(listing)
  }
}

interface ListingMessages extends Listing {
  weights: (refs: readonly AnyRef[]) => void
  followers: (refs: readonly AnyRef[]) => void
  followed: (refs: readonly Ref<AnyProtocol>[]) => void
}

/**
 * Finds the actors that are registered already. The group is told them too, but behind the messages it was sent first. The
 * answer of another actor is there before those are handled.
 */
function listingOf(follow: Protocol<AnyProtocol>): Actor<Listing> {
  const token: Protocol<ListingMessages> = { id: 'listing' }
  return actor(token, (ctx) => {
    let weights: readonly AnyRef[] = []
    let followers: readonly AnyRef[] = []
    let followed: readonly Ref<AnyProtocol>[] | null = null
    let asked: Deferred<Listed> | null = null
    ctx.subscribe(followersOf(follow), 'followers')
    ctx.subscribe(Weights, 'weights')
    ctx.subscribe(follow, 'followed')
    return {
      refs: () => {
        if (followed !== null) return { weights, followers, followed }
        asked = ctx.reply()
        return asked
      },
      weights: (refs) => {
        weights = refs
      },
      followers: (refs) => {
        followers = refs
      },
      followed: (refs) => {
        followed = refs
        asked?.resolve({ weights, followers, followed })
      },
    }
  })
}
