// [slow] [real time] [release]
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { mkdir, mkdtemp, readdir, readFile, rm, truncate, writeFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import { connect } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { setTimeout as sleep } from 'node:timers/promises'
import { RendezvousSharding } from '@troupe/strategies/sharding'
import { slowTest } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import * as fc from 'fast-check'
import { LivingStores } from './blocks/living-stores.ts'
import { KEEP_MS, Promises } from './blocks/promises.ts'
import { parseRange } from './gateway/file-requests.ts'
import { GatewayError } from './gateway/gateway-client.ts'
import { planHealing } from './maintenance/healing-plan.ts'
import { BLOCK_BYTES, COPIES } from './model/block.ts'
import { startMemoryCluster } from './nodes/memory-cluster.ts'
import { cli } from './testing/cli.ts'
import {
  Captured,
  read,
  scratch,
  startTestCluster,
  type TestCluster,
  testCluster,
  until,
} from './testing/test-cluster.ts'

// A cluster is six nodes in this process. Tests that start one run one after the other.

/** For tests that stop no node and damage no disk. Each writes names that no other test uses. */
let shared: TestCluster
test.before(async () => {
  shared = await startTestCluster(await mkdtemp(join(tmpdir(), 'troupe-file-system-test-')))
})
test.after.always(async () => {
  await shared.stop()
  await rm(shared.folder, { recursive: true, force: true })
})

test('a file of any size is read as it was written, also at the boundaries of blocks', async (t) => {
  const { client } = shared
  const sizes = [0, 1, BLOCK_BYTES - 1, BLOCK_BYTES, BLOCK_BYTES + 1, 3 * BLOCK_BYTES, 3 * BLOCK_BYTES + 7]

  for (const size of sizes) {
    const bytes = randomBytes(size)
    const { sizeBytes } = await client.put(`size/${size}.bin`, [bytes], size)

    t.is(sizeBytes, size)
    t.true((await read(client, `size/${size}.bin`)).equals(bytes), `${size} bytes`)
  }
})

test('GET of a range over two blocks, or of a suffix, returns 206 and those bytes', async (t) => {
  const { client } = shared
  const bytes = randomBytes(2 * BLOCK_BYTES + 100)
  await client.put('ranges.bin', [bytes], null)

  const response = await client.get('ranges.bin', `bytes=${BLOCK_BYTES - 5}-${BLOCK_BYTES + 4}`)
  response.resume()
  t.is(response.statusCode, 206)
  t.is(response.headers['content-range'], `bytes ${BLOCK_BYTES - 5}-${BLOCK_BYTES + 4}/${bytes.length}`)
  for (const [start, end] of [
    [BLOCK_BYTES - 5, BLOCK_BYTES + 5],
    [0, 1],
    [2 * BLOCK_BYTES, bytes.length],
  ] as const) {
    t.true((await read(client, 'ranges.bin', `bytes=${start}-${end - 1}`)).equals(bytes.subarray(start, end)))
  }
  t.true((await read(client, 'ranges.bin', 'bytes=-150')).equals(bytes.subarray(-150)))
  const error = await t.throwsAsync(client.get('ranges.bin', `bytes=${bytes.length}-`), { instanceOf: GatewayError })
  t.like(error, { status: 416, code: 'RANGE_NOT_SATISFIABLE' })
})

slowTest(
  'HEAD returns size, type and hash; GET returns 304 for a known ETag, and the whole file for a range of an old one',
  async (t) => {
    const { cluster, client } = shared
    const { sha256 } = await client.put('page.html', [Buffer.from('<p>hello')], null)

    const head = await client.head('page.html')
    const known = await fetch(`${cluster.url}/page.html`, { headers: { 'If-None-Match': `"${sha256}"` } })
    const outdated = await fetch(`${cluster.url}/page.html`, { headers: { Range: 'bytes=0-1', 'If-Range': '"old"' } })

    t.like(head, { 'content-length': '8', 'content-type': 'text/html; charset=utf-8', etag: `"${sha256}"` })
    t.is(known.status, 304)
    t.is(outdated.status, 200)
    t.is(await outdated.text(), '<p>hello')
  },
)

slowTest('GET of a folder returns JSON, or for browsers a page with escaped names', async (t) => {
  const { cluster, client } = shared
  const nasty = '<script>alert(1)<.txt'
  for (const name of ['a.txt', 'sub/b.txt', 'sub/deeper/c.txt', '__proto__', `sub/${nasty}`])
    await client.put(`listed/${name}`, [Buffer.from(name)], null)

  const page = await fetch(`${cluster.url}/listed/sub/`, { headers: { Accept: 'text/html' } })
  const root = await client.list('listed/')
  const sub = await client.list('listed/sub/')
  const redirected = await fetch(`${cluster.url}/listed/sub`, { redirect: 'manual' })

  t.deepEqual(
    root.entries.map(({ name }) => name),
    ['sub/', '__proto__', 'a.txt'],
  )
  t.deepEqual(
    sub.entries.map(({ name }) => name),
    ['deeper/', nasty, 'b.txt'],
  )
  const html = await page.text()
  t.true(html.includes('/listed/sub/b.txt') && html.includes('&lt;script&gt;') && !html.includes('<script>'))
  t.is(redirected.headers.get('location'), '/listed/sub/')
  t.is((await read(client, 'listed/__proto__')).toString(), '__proto__')
})

slowTest('a deleted or unknown file is 404 with a code and advice', async (t) => {
  const { client } = shared
  const name = 'deleted/short-lived'
  for (const path of ['deleted/kept', name]) await client.put(path, [Buffer.from('x')], null)

  await client.remove(name)

  for (const attempt of [client.get(name), client.remove(name), client.list('no-folder/')]) {
    const error = await t.throwsAsync(attempt, { instanceOf: GatewayError })
    t.like(error, { status: 404, code: 'NOT_FOUND' })
    t.truthy(error?.advice)
  }
  t.deepEqual(
    (await client.list('deleted/')).entries.map(({ name }) => name),
    ['kept'],
  )
})

test('an interrupted upload creates no file, and leaves the old one unchanged', async (t) => {
  const { cluster, client } = shared
  await client.put('cut/kept.txt', [Buffer.from('old')], null)
  const { hostname, port } = new URL(cluster.url)

  for (const name of ['kept.txt', 'new.txt']) {
    const socket = connect(Number(port), hostname)
    await once(socket, 'connect')
    socket.write(`PUT /cut/${name} HTTP/1.1\r\nHost: x\r\nContent-Length: 1000000\r\n\r\n`)
    await new Promise<void>((resolve) => socket.write(randomBytes(600_000), () => resolve()))
    socket.destroy()
  }
  // The blocks that were whole arrived, the names did not.
  await client.put('cut/after.txt', [Buffer.from('later')], null)

  t.is((await read(client, 'cut/kept.txt')).toString(), 'old')
  t.deepEqual(
    (await client.list('cut/')).entries.map(({ name }) => name),
    ['after.txt', 'kept.txt'],
  )
})

slowTest('a read during an overwrite returns the old or the new content, never a mixture', async (t) => {
  const { client } = shared
  const versions = [1, 2, 3, 4].map((value) => Buffer.alloc(2 * BLOCK_BYTES + value, value))
  await client.put('overwritten', [versions[0]!], null)

  let isWriting = true
  const seen: Buffer[] = []
  const reading = (async () => {
    while (isWriting) seen.push(await read(client, 'overwritten'))
  })()
  for (const version of versions) await client.put('overwritten', [version], null)
  isWriting = false
  await reading

  t.true(seen.length > 0)
  for (const bytes of seen) t.true(versions.some((version) => version.equals(bytes)))
  t.true((await read(client, 'overwritten')).equals(versions[3]!))
})

slowTest(
  'a write to fewer than three nodes is 503 with Retry-After, and succeeds when they are back [release]',
  async (t) => {
    const { cluster, client, view } = await testCluster(t)
    await client.put('before', [Buffer.from('kept')], null)
    const holders = await holdersOfNames(cluster)
    for (const node of holders) await cluster.kill(node)
    await until('the dead are known', () => view.nodes.length === 2)

    const refused = await fetch(`${cluster.url}/new`, { method: 'PUT', body: 'x' })
    const unread = await fetch(`${cluster.url}/before`)

    t.is(refused.status, 503)
    t.is(refused.headers.get('retry-after'), '2')
    t.like(await refused.json(), { error: { code: 'UNAVAILABLE' } })
    t.is(unread.status, 503)
    for (const node of holders) await cluster.restart(node)
    await until('all are back', () => view.nodes.length === 5)
    t.is((await read(client, 'before')).toString(), 'kept')
    await client.put('new', [Buffer.from('x')], null)
  },
)

async function holdersOfNames({ files }) {
  const holders = async () =>
    (await files.keyspace.status()).nodes.filter(({ copies }) => copies > 0).map(({ name }) => name)
  await until(
    'the names have their replicas',
    async () => (await files.status()).isWhole && (await holders()).length === 3,
  )
  return holders()
}

const CONTENT = randomBytes(6 * BLOCK_BYTES)

slowTest(
  'the blocks of a dead node are copied again, and the extra copies are deleted when it returns [release]',
  async (t) => {
    const { cluster, client, view } = await testCluster(t)
    await client.put('file', [CONTENT], null)
    const before = await view.count()
    const [block] = await view.blocksOf('file')
    const owner = LivingStores.of(cluster.observer).order(block!)[0]!

    await cluster.kill(owner)
    await until('three copies among the living', async () => {
      if (view.nodes.length !== 4) return false
      return (await view.count({ expected: new Set(await view.blocksOf('file')) })).under.size === 0
    })
    await until('a healer reports a copy', async () => (await view.healed()) > 0)
    await cluster.restart(owner)
    await until('the copies too many are gone', async () => {
      if (view.nodes.length !== 5) return false
      const { copies, under } = await view.count()
      return under.size === 0 && copies === before.copies
    })

    t.like(before, { blocks: 6, copies: 18, under: new Set() })
    t.true((await read(client, 'file')).equals(CONTENT))
  },
)

slowTest('no file is lost when two nodes die one after the other', async (t) => {
  // The names wait for an absent node, so they need five replicas for this, as in `npm run serve`.
  const { cluster, client, view } = await testCluster(t, undefined, {}, 5)
  await client.put('file', [CONTENT], null)

  for (const [i, node] of ['s1', 's5'].entries()) {
    await cluster.kill(node)
    await until('healed', async () => view.nodes.length === 4 - i && (await view.count()).under.size === 0)
  }

  t.true((await read(client, 'file')).equals(CONTENT))
  await client.put('later', [CONTENT.subarray(1)], null)
  t.true((await read(client, 'later')).equals(CONTENT.subarray(1)))
})

slowTest('a block damaged on disk is detected by its hash, not served, and repaired from another node', async (t) => {
  const { cluster, client, view, folder } = await testCluster(t)
  await client.put('file', [CONTENT], null)
  const [victim] = await view.blocksOf('file')
  const stores = LivingStores.of(cluster.observer)
  const owners = stores.order(victim!).slice(0, COPIES)
  const pathOn = (node: string): string => join(folder, node, 'blocks', victim!.slice(0, 2), victim!)
  const sound = await readFile(pathOn(owners[2]!))

  await writeFile(pathOn(owners[0]!), randomBytes(BLOCK_BYTES))
  await truncate(pathOn(owners[1]!), 17)

  t.true((await read(client, 'file')).equals(CONTENT))
  for (const node of owners.slice(0, 2)) {
    const served = await stores.ref(node).ask('get', victim!)
    t.true(served === undefined || sound.equals(served))
    await until(`healed on ${node}`, async () => sound.equals(await readFile(pathOn(node)).catch(() => Buffer.of())))
  }
  await until('both are counted', async () => (await view.healed()) === 2)
})

slowTest('a cluster keeps its files over a restart, and deletes half-written ones', async (t) => {
  const folder = await scratch(t)
  const first = await startMemoryCluster({ folder, size: 5, port: 0 })
  const url = `${first.url}/kept.bin`
  await fetch(url, { method: 'PUT', body: CONTENT })
  await fetch(`${first.url}/gone.bin`, { method: 'PUT', body: 'x' })
  await fetch(`${first.url}/gone.bin`, { method: 'DELETE' })
  await first.stop()
  const blocks = join(folder, 's1', 'blocks', '00')
  await mkdir(blocks, { recursive: true })
  await writeFile(join(blocks, 'half.tmp'), 'x')

  const { client } = await testCluster(t, folder)

  t.true((await read(client, 'kept.bin')).equals(CONTENT))
  t.deepEqual(
    (await client.list('')).entries.map(({ name }) => name),
    ['kept.bin'],
  )
  t.deepEqual(await readdir(blocks).then((names) => names.filter((name) => name.includes('tmp'))), [])
})

slowTest('a cluster starts although the names of a node are damaged, and status says so', async (t) => {
  const folder = await scratch(t)
  const first = await startTestCluster(folder)
  await first.client.put('kept', [Buffer.from('kept')], null)
  const [holder] = await holdersOfNames(first.cluster)
  await first.stop()
  const names = join(folder, holder)
  for (const file of await readdir(names)) {
    if (!/^(keyspace|store)-/.test(file)) continue
    const bytes = await readFile(join(names, file))
    bytes[bytes.length >> 1]! ^= 1
    await writeFile(join(names, file), bytes)
  }

  const { client, cluster } = await testCluster(t, folder, { periodMs: 1_000 })

  t.is((await read(client, 'kept')).toString(), 'kept')
  await client.put('new', [Buffer.from('new')], null)
  t.like(await client.status(), { isWhole: false, nodes: { length: 5 } })
  t.true((await client.status()).missingNames > 0)
  await client.command({ replace: holder })
  await until('it is gone', async () => !(await client.status()).nodes.some(({ node }) => node === holder))
  t.deepEqual(
    cluster.nodes,
    ['s1', 's2', 's3', 's4', 's5', 's6'].filter((node) => node !== holder),
  )
})

slowTest('a node is replaced while files are read: status, scrub, replace and drain of the command', async (t) => {
  const { cluster, client, view, folder } = await testCluster(t, undefined, { periodMs: 1_000 })
  const fs = async (...args: string[]) => {
    const out = new Captured()
    const err = new Captured()
    const status = await cli(['--gateway', cluster.url, ...args], out, err)
    return { status, text: out.text, error: err.text }
  }
  await client.put('file', [CONTENT], null)
  const [id] = await view.blocksOf('file')
  const [holder] = LivingStores.of(cluster.observer).order(id!)
  await writeFile(join(folder, holder!, 'blocks', id!.slice(0, 2), id!), 'rot')

  t.is((await fs('scrub')).text, 'checked 18 copies of blocks, found 1 damaged ones\n')
  await until('it is whole', async () => (await fs('status')).text.endsWith('\nall copies are there\n'))
  t.regex((await fs('replace', 's2')).text, /^added s6\ns2 is gone/)
  t.deepEqual([...view.nodes].sort(), ['s1', 's3', 's4', 's5', 's6'])
  t.is((await view.count()).under.size, 0)
  await until('its folder is removed', async () => !(await readdir(folder)).includes('s2'))
  t.true((await read(client, 'file')).equals(CONTENT))

  const refused = await fs('drain', 's2')
  t.is(refused.status, 1)
  t.regex(refused.error, /no storage node s2.*s6/)
  const simple = await fetch(`${cluster.url}/?cluster`, { method: 'POST', body: '{"drain":"s1"}' })
  t.is(simple.status, 400, 'which pages of other sites could send')
})

slowTest('blocks that no file needs are deleted, and all others stay [release]', async (t) => {
  const { cluster, client, view } = await testCluster(t, undefined, { periodMs: 200, unusedMs: 100 })
  const bytes = (value: number): Buffer => Buffer.alloc(100_000, value)
  for (const value of [1, 2, 3, 4]) await client.put(`f/${value}`, [bytes(value)], null)
  await client.put('same', [bytes(1)], null)
  t.is((await view.count()).copies, 12)

  await client.remove('f/1')
  await client.remove('f/2')
  await client.put('f/3', [bytes(5)], null)
  await cluster.files.move('f/', 'moved/')
  await cluster.files.copy('moved/4', 'copy')
  await client.remove('moved/4')

  // Those of `same`, `moved/3` and `copy`.
  await until('only the used blocks are left', async () => (await view.count()).copies === 9)
  t.true((await read(client, 'same')).equals(bytes(1)))
  t.true((await read(client, 'moved/3')).equals(bytes(5)))
  t.true((await read(client, 'copy')).equals(bytes(4)))
})

slowTest('a slow upload keeps its blocks, although others are deleted meanwhile', async (t) => {
  const { client, view } = await testCluster(t, undefined, { periodMs: 100, unusedMs: 3_000 })
  const blocks = [1, 2].map((value) => Buffer.alloc(BLOCK_BYTES, value))
  async function* slowly() {
    yield blocks[0]!
    await until('it is stored', async () => (await view.count()).copies === 3)
    await sleep(2_000)
    yield blocks[1]!
  }
  await client.put('slow', slowly(), null)
  await sleep(1_000)
  t.true((await read(client, 'slow')).equals(Buffer.concat(blocks)))
})

const nodes = ['s1', 's2', 's3', 's4', 's5']
const ids = ['a', 'b', 'c', 'd', 'e', 'f']
const placement = new RendezvousSharding({ shards: nodes })
const order = (id: string): string[] => placement.owners(id, nodes.length)

const inventories = fc
  .array(fc.uniqueArray(fc.constantFrom(...ids)), { minLength: nodes.length, maxLength: nodes.length })
  .map((held) => new Map(nodes.map((node, i) => [node, new Set(held[i])])))

test('exactly one node copies a block with too few copies, to exactly the owners that lack it', async (t) => {
  await fc.assert(
    fc.property(inventories, (held) => {
      const plans = nodes.map((node) => planHealing(node, held, order))
      for (const id of ids) {
        const holders = nodes.filter((node) => held.get(node)!.has(id))
        const lacking = order(id)
          .slice(0, COPIES)
          .filter((node) => !holders.includes(node))
        const copies = plans.flatMap((plan) => plan.copies.filter((copy) => copy.id === id))
        const isNeeded = holders.length > 0 && lacking.length > 0
        if (copies.length !== (isNeeded ? 1 : 0)) return false
        if (isNeeded && copies[0]!.to.join() !== lacking.join()) return false
      }
      return true
    }),
  )
  t.pass()
})

test('a copy is deleted only if all owners have the block, and never by an owner', async (t) => {
  await fc.assert(
    fc.property(inventories, fc.constantFrom(...nodes), (held, self) =>
      planHealing(self, held, order).extras.every(({ id, owners }) => {
        return !owners.includes(self) && owners.length === COPIES && owners.every((node) => held.get(node)!.has(id))
      }),
    ),
  )
  t.pass()
})

test('a node that must drop a copy later waits exactly while another one makes the missing copies', async (t) => {
  await fc.assert(
    fc.property(inventories, fc.constantFrom(...nodes), (held, self) => {
      const later = [...held.get(self)!].filter((id) => {
        const ranked = order(id)
        const isWhole = ranked.slice(0, COPIES).every((node) => held.get(node)!.has(id))
        return !isWhole && ranked.indexOf(self) >= COPIES && ranked.find((node) => held.get(node)!.has(id)) !== self
      })
      return planHealing(self, held, order).waiting.length === later.length
    }),
  )
  t.pass()
})

test('a promise to keep a copy holds until each asker has released it, or its time is over', (t) => {
  const promises = new Promises()
  promises.add('a', 0)
  promises.add('a', 1_000)
  promises.release('a')
  t.true(promises.has('a', 1_000), 'another node is still about to drop its copy')
  promises.release('a')
  t.false(promises.has('a', 1_000))

  promises.add('a', 2_000)
  t.true(promises.has('a', 2_000 + KEEP_MS - 1))
  t.false(promises.has('a', 2_000 + KEEP_MS))
})

test('put and get of the command copy a folder unchanged; ls, stat and rm show and delete files', async (t) => {
  const { cluster } = shared
  const folder = await scratch(t)
  await mkdir(join(folder, 'tree', 'sub'), { recursive: true })
  const contents = { 'a.txt': 'one', 'sub/b c.txt': 'two', 'sub/ü.json': '{}', empty: '' }
  for (const [name, text] of Object.entries(contents)) await writeFile(join(folder, 'tree', name), text)
  const fs = async (...args: string[]) => {
    const out = new Captured()
    const err = new Captured()
    const status = await cli(['--gateway', cluster.url, ...args], out, err)
    return { status, out, err }
  }

  t.is((await fs('put', join(folder, 'tree'))).status, 0)
  t.is((await fs('get', 'tree/', join(folder, 'copy'))).status, 0)
  for (const [name, text] of Object.entries(contents)) t.is(await readFile(join(folder, 'copy', name), 'utf8'), text)
  t.is((await readdir(join(folder, 'copy'), { recursive: true })).length, 5)

  const listed = JSON.parse((await fs('ls', '--json', 'tree/sub')).out.text)
  t.deepEqual(
    listed.entries.map(({ name }: { name: string }) => name),
    ['b c.txt', 'ü.json'],
  )
  await fs('put', join(folder, 'tree', 'a.txt'), 'escaped/a\u202e\u009b')
  t.regex((await fs('ls', 'escaped')).out.text, / a\\u202e\\u009b\n$/)
  t.regex((await fs('ls', 'tree')).out.text, / sub\/\n.*\n?.* 3 B .* a\.txt/)
  t.like(JSON.parse((await fs('stat', '--json', '/tree/a.txt')).out.text), {
    sizeBytes: 3,
    type: 'text/plain; charset=utf-8',
  })
  t.is((await fs('get', 'tree/a.txt', '-')).out.text, 'one')

  t.is((await fs('rm', 'tree/a.txt')).status, 0)
  const gone = await fs('stat', 'tree/a.txt')
  t.is(gone.status, 1)
  t.regex(gone.err.text, /NOT_FOUND/)
})

test('rm asks on a terminal before it deletes a folder, and refuses that in a script', async (t) => {
  const { cluster, client } = await testCluster(t)
  const rm = async (args, answer) => {
    for (const name of ['photos/a', 'photos/old/b', 'photos.zip']) await client.put(name, [Buffer.from('x')], null)
    const err = new Captured()
    const input = Object.assign(Readable.from([`${answer}\n`]), { isTTY: true })
    const user = answer === undefined ? { input: Readable.from([]) } : { input, progress() {} }
    const status = await cli(['--gateway', cluster.url, 'rm', ...args], new Captured(), err, {}, user)
    return [status, err.text, (await client.list('')).entries.map(({ name }) => name).join()]
  }
  const question = 'Delete the folder "photos" with 2 files? That cannot be undone. [yes/no]\n'

  t.like(await rm(['photos'], 'no'), { 0: 1, 2: 'photos/,photos.zip' })
  t.deepEqual(await rm(['photos'], 'yes'), [0, question, 'photos.zip'])
  for (const name of ['photos', 'photos/']) t.like(await rm([name]), { 0: 1, 2: 'photos/,photos.zip' })
  t.deepEqual(await rm(['--recursive', 'photos'], 'no'), [0, '', 'photos.zip'])
  t.deepEqual(await rm(['photos.zip'], 'no'), [0, '', 'photos/'])
})

test('a request erases a folder with files only if it says so', async (t) => {
  const { cluster, client } = await testCluster(t)
  for (const name of ['photos/a', 'other/b', 'file', 'second']) await client.put(name, [Buffer.from('x')], null)
  const send = async (method, path, headers) => {
    const response = await fetch(`${cluster.url}/${path}`, { method, headers })
    await response.arrayBuffer()
    return response.status
  }
  const rclone = { 'User-Agent': 'rclone/v1.60.1' }
  for (const method of ['MOVE', 'COPY'])
    for (const source of ['file', 'other/'])
      for (const headers of [{}, { ...rclone, Overwrite: 'T' }])
        t.is(await send(method, source, { Destination: '/photos/', ...headers }), 412)
  t.is(await send('COPY', 'other/', { Destination: '/photos', Depth: '0' }), 412)
  for (const headers of [{ Depth: '0' }, rclone]) t.is(await send('DELETE', 'photos', headers), 400)
  await client.head('photos/a')

  t.deepEqual([await send('MKCOL', 'empty'), await send('DELETE', 'empty', { Depth: '0' })], [201, 204])
  t.is(await send('MOVE', 'second', { Destination: '/file' }), 204)
  t.is(await send('MOVE', 'file', { Destination: '/photos', Overwrite: 'T' }), 204)
  t.is(await send('DELETE', 'other'), 204)
  t.like(await client.list(''), { entries: [{ name: 'photos', kind: 'file' }, undefined] })
})

test('rm deletes no folder whose listing a proxy refuses', async (t) => {
  const methods = []
  const proxy = createServer(({ method }, response) => {
    methods.push(method)
    response.writeHead(method === 'DELETE' ? 204 : 429).end()
  })
  await once(proxy.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => proxy.close())
  const gateway = `http://127.0.0.1:${proxy.address().port}`

  t.is(await cli(['--gateway', gateway, 'rm', 'photos'], new Captured(), new Captured()), 1)
  t.false(methods.includes('DELETE'))
})

test('parseRange reads first and last byte, first byte alone, and the length of a suffix', (t) => {
  t.deepEqual(parseRange('bytes=0-9', 100), { start: 0, end: 10 })
  t.deepEqual(parseRange('bytes=90-', 100), { start: 90, end: 100 })
  t.deepEqual(parseRange('bytes=90-1000', 100), { start: 90, end: 100 })
  t.deepEqual(parseRange('bytes=-10', 100), { start: 90, end: 100 })
  t.deepEqual(parseRange('bytes=-1000', 100), { start: 0, end: 100 })
})

test('parseRange rejects a range behind the end, and ignores an invalid one', (t) => {
  for (const header of ['bytes=100-', 'bytes=100-200', 'bytes=-0']) t.is(parseRange(header, 100), 'unsatisfiable')
  for (const header of [undefined, '', 'bytes=', 'bytes=-', 'bytes=9-1', 'bytes=0-1,5-6', 'lines=1-2', 'bytes=a-b'])
    t.is(parseRange(header, 100), null)
  t.is(parseRange('bytes=0-', 0), 'unsatisfiable')
})

test('parseRange returns ranges within the file that are not empty', async (t) => {
  await fc.assert(
    fc.property(fc.option(fc.nat()), fc.option(fc.nat()), fc.nat(1_000), (first, last, sizeBytes) => {
      const range = parseRange(`bytes=${first ?? ''}-${last ?? ''}`, sizeBytes)
      if (range === null || range === 'unsatisfiable') return true
      return range.start >= 0 && range.start < range.end && range.end <= sizeBytes
    }),
  )
  t.pass()
})
