// [slow]
import { slowTest } from '@troupe/test-tools/slow-suite'
import { scenarioNames } from '../shared/scenario-files.ts'
import { isOfKeyspaces, passes, seedsOf } from '../shared/scenario-test.ts'

/** Promises, each with the scenario that checks it. */
const laws: readonly (readonly [promise: string, scenario: string])[] = [
  ['each key of a keyspace is linearizable from any node, under crashes and partitions', 'keyspace'],
  ['a keyspace in memory loses no write while its nodes restart one after the other', 'keyspace-memory'],
  ['a keyspace with asynchronous copies loses only writes around a failure', 'keyspace-asynchronous'],
  ['a keyspace with several writers loses no write while its copies move', 'keyspace-multi-writer'],
]

for (const name of scenarioNames().filter(isOfKeyspaces)) {
  const [promise] = laws.find(([, scenario]) => scenario === name) ?? []
  const title = promise === undefined ? `the scenario ${name} has no violation` : `under simulated faults, ${promise}`
  slowTest(title, (t) => passes(t, name, promise ?? name, seedsOf(name)))
}
