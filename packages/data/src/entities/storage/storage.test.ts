import { World } from '@troupe/testkit'
import test from 'ava'
import * as fc from 'fast-check'
import { Notices, shardsContract } from '../../shards/shards.contract.ts'
import { bytesOfChange } from '../../shards/shards.ts'
import { unpackSource } from '../format/durable-message.ts'
import { alarmRow, byEntity, eventRow, idRow, outboxRow, positionOf, sideRow, stateRow } from '../format/row-keys.ts'
import { EventLog } from '../row/event-log.ts'
import { Inbox } from '../row/inbox.ts'
import { ReplicatedShards } from './replicated-shards.ts'

shardsContract(test, 'replicated shards', async (maxShardBytes) => {
  const world = new World({ seed: 1, mode: 'fifo' })
  const nodes = new Map()
  for (const name of ['a', 'b', 'c'])
    world.add(name, async (node) => {
      const system = await node.createSystem({
        seeds: node.others,
        membership: { minMembers: 3, foundAfterMs: 100 },
        log: false,
      })
      const keyspace = { disk: node.disk, shards: 2, ...(maxShardBytes && { maxShardBytes }) }
      const [shards, notices] = [new ReplicatedShards(system, 'rows', { keyspace, spread: true }), new Notices()]
      shards.start(notices)
      nodes.set(name, { shards, notices })
    })
  await world.start()
  return { world, on: (name) => nodes.get(name) }
})

test('each kind of row has the position of its entity', (t) => {
  for (const key of ['', 'a', 'v\u0400', '\uffff'.repeat(512)]) {
    const rows = [stateRow(key), sideRow(key), alarmRow(7, key), eventRow(key, 7), outboxRow(key, 7), idRow(key, 'id')]
    t.deepEqual(new Set(rows.map(byEntity.positionOf)), new Set([positionOf(key)]))
    t.is(new Set(rows).size, rows.length)
  }
})

test('the rows of an event log are its kept events, however few deletions fit a write', async (t) => {
  const step = fc.oneof(
    fc.record({ add: fc.integer({ min: 1, max: 9 }), keep: fc.integer({ min: 1, max: 9 }) }),
    fc.record({ deletions: fc.nat(4) }),
    fc.constant('clear'),
  )
  const property = fc.property(fc.array(step, { maxLength: 30 }), (steps) => {
    const [log, rows] = [new EventLog(0, 0), new Map()]
    let [expected, count, last] = [[], 0, 0]
    const write = (deletions) => {
      const changes = []
      log.takeChanges('k', changes, deletions * bytesOfChange(eventRow('k', 0), 0))
      for (const { key, value } of changes) value === null ? rows.delete(key) : rows.set(key, value[0])
    }
    for (const step of steps) {
      if (step === 'clear') {
        log.clear()
        ;[expected, last] = [[], 0]
      } else if ('add' in step) {
        const events = Array.from({ length: step.add }, () => ++count % 256)
        log.add(
          events.map((event) => Uint8Array.of(event)),
          step.keep,
        )
        expected = [...expected, ...events.map((event) => [eventRow('k', ++last), event])].slice(-step.keep)
      } else write(step.deletions)
    }
    write(1_000)
    t.deepEqual(Object.fromEntries(rows), Object.fromEntries(expected))
  })
  await fc.assert(property, { numRuns: 300 })
})

test('an inbox knows the messages of a span that was split and merged again, by one mark', (t) => {
  const inbox = new Inbox()
  const keyAt = (digit) =>
    Array.from({ length: 200 }, (_, i) => `${i}`).find((key) => positionOf(key).startsWith(digit))
  const source = (from, to, digit, stamp) => unpackSource(['cart', 'first', from, to, keyAt(digit), stamp])
  inbox.add(source('', null, '2', [1, 1, 5]))
  // After the split the upper half is ahead.
  inbox.add(source('8', null, '9', [1, 1, 9]))
  t.true(inbox.has(source('', '8', '3', [1, 1, 4])))
  t.false(inbox.has(source('', '8', '3', [1, 1, 6])))
  t.true(inbox.has(source('', null, 'a', [1, 1, 8])))
  t.false(inbox.has(unpackSource(['order', 'first', '', null, 'a', [1, 1, 1]])))
  inbox.add(source('', null, '3', [1, 1, 6]))
  t.true(inbox.has(source('', null, '9', [1, 1, 9])))
  inbox.add(source('', null, '3', [20, 1, 1]))
  t.is(inbox.marks.length, 1)
  t.false(inbox.has(unpackSource(['cart', 'second', '', null, 'a', [1, 1, 1]])))
})
