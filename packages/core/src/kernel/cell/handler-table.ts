// Finds the handler of a message in an actor's behaviour. The cell caches the most frequent handler, and `Waiting` a few more.
import { CHILD_FAILED } from '../actor/protocol.ts'
import { CARRIES } from '../actor/undecoded.ts'
import type { Cell } from './cell.ts'
import type { Handler } from './waiting.ts'
import { followHandler, followsHandler, followsMessage } from './work.ts'

export type HandlerTable = Record<string, ((...args: readonly unknown[]) => unknown) | undefined>

export const NO_HANDLERS: HandlerTable = {}

/** A lone surrogate, which is not the name of any message. */
export const NO_NAME = '\ud800'

/** The placeholder for an empty entry of the cache. */
export function noHandler(): undefined {}

/** The length of `otherHandlers`, which has a name and a handler for each entry. A longer search is slower than a property lookup. */
const MAX_CACHED = 10

/** `toString` and the like are messages only where a behaviour defines them itself. */
const INHERITED = Object.prototype as object as HandlerTable
/** Members of a behaviour that only the runtime calls. */
const RESERVED: ReadonlySet<string> = new Set(['constructor', 'unhandled', CHILD_FAILED])

/** The latest name that is not inherited from `Object`. Actors of one kind often start together, and get the same first message. */
let lastPlainName = NO_NAME

/** Calls the handler of a message. The cell's fast path calls its `firstHandler` directly. */
export function callHandler(cell: Cell, name: string, payload: unknown): unknown {
  const { handlers, waiting } = cell
  const isFollowed = followsMessage(cell) || waiting?.interleaving === true
  if (waiting !== null && !isFollowed) {
    const { otherHandlers } = waiting
    for (let i = 0; i < otherHandlers.length; i += 2) {
      if (otherHandlers[i] !== name) continue
      const handler = otherHandlers[i + 1] as Handler
      // An occasional move to the front keeps the most frequent message there most of the time.
      if (cell.dispatcher.nowAndThen) {
        otherHandlers[i] = cell.firstName
        otherHandlers[i + 1] = cell.firstHandler
        cell.firstName = name
        cell.firstHandler = handler
      }
      return handler.call(handlers, payload)
    }
  }
  const handler = handlers[name]
  // This handler is not cached, because only the runtime may call it.
  if (name === CHILD_FAILED && cell.origin?.own === true) return handler && followHandler(cell, handler, payload)
  if (typeof handler === 'function' && (name === lastPlainName || isMessage(name, handler))) {
    if (isFollowed || followsHandler(cell, name, handler)) return followHandler(cell, handler, payload)
    cache(cell, name, handler)
    return handler.call(handlers, payload)
  }
  const { unhandled } = handlers
  if (unhandled !== undefined) {
    if (isFollowed || followsHandler(cell, 'unhandled', unhandled))
      return followHandler(cell, unhandled.bind(handlers, name), payload)
    return unhandled.call(handlers, name, payload)
  }
  const origin = cell.takeOrigin()
  origin?.markHandlerMissing?.()
  cell.undelivered('unhandled', origin ?? name, payload)
  return undefined
}

/** Whether the handler of a message cannot read its payload, like `() => ctx.forward(target)`. False until the handler is cached. */
export function ignoresPayload({ handlers, firstName, firstHandler, waiting }: Cell, name: string): boolean {
  // A proxy of the program may return a handler for any key that is read.
  if (CARRIES in handlers) return (handlers[CARRIES] as (name: string) => boolean)(name)
  if (name === firstName) return takesNoArguments(firstHandler)
  const at = waiting === null ? -1 : waiting.otherHandlers.indexOf(name)
  return at >= 0 && takesNoArguments(waiting!.otherHandlers[at + 1] as Handler)
}

const withoutArguments = new WeakMap<Handler, boolean>()

/** A length of 0 is not enough: a function may have a rest parameter or a default, read `arguments`, or be bound. */
function takesNoArguments(handler: Handler): boolean {
  if (handler.length > 0) return false
  let takesNone = withoutArguments.get(handler)
  if (takesNone === undefined) {
    const source = Function.prototype.toString.call(handler)
    takesNone = /^[\w$\s]*\(\s*\)/.test(source) && !/arguments|eval|\[native code]/.test(source)
    withoutArguments.set(handler, takesNone)
  }
  return takesNone
}

function cache(cell: Cell, name: string, handler: Handler): void {
  if (cell.firstHandler === noHandler) {
    cell.firstName = name
    cell.firstHandler = handler
    return
  }
  const { otherHandlers } = cell.ownWaiting
  if (otherHandlers.length < MAX_CACHED) otherHandlers.push(name, handler)
}

/** Whether a message may call this member of a behaviour. */
function isMessage(name: string, handler: unknown): boolean {
  if (RESERVED.has(name) || handler === INHERITED[name]) return false
  if (!(name in INHERITED)) lastPlainName = name
  return true
}
