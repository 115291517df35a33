// [slow]
import type { Disk } from '@troupe/core'
import { type RaftStatus, raftGroup } from '@troupe/strategies/consensus'
import test from 'ava'
import { groupName } from '../../shards/shard-map.ts'
import { StoreCluster } from '../../testing/store-cluster.ts'
import { nodeRecordFile } from '../folder/node-record.ts'

test('a restart reads the log once, for the check of the folder and for the replicas', async (t) => {
  let reads = 0
  const disk = (own: Disk): Disk => ({
    open: async (name, options) => {
      const file = await own.open(name, options)
      if (name !== 'store-log.groups.1') return file
      const read = file.read.bind(file)
      return Object.assign(file, {
        read: (offset: number, length: number) => {
          reads++
          return read(offset, length)
        },
      })
    },
    list: () => own.list(),
    rename: (from, to) => own.rename(from, to),
    remove: (name) => own.remove(name),
    sync: () => own.sync(),
  })
  const program = { keyspaces: { rows: { shards: 4 } }, minMembers: 1, disk }
  const cluster = await StoreCluster.start('a', program)
  await cluster.fill('a', 20)
  reads = 0

  await cluster.restart('a', program)

  t.is(await cluster.count('a'), 20)
  t.is(reads, 1)
})

test('the log of the shard map stays short, and a node that has missed its changes catches up', async (t) => {
  const cluster = await StoreCluster.start('abc')
  await cluster.fill('a', 20)
  const { map } = (await cluster.during(nodeRecordFile(cluster.disk('a'), 'rows').read()))!
  const statuses = (node: string): Promise<RaftStatus[]> => {
    const members = cluster.system(node).findAll(raftGroup(groupName('rows', map!, 0)))
    return cluster.during(Promise.all(members.map((member) => member.ask('status'))))
  }
  const changeMap = async (node: string): Promise<void> => {
    await cluster.during(cluster.store(node).drain(node))
    await cluster.during(cluster.store(node).undrain(node))
  }
  await cluster.stop('c')

  for (let i = 0; i < 60; i++) await changeMap('a')
  await cluster.start('c')
  await cluster.settle()

  const all = await statuses('c')
  t.is(all.length, 3)
  for (const { applied, log, snapshot } of all) {
    t.true(applied > 120)
    t.true(log.entries < 70)
    t.true(snapshot.bytes < 1.5 * JSON.stringify(map).length)
  }
  await cluster.stop('abc')
  await cluster.start('bc')
  t.is(await cluster.count('c'), 20)
  await t.notThrowsAsync(changeMap('c'))
})
