import test from 'ava'
import { LinkMeter } from './link-meter.ts'

/** The clock of the peer is far ahead. */
const OFFSET_MS = 1e6

/** Sends chunks for 30 s, as a sender does, over a link with an endless queue. @returns the results of the last 10 s */
function saturate(bytesPerMs: number, tripMsAt: (nowMs: number) => number) {
  const meter = new LinkMeter()
  const receipts: { atMs: number; arrivedMs: number }[] = []
  let nowMs = 0
  let freeMs = 0
  let sentBytes = 0
  let lateBytes = 0
  let queueMs = 0
  const probe = (): void => {
    const arrivedMs = Math.max(freeMs, nowMs) + tripMsAt(nowMs) / 2
    meter.probed(nowMs, sentBytes, 0)
    receipts.push({ atMs: arrivedMs + tripMsAt(nowMs) / 2, arrivedMs: arrivedMs + OFFSET_MS })
  }
  while (nowMs < 30_000) {
    while (meter.hasRoom(sentBytes)) {
      meter.sendsChunk(nowMs)
      if (meter.isIdle) probe()
      const { pieceBytes } = meter.portions
      sentBytes += pieceBytes
      freeMs = Math.max(freeMs, nowMs) + pieceBytes / bytesPerMs
      if (nowMs >= 20_000) lateBytes += pieceBytes
      if (nowMs >= 20_000) queueMs = Math.max(queueMs, freeMs - nowMs)
      if (meter.needsProbe(sentBytes)) probe()
    }
    const { atMs, arrivedMs } = receipts.shift()!
    nowMs = atMs
    meter.received(nowMs, arrivedMs)
  }
  return { share: lateBytes / (10_000 * bytesPerMs), queueMs }
}

for (const [megabits, tripMs, maxQueueMs] of [
  [2, 10, 250],
  [10, 10, 150],
  [50, 100, 250],
  [10, 600, 800],
] as const)
  test(`chunks fill a link of ${megabits} Mbit/s and ${tripMs} ms, and queue for less than ${maxQueueMs} ms`, (t) => {
    const { share, queueMs } = saturate(megabits * 125, () => tripMs)

    t.true(share > 0.8, `${share} of the bandwidth`)
    t.true(queueMs < maxQueueMs, `${queueMs} ms`)
  })

test('a route that gets longer during a transfer is not mistaken for a queue', (t) => {
  const { share } = saturate(1_250, (nowMs) => (nowMs < 2_000 ? 10 : 600))

  t.true(share > 0.8, `${share} of the bandwidth`)
})

function measure(meter: LinkMeter, atMs: number, tripMs: number): void {
  meter.probed(atMs, 0, 0)
  meter.received(atMs + tripMs, atMs + tripMs / 2)
}

test('a fast link has no lag, also after one pause of the peer, and a distant one has', (t) => {
  const meter = new LinkMeter()
  measure(meter, 0, 40)
  t.is(meter.lagMs, 0)

  measure(meter, 1_000, 2_000)
  t.true(meter.isInDoubt)
  measure(meter, 3_000, 40)
  t.is(meter.lagMs, 0)

  for (const atMs of [4_000, 4_600]) measure(meter, atMs, 600)
  t.is(meter.lagMs, 550)
})

test('an unanswered probe adds lag only while the peer is heard', (t) => {
  const meter = new LinkMeter()
  meter.probed(0, 0, 0)
  t.is(meter.lagMs, 0)

  meter.heard(450, 20, 50)

  t.is(meter.lagMs, 400)
})

test('a receipt without a probe is rejected', (t) => {
  t.false(new LinkMeter().received(0, 0))
})

test('ordinary frames count as a lasting transfer only if their receipts are late', (t) => {
  const meter = new LinkMeter()
  meter.probed(1_000, 100_000, 100_000)
  meter.received(1_002, 1_001)
  t.is(meter.carriedMs, Number.NEGATIVE_INFINITY)

  meter.probed(2_000, 200_000, 100_000)
  meter.received(2_400, 2_399)
  t.is(meter.carriedMs, 2_400)
})

test('a receipt that has waited behind the chunks of the peer does not widen the window', (t) => {
  const meter = new LinkMeter()
  measure(meter, 0, 2)
  // Two chunks at 50 kB/s. Their receipts then need 5 s.
  meter.probed(1_000, 15_000, 15_000)
  meter.probed(1_000, 30_000, 15_000)
  meter.heard(6_000, 15_000, 300)
  meter.received(6_300, 1_300)
  meter.received(6_600, 1_600)

  meter.probed(6_600, 60_000, 30_000)
  t.false(meter.hasRoom(60_000))

  // The second probe finds no queue, because the chunks before it have arrived.
  meter.probed(7_500, 60_100, 100)
  meter.heard(8_000, 15_000, 300)
  meter.received(8_000, 7_200)
  meter.received(8_000, 7_501)
  t.true(meter.portions.wholeBytes < 50_000)
})
