import { type Random, SeededRandom } from '@troupe/core'
import { type ManualRuntime, manualRuntime } from '@troupe/core/testing'
import { memoryNetwork } from '@troupe/transport-memory'
import { challenge, provenHello, type RawLink, RawPeer } from '../../../packages/core/src/testing/network/raw-peer.ts'
import { Frames } from '../../../packages/testkit/src/fuzz/frames.ts'
import type { Tally } from './target.ts'
import { Target } from './target.ts'

const SECRET = 'known to the target and its peer'
/** Frames to send before it checks that the link is still open. */
const BURST = 8

/**
 * Sends frames over links in memory, before and after the handshake, to a system with or without a secret.
 *
 * @param onFrames called every 1,000 frames with the number sent so far
 */
export async function overMemory(
  frames: number,
  seed: number,
  hasSecret: boolean,
  onFrames: (sent: number) => void,
): Promise<Tally> {
  const time = manualRuntime(seed)
  const network = memoryNetwork()
  const target = await Target.start(() => ({
    runtime: time,
    transport: network.transport(),
    ...(hasSecret ? { secret: SECRET } : {}),
  }))
  await during(time, target.connect())
  const random = new SeededRandom(seed)
  const stranger = new Stranger(await RawPeer.listen(network.transport(), time), target.system.address, hasSecret, time)
  const made = new Frames(random.stream('frames'))
  let link: RawLink | null = null
  let closed = 0
  for (let sent = 0; sent < frames; sent++) {
    if (sent % BURST === 0) {
      await time.settle()
      if (link?.ended) closed++
      if (link === null || link.ended !== null) link = await stranger.link(random)
      if (sent % 1_000 === 0) onFrames(sent)
    }
    link?.bytes(made.next())
    // Advances the time, so that pending requests expire.
    if (sent % 256 === 255) await time.advance(50)
  }
  await time.advance(1_000)
  await during(time, target.check())
  await during(time, target.stop())
  return { frames, closed, crashes: target.crashes }
}

/** Dials the target, and completes a random part of the handshake. */
class Stranger {
  readonly #peer: RawPeer
  readonly #address: string
  readonly #hasSecret: boolean
  readonly #time: ManualRuntime
  #links = 0

  constructor(peer: RawPeer, address: string, hasSecret: boolean, time: ManualRuntime) {
    this.#peer = peer
    this.#address = address
    this.#hasSecret = hasSecret
    this.#time = time
  }

  async link(random: Random): Promise<RawLink> {
    const stage = random.below(4)
    const hello = { uid: `stranger-${++this.#links}`, address: '', features: random.below(16) }
    if (stage === 0) return this.#peer.dial(this.#address)
    if (!this.#hasSecret) return this.#peer.join(this.#address, hello)
    const link = await this.#peer.dial(this.#address)
    const ours = challenge(`nonce-of-a-stranger-${this.#links}`)
    link.send(ours)
    await this.#time.settle()
    if (stage === 1) return link
    link.send(provenHello(SECRET, ours, link, this.#peer.hello(hello)))
    await this.#time.settle()
    return link
  }
}

async function during<T>(time: ManualRuntime, work: Promise<T>): Promise<T> {
  let isDone = false
  const end = (): void => {
    isDone = true
  }
  work.then(end, end)
  while (!isDone) await time.advance(1)
  return work
}
