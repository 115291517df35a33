import { World } from '@troupe/testkit'
import test from 'ava'
import { blockIdOf } from '../model/block.ts'
import { JOURNAL_IDS, JournaledSet, packIds, unpackIds } from '../model/packed-ids.ts'
import { References } from './references.ts'

const IDS = [...'abcl'].map((letter) => blockIdOf(Buffer.from(letter)))
const [A, B, C, LIST] = IDS
const file = (...ids) => ({ blocks: packIds(ids) })
const large = { ...file(LIST), isIndexed: true }

/** Names whose listing and changes a test writes by hand. */
async function indexed(list, read = async () => packIds([B, C])) {
  const world = new World({ seed: 1 })
  world.add('a', async (node) => void (await node.createSystem({ transport: undefined })))
  await world.start()
  const names = {
    revision: 0,
    list,
    watch({ onLost }, onChange) {
      Object.assign(names, { onLost, onChange })
      return () => {}
    },
    batch(changes) {
      names.revision++
      for (const change of changes) names.onChange({ ...change, revision: names.revision })
      return names.revision
    },
  }
  const references = new References(world.nodes.get('a').system, names, read)
  return { names, unused: () => world.during(references.unusedAmong(IDS)) }
}

test('a block is unused when its last file is gone, also through the list of a large file', async (t) => {
  const { names, unused } = await indexed(() => [
    { key: 'small', value: file(A, A, B) },
    { key: 'large', value: large },
  ])
  t.deepEqual(await unused(), [])
  names.batch([{ key: 'copy', value: large }, { key: 'large' }, { key: 'small', value: file(B) }])
  t.deepEqual(await unused(), [A])
  names.batch([{ key: 'copy' }])
  t.deepEqual(await unused(), [A, C, LIST])
})

test('a listed row does not undo a later change of its references', async (t) => {
  const { names, unused } = await indexed(function* () {
    names.batch([{ key: 'file', value: file(B) }])
    names.batch([{ key: 'other' }])
    yield { key: 'file', value: file(A) }
  })
  t.deepEqual(await unused(), [A, C, LIST])
})

test('a file keeps its references while only the first half of its move has arrived', async (t) => {
  const rows = [
    { key: 'from', value: file(A) },
    { key: 'large', value: large },
  ]
  const read = async () => {
    names.batch([{ key: 'from' }])
    return packIds([B, C])
  }
  const { names, unused } = await indexed(() => rows, read)
  t.deepEqual(await unused(), [])
})

test('no block counts as unused while a list is unreadable, or after missed changes', async (t) => {
  const read = () => Promise.reject(new Error('lost'))
  const { names, unused } = await indexed(() => [{ key: 'large', value: large }], read)
  await t.throwsAsync(unused(), { message: /block list of a large file/ })
  names.batch([{ key: 'large' }])
  t.deepEqual(await unused(), IDS)
  names.onLost()
  await t.throwsAsync(unused(), { message: /missed/ })
})

test('a journal returns its changes across the end of its ring, and null for forgotten ones', (t) => {
  const set = new JournaledSet()
  set.changes = JOURNAL_IDS - 1
  for (const id of [A, B, B]) set.add(id)
  set.delete(A)
  t.deepEqual(unpackIds(set.changedSince(JOURNAL_IDS - 1)), [A, B, A])
  t.deepEqual(unpackIds(set.changedSince(set.changes)), [])
  t.is(set.changedSince(1), null)
})
