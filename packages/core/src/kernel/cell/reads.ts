import { Cell } from './cell.ts'
import { LocalRef } from './local-ref.ts'

/** Whether a ref is that of a local actor whose definition lists the message in `reads`. */
export function onlyReads(ref: object, message: string): boolean {
  return ref instanceof LocalRef && ref.target instanceof Cell && ref.target.actor.reads?.includes(message) === true
}
