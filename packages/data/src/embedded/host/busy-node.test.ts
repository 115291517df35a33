// [slow] [real time]
import { actor, createSystem } from '@troupe/core'
import { raft, raftGroup } from '@troupe/strategies/consensus'
import { slowTest } from '@troupe/test-tools/slow-suite'
import { memoryNetwork } from '@troupe/transport-memory'

const WORKERS = 5_000

/** Gives each of many actors a message that takes 1 ms. @returns the number that were handled before `work` had settled */
async function duringBurst(system, work) {
  let [handled, isOver] = [0, false]
  const compute = () => {
    for (const endMs = performance.now() + 1; !isOver && performance.now() < endMs;);
    handled++
  }
  const workers = Array.from({ length: WORKERS }, () => system.spawn(actor('worker', () => ({ compute, ping() {} }))))
  await Promise.all(workers.map((worker) => worker.ask('ping', undefined, { timeoutMs: 60_000 })))
  for (const worker of workers) worker.tell('compute')
  await work()
  isOver = true
  return handled
}

slowTest('gossip does not wait behind a burst to many actors (liveness)', async (t) => {
  t.timeout(120_000)
  const network = memoryNetwork()
  const nodeOf = (name, seeds) =>
    createSystem({ name, seeds, transport: network.transport(), membership: {}, log: false })
  const a = await nodeOf('a', [])
  t.teardown(() => a.stop())
  await a.ready({ timeoutMs: 60_000 })
  const join = async () => {
    const b = await nodeOf('b', [a.address])
    t.teardown(() => b.stop())
    await b.ready({ members: 2, timeoutMs: 60_000 })
  }
  t.true((await duringBurst(a, join)) < WORKERS)
})

slowTest('a Raft member does not wait behind a burst to many actors (liveness)', async (t) => {
  t.timeout(120_000)
  const system = await createSystem({ name: 'a', askTimeoutMs: 60_000, log: false })
  t.teardown(() => system.stop())
  const machine = () => ({ apply: () => 0, read: () => 0, snapshot: () => 0, restore() {} })
  const member = system.spawn(raft(raftGroup('group'), machine, { id: 'a', members: ['a'], inMemory: true }))
  await member.ask('status')
  t.true((await duringBurst(system, () => member.ask('status'))) < WORKERS)
})
