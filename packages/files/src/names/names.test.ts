// [slow] [real time]
import { createSystem } from '@troupe/core'
import { slowTest } from '@troupe/test-tools/slow-suite'
import test, { type ExecutionContext } from 'ava'
import { FileSystemError, type FileSystemErrorCode } from '../model/file-system-error.ts'
import type { Manifest } from '../model/manifest.ts'
import { Names } from './names.ts'
import { joinStoredNames } from './rows.ts'
import { deleteDetached } from './trees.ts'

/** Names on one node, in memory. */
async function setUp(t: ExecutionContext) {
  const system = await createSystem({ name: 'alone', log: false })
  t.teardown(() => system.stop())
  const rows = joinStoredNames(system, true, undefined, true)
  await rows.get('')
  const names = new Names(system, rows)
  const put = (...all: string[]) => Promise.all(all.map((name) => names.put(name, fileOf(name))))
  /** All files and folders, as a tree of names. */
  const tree = async (folder = ''): Promise<string[]> => {
    const { folders, files } = await names.list(folder)
    const below = await Promise.all(folders.map(({ name }) => tree(name)))
    return [...folders.flatMap(({ name }, i) => [name, ...below[i]!]), ...files.map(({ name }) => name)]
  }
  const refused = async (code: FileSystemErrorCode, work: Promise<unknown>): Promise<void> => {
    t.is((await t.throwsAsync(work, { instanceOf: FileSystemError }))?.code, code)
  }
  return { system, rows, names, put, tree, refused }
}

function fileOf(text: string): Manifest {
  return { sizeBytes: text.length, sha256: text, blocks: new Uint8Array(), modifiedMs: 1, type: 'text/plain' }
}

test('deleting a file reads rows in proportion to its depth', async (t) => {
  const { rows, names, put, tree } = await setUp(t)
  const name = `${'d/'.repeat(100)}file`
  await put(name)
  const get = rows.get.bind(rows)
  let reads = 0
  rows.get = (...args) => {
    reads++
    return get(...args)
  }
  await names.remove(name)
  t.true(reads < 3 * 100, `${reads} reads`)
  t.deepEqual(await tree(), [])
})

test('a folder is listed in pages, folders first, and without what is in them', async (t) => {
  const { names, put } = await setUp(t)
  await put('b', 'a', 'sub/x/y', 'sub.txt', 'ä', '__proto__', 'other/z')

  const pages: string[][] = []
  for (let after: string | undefined; ;) {
    const { folders, files, next } = await names.list('', { limit: 3, after })
    pages.push([...folders, ...files].map(({ name }) => name))
    if (next === null) break
    after = next
  }

  t.deepEqual(pages, [['other/', 'sub/', '__proto__'], ['a', 'b', 'sub.txt'], ['ä']])
})

test('a file is found by its present name, although others have moved its folders since they were met', async (t) => {
  const { system, rows, names, put, refused } = await setUp(t)
  const others = new Names(system, rows)
  await put('a/b/c/file', 'a/b/kept')
  t.is((await names.file('a/b/c/file')).sha256, 'a/b/c/file')

  await others.move('a/b/', 'z/')
  await refused('NOT_FOUND', names.file('a/b/c/file'))
  await others.put('a/b/c/file', fileOf('new'))

  t.is((await names.file('a/b/c/file')).sha256, 'new')
  t.is((await names.file('z/c/file')).sha256, 'a/b/c/file')
  await refused('NOT_FOUND', names.file('a/b/kept'))
  await others.removeFolder('a/', true)
  t.is((await names.put('a/b/c/file', fileOf('newer'))).sha256, 'newer')
  t.is((await others.file('a/b/c/file')).sha256, 'newer')
})

test('`only` lets exactly one of many writers create a name, and each count its own change', async (t) => {
  const { names } = await setUp(t)
  const results = await Promise.allSettled(
    Array.from({ length: 20 }, (_, i) =>
      names.put('new/file', fileOf(String(i)), { only: (now) => now === undefined }),
    ),
  )
  t.is(results.filter(({ status }) => status === 'fulfilled').length, 1)

  await names.put('count', { ...fileOf(''), sizeBytes: 0 })
  const add = async (): Promise<void> => {
    for (;;) {
      const now = await names.file('count')
      const next = { ...fileOf(''), sizeBytes: now.sizeBytes + 1 }
      const put = names.put('count', next, { only: (present) => present?.revision === now.revision })
      if (
        await put.then(
          () => true,
          () => false,
        )
      )
        return
    }
  }
  await Promise.all(Array.from({ length: 10 }, add))
  t.is((await names.file('count')).sizeBytes, 10)
})

test('a folder goes with its last file, unless it was made by itself', async (t) => {
  const { names, put, tree, refused } = await setUp(t)
  await names.makeFolder('made/')
  await put('made/a', 'implied/deep/er/a')

  await names.remove('made/a')
  await names.remove('implied/deep/er/a')

  t.deepEqual(await tree(), ['made/'])
  await refused('NOT_FOUND', names.list('implied/'))
  await refused('ALREADY_EXISTS', names.makeFolder('made/'))
  await refused('NO_PARENT', names.makeFolder('x/y/', { makeFolders: false }))
  await refused('NO_PARENT', names.put('x/y', fileOf(''), { makeFolders: false }))
})

