// [slow] [release] [real time]
import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { readFile, rm, writeFile } from 'node:fs/promises'
import { request } from 'node:http'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { BLOCK_BYTES, nodeNames, startMemoryCluster } from '@troupe/files/internal'
import { bundlePrograms, type Programs } from '@troupe/test-tools/bundle-programs'
import { slowTest } from '@troupe/test-tools/slow-suite'
import test, { type ExecutionContext } from 'ava'
import { called, emptyFolder } from '../testing/called.ts'
import { until } from '../testing/until.ts'

let programs: Programs
test.before(async () => {
  programs = await bundlePrograms(
    ['main.ts', 'node-process.ts'].map((file) => fileURLToPath(new URL(file, import.meta.url))),
  )
})
test.after.always(() => programs.remove())

slowTest('the command names a folder in use, a port in use or a read-only folder, with the way out', async (t) => {
  const folder = emptyFolder(t)
  await writeFile(join(folder, 'file'), '')
  const first = await served(t, join(folder, 'data'))
  const { port } = new URL(first.url)

  const inUse = await called(['demo', 'serve', '--data', join(folder, 'data'), '--port', '0', '--nodes', '3'])
  const noPort = await run(['serve', '--data', join(folder, 'other'), '--port', port, '--nodes', '3'])
  const noFolder = await called(['demo', 'serve', '--data', join(folder, 'file', 'data'), '--port', '0'])
  first.process.kill('SIGTERM')
  const [status] = await once(first.process, 'close')
  const resized = await called(['demo', 'serve', '--data', join(folder, 'data'), '--port', '0', '--nodes', '4'])

  t.deepEqual([inUse.status, noPort.status, noFolder.status, resized.status], [1, 1, 1, 1])
  t.regex(inUse.err, /in use by process \d+.*--data FOLDER/)
  t.regex(noPort.stderr, new RegExp(`address already in use 127.0.0.1:${port}.*--port N`))
  t.regex(noFolder.err, /cannot use .*file.data: .* EEXIST.*--data FOLDER/)
  t.regex(resized.err, /of another cluster than one of 4 nodes: .*"size":3.*--nodes/)
  t.is(status, 0)
  t.regex(first.output(), /\nended in order; the data are in .*\n$/)
  t.false(first.children.some(isAlive))
})

const onUnix: typeof slowTest = process.platform === 'win32' ? test.skip : slowTest
onUnix(
  'on a full disk what was stored is still there, more is 507 with a code; a kill leaves no process',
  async (t) => {
    const folder = emptyFolder(t)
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
  const { url, children, output, process: server } = await served(t, emptyFolder(t))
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

onUnix('a node is replaced, whatever settings the shell has, and the next start has the new one', async (t) => {
  const folder = emptyFolder(t)
  const content = randomBytes(BLOCK_BYTES + 1)
  const first = await served(t, folder, 'FILES_PASSWORD=other FILES_MIN_COPIES=9 exec "$@"')
  t.is((await fetch(`${first.url}/kept`, { method: 'PUT', body: content })).status, 201)

  t.regex((await called(['files', 'replace', 's1', '--gateway', first.url])).out, /^added s4\ns1 is gone/)
  await until('its folder is deleted', () => !existsSync(join(folder, 's1')))
  first.process.kill('SIGTERM')
  await once(first.process, 'close')

  t.regex(await readFile(join(folder, 'cluster.json'), 'utf8'), /"nodes":\["s2","s3","s4"\]/)
  const { url } = await served(t, folder)
  t.true(content.equals(Buffer.from(await (await fetch(`${url}/kept`)).arrayBuffer())))
})

onUnix('five nodes start without banners, survive the loss of two disks, and can be drained', async (t) => {
  const folder = emptyFolder(t)
  const first = await served(t, folder, undefined, '5')
  const body = 'the content of a small file'
  await fetch(`${first.url}/kept`, { method: 'PUT', body })
  const hasFile = (node: string): boolean => spawnSync('grep', ['-rq', body, join(folder, node)]).status === 0
  await until('each disk has the file', () => nodeNames(5).every(hasFile))
  await until('it is whole', async () =>
    (await called(['files', 'status', '--json', '--gateway', first.url])).out.includes('"isWhole": true'),
  )
  first.process.kill('SIGTERM')
  await once(first.process, 'close')
  t.notRegex(first.errors(), /] (dashboard|gateway|blocks): /)

  for (const node of ['s3', 's4']) await rm(join(folder, node), { recursive: true })
  const { url } = await served(t, folder, undefined, '5')
  t.is(await (await fetch(`${url}/kept`)).text(), body)
  t.regex((await called(['files', 'drain', 's1', '--gateway', url])).out, /s1 is gone/)
})

interface Served {
  readonly process: ChildProcess
  readonly url: string
  readonly children: readonly number[]
  /** Its output so far. */
  output(): string
  errors(): string
}

/** Starts `serve` on a folder and a free port; gone after the test. @param shell wraps the command: `... "$@"` */
async function served(t: ExecutionContext, folder: string, shell = 'exec "$@"', nodes = '3'): Promise<Served> {
  const command = [
    process.execPath,
    programs.path('main.ts'),
    'serve',
    '--data',
    folder,
    '--port',
    '0',
    '--nodes',
    nodes,
  ]
  const child = spawn('sh', ['-c', shell, 'sh', ...command], { stdio: ['ignore', 'pipe', 'pipe'] })
  let errors = ''
  child.stderr.on('data', (chunk) => {
    errors += chunk
  })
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
    errors: () => errors,
  }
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
