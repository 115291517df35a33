// [slow]
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { replicaGroups } from '@troupe/strategies/replication'
import { releasedProgram } from '@troupe/test-tools/released-program'
import test from 'ava'
import { GroupSite } from '../testing/group-site.ts'
import { MemoryBucket } from '../testing/memory-bucket.ts'
import { checkBackup } from './format.ts'

const MINUTE = 60_000
const LOST = { message: /has had writes, but no running node has its state/ }
const ALONE = { isAlone: true }

/** A cluster whose counter is at 2, with one row. */
async function used(names, program = {}) {
  const site = await new GroupSite().start(names, program)
  for (const group of program.groups ?? ['numbers']) for (const _ of [1, 2]) await site.next('a', group)
  if (program.hasRows !== false) await site.during(site.rows('a').put('key', 7))
  return site
}

const restore = (site, node, backup) => site.during(site.store(node).restore(() => backup, { timeoutMs: 8_000 }))
const rowOn = async (site, node) => (await site.during(site.rows(node).get('key')))?.value
const groupsIn = async (backup) => (await checkBackup(backup)).groups?.map(({ name }) => name)

for (const [place, program, next] of [
  ['on disks', {}, {}],
  ['on an engine', { database: 'first' }, { database: 'second' }],
  ['without a keyspace', { hasRows: false }, {}],
])
  test(`a new cluster restores the groups of its scheduled backup before their first request, ${place} (O10)`, async (t) => {
    const all = { ...program, groups: ['numbers', 'others'], bucket: new MemoryBucket() }
    const site = await used('abc', all)
    await site.world.advance(MINUTE)
    site.crash('abc', 'all')
    await site.start('xyz', { ...all, ...next })

    t.deepEqual([await site.next('x'), await site.next('y', 'others')], [3, 3])
    if (program.hasRows !== false) t.is(await rowOn(site, 'z'), 7)

    // A restart restores nothing.
    site.crash('xyz')
    await site.start('xyz', { ...all, ...next })
    t.is(await site.next('x'), 4)
  })

test('a node without the group backs it up, and restores it into other nodes (O10)', async (t) => {
  const site = await new GroupSite().start('a', { copies: 1 }, 'abc')
  await site.start('bc', { groups: [] }, 'abc')
  await site.next('a')
  const backup = await site.backup('b')
  site.crash('abc')
  await site.start('x', { groups: [] }, 'xy')
  await site.start('y', { copies: 1 }, 'xy')

  t.like((await restore(site, 'x', backup)).groups, [{ name: 'numbers' }])
  t.is(await site.next('y'), 2)
})

test('a restore changes nothing if a group has writes of its own, or cannot start', async (t) => {
  const site = await used('a', ALONE)
  const backup = await site.backup('a')
  await site.start('b', ALONE)
  await site.next('b')
  await site.start('c')

  await t.throwsAsync(restore(site, 'b', backup), { message: /nothing was restored: .*"numbers" already has writes/ })
  await t.throwsAsync(restore(site, 'c', backup), { message: /nothing was restored: .*set copies: 1/ })
  t.deepEqual([await rowOn(site, 'b'), await rowOn(site, 'c')], [undefined, undefined])
})

test('a restore that is interrupted at any record serves no empty group, and can be repeated (O10)', async (t) => {
  const program = { ...ALONE, groups: ['numbers', 'others'] }
  const site = await used('a', program)
  const backup = await site.backup('a')
  for (let length = 2; length < backup.length; length++) {
    site.crash('a', 'all')
    await site.start('a', program)
    let reads = 0
    await t.throwsAsync(site.during(site.store('a').restore(() => (reads++ === 0 ? backup : backup.slice(0, length)))))

    await site.world.advance(1_000)
    const early = await site.next('a', 'others').catch(() => 2)
    t.not(early, 1)
    await restore(site, 'a', backup)
    t.deepEqual([await site.next('a'), await site.next('a', 'others'), await rowOn(site, 'a')], [3, early + 1, 7])
  }
})

