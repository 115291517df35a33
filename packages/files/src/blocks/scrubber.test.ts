import test from 'ava'
import { MemoryBlocks } from './blocks.ts'
import { Scrubber } from './scrubber.ts'

const HOUR = 3_600_000
const WEEK = 7 * 24 * HOUR

/** A host with one block on each shelf. Each `run` starts its process, and steps twice a minute. */
async function newHost() {
  let wallMs = Date.UTC(2027, 0, 4)
  const system = { clock: { wall: () => wallMs, now: () => 0 } }
  const blocks = new MemoryBlocks(system.clock)
  for (let shelf = 0; shelf < 256; shelf++)
    await blocks.write(shelf.toString(16).padStart(2, '0').repeat(32), new Uint8Array())
  const reads = []
  blocks.read = async (id) => void reads.push(id)
  const run = async (forMs, pauseMs = 0) => {
    const scrubber = new Scrubber(blocks)
    for (const endMs = wallMs + forMs; wallMs < endMs; wallMs += 30_000) await scrubber.step(system)
    wallMs += pauseMs
  }
  return { reads, run }
}

test('the scrub reads no replica early on a host that restarts each hour', async (t) => {
  const { reads, run } = await newHost()
  for (let hour = 0; hour < 21; hour++) await run(HOUR)
  t.deepEqual([reads.length, new Set(reads).size], [33, 33])
})

for (const [when, pauseMs] of [
  ['each day', 24 * HOUR - HOUR / 2],
  ['each week', WEEK - HOUR / 2],
  ['each year', 52 * WEEK - HOUR / 2],
  ['each time that its clock has gone back by a month', -4 * WEEK],
])
  test(`the scrub reaches each replica on a host that runs for half an hour ${when}`, async (t) => {
    const { reads, run } = await newHost()
    for (let runs = 0; runs < 9; runs++) await run(HOUR / 2, pauseMs)
    t.is(new Set(reads).size, 256)
  })
