// A file of its own, so that a package that asks about the network does not load all of it.
import { assert } from '../host/errors.ts'
import type { ActorSystem } from '../system/actor-system.ts'
import { internalsOf } from '../system/internals.ts'
import { NO_NETWORK } from '../system/outside.ts'
import type { Network } from './network.ts'

/** @throws {InvalidOptionError} for anything but a node's system */
export function networkOf(system: ActorSystem): Network {
  const { outside } = internalsOf(system)
  assert(outside !== NO_NETWORK, 'createSystem gives each system a network')
  return outside as Network
}
