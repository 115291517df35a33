import { ActorRef } from '../actor/ref.ts'
import { InvalidOptionError } from '../errors.ts'

const marked = /* @__PURE__ */ new WeakMap<object, readonly ArrayBuffer[]>()

/**
 * Marks a payload or a reply, so that its buffers are moved to the other thread instead of copied. They are empty on this side
 * afterwards.
 *
 * ```ts
 * const small = await resizers.ask('resize', transfer({ pixels, width }, [pixels.buffer]))
 * ```
 * @param buffers default: that of `value`, if it is an `ArrayBuffer` or a view of a whole one
 * @returns `value`
 * @throws {InvalidOptionError}
 */
export function transfer<T extends object>(value: T, buffers: readonly ArrayBufferLike[] = ownBuffers(value)): T {
  if (typeof value !== 'object' || value === null) throw new InvalidOptionError('transfer', 'value', 'an object', value)
  if (!Array.isArray(buffers) || !buffers.every((buffer) => buffer instanceof ArrayBuffer))
    throw new InvalidOptionError('transfer', 'buffers', 'a list of ArrayBuffers, such as [bytes.buffer]', buffers)
  marked.set(value, buffers)
  return value
}

/** A part of a buffer is copied, because other views may use the rest. Node's small Buffers are such parts. */
function ownBuffers(value: object): readonly ArrayBufferLike[] {
  const buffer = ArrayBuffer.isView(value) && value.byteLength === value.buffer.byteLength ? value.buffer : value
  return buffer instanceof ArrayBuffer ? [buffer] : []
}

const NONE: readonly ArrayBuffer[] = []

/** The buffers to move with a value. @throws {TypeError} if the value holds a ref, whose clone would be an empty object */
export function buffersOf(value: unknown): readonly ArrayBuffer[] {
  if (typeof value !== 'object' || value === null) return NONE
  if (holdsRef(value)) throw new TypeError('a ref cannot be sent to or from a threaded actor; send plain data')
  return marked.get(value) ?? NONE
}

/** The search ends after this many values, so that large and circular payloads cost no more. */
const MAX_SEARCHED = 256

function holdsRef(value: object): boolean {
  const found = [value]
  let searched = 0
  for (const one of found) {
    if (ArrayBuffer.isView(one)) continue
    if (Object.getPrototypeOf(one) !== Object.prototype && one instanceof ActorRef) return true
    for (const part of Array.isArray(one) ? one : Object.values(one)) {
      if (++searched > MAX_SEARCHED) break
      if (typeof part === 'object' && part !== null) found.push(part)
    }
  }
  return false
}
