import type { AnyRef, AskOptions, MessageName, Payload, Ref, Reply } from '@troupe/core'
import { LocalRef, REQUEST_ID, wrongId } from '@troupe/core/internal/kernel'

/** The ref of a replicated actor on a node that has joined its group. */
export interface ReplicatedRef<P> extends Ref<P> {
  /**
   * Sends a message and waits for the answer. With an `id` of 1 to 128 characters, a write takes effect once: for 24 hours, an ask with the
   * same id gets the first answer, on any node.
   */
  ask<K extends MessageName<P>>(
    name: K,
    ...payloadAndOptions: [...payload: Payload<P, K>, options?: AskOptions & { readonly id?: string | undefined }]
  ): Promise<Reply<P, K>>
}

/** Adds the option `id` to the ref of a local actor. */
export function refWithIds(ref: AnyRef): AnyRef {
  return new RefWithIds((ref as LocalRef<never>).target)
}

class RefWithIds extends LocalRef<never> {
  override ask(name: string, payload?: unknown, options?: unknown): Promise<never> {
    if (typeof options !== 'object' || options === null || !('id' in options)) return super.ask(name, payload, options)
    const { id, ...rest } = options
    const wrong = wrongId(id)
    if (wrong !== null) return this.refuse(name, wrong)
    return super.ask(name, payload, { ...rest, [REQUEST_ID]: id })
  }
}
