import { createSystem } from '@troupe/core'
import { manualRuntime } from '@troupe/core/testing'
import { Asynchronous, Majority, PrimaryBackup, replicaGroup, Synchronous } from '@troupe/strategies/replication'
import test from 'ava'
import { asynchronous, consensus, keyspace, primaryBackup, synchronous } from '../index.ts'

for (const [ofKeyspaces, OfReplicas] of [
  [primaryBackup, PrimaryBackup],
  [synchronous, Synchronous],
  [asynchronous, Asynchronous],
  [consensus, Majority],
])
  test(`${ofKeyspaces.name}() and new ${OfReplicas.name}() are refused with each other's name`, async (t) => {
    const system = await createSystem({ name: 'a', runtime: manualRuntime() })
    const names = (name) => ({ message: (text) => text.includes(`such as ${name}()`) })

    t.throws(() => keyspace(system, 'rows', { replicate: new OfReplicas() }), names(ofKeyspaces.name))
    t.throws(
      () => replicaGroup(system, 'rows', () => ({}), { strategy: ofKeyspaces() }),
      names(`new ${OfReplicas.name}`),
    )
  })