slowTest('no acknowledged file is lost while others empty its folder, again and again', async (t) => {
  const { names, tree } = await setUp(t)
  for (let round = 0; round < 30; round++) {
    await names.put('f/old', fileOf('old'))
    await Promise.all([names.remove('f/old'), names.put('f/new', fileOf('new')), names.put('f/g/new', fileOf('new'))])
    t.deepEqual(await tree(), ['f/', 'f/g/', 'f/g/new', 'f/new'])
    await Promise.all([names.remove('f/new'), names.remove('f/g/new')])
    t.deepEqual((await names.list('')).files, [])
  }
})

test('move gives a folder another name at once, and replaces what had it', async (t) => {
  const { names, put, tree, refused } = await setUp(t)
  await put('a/b/1', 'a/2', 'target/old', 'file')

  await refused('PRECONDITION_FAILED', names.move('a/', 'target/', { overwrite: false }))
  await refused('PRECONDITION_FAILED', names.move('a/', 'target/'))
  await names.move('a/', 'target/', { overwrite: true })
  t.deepEqual(await tree(), ['target/', 'target/b/', 'target/b/1', 'target/2', 'file'])
  await names.move('file', 'target/b/2')
  await names.move('target/b/1', 'target/b/2')
  t.deepEqual(await tree(), ['target/', 'target/b/', 'target/b/2', 'target/2'])
  t.is((await names.file('target/b/2')).sha256, 'a/b/1')

  await refused('BAD_REQUEST', names.move('target/', 'target/b/c/'))
  await refused('BAD_REQUEST', names.move('target/b/2', 'target'))
  await refused('BAD_REQUEST', names.move('target/', 'target'))
  await refused('NOT_FOUND', names.move('nothing', 'x'))
})

test('two folders that move into each other at the same time do not vanish', async (t) => {
  const { names, put, tree } = await setUp(t)
  await put('a/1', 'b/2')
  await Promise.allSettled([names.move('a/', 'b/a/'), names.move('b/', 'a/b/')])
  const all = await tree()
  t.true(all.some((name) => name.endsWith('/1')) && all.some((name) => name.endsWith('/2')), all.join())
})

slowTest('copy copies a folder with more rows than a batch, which then changes by itself', async (t) => {
  const { names, put, tree } = await setUp(t)
  await put(...Array.from({ length: 450 }, (_, i) => `a/${i}`), 'a/b/c/d')
  await names.setProperties('a/b/', { colour: 'red' })

  await names.copy('a/', 'x/y/')
  await names.remove('a/1')

  const copied = await tree('x/y/')
  t.is(copied.length, 453)
  t.deepEqual(copied.slice(0, 3), ['x/y/b/', 'x/y/b/c/', 'x/y/b/c/d'])
  t.deepEqual((await names.folder('x/y/b/')).properties, { colour: 'red' })
})

test('properties of files and folders have any name, last over a new content, and have a limit', async (t) => {
  const { names, put, refused } = await setUp(t)
  await put('d/a')
  for (const name of ['d/a', 'd/', '']) {
    await names.setProperties(name, JSON.parse('{ "__proto__": "x", "{DAV:}a": "<b/>", "gone": "1" }'))
    await names.setProperties(name, { gone: null })
  }
  await put('d/a')
  for (const { properties } of [await names.file('d/a'), await names.folder('d/'), await names.folder('')])
    t.deepEqual(Object.entries(properties), [
      ['__proto__', 'x'],
      ['{DAV:}a', '<b/>'],
    ])
  await refused('BAD_REQUEST', names.setProperties('d/a', { large: 'x'.repeat(20_000) }))
})

test('a file that replaces a file leaves the folder of the same name alone', async (t) => {
  const { names, put, tree } = await setUp(t)
  await put('a', 'a/b', 'new')
  await names.move('new', 'a')
  t.deepEqual(await tree(), ['a/', 'a/b', 'a'])
})

test('a copy whose source is deleted meanwhile fails, and leaves its target', async (t) => {
  const { system, rows, names, put, tree, refused } = await setUp(t)
  await put('from/sub/file', 'to/old')
  const { batch } = rows
  rows.batch = async (...args) => {
    rows.batch = batch
    await names.removeFolder('from/', true)
    await deleteDetached(system, rows)
    return rows.batch(...args)
  }

  await refused('UNAVAILABLE', names.copy('from/', 'to/', { overwrite: true }))
  t.deepEqual(await tree(), ['to/', 'to/old'])
})

test('the rows of removed and replaced folders are deleted later', async (t) => {
  const { system, rows, names, put, refused } = await setUp(t)
  await put('a/b/c', 'a/d', 'e/f', 'kept/g')
  await names.removeFolder('a/', true)
  await names.move('kept/', 'e/', { overwrite: true })
  await refused('BAD_REQUEST', names.removeFolder('', true))

  await deleteDetached(system, rows)

  const left: string[] = []
  for await (const { key } of rows.list()) if (!/^(closed:|moves)/.test(key)) left.push(key)
  t.is(left.length, 2, left.join())
})
