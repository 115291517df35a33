import { SharedPayload } from '../../codec/encoded.ts'
import { FrameTooLargeError } from '../../host/errors.ts'
import type { MessageName, Payload, Reply } from '../../kernel/actor/protocol.ts'
import type { Ref } from '../../kernel/actor/ref.ts'
import type { AskOptions } from '../../kernel/ask/ask.ts'

/**
 * Sends one message to many actors, as `ref.tell` does. The payload is encoded only once for all remote actors.
 *
 * @returns the refs for which `tell` returns false: they lack room, or their node is down
 * @throws {NotSerializableError} when one of the actors is on another node and the payload has no CBOR form; those
 *   before it have been told
 * @throws {FrameTooLargeError} when the payload exceeds the limit of a receiver; all other actors have been told
 */
export function tellAll<P, K extends MessageName<P>>(
  refs: Iterable<Ref<P>>,
  name: K,
  ...payload: Payload<P, K>
): readonly Ref<P>[] {
  const rejected: Ref<P>[] = []
  let tooLarge: FrameTooLargeError | null = null
  new SharedPayload(payload[0]).during(() => {
    for (const ref of refs) {
      try {
        if (!ref.tell(name, ...payload)) rejected.push(ref)
      } catch (error) {
        if (!(error instanceof FrameTooLargeError)) throw error
        tooLarge ??= error
      }
    }
  })
  if (tooLarge !== null) throw tooLarge
  return rejected
}

/**
 * Sends one request to many actors, as `ref.ask` does. The payload is encoded only once for all remote actors.
 *
 * @returns the answers, in the order of the refs
 */
export function askAll<P, K extends MessageName<P>>(
  refs: Iterable<Ref<P>>,
  name: K,
  ...payloadAndOptions: [...payload: Payload<P, K>, options?: AskOptions]
): readonly Promise<Reply<P, K>>[] {
  const answers: Promise<Reply<P, K>>[] = []
  new SharedPayload(payloadAndOptions[0]).during(() => {
    for (const ref of refs) answers.push(ref.ask(name, ...(payloadAndOptions as never)))
  })
  return answers
}
