import test from 'ava'
import { recorder, World } from '../../testing/network/world.ts'

/** Two nodes. The test ends the iterations of the sender's event loop. */
async function connected() {
  const world = new World()
  const tasks = []
  let isManual = false
  const afterCallbacks = (task) => (isManual ? tasks.push(task) : world.time.scheduler.yield(task))
  const back = await world.node('back')
  const runtime = { ...world.time, scheduler: { ...world.time.scheduler, afterCallbacks } }
  const front = await world.node('front', { runtime })
  await world.connect(front, back)
  const { ref: local, noted } = recorder(back)
  const ref = await world.lend(local, back, front)
  await world.time.advance(100)
  isManual = true
  const endIteration = async () => {
    for (const task of tasks.splice(0)) task()
    await world.time.advance(0)
  }
  /** Tells each number from a callback of its own. */
  const tell = async (...numbers) => {
    for (const number of numbers) {
      ref.tell('note', number)
      await world.time.advance(0)
    }
  }
  await tell(0, 0, 0)
  await endIteration()
  noted.length = 0
  return { world, front, back, ref, noted, tasks, tell, endIteration }
}

test('the first message of an iteration leaves immediately, and the others at its end, in order', async (t) => {
  const { noted, tell, endIteration } = await connected()
  await tell(1, 2, 3, 4)
  t.deepEqual(noted, [1])
  await endIteration()
  t.deepEqual(noted, [1, 2, 3, 4])
})

test('in a busy time a batch waits for the rest of its iteration, until that has taken long', async (t) => {
  const { world, ref, noted, tell, endIteration } = await connected()
  ref.tell('note', 1)
  await tell(2, 3)
  t.deepEqual(noted, [])
  await world.time.advance(5)
  await endIteration()
  t.deepEqual(noted, [1, 2, 3])

  ref.tell('note', 4)
  await tell(5)
  t.deepEqual(noted, [1, 2, 3, 4, 5])
})

test('lone asks neither wait for the end of an iteration nor schedule it', async (t) => {
  const { world, ref, tasks, endIteration } = await connected()
  for (let i = 0; i < 5; i++) {
    const answer = ref.ask('echo', i)
    await new Promise((resolve) => world.time.scheduler.defer(resolve))
    // Only the first ask follows a busy iteration.
    t.is(tasks.length, i === 0 ? 1 : 0)
    if (i === 0) await endIteration()
    t.is(await world.during(answer), i)
  }
})

test('a long iteration sends a frame after 5 ms', async (t) => {
  const { world, noted, tell } = await connected()
  await tell(1, 2)
  await world.time.advance(5)
  await tell(3, 4)
  t.deepEqual(noted, [1, 2, 3])
})

test('a node that stops sends the messages of its last iteration', async (t) => {
  const { world, front, noted, tell } = await connected()
  await tell(1, 2, 3)
  await world.during(front.system.stop())
  t.deepEqual(noted, [1, 2, 3])
})

test('an ask fails as not sent if its link is lost before the end of its iteration', async (t) => {
  const { world, back, ref, noted, tell } = await connected()
  await tell(1)
  const failure = ref.ask('echo', 2).catch((error) => error)
  await world.time.advance(0)
  world.kill(back)
  t.is((await world.during(failure)).outcome, 'not-sent')
  t.deepEqual(noted, [1])
})
