import { InvalidOptionError, MalformedFrameError, toError } from '../host/errors.ts'
import { equalInConstantTime, MIN_SECRET_BYTES, proofOf } from '../network/handshake/proofs.ts'
import { DialError, RefusedError } from '../network/transport/link-errors.ts'
import type { Link } from '../network/transport/transport.ts'
import type { Page } from './page.ts'
import type { Server } from './server.ts'
import { ABORTS, MAY_FINISH, ROOM_REPORTS, seal, unseal } from './wire.ts'

/** The greeting of a server. Each kind has some of these fields. */
export interface Answer {
  readonly troupe: string
  readonly name: string
  readonly uid: string
  readonly address: string
  readonly epoch: number
  readonly messageBytes?: number
  readonly features?: number
  readonly isNew?: true
  readonly session?: string
  readonly callerHash?: string
  readonly code: string
  readonly message: string
  readonly greeting: Uint8Array
  readonly proof: Uint8Array
}

/**
 * Proves who the two sides of a link are.
 *
 * @param hello the frame that introduces this side
 * @param nonce a text that was never used before
 * @returns handles the frames of the other side; returns its greeting once that is proved, and null before
 */
export type Prover = (
  hello: Uint8Array,
  nonce: string,
  send: (frame: Uint8Array) => void,
) => (frame: Uint8Array, answer: Answer) => Answer | null

/** Accepts any server, as nodes without a secret do. */
const openly: Prover = (hello, _, send) => {
  send(hello)
  return (_, answer) => answer
}

/**
 * Introduces the page to the server at the other end of a link.
 *
 * @param self name, uid and cluster of this page
 * @param onAnswer returns the server that gets all further frames, or throws the reason to close the link. It is called
 *   while the frame is delivered, so that no later frame is missed
 */
export function introduce(
  page: Page,
  link: Link,
  timeoutMs: number,
  self: object,
  prover: Prover = openly,
  onAnswer: (answer: Answer) => Server,
): Promise<Server> {
  return new Promise((resolve, reject) => {
    let server: Server | null = null
    const timer = page.after(timeoutMs, () => end(new DialError(link.peer, `no answer within ${timeoutMs} ms`)))
    const end = (error: Error): void => {
      timer.cancel()
      link.close(error instanceof MalformedFrameError ? 'protocol' : 'normal', error.message)
      reject(error)
      server?.closed(error.message, link)
    }
    link.open({
      frame(bytes) {
        try {
          if (server) return server.receive(bytes)
          const answer = hear(bytes, unseal(bytes) as Answer)
          if (!answer) return
          server = onAnswer(answer)
          timer.cancel()
          resolve(server)
          server.open(link)
        } catch (thrown) {
          const error = toError(thrown)
          if (error instanceof MalformedFrameError)
            page.report({ type: 'link-broken', peer: link.peer, message: error.message })
          end(error)
        }
      },
      drain: () => server?.drained(),
      close: (_, reason) => end(new DialError(link.peer, reason)),
    })
    // 1 and 4 are the features `sequencing` and `flowControl`.
    const hello = seal({
      troupe: 'hello',
      min: 1,
      max: 1,
      features: 1 | 4 | ROOM_REPORTS | MAY_FINISH | ABORTS,
      ...self,
    })
    const hear = prover(hello, page.runtime.ids.next(), (frame) => void link.send(frame))
  })
}

/**
 * Makes the option `secret` of a page. The page and its servers prove the secret to each other before they accept
 * anything else, as nodes do. Give the servers the same one as `clientSecret`, which lets in clients only.
 *
 * ```ts
 * await createSystem({ name: 'tab', transport: browserTransport(), secret: proofs('what may stand in a page') })
 * ```
 * @throws {InvalidOptionError} whose message does not contain the secret
 */
export function proofs(secret: string | Uint8Array): Prover {
  const key = typeof secret === 'string' ? new TextEncoder().encode(secret) : secret
  if (!(key?.length >= MIN_SECRET_BYTES))
    throw new InvalidOptionError('proofs', 'secret', `a string or bytes of at least ${MIN_SECRET_BYTES} bytes`, '...')
  return (hello, nonce, send) => {
    const challenge = seal({ troupe: 'challenge', min: 1, max: 1, nonce })
    let said: readonly Uint8Array[] | null = null
    send(challenge)
    return (frame, { troupe, greeting, proof, code }) => {
      if (said === null && troupe === 'challenge') {
        said = [challenge, frame, hello]
        send(seal({ troupe: 'proven', greeting: hello, proof: proofOf(key, 'troupe hello', said) }))
        return null
      }
      if (said !== null && troupe === 'proven') {
        const due = proofOf(key, 'troupe answer', [...said, greeting])
        if (equalInConstantTime(proof, due)) return unseal(greeting) as ReturnType<ReturnType<Prover>>
      }
      // A refusal without proof may keep the page away, but its texts are dropped.
      const reason = code === 'busy' || code === 'protocol' ? code : 'secret'
      throw new RefusedError('a server', reason, 'the secret does not match')
    }
  }
}
