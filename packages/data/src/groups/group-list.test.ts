// [slow]
import { replicaGroups } from '@troupe/strategies/replication'
import test from 'ava'
import { GroupSite } from '../testing/group-site.ts'

const LOST = /"numbers" has had writes, but no running node has its state; .*delete-group numbers/
const PLACES = {
  'on disks': ['abc', {}],
  'on an engine': ['abc', { database: 'first' }],
  'on a standalone node': ['a', { isAlone: true }],
}

async function used(names, program) {
  const site = await new GroupSite().start(names, program)
  await site.next('a')
  return site
}

const deleteOn = (site, node) => site.during(replicaGroups(site.system(node)).delete('numbers'))
const droppedOn = async (site, node) => (await site.during(site.store(node).status())).dropped?.map(({ name }) => name)

for (const [place, [names, program]] of Object.entries(PLACES)) {
  test(`a group that has lost all its files takes no request until it is deleted, ${place} (O9)`, async (t) => {
    const site = await used(names, program)
    site.crash(names, 'groups')
    await site.start(names, program)

    await t.throwsAsync(site.next('a'), { message: LOST })
    t.like(await site.status('a'), { isLost: true, whyNotReady: null })
    await t.throwsAsync(site.backup('a'), { message: LOST })
    await deleteOn(site, 'a')
    t.is(await site.next('a'), 1)
  })

  test(`a group that the program has dropped is reported until it is deleted, ${place} (O8, O9)`, async (t) => {
    const site = await used(names, program)
    site.crash(names)
    await site.start(names, { ...program, groups: [] })

    t.deepEqual(await droppedOn(site, 'a'), ['group:numbers'])
    await t.throwsAsync(site.backup('a'), { message: /delete-group numbers.*--omit group:numbers/ })
    await site.backup('a', ['group:numbers'])
    await deleteOn(site, 'a')
    t.is(await droppedOn(site, 'a'), undefined)
    await site.backup('a')
    await site.world.advance(1_000)

    site.crash(names)
    await site.start(names, program)
    // Only the program knows the disk of a group beside an engine.
    if (program.database !== undefined) {
      await t.throwsAsync(site.next('a'), { message: /was deleted while these replicas did not run/ })
      await deleteOn(site, 'a')
    }
    t.is(await site.next('a'), 1)
  })
}

test('a lost group serves again when its nodes return, unless it was deleted meanwhile (O8, O9)', async (t) => {
  for (const isDeleted of [false, true]) {
    const site = await new GroupSite().start('a', { copies: 1 }, 'abc')
    await site.start('bc', { groups: [] }, 'abc')
    await site.world.advance(5_000)
    await site.next('a')
    await site.deploy('bc', { copies: 1, lateMs: 30_000 })
    site.crash('a')
    await site.world.advance(40_000)

    await t.throwsAsync(site.next('b'), { message: LOST })
    if (isDeleted) await deleteOn(site, 'b')
    await site.start('a', { copies: 1 }, 'abc')
    t.is(await site.next('b'), isDeleted ? 1 : 2)
  }
})

test('a group without writes, or one that was deleted first, leaves no trace when it is dropped', async (t) => {
  const site = await used('a', { isAlone: true, groups: ['numbers', 'unused'] })
  await deleteOn(site, 'a')
  await site.deploy('a', { isAlone: true, groups: [] })

  t.is(await droppedOn(site, 'a'), undefined)
})
