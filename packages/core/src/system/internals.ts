import { InvalidOptionError } from '../host/errors.ts'
import type { ActorSystem } from './actor-system.ts'
import { LocalSystem } from './local-system.ts'

/** A system with its private members, for the packages of Troupe. `networkOf` has those of its network. */
export function internalsOf(system: ActorSystem): LocalSystem {
  if (system instanceof LocalSystem) return system
  throw new InvalidOptionError(
    'troupe',
    'system',
    "a node's system, from createSystem of the same copy of 'troupe'",
    system,
  )
}