test('a restore lists a group that no node runs, which then takes its state from the same backup (O9)', async (t) => {
  const site = await used('a', ALONE)
  const backup = await site.backup('a')
  await site.start('b', { ...ALONE, groups: [] })

  t.deepEqual((await restore(site, 'b', backup)).skippedGroups, ['numbers'])
  await site.deploy('b', ALONE)
  await t.throwsAsync(site.next('b'), LOST)
  await site.during(replicaGroups(site.system('b')).restore('numbers', () => backup))
  t.is(await site.next('b'), 3)
})

test('a group that the program joins long after the scheduled restore gets its state then (O10)', async (t) => {
  const program = { ...ALONE, bucket: new MemoryBucket() }
  const site = await used('a', program)
  await site.world.advance(MINUTE)
  site.crash('a', 'all')
  await site.start('a', { ...program, lateMs: 3 * MINUTE })
  t.is(await rowOn(site, 'a'), 7)
  await site.world.advance(3 * MINUTE - 5_500)

  t.is(await site.next('a'), 3)
})

test('a group that has outlived its database keeps its later state, and the rows are restored', async (t) => {
  const program = { copies: 1, bucket: new MemoryBucket() }
  const site = await used('a', { ...program, database: 'first' })
  await site.world.advance(MINUTE)
  await site.next('a')
  site.crash('a')
  await site.start('a', { ...program, database: 'second' })

  t.deepEqual([await rowOn(site, 'a'), await site.next('a')], [7, 4])
  t.regex(site.log.join(), /"numbers" has kept its files/)
})

test('scheduled backups continue without a dropped group, and keep its last copy until it is deleted', async (t) => {
  const bucket = new MemoryBucket()
  const site = await used('a', { ...ALONE, bucket })
  const contents = () => Promise.all([...bucket.objects.values()].map(groupsIn))
  await site.world.advance(MINUTE)
  await site.deploy('a', { ...ALONE, bucket, groups: [] })
  await site.world.advance(4 * MINUTE)

  t.deepEqual(await contents(), [['numbers'], undefined, undefined])
  t.regex(site.log.join(), /lack "group:numbers", which no node serves; .*"troupe delete-group"/)

  await site.start('b', { ...ALONE, bucket })
  await t.throwsAsync(site.next('b'), LOST)
  site.crash('b')

  await site.during(replicaGroups(site.system('a')).delete('numbers'))
  await site.world.advance(2 * MINUTE)
  t.deepEqual(await contents(), [undefined, undefined])
})

test('nodes of 0.5.0 carry the list through a rollback on new disks, and the releases read the backups of each other [release]', async (t) => {
  t.timeout(180_000)
  const old = { release: await previousRelease() }
  const site = await used('abc', old)
  const oldBackup = await site.backup('a')
  await site.deploy('abc', {})
  const newBackup = await site.backup('a')
  site.log.length = 0
  await site.deploy('abc', old)
  t.is(await site.next('a'), 3)
  t.is((await site.during(site.store('a').status())).dropped, undefined)
  t.deepEqual(site.log, [])

  await site.deploy('abc', { ...old, groups: [] }, 'all')
  await site.deploy('abc', {})
  await t.throwsAsync(site.next('a'), LOST)

  for (const [name, program, backup] of [
    ['x', old, newBackup],
    ['y', {}, oldBackup],
  ]) {
    await site.start(name, { ...ALONE, ...program })
    await restore(site, name, backup)
    t.deepEqual([await rowOn(site, name), await site.next(name)], [7, 1])
  }
})

async function previousRelease() {
  const folder = mkdtempSync(join(tmpdir(), 'troupe-released-'))
  const file = join(folder, 'all.ts')
  writeFileSync(
    file,
    `export { createSystem } from '@troupe/core'
    export { keyspace, store } from '@troupe/data'
    export { replicaGroup } from '@troupe/strategies/replication'`,
  )
  const release = await import(await releasedProgram(file, folder)).finally(() => rmSync(folder, { recursive: true }))
  return { ...release, createSystem: (options) => release.createSystem({ ...options, defaults: '0.5' }) }
}
