// [slow] [release] [real time]
import { execFile, spawn, spawnSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { mkdir, mkdtemp, readdir, readFile, rm, stat, symlink, utimes, writeFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import { connect } from 'node:net'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { text } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { bundlePrograms } from '@troupe/test-tools/bundle-programs'
import { makeCertificates } from '@troupe/test-tools/certificates'
import { freePort } from '@troupe/test-tools/free-port'
import test from 'ava'
import { blockIdOf } from '../model/block.ts'
import { FileSystemError } from '../model/file-system-error.ts'
import { cli } from '../testing/cli.ts'
import {
  Captured,
  read,
  scratch,
  startTestCluster,
  type TestCluster,
  testCluster,
  until,
} from '../testing/test-cluster.ts'
import { type Gateway, startGateway } from './gateway.ts'
import { CHECKSUMS, withChecksum } from './webdav/owncloud.ts'

const password = 'sésame:@/%'
const THEN = new Date('2001-02-03T04:05:06.789Z')

let shared: TestCluster
let gateway: Gateway
test.before(async () => {
  shared = await startTestCluster(await mkdtemp(join(tmpdir(), 'troupe-file-system-test-')))
  gateway = await startGateway(shared.cluster.files, { port: 0, password })
})
test.after.always(async () => {
  await gateway.close()
  await shared.stop()
  await rm(shared.folder, { recursive: true, force: true })
})

async function command(args: readonly string[], env = {}) {
  const out = new Captured()
  const err = new Captured()
  const status = await cli(args, out, err, { FILES_GATEWAY: gateway.url, FILES_PASSWORD: password, ...env })
  return { status, out: out.text, err: err.text }
}

/** A folder with these files and folders, all of one time. */
async function tree(t, names: readonly string[]): Promise<string> {
  const root = await scratch(t)
  for (const name of names) {
    await mkdir(join(root, name.endsWith('/') ? name : dirname(name)), { recursive: true })
    if (!name.endsWith('/')) await writeFile(join(root, name), name)
  }
  for (const name of ['', ...(await readdir(root, { recursive: true }))]) await utimes(join(root, name), THEN, THEN)
  return root
}

async function contentsOf(root: string) {
  const names = ['', ...(await readdir(root, { recursive: true }))].sort()
  return Promise.all(
    names.map(async (name) => {
      const found = await stat(join(root, name))
      return [name, Math.round(found.mtimeMs), found.isFile() && (await readFile(join(root, name), 'utf8'))]
    }),
  )
}

function send({ url }: Gateway, request: string) {
  const socket = connect(Number(new URL(url).port), '127.0.0.1')
  socket.write(request)
  return socket
}

test('a gateway does not start beyond loopback without a password, or with an empty one', async (t) => {
  for (const options of [{ host: '0.0.0.0' }, { host: '::' }, { host: '' }, { password: '' }])
    await t.throwsAsync(startGateway(shared.cluster.files, { port: 0, ...options }), { message: /FILES_PASSWORD/ })
})

test('each request needs the password, and gets 401 before it sends a body', async (t) => {
  const basic = (credentials: string) => `Basic ${Buffer.from(credentials).toString('base64')}`
  const statusOf = async (method: string, path: string, Authorization: string) =>
    (await fetch(gateway.url + path, { method, headers: { Authorization } })).status
  for (const wrong of ['', 'Basic !', basic('me:'), basic(password), basic(`me:${password}x`)])
    for (const method of ['GET', 'POST', 'OPTIONS', 'PROPFIND']) t.is(await statusOf(method, '/?cluster', wrong), 401)
  for (const user of ['', 'me']) t.is(await statusOf('GET', '/', basic(`${user}:${password}`)), 200)

  const socket = send(gateway, 'PUT /a HTTP/1.1\r\nHost: x\r\nExpect: 100-continue\r\nContent-Length: 1\r\n\r\n')
  t.regex(String(await once(socket, 'data')), /^HTTP\/1.1 401.*WWW-Authenticate: Basic/s)
  socket.destroy()
})

test('the command may read the password with the line break of its file', async (t) => {
  t.is((await command(['ls'], { FILES_PASSWORD: `${password}\n` })).status, 0)
})

test('the command takes a password from the URL, reports a wrong one once, and never prints it', async (t) => {
  const urlWith = (secret: string) => gateway.url.replace('//', `//me:${encodeURIComponent(secret)}@`)
  t.is((await command(['ls', '--gateway', urlWith(password)], { FILES_PASSWORD: 'other' })).status, 0)
  const source = await tree(t, ['a', 'b'])
  await writeFile(join(source, 'large'), Buffer.alloc(20_000_000))
  const refused = await command(['put', source], { FILES_PASSWORD: 'hidden' })
  t.is(refused.status, 1)
  t.regex(refused.err, /^(storing.*\n)*the password is wrong.*FILES_PASSWORD.*\n$/)
  const url = urlWith('hidden')
  for (const args of [['ls', '--gateway', url], ['ls', '--gateway', `x${url}`], [url], ['ls', url], ['put', url]])
    t.notRegex((await command(args)).err, /hidden|^$/)
})

test('an upload that stalls gets 408, and neither it nor one that breaks off changes the file', async (t) => {
  const impatient = await startGateway(shared.cluster.files, { port: 0, stallMs: 200 })
  t.teardown(() => impatient.close())
  await shared.client.put('stalled', [Buffer.from('old')], null)
  const half = 'PUT /stalled HTTP/1.1\r\nHost: x\r\nContent-Length: 4\r\n\r\nne'

  await text(send(impatient, half).end())
  t.regex(await text(send(impatient, half)), /^HTTP\/1.1 408.*REQUEST_TIMEOUT/s)
  t.is(String(await read(shared.client, 'stalled')), 'old')
})

/** A gateway whose uploads go to `put`. */
async function gatewayWith(t, put, stallMs?) {
  const started = await startGateway({ locks: shared.cluster.files.locks, put }, { port: 0, stallMs })
  t.teardown(() => started.close(0))
  return started
}

test('an upload does not count as stalled while the gateway is too busy to read it', async (t) => {
  const put = async (_, content) => {
    await sleep(700)
    socket.write('xt')
    return { sha256: await text(content) }
  }
  const busy = await gatewayWith(t, put, 200)
  const socket = send(busy, 'PUT /busy HTTP/1.1\r\nHost: x\r\nConnection: close\r\nContent-Length: 4\r\n\r\nne')
  t.regex(await text(socket), /^HTTP\/1.1 201.*next/s)
})

test('a closing gateway finishes an upload, and takes no further request on its connection', async (t) => {
  const closing = await startGateway(shared.cluster.files, { port: 0 })
  const socket = send(closing, 'PUT /last HTTP/1.1\r\nHost: x\r\nExpect: 100-continue\r\nContent-Length: 1\r\n\r\n')
  await once(socket, 'readable')
  const closed = closing.close(60_000)
  socket.write('x')
  t.regex(await text(socket), /HTTP\/1.1 201.*Connection: close/s)
  await closed
})

test('a client can send the rest of an upload that was refused during a pause', async (t) => {
  const refusing = await gatewayWith(t, async (_, content) => {
    void content.next().then(() => content.return())
    throw new FileSystemError('UNAVAILABLE', 'stalled', '')
  })
  const body = Buffer.alloc(30_000_000)
  const socket = send(refusing, `PUT /paused HTTP/1.1\r\nHost: x\r\nContent-Length: ${body.length}\r\n\r\n`)
  await once(socket, 'readable')
  await once(socket.end(body), 'finish')
  t.regex(await text(socket), /^HTTP\/1.1 503/)
})

test('put and get keep empty folders, times and names of 255 bytes', async (t) => {
  const source = await tree(t, ['a', 'a.part', 'empty/deeper/', `sub/${'語'.repeat(85)}`, 'epoch', 'earlier'])
  await utimes(join(source, 'epoch'), THEN, new Date(0))
  await utimes(join(source, 'earlier'), THEN, new Date(-5_000))
  const copy = join(await scratch(t), 'copy')

  for (const _ of [1, 2])
    t.like(await command(['put', source, 'kept']), { status: 0, out: 'stored 5 files, 278 bytes\n' })
  t.like(await command(['get', 'kept/', copy]), { status: 0, out: 'fetched 5 files, 278 bytes\n' })
  t.deepEqual(await contentsOf(copy), await contentsOf(source))
})

const onLinux = process.platform === 'linux' ? test : test.skip
onLinux('put and get continue past an entry that they cannot take, list it, and fail', async (t) => {
  const source = await tree(t, ['Icon\r', 'line\nfeed', 'y', 'z'])
  await symlink('.', join(source, 'link'))
  await writeFile(Buffer.from(`${source}/caf\xe9`, 'latin1'), '')
  spawnSync('mkfifo', [join(source, 'pipe')])

  const stored = await command(['put', source, 'partly'])
  t.like(stored, { status: 1, out: 'stored 2 files, 2 bytes\n' })
  t.regex(stored.err, /Icon\\r.*control.*\n.*caf.*UTF-8.*\n.*line\\nfeed.*\n.*symbolic.*\n.*pipe.*\n5 entries were not/)

  const copy = await tree(t, ['y/in-the-way'])
  const fetched = await command(['get', 'partly/', copy])
  t.like(fetched, { status: 1, out: 'fetched 1 file, 1 bytes\n' })
  t.regex(fetched.err, /not fetched: ".*\/y": /)
  t.deepEqual(await readdir(copy), ['y', 'z'])
})

test('a file that cannot be read has a checksum that matches no file', async (t) => {
  const files = { sha1Of: () => Promise.reject(new FileSystemError('UNAVAILABLE', '', '')) }
  t.regex((await withChecksum(files, { name: 'a', sha256: '' })).properties[CHECKSUMS], /SHA1:0{40}</)
})

test('the command says that a server is no gateway', async (t) => {
  for (const [status, body] of [
    [200, '<html>'],
    [200, '{}'],
    [404, '{"error":"no route"}'],
  ]) {
    const server = createServer((_, response) => response.writeHead(status).end(body)).listen(0, '127.0.0.1')
    t.teardown(() => server.close())
    await once(server, 'listening')
    for (const args of [['ls'], ['status'], ['put', await tree(t, ['a'])]]) {
      const result = await command(args, { FILES_GATEWAY: `http://127.0.0.1:${server.address().port}` })
      t.is(result.status, 1)
      t.regex(result.err, /is not a gateway|URL is that of a gateway/)
    }
  }
})

// Real programs, with the settings of the manual

function testWith(programs: readonly string[], title: string, body): void {
  if (spawnSync('which', programs).status === 0) test.serial(title, body)
  else test.skip(`${title} [needs ${programs.join(', ')}]`, body)
}

async function blockOf(language: string): Promise<string> {
  const page = await readFile(new URL('../../../../docs/files-gateway.md', import.meta.url), 'utf8')
  return page.split(`\`\`\`${language}\n`)[1].split('```')[0]
}

function run(program: string, args: readonly string[], env = {}): Promise<{ status: number; output: string }> {
  return new Promise((resolve) => {
    execFile(program, args, { env: { PATH: process.env.PATH, ...env } }, (error, out, err) =>
      resolve({ status: error === null ? 0 : error.code, output: err + out }),
    )
  })
}

/** Returns a function that runs rclone, and asserts its exit status. */
async function rcloneFor(t, url: string, ca: string) {
  const folder = await scratch(t)
  const obscured = (await run('rclone', ['obscure', password], { HOME: folder })).output.trim()
  const config = (await blockOf('ini')).replace(/url = .*/, `url = ${url}`).replace(/pass = .*/, `pass = ${obscured}`)
  const env = { HOME: folder, RCLONE_CONFIG: join(folder, 'rclone.conf'), RCLONE_CA_CERT: join(folder, 'ca.pem') }
  await writeFile(env.RCLONE_CONFIG, config)
  await writeFile(env.RCLONE_CA_CERT, ca)
  return async (expected: number, ...args: string[]): Promise<string> => {
    const { status, output } = await run('rclone', ['-v', '--retries=1', '--low-level-retries=1', ...args], env)
    t.is(status, expected, output)
    return output
  }
}

testWith(['rclone', 'openssl'], 'rclone sees an edit of the same size and time on either side, over TLS', async (t) => {
  const { ca, ...tls } = makeCertificates()
  const secure = await startGateway(shared.cluster.files, { port: 0, password, tls })
  t.teardown(() => secure.close())
  const rclone = await rcloneFor(t, secure.url, ca)
  const source = await tree(t, ['a', 'b', 'Icon\r', 'empty/'])
  if (process.platform === 'linux') await writeFile(Buffer.from(`${source}/caf\xe9`, 'latin1'), '')
  const sync = (from = source, to = 'files:synced') =>
    rclone(0, 'sync', '--checksum', '--create-empty-src-dirs', from, to)

  await sync()
  await writeFile(join(source, 'a'), 'A')
  await utimes(join(source, 'a'), THEN, THEN)
  await shared.client.put('synced/b', [Buffer.from('B')], null, THEN.getTime())
  t.is((await shared.cluster.files.stat('synced/b')).sha1, undefined)
  t.regex(await rclone(1, 'check', source, 'files:synced'), / 2 differences/)
  t.truthy((await shared.cluster.files.stat('synced/b')).sha1)
  t.is(String(await read(shared.client, 'synced/b')), 'B')
  t.is((await sync()).match(/Copied/g).length, 2)
  t.notRegex(await rclone(0, 'check', source, 'files:synced'), /could not be checked/)

  const copy = await scratch(t)
  await sync('files:synced', copy)
  t.deepEqual(await readdir(copy, 'latin1'), await readdir(source, 'latin1'))
  t.is((await stat(join(copy, 'a'))).mtime.toUTCString(), THEN.toUTCString())
})

testWith(['rclone', 'openssl'], 'a refused upload of rclone keeps the old version', async (t) => {
  const { cluster, client } = await testCluster(t)
  const refusing = await startGateway(cluster.files, { port: 0 })
  t.teardown(() => refusing.close())
  const rclone = await rcloneFor(t, refusing.url, makeCertificates().ca)
  const source = await tree(t, ['a', 'b'])
  const sync = (status, ...args) => rclone(status, 'sync', '--checksum', ...args, source, 'files:photos')
  await sync(0)
  for (const name of ['a', 'b']) await writeFile(join(source, name), Buffer.alloc(2_000_000))

  for (const code of ['UNAVAILABLE', 'DISK_FULL']) {
    cluster.files.put = () => Promise.reject(new FileSystemError(code, 'refused', ''))
    await sync(1, '--low-level-retries=2')
    t.is(String(await read(client, 'photos/a')), 'a')
  }
  await rclone(0, 'deletefile', 'files:photos/b')
  // Another gateway would not recognize the DELETE either.
  await sync(1, '--user-agent=other', '--retries=2', '--backup-dir=files:replaced')
  t.is(String(await read(client, 'replaced/a')), 'a')
})

testWith(['rclone', 'openssl'], 'a backup by rclone keeps its copy of a lost file, and restores it', async (t) => {
  const { cluster, client, folder } = await testCluster(t)
  const rclone = await rcloneFor(t, cluster.url, makeCertificates().ca)
  const [mirror, replaced] = [await scratch(t), await scratch(t)]
  const backUp = () => rclone(0, 'sync', '--create-empty-src-dirs', '--backup-dir', replaced, 'files:', mirror)
  const content = Buffer.alloc(20_000, 'ledger')
  await client.put('ledger', [content], null)
  await backUp()
  for (const path of await readdir(folder, { recursive: true }))
    if (path.endsWith(blockIdOf(content))) await rm(join(folder, path))
  t.is((await cluster.files.scrub()).lost.count, 1)

  await backUp()
  await rclone(0, 'copy', '--create-empty-src-dirs', '--checksum', mirror, 'files:')
  t.is((await cluster.files.scrub()).lost.count, 0)
  t.true(content.equals(await read(client, 'ledger')))
})

testWith(
  ['nginx', 'rclone', 'openssl'],
  'the command and rclone work behind nginx with TLS and a password',
  async (t) => {
    const folder = await scratch(t)
    const certificates = makeCertificates()
    for (const [name, pem] of Object.entries(certificates)) await writeFile(join(folder, `${name}.pem`), pem)
    const [port, barePort] = [await freePort(), await freePort()]
    const site = (await blockOf('nginx')).replaceAll('/etc/files/', '').replace('http://127.0.0.1:4480', gateway.url)
    // nginx has the password here, and its defaults.
    const bare = site.replace(
      /location[^}]*/,
      `location / { auth_basic files; auth_basic_user_file users; proxy_pass ${shared.cluster.url}; proxy_http_version 1.0;`,
    )
    await writeFile(join(folder, 'users'), `files:{SHA}${createHash('sha1').update(password).digest('base64')}\n`)
    const sites =
      site.replace('listen 443', `listen 127.0.0.1:${port}`) +
      bare.replace('listen 443', `listen 127.0.0.1:${barePort}`)
    const paths = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((name) => `${name}_temp_path ${name};`)
    const config = `daemon off; master_process off; pid pid; events {} http { access_log off; ${paths.join(' ')}\n${sites}}`
    await writeFile(join(folder, 'nginx.conf'), config)
    const nginx = spawn('nginx', ['-e', 'stderr', '-p', folder, '-c', 'nginx.conf'], { stdio: 'inherit' })
    t.teardown(() => nginx.kill())
    await until('nginx listens', () => existsSync(join(folder, 'pid')) || nginx.exitCode !== null)
    const programs = await bundlePrograms([fileURLToPath(new URL('../../../cli/src/command.ts', import.meta.url))])
    t.teardown(() => programs.remove())
    const source = await tree(t, ['a b%', 'empty/'])
    await writeFile(join(source, 'large'), 'x'.repeat(1_500_000))

    for (const name of [port, barePort]) {
      const url = `https://127.0.0.1:${name}`
      t.regex((await command(['ls', '--gateway', url])).err, /NODE_EXTRA_CA_CERTS/)
      const env = { FILES_GATEWAY: url, FILES_PASSWORD: password, NODE_EXTRA_CA_CERTS: join(folder, 'ca.pem') }
      const files = async (...args: string[]) =>
        (await run(process.execPath, [programs.path('command.ts'), 'files', ...args], env)).output
      const rclone = await rcloneFor(t, url, certificates.ca)

      t.regex(await files('put', source, `${name}/from`), /stored 2 files.*\n$/)
      t.regex(await rclone(0, 'moveto', `files:${name}/from`, `files:${name}/to`), /directory move succeeded/)
      t.regex(await files('get', `${name}/to/`, join(folder, `${name}`)), /fetched 2 files.*\n$/)
      t.deepEqual(await contentsOf(join(folder, `${name}`)), await contentsOf(source))
    }
  },
)
