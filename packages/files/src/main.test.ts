// [slow] [release] [real time]
import { type ChildProcess, spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { readdir, readFile, writeFile } from 'node:fs/promises'
import { request } from 'node:http'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { bundlePrograms, type Programs } from '@troupe/test-tools/bundle-programs'
import { isSlow, slowTest } from '@troupe/test-tools/slow-suite'
import { hasSmallDisks, withSmallDisk } from '@troupe/test-tools/small-disk'
import test, { type ExecutionContext } from 'ava'
import fc from 'fast-check'
import { BlockDisk } from './blocks/block-disk.ts'
import { main } from './main.ts'
import { BLOCK_BYTES, blockIdOf } from './model/block.ts'
import { PackedSet, unpackIds } from './model/packed-ids.ts'
import { openDataFolder } from './nodes/data-folder.ts'
import { startMemoryCluster } from './nodes/memory-cluster.ts'
import { Captured, scratch, until } from './nodes/test-cluster.ts'

const here = (file: string): string => fileURLToPath(new URL(file, import.meta.url))
let programs: Programs
test.before(async () => {
  programs = await bundlePrograms(
    ['main.ts', 'nodes/storage-process.ts', 'nodes/gateway-process.ts', 'nodes/full-disk-program.ts'].map(here),
  )
})
test.after.always(() => programs.remove())

test('a command called wrongly ends with status 2 and the usage', async (t) => {
  for (const args of [[], ['demo', '--in-proces'], ['demo', '--generate-mib', 'x'], ['serve', '--port', '70000']]) {
    const out = new Captured()
    const err = new Captured()
    t.is(await main(args, out, err), 2)
    t.regex(`${out.text}${err.text}`, /usage: npm start/)
  }
})

test('both commands print their usage for --help, with status 0', async (t) => {
  for (const args of [['--help'], ['demo', '--help'], ['serve', '--port', '0', '--help']]) {
    const out = new Captured()
    const err = new Captured()
    t.is(await main(args, out, err), 0)
    t.regex(out.text, /^usage: npm start/)
    t.is(err.text, '')
  }
})

slowTest('the command names a folder in use, a port in use or a read-only folder, with the way out', async (t) => {
  const folder = await scratch(t)
  await writeFile(join(folder, 'file'), '')
  const first = await served(t, join(folder, 'data'))
  const { port } = new URL(first.url)

  const inUse = await called(['serve', '--data', join(folder, 'data'), '--port', '0', '--nodes', '3'])
  const noPort = await run(['serve', '--data', join(folder, 'other'), '--port', port, '--nodes', '3'])
  const noFolder = await called(['serve', '--data', join(folder, 'file', 'data'), '--port', '0'])
  first.process.kill('SIGTERM')
  const [status] = await once(first.process, 'close')
  const resized = await called(['serve', '--data', join(folder, 'data'), '--port', '0', '--nodes', '4'])

  t.deepEqual([inUse.status, noPort.status, noFolder.status, resized.status], [1, 1, 1, 1])
  t.regex(inUse.stderr, /in use by process \d+.*--data FOLDER/)
  t.regex(noPort.stderr, new RegExp(`address already in use 127.0.0.1:${port}.*--port N`))
  t.regex(noFolder.stderr, /cannot use .*file.data: .* EEXIST.*--data FOLDER/)
  t.regex(resized.stderr, /of another cluster than one of 4 nodes: .*"size":3.*--nodes/)
  t.is(status, 0)
  t.regex(first.output(), /\nended in order; the data are in .*\n$/)
  t.false(first.children.some(isAlive))
})

const onUnix: typeof slowTest = process.platform === 'win32' ? test.skip : slowTest
onUnix(
  'on a full disk what was stored is still there, more is 507 with a code; a kill leaves no process',
  async (t) => {
    const folder = await scratch(t)
    const content = randomBytes(BLOCK_BYTES + 1)
    const before = await startMemoryCluster({ folder, size: 3, port: 0 })
    await fetch(`${before.url}/large`, { method: 'PUT', body: content })
    await before.stop()

    // The system's own limit on the size of a file stands for the disk: what does not fit fails as on a full one.
    const { url, children, process: server } = await served(t, folder, 'ulimit -f 200 && exec "$@"')
    const refused = await fetch(`${url}/large`, { method: 'PUT', body: randomBytes(BLOCK_BYTES) })
    const small = await fetch(`${url}/small`, { method: 'PUT', body: 'fits' })
    const large = await fetch(`${url}/large`)

    t.is(refused.status, 507)
    const { error } = (await refused.json()) as { error: { code: string; advice: string } }
    t.is(error.code, 'DISK_FULL')
    t.regex(error.advice, /delete/i)
    t.is(small.status, 201)
    t.true(Buffer.from(await large.arrayBuffer()).equals(content))
    // Nobody can end in order then.
    server.kill('SIGKILL')
    await until('all children are gone', () => children.length === 4 && !children.some(isAlive))
  },
)

onUnix('a killed gateway is started again on its port, and ends nothing else', async (t) => {
  const { url, children, output, process: server } = await served(t, await scratch(t))
  const [gateway, ...nodes] = children
  await fetch(`${url}/kept`, { method: 'PUT', body: 'kept' })
  // Its end must reach this one, and nobody else.
  const upload = request(`${url}/cut`, { method: 'PUT' })
  const cut = once(upload, 'error')
  // The callback follows the connection. A gateway that is killed earlier refuses it.
  await new Promise((resolve) => upload.write('the beginning', resolve))

  process.kill(gateway!, 'SIGKILL')

  t.like(await cut, [{ code: 'ECONNRESET' }])
  await until('it is back', () => output().includes('\nthe gateway is back: process '))
  t.is(await (await fetch(`${url}/kept`)).text(), 'kept')
  t.is((await fetch(`${url}/cut`)).status, 404)
  t.is((await fetch(`${url}/new`, { method: 'PUT', body: 'new' })).status, 201)
  t.is(nodes.length, 3)
  t.true(nodes.every(isAlive))
  t.is(server.exitCode, null)
})

const hasDisks = isSlow && hasSmallDisks()
const reason = isSlow ? 'needs Linux with user namespaces' : 'npm run test:slow'
const onSmallDisk = hasDisks ? test.serial : test.skip
onSmallDisk(`a full disk is emptied by DELETE${hasDisks ? '' : ` [${reason}]`}`, async (t) => {
  const disk = await scratch(t)
  const program = [process.execPath, programs.path('full-disk-program.ts'), disk]
  const child = spawn('unshare', withSmallDisk(disk, 64, program), {
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  t.teardown(async () => {
    child.kill('SIGKILL')
    if (child.exitCode === null) await once(child, 'exit')
  })
  const [line] = await once(child.stdout, 'data')
  const url = String(line).trim()
  const put = (name: string, body = randomBytes(4 * BLOCK_BYTES)): Promise<Response> =>
    fetch(`${url}/${name}`, { method: 'PUT', body })

  const stored: string[] = []
  let refused = await put('0')
  while (refused.status === 201) {
    stored.push(String(stored.length))
    refused = await put(String(stored.length))
  }

  t.is(refused.status, 507)
  t.true(stored.length > 1, `${stored.length} files`)
  for (const name of stored) t.is((await fetch(`${url}/${name}`, { method: 'DELETE' })).status, 204)
  const later = randomBytes(4 * BLOCK_BYTES)
  await until('there is room again', async () => {
    // Each attempt keeps the disks busy.
    await sleep(1_000)
    return (await put('later', later)).status === 201
  })
})

interface Served {
  readonly process: ChildProcess
  readonly url: string
  readonly children: readonly number[]
  /** Its output so far. */
  output(): string
}

/** Starts `serve` with three nodes on a folder and a free port; gone after the test. @param shell wraps the command: `... "$@"` */
async function served(t: ExecutionContext, folder: string, shell = 'exec "$@"'): Promise<Served> {
  const command = [process.execPath, programs.path('main.ts'), 'serve', '--data', folder, '--port', '0', '--nodes', '3']
  const child = spawn('sh', ['-c', shell, 'sh', ...command], { stdio: ['ignore', 'pipe', 'inherit'] })
  let text = ''
  child.stdout.on('data', (chunk) => {
    text += chunk
  })
  t.teardown(async () => {
    if (child.exitCode !== null || child.signalCode !== null) return
    child.kill('SIGTERM')
    await once(child, 'exit')
  })
  await until('it serves', () => text.includes('Ctrl-C') || child.exitCode !== null)
  const url = /http:\/\/[\d.:]+/.exec(text)?.[0] ?? ''
  return {
    process: child,
    url,
    children: [...text.matchAll(/process (\d+)/g)].map(([, pid]) => Number(pid)),
    output: () => text,
  }
}

/** In this process: enough for what fails before any other is started. */
async function called(args: readonly string[]): Promise<{ status: number; stderr: string }> {
  const err = new Captured()
  const status = await main(args, new Captured(), err)
  return { status, stderr: err.text }
}

async function run(args: readonly string[]): Promise<{ status: number; stderr: string }> {
  const child = spawn(process.execPath, [programs.path('main.ts'), ...args], { stdio: ['ignore', 'ignore', 'pipe'] })
  let stderr = ''
  child.stderr.on('data', (chunk) => {
    stderr += chunk
  })
  const [status] = await once(child, 'close')
  return { status, stderr }
}

function isAlive(pid: number): boolean {
  try {
    process.kill(pid, 0)
    return true
  } catch {
    return false
  }
}

test('a data folder in use is rejected with the process id until that process releases it', async (t) => {
  const folder = await scratch(t)
  const { release } = await openDataFolder(folder, 5)

  await t.throwsAsync(openDataFolder(folder, 5), { message: new RegExp(`in use by process ${process.pid} .*--data`) })
  await release()
  await (await openDataFolder(folder, 5)).release()
})

test('a PUT that replaces a file is answered with 200, but with 201 on a folder of an earlier release', async (t) => {
  const fresh = await scratch(t)
  const earlier = await scratch(t)
  await writeFile(join(earlier, 'cluster.json'), '{"format":3,"size":3}')
  for (const [folder, status] of [
    [fresh, 200],
    [earlier, 201],
  ] as const) {
    await (await openDataFolder(folder, 3)).release()
    const { isPutAlways201, release } = await openDataFolder(folder, 3)
    const { url, stop } = await startMemoryCluster({ folder, size: 3, port: 0, isPutAlways201, log: false })
    const put = async () => (await fetch(`${url}/a`, { method: 'PUT', body: 'a' })).status
    t.deepEqual([await put(), await put()], [201, status])
    await stop()
    await release()
    t.is(await readFile(join(folder, 'cluster.json'), 'utf8'), '{"format":4,"size":3}\n')
  }
})

test('a data folder of another cluster or version, or with a damaged file, is rejected with the way out', async (t) => {
  for (const text of ['{"format":1,"size":3}', '{"format":5,"size":5}', '{', '']) {
    const folder = await scratch(t)
    await writeFile(join(folder, 'cluster.json'), text)

    const error = await t.throwsAsync(openDataFolder(folder, 5), { name: 'DataFolderError' })
    t.regex(error!.message, /another folder with --data/)
    t.is(error!.message.includes('written by a newer version'), text.includes('"format":5'))
    t.is(await readFile(join(folder, 'cluster.json'), 'utf8'), text)
  }
})

const withProc = existsSync('/proc') ? test : test.skip
withProc('a folder that cannot be made or written is refused at once, with the way out', async (t) => {
  const file = join(await scratch(t), 'file')
  await writeFile(file, '')

  for (const folder of ['/proc/troupe', '/proc', file, join(file, 'below')])
    await t.throwsAsync(openDataFolder(folder, 5), {
      name: 'DataFolderError',
      message: /^cannot use .*; choose a folder to write in with --data FOLDER$/,
    })
})

const BYTES = Buffer.from('some content')
const ID = blockIdOf(BYTES)

test('a written block is there after a restart, and writing it again does nothing', async (t) => {
  const folder = await scratch(t)
  const disk = await BlockDisk.open(folder)

  t.deepEqual(await Promise.all([disk.write(ID, BYTES), disk.write(ID, BYTES)]), [true, false])

  const again = await BlockDisk.open(folder)
  t.deepEqual(unpackIds(again.ids.packed()), [ID])
  t.deepEqual(await again.read(ID), new Uint8Array(BYTES))
  t.deepEqual(await readdir(join(folder, ID.slice(0, 2))), [ID])
})

test('a damaged block is set aside when it is read, and a new write replaces it', async (t) => {
  const folder = await scratch(t)
  const path = join(folder, ID.slice(0, 2), ID)
  const disk = await BlockDisk.open(folder)
  await disk.write(ID, BYTES)

  await writeFile(path, 'something else')
  t.is(await disk.read(ID), undefined)
  t.is(disk.ids.size, 0)
  t.is(await readFile(`${path}.corrupt`, 'utf8'), 'something else')
  t.deepEqual([...(await BlockDisk.open(folder)).setAside], [ID])

  await disk.write(ID, BYTES)
  t.false(existsSync(`${path}.corrupt`))
  await writeFile(path, 'something else')
  t.true(await disk.write(ID, BYTES))
  t.deepEqual(await disk.read(ID), new Uint8Array(BYTES))
})

slowTest('the list of blocks matches the disk however reads, writes and removals overlap', async (t) => {
  const folder = await scratch(t)
  const disk = await BlockDisk.open(folder)
  for (let round = 0; round < 20; round++) {
    await disk.write(ID, BYTES)
    await writeFile(join(folder, ID.slice(0, 2), ID), 'damaged')
    const reads = [disk.read(ID), disk.read(ID)].map((read) => read.catch(() => {}))
    const changes = round % 2 === 0 ? [disk.remove(ID), disk.write(ID, BYTES)] : [disk.write(ID, BYTES)]

    await Promise.all([...reads, ...changes])

    t.true(disk.ids.has(ID))
    t.deepEqual(await disk.read(ID), new Uint8Array(BYTES))
  }
})

test('a replica is discarded unless it was uploaded since, and a rebuilt one has the age of its source', async (t) => {
  const [source, rebuilt, uploaded] = await Promise.all([1, 2, 3].map(async () => BlockDisk.open(await scratch(t))))
  for (const disk of [source, uploaded]) await disk.write(ID, BYTES, { idleMs: 100_000 })
  await uploaded.write(ID, BYTES)
  for (const disk of [rebuilt, uploaded]) await disk.write(ID, BYTES, await source.ageOf(ID))

  const areGone = await Promise.all([source, rebuilt, uploaded].map((disk) => disk.discard(ID, Date.now() - 60_000)))
  t.deepEqual(areGone, [true, true, false])
  t.deepEqual([source.ids.size, await source.read(ID)], [0, undefined])
})

test('a packed set of ids behaves like a set', (t) => {
  const id = fc.constantFrom(
    ...Array.from({ length: 12 }, (_, i) => `${i < 9 ? '00' : 'ff'}${'0'.repeat(i)}`.padEnd(64, '1')),
  )
  fc.assert(
    fc.property(fc.array(fc.tuple(fc.boolean(), id), { maxLength: 60 }), (steps) => {
      const packed = new PackedSet()
      const set = new Set<string>()
      for (const [isAdded, id] of steps) {
        for (const ids of [packed, set]) {
          if (isAdded) ids.add(id)
          else ids.delete(id)
        }
        if (packed.has(id) !== isAdded || packed.size !== set.size) return false
      }
      return unpackIds(packed.packed()).sort().join() === [...set].sort().join()
    }),
  )
  t.pass()
})
