import { replicaGroup } from '@troupe/strategies/replication'
import { World } from '@troupe/testkit'
import test from 'ava'
import { memoryEngine } from '../engine/memory/memory-engine.ts'
import { store } from '../index.ts'

function counter(count = 0) {
  return { apply: () => ++count, query: () => count, snapshot: () => count, restore: (saved) => (count = saved) }
}

/** Runs a program twice on one node that counts as real, with a crash in between. @returns the answers of its group */
async function answersOf(program, isVirtual = false) {
  const world = new World({ seed: 1 })
  let group = null
  world.add('a', async (node) => {
    group = program(await node.createSystem({ runtime: { ...node.runtime, isVirtual } }), node)
  })
  const answers = []
  for (const _ of [1, 2]) {
    await world.during(world.boot('a'))
    answers.push(await world.during(group.ask('write')))
    world.crash('a')
  }
  return answers
}

const join = (system, options) => replicaGroup(system, 'count', counter, { copies: 1, ...options })

test('a group takes the disk of its store, unless it chooses memory', async (t) => {
  const programWith = (options) => (system, node) => store(system, { disk: node.disk }) && join(system, options)

  t.deepEqual(await answersOf(programWith({})), [1, 2])
  t.deepEqual(await answersOf(programWith({ inMemory: true })), [1, 1])
})

test('a store with inMemory chooses memory for its groups', async (t) => {
  t.deepEqual(await answersOf((system) => store(system, { inMemory: true }) && join(system)), [1, 1])
})

test('a group needs a disk of its own beside an engine', async (t) => {
  const program = (system, node) => store(system, { engine: node.outside(memoryEngine) }) && join(system)

  await t.throwsAsync(answersOf(program), { message: /pass \{ disk: nodeDisk/ })
})

test('a store after a group without a disk is refused, also on virtual time', async (t) => {
  const program = (system, node) => join(system) && store(system, { disk: node.disk })

  await t.throwsAsync(answersOf(program), { message: /call store\(system, \{ disk \}\) before it/ })
  await t.throwsAsync(answersOf(program, true), { message: /before the first replica group \("count"/ })
})
