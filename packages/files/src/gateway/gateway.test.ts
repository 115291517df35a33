// [slow] [real time]
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { type IncomingHttpHeaders, type OutgoingHttpHeaders, request } from 'node:http'
import { type AddressInfo, connect, createServer } from 'node:net'
import { hostname as ownName, tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { text } from 'node:stream/consumers'
import { isSlow, slowTest } from '@troupe/test-tools/slow-suite'
import test, { type ExecutionContext } from 'ava'
import { scratch, startTestCluster, type TestCluster, until } from '../testing/test-cluster.ts'
import type { EntryJson, FolderJson } from './folder-json.ts'
import { startGateway } from './gateway.ts'
import { GatewayClient, GatewayError } from './gateway-client.ts'

/** Each test uses a folder of its own in it. */
let shared: TestCluster
test.before(async () => {
  shared = await startTestCluster(await mkdtemp(join(tmpdir(), 'troupe-file-system-test-')))
})
test.after.always(async () => {
  await shared.stop()
  await rm(shared.folder, { recursive: true, force: true })
})

interface Answer {
  readonly status: number
  readonly headers: IncomingHttpHeaders
  readonly body: string
}

/** Not by `fetch`, which changes paths and refuses some headers. */
async function ask(method: string, path: string, headers: OutgoingHttpHeaders = {}, body?: string): Promise<Answer> {
  const { hostname, port } = new URL(shared.cluster.url)
  const outgoing = request({ host: hostname, port, method, path, headers })
  outgoing.end(body)
  const [response] = await once(outgoing, 'response')
  return { status: response.statusCode, headers: response.headers, body: await text(response) }
}

test('a gateway without a password refuses a foreign host name on its own port', async (t) => {
  const gateway = await startGateway(shared.cluster.files, { port: 0, allowedHosts: ['Files.test'] })
  t.teardown(() => gateway.close())
  const { port } = new URL(gateway.url)
  const statusOf = async (host, method = 'OPTIONS') => {
    const [response] = await once(request(gateway.url, { method, headers: { host } }).end(), 'response')
    return response.resume().statusCode
  }
  for (const name of ['127.0.0.1', '[::1]', 'LOCALHOST', 'app.localhost', ownName(), 'files.test.'])
    t.is(await statusOf(`${name}:${port}`), 200, name)
  for (const proxy of ['files.example.com', 'files.example.com:8443']) t.is(await statusOf(proxy), 200, proxy)
  for (const name of ['other.example', `${ownName()}.example`, 'localhost.example', '127.0.0.1.example'])
    for (const method of ['GET', 'PUT', 'DELETE', 'PROPFIND'])
      t.is(await statusOf(`${name}:${port}`, method), 403, name)
})

const ANCIENT = 'Sun, 06 Nov 1994 08:49:37 GMT'
const OTHER = '"another"'

test('a file does not hide the folder of its name from a listing', async (t) => {
  await ask('PUT', '/both/inner', {}, 'in the folder')
  await ask('PUT', '/both', {}, 'the file')

  t.regex((await ask('PROPFIND', '/both', { Depth: 1 })).body, /both\/inner/)
  t.is((await ask('GET', '/both')).body, 'the file')
})

test('a file and a folder keep the time that a client sets, with any of the usual properties', async (t) => {
  const properties = [
    ['lastmodified', 'DAV:'],
    ['getlastmodified', 'DAV:'],
    ['Win32LastModifiedTime', 'urn:schemas-microsoft-com:'],
  ]
  const update = (xml) => `<propertyupdate xmlns="DAV:">${xml}</propertyupdate>`
  for (const [name, namespace] of properties) {
    const set = update(`<set><prop><${name} xmlns="${namespace}">${ANCIENT}</${name}></prop></set>`)
    for (const path of ['file', 'folder/a']) await ask('PUT', `/${name}/${path}`, {}, 'x')
    for (const path of ['file', 'folder']) t.regex((await ask('PROPPATCH', `/${name}/${path}`, {}, set)).body, /200 OK/)
    await ask('PUT', `/${name}/folder/b`, {}, 'x')
    await ask('MOVE', `/${name}/folder`, { Destination: `/${name}/moved` })

    const { entries } = JSON.parse((await ask('GET', `/${name}/?json`)).body)
    t.deepEqual(
      entries.map((entry) => new Date(entry.kind === 'file' ? entry.modified : entry.folderModified).toUTCString()),
      [ANCIENT, ANCIENT],
      name,
    )
  }
  const remove = update('<remove><prop><getlastmodified/></prop></remove>')
  t.regex((await ask('PROPPATCH', '/lastmodified/file', {}, remove)).body, /403 Forbidden/)
})

test('conditions are judged on every method (RFC 9110, section 13.2.2)', async (t) => {
  const { headers } = await ask('PUT', '/if/a', {}, 'one')
  const etag = headers.etag!
  const modified = (await ask('HEAD', '/if/a')).headers['last-modified']!
  const cases: [method: string, path: string, headers: OutgoingHttpHeaders, status: number][] = [
    ['GET', '/if/a', { 'If-Match': OTHER }, 412],
    ['GET', '/if/a', { 'If-Match': `${OTHER}, ${etag}` }, 200],
    ['GET', '/if/a', { 'If-Match': `W/${etag}` }, 412],
    ['GET', '/if/a', { 'If-None-Match': `W/${etag}` }, 304],
    ['GET', '/if/a', { 'If-None-Match': etag.slice(1, -1) }, 304],
    ['HEAD', '/if/a', { 'If-None-Match': '*' }, 304],
    ['GET', '/if/a', { 'If-Unmodified-Since': ANCIENT }, 412],
    ['GET', '/if/a', { 'If-Unmodified-Since': ANCIENT, 'If-Match': etag }, 200],
    ['GET', '/if/a', { 'If-Modified-Since': modified }, 304],
    ['GET', '/if/a', { 'If-Modified-Since': ANCIENT }, 200],
    ['GET', '/if/a', { 'If-Modified-Since': 'Sunday, 06-Nov-94 08:49:37 GMT' }, 200],
    ['GET', '/if/a', { 'If-Modified-Since': '2999-01-01' }, 200],
    ['GET', '/if/a', { 'If-Modified-Since': modified, 'If-None-Match': OTHER }, 200],
    ['GET', '/if/none', { 'If-Match': OTHER }, 404],
    ['DELETE', '/if/none', { 'If-Match': OTHER }, 404],
    ['PUT', '/if/none', { 'If-Match': '*' }, 412],
    ['PUT', '/if/a', { 'If-None-Match': '*' }, 412],
    ['PUT', '/if/a', { 'If-None-Match': `"a,b", ${etag}` }, 412],
    ['PUT', '/if/a', { 'If-Match': '"not the present one"' }, 412],
    ['PUT', '/if/a', { 'If-Unmodified-Since': ANCIENT }, 412],
    ['DELETE', '/if/a', { 'If-Match': OTHER }, 412],
    ['DELETE', '/if/a', { 'If-Unmodified-Since': ANCIENT }, 412],
    ['PUT', '/if/a', { 'If-Match': etag, 'If-Unmodified-Since': ANCIENT }, 200],
    ['PUT', '/if/b', { 'If-None-Match': '*' }, 201],
    ['DELETE', '/if/a', { 'If-Match': '*', 'If-None-Match': OTHER }, 204],
  ]
  for (const [method, path, conditions, status] of cases) {
    const answer = await ask(method, path, conditions, method === 'PUT' ? 'two' : undefined)
    t.is(answer.status, status, `${method} ${path} ${JSON.stringify(conditions)}`)
    if (status === 412) t.is(JSON.parse(answer.body).error.code, 'PRECONDITION_FAILED')
    if (status === 304) t.is(answer.headers.etag, etag)
  }
})

slowTest('exactly one of several clients with the same condition stores its file', async (t) => {
  const race = async (headers: OutgoingHttpHeaders): Promise<number[]> => {
    const answers = await Promise.all(
      [1, 2, 3, 4].map((n) => ask('PUT', '/race/a', headers, `${n} ${Object.keys(headers)}`)),
    )
    return answers.map(({ status }) => status).sort()
  }

  t.deepEqual(await race({ 'If-None-Match': '*' }), [201, 412, 412, 412])
  const { etag } = (await ask('HEAD', '/race/a')).headers
  t.deepEqual(await race({ 'If-Match': etag }), [200, 412, 412, 412])
})

test('exactly one of several PUTs creates a file, and the others replace it (RFC 9110, section 9.3.4)', async (t) => {
  const answers = await Promise.all(['a', 'b', 'c'].map((body) => ask('PUT', '/replaced/a', {}, body)))
  t.deepEqual(answers.map(({ status, headers }) => `${status} ${headers.location}`).sort(), [
    '200 undefined',
    '200 undefined',
    '201 /replaced/a',
  ])
})

slowTest('a stored file that could run scripts is served in a sandbox', async (t) => {
  const policyOf = async (name: string) => {
    await ask('PUT', `/sandbox/${name}`, {}, '<script>1</script>')
    return (await ask('GET', `/sandbox/${name}`)).headers['content-security-policy']
  }
  for (const name of ['a.html', 'a.HTM', 'a.svg', 'a.xml', 'a']) t.is(await policyOf(name), 'sandbox', name)
  t.is(await policyOf('a.pdf'), undefined)
  for (const type of ['video/a+xml', 'audio/a, text/html']) {
    await shared.cluster.files.put('sandbox/typed', [], type)
    t.is((await ask('GET', '/sandbox/typed')).headers['content-security-policy'], 'sandbox', type)
  }
})

slowTest(
  'listings and errors escape line separators, control characters and direction marks, and keep the names',
  async (t) => {
    const names = ['a\u2028b', 'b\u2029c', 'c\u009b2J', 'd\u202etxt.exe', 'e\u0085\u2066']
    for (const name of names) await ask('PUT', `/odd/${encodeURIComponent(name)}`, {}, 'x')
    const json = await ask('GET', '/odd/?json')
    const page = await ask('GET', '/odd/', { Accept: 'text/html' })
    const error = await ask('GET', `/odd/${encodeURIComponent(names.join(''))}`)

    t.deepEqual(
      JSON.parse(json.body).entries.map(({ name }: EntryJson) => name),
      names,
    )
    for (const { body } of [json, page, error]) t.notRegex(body, /[\u0080-\u009f\u2028-\u202e\u2066]/)
    t.true(page.body.includes('href="/odd/d%E2%80%AEtxt.exe">d\\u202etxt.exe</a>'))
  },
)

slowTest('a destination in UTF-8 without percent-encoding is read as UTF-8', async (t) => {
  await ask('PUT', '/raw/a', {}, 'a')
  t.is((await ask('COPY', '/raw/a', { Destination: Buffer.from('/raw/ü').toString('latin1') })).status, 201)
  t.is((await ask('GET', '/raw/%C3%BC')).body, 'a')
  t.is((await ask('COPY', '/raw/a', { Destination: '/raw/\xfc' })).status, 400)
})

slowTest('ranges are for GET, for the version that the client has, and for files with bytes', async (t) => {
  const { etag = '' } = (await ask('PUT', '/range/a', {}, 'abcdefghij')).headers
  await ask('PUT', '/range/empty', {}, '')
  const modified = (await ask('HEAD', '/range/a')).headers['last-modified']!
  const Range = 'bytes=2-3'

  t.like(await ask('GET', '/range/a', { Range }), { status: 206, body: 'cd' })
  t.like(await ask('GET', '/range/a', { Range: 'Bytes=-2' }), { status: 206, body: 'ij' })
  for (const version of [etag, modified])
    t.like(await ask('GET', '/range/a', { Range, 'If-Range': version }), { status: 206, body: 'cd' }, version)
  for (const version of [OTHER, `W/${etag}`, ANCIENT])
    t.like(await ask('GET', '/range/a', { Range, 'If-Range': version }), { status: 200, body: 'abcdefghij' }, version)
  const head = await ask('HEAD', '/range/a', { Range })
  t.deepEqual([head.status, head.headers['content-length']], [200, '10'])
  t.is((await ask('GET', '/range/empty', { Range: 'bytes=-5' })).status, 200)
  t.is((await ask('GET', '/range/empty', { Range: 'bytes=0-' })).status, 416)
})

test('a body that is not the whole file is refused, and changes nothing', async (t) => {
  await ask('PUT', '/part/a', {}, 'abcdefghij')

  t.is((await ask('PUT', '/part/a', { 'Content-Range': 'bytes 6-9/10' }, 'ghij')).status, 400)
  t.is((await ask('PUT', '/part/a', { 'Content-Encoding': 'gzip' }, 'ghij')).status, 415)
  t.is((await ask('PUT', '/part/a', { 'Content-Encoding': 'identity' }, 'abcdefghij')).status, 200)
  t.is((await ask('GET', '/part/a')).body, 'abcdefghij')
})

test('a request may name the whole URL (RFC 9112, section 3.2.2)', async (t) => {
  await ask('PUT', 'http://files.example:80/whole/a?b=c?d', {}, 'found')

  t.is((await ask('GET', 'HTTP://files.example/whole/a')).body, 'found')
  t.is((await ask('GET', 'http://files.example?json')).status, 200)
  t.is((await ask('GET', 'http://files.example/../a')).status, 400)
  t.is((await ask('GET', 'ftp://files.example/a')).status, 400)
  t.is((await ask('GET', '/whole?json')).headers.location, '/whole/?json')
})

slowTest('any name that a file may have is kept, ambiguous ones and other methods are rejected', async (t) => {
  const names = ['a b', '100%', '%25', 'a+b', '#1?', '.hidden', "it's <b>", 'a:b;c=d&e', '日本', 'back\\slash', '...']
  for (const name of names) {
    const path = `/names/${encodeURIComponent(name)}`
    t.is((await ask('PUT', path, {}, name)).status, 201, name)
    t.is((await ask('GET', path)).body, name)
  }
  const { entries } = await shared.client.list('names/')
  t.deepEqual(entries.map(({ name }) => name).sort(), names.toSorted())
  for (const { name, path } of entries) t.is((await ask('GET', path)).body, name)

  const bad = ['/../a', '/a/../b', '/a/./b', '/%2e%2e/a', '/a//b', '//a', '/a%2fb', '/a%00b', '/%ff', '/%']
  for (const path of [...bad, `/${'x'.repeat(256)}`, '/folder/', '/'])
    t.is((await ask('PUT', path, {}, 'x')).status, 400, path)
  t.is((await ask('DELETE', '/')).status, 400)
  const { status, headers } = await ask('POST', '/a')
  t.deepEqual([status, headers.allow], [405, (await ask('OPTIONS', '*')).headers.allow])
})

/** Sends all of its body before it looks for an answer, as many clients do, and says which status it got. */
const SENDS_FIRST = `
const [port, path] = process.argv.slice(1)
const socket = require('node:net').connect({ port, host: '127.0.0.1' }).pause()
socket.on('error', (error) => { console.log(error.code); process.exit() })
socket.write('PUT ' + path + ' HTTP/1.1\\r\\nHost: x\\r\\nConnection: close\\r\\nContent-Length: 20000000\\r\\n\\r\\n')
let left = 200
const send = () => left-- > 0 ? socket.write(Buffer.alloc(100000), () => setTimeout(send, 1)) : socket.resume()
send()
let text = ''
socket.on('data', (bytes) => { text += bytes }).on('end', () => { console.log(text.slice(9, 12)); process.exit() })
`

slowTest('a refusal reaches a client that is still sending', async (t) => {
  const { port } = new URL(shared.cluster.url)
  await ask('PUT', '/refused/there', {}, 'x')
  const statusOf = (path: string): Promise<string> =>
    text(spawn(process.execPath, ['-e', SENDS_FIRST, port, path], { stdio: ['ignore', 'pipe', 'inherit'] }).stdout)

  t.is(await statusOf('/refused/'), '400\n')
  t.is(await statusOf('/refused//a'), '400\n')
  const body = Buffer.alloc(5_000_000)
  const headers = { 'If-None-Match': '*' }
  const answer = await fetch(`${shared.cluster.url}/refused/there`, { method: 'PUT', headers, body })
  t.is(answer.status, 412)
})

test('a read is sent again if the gateway has closed the idle connection', async (t) => {
  // Each connection answers once, and ends when a second request comes.
  const forgetful = createServer((socket) => {
    let requests = 0
    socket.on('error', () => {})
    socket.on('data', () => {
      if (requests++ === 0) socket.write('HTTP/1.1 200 OK\r\nContent-Length: 2\r\nConnection: keep-alive\r\n\r\nok')
      else socket.destroy()
    })
  }).listen(0, '127.0.0.1')
  await once(forgetful, 'listening')
  const client = new GatewayClient(`http://127.0.0.1:${(forgetful.address() as AddressInfo).port}`)
  t.teardown(() => {
    client.close()
    forgetful.close()
  })
  for (let i = 0; i < 3; i++) t.is(await text(await client.get('file')), 'ok')
})

slowTest('the client of the command closes an idle connection before its gateway would', async (t) => {
  t.timeout(30_000)
  const answer = 'HTTP/1.1 204 No Content\r\nConnection: keep-alive\r\nKeep-Alive: timeout=2\r\n\r\n'
  const gateway = createServer((socket) => socket.on('data', () => socket.write(answer))).listen(0, '127.0.0.1')
  await once(gateway, 'listening')
  const client = new GatewayClient(`http://127.0.0.1:${(gateway.address() as AddressInfo).port}`)
  t.teardown(() => {
    client.close()
    gateway.close()
  })
  const [[socket]] = await Promise.all([once(gateway, 'connection'), client.remove('file')])

  await t.notThrowsAsync(once(socket, 'end', { signal: AbortSignal.timeout(20_000) }))
})

test('the client of the command reports a refusal during an upload, and a connection that ends without an answer', async (t) => {
  const content = Array.from({ length: 100 }, () => Buffer.alloc(100_000))
  const error = await t.throwsAsync(shared.client.put('refused/', content, null), { instanceOf: GatewayError })
  t.is(error?.status, 400)

  const silent = createServer((socket) => socket.once('data', () => socket.end()))
  silent.listen(0, '127.0.0.1')
  await once(silent, 'listening')
  t.teardown(() => silent.close())
  const client = new GatewayClient(`http://127.0.0.1:${(silent.address() as AddressInfo).port}`)
  await t.throwsAsync(client.list(''), { code: 'ECONNRESET' })
})

test('a client that waits for leave gets the refusal instead (RFC 9110, section 10.1.1)', async (t) => {
  const { hostname, port } = new URL(shared.cluster.url)
  const answerTo = async (path: string): Promise<string> => {
    const socket = connect(Number(port), hostname)
    socket.write(`PUT ${path} HTTP/1.1\r\nHost: x\r\nExpect: 100-continue\r\nContent-Length: 1\r\n\r\n`)
    const [first] = await once(socket, 'data')
    socket.destroy()
    return String(first).split('\r\n')[0]!
  }

  t.is(await answerTo('/waits/a'), 'HTTP/1.1 100 Continue')
  t.is(await answerTo('/waits/'), 'HTTP/1.1 400 Bad Request')
})

slowTest('a folder is listed as a whole, or in pages of the size that the client wants', async (t) => {
  const names = Array.from({ length: 7 }, (_, i) => `${i} & more`)
  await Promise.all(names.map((name) => ask('PUT', `/pages/${encodeURIComponent(name)}`, {}, name)))
  await ask('PUT', '/pages/sub/a', {}, 'a')
  const seen: string[] = []
  let after: string | null = ''
  while (after !== null) {
    const { body } = await ask('GET', `/pages/?json&limit=3&after=${encodeURIComponent(after)}`)
    const page = JSON.parse(body) as FolderJson
    t.true(page.entries.length <= 3)
    seen.push(...page.entries.map(({ name }) => name))
    after = page.next ?? null
  }

  t.deepEqual(seen, ['sub/', ...names])
  t.deepEqual(
    JSON.parse((await ask('GET', '/pages/?json')).body).entries.map(({ name }: EntryJson) => name),
    seen,
  )
  for (const limit of ['0', '1001', 'x', '1.5']) t.is((await ask('GET', `/pages/?json&limit=${limit}`)).status, 400)
})

slowTest('the page of a folder sorts by size, and folders come first', async (t) => {
  for (const [name, size] of [
    ['a', 5],
    ['b', 50],
    ['c', 1],
  ] as const)
    await ask('PUT', `/sorted/${name}`, {}, 'x'.repeat(size))
  await ask('PUT', '/sorted/sub/a', {}, 'a')
  const order = async (query: string): Promise<string> => {
    const { body } = await ask('GET', `/sorted/${query}`, { Accept: 'text/html' })
    return [...body.matchAll(/<tr><td.*?<a href="\/sorted\/(.*?)"/g)].map(([, path]) => path).join()
  }

  t.is(await order(''), 'sub/,a,b,c')
  t.is(await order('?sort=size'), 'sub/,c,a,b')
  t.is(await order('?sort=size&order=descending'), 'sub/,b,a,c')
  t.is(await order('?sort=name&order=descending&from=1'), 'c,b,a')
})

// WebDAV

/** One after the other: litmus always uses the same folder. */
const withProgram =
  (name: string, declare: typeof slowTest = test.serial) =>
  (title: string, body: Parameters<typeof slowTest>[1]): void =>
    spawnSync('which', [name]).status === 0 ? declare(title, body) : test.skip(`${title} [needs ${name}]`, body)

/** Runs a program in a folder that is deleted after the test. Returns its output. */
async function printed(t: ExecutionContext, command: string, args: readonly string[], input = ''): Promise<string> {
  const child = spawn(command, args, { cwd: await scratch(t), stdio: ['pipe', 'pipe', 'inherit'] })
  child.stdin.end(input)
  return text(child.stdout)
}

// The others take seconds each. Tests of this file move, lock and describe files too.
const SUITES = isSlow ? ['basic', 'copymove', 'props', 'locks', 'http'] : ['basic', 'http']

for (const suite of SUITES)
  withProgram('litmus')(`litmus finds no fault in ${suite}`, async (t) => {
    const output = await printed(t, 'env', [`TESTS=${suite}`, 'litmus', `${shared.cluster.url}/`])

    t.regex(output, /summary for `\w+': of \d+ tests run: \d+ passed, 0 failed/, output)
    t.notRegex(output, /WARNING/)
  })

const TREE = { 'a.txt': 'one', 'with space/ü & <b>.txt': 'two', 'with space/deeper/empty': '' }

async function tree(t: ExecutionContext): Promise<string> {
  const folder = await scratch(t)
  for (const [name, content] of Object.entries(TREE)) {
    await mkdir(dirname(join(folder, name)), { recursive: true })
    await writeFile(join(folder, name), content)
  }
  return folder
}

withProgram('rclone', slowTest)('rclone stores, lists and fetches a folder over WebDAV', async (t) => {
  const source = await tree(t)
  const copy = await scratch(t)
  const rclone = (...args: string[]): Promise<string> =>
    printed(t, 'rclone', ['--quiet', '--config', join(copy, 'none'), '--webdav-url', shared.cluster.url, ...args])

  await rclone('copy', source, ':webdav:rclone')
  const listed = await rclone('lsf', '-R', '--files-only', ':webdav:rclone')
  await rclone('copy', ':webdav:rclone', join(copy, 'tree'))
  await rclone('purge', ':webdav:rclone')
  t.notRegex(await rclone('lsf', ':webdav:'), /^rclone\/$/m)

  t.deepEqual(listed.trim().split('\n').sort(), Object.keys(TREE).sort())
  for (const [name, content] of Object.entries(TREE))
    t.is(await readFile(join(copy, 'tree', name), 'utf8'), content, name)
})

withProgram('cadaver', slowTest)('cadaver stores, lists, renames and fetches files', async (t) => {
  const source = await tree(t)
  const copy = await scratch(t)
  const commands = [
    'mkcol cadaver',
    'cd cadaver',
    `put "${join(source, 'a.txt')}" b.txt`,
    'move b.txt c.txt',
    'ls',
    `get c.txt "${join(copy, 'c.txt')}"`,
    'quit',
  ]
  const output = await printed(t, 'cadaver', [`${shared.cluster.url}/`], `${commands.join('\n')}\n`)

  t.regex(output, /c\.txt\s+3 /, output)
  t.is(await readFile(join(copy, 'c.txt'), 'utf8'), 'one')
})

const PROPFIND = '<propfind xmlns="DAV:"><prop><resourcetype/></prop></propfind>'

test('XML that is too large, too deep, or has a DOCTYPE is refused', async (t) => {
  const deep = '<a>'.repeat(5_000) + '</a>'.repeat(5_000)
  const bomb = `<!DOCTYPE a [<!ENTITY b "bbb">]>${PROPFIND}`
  const status = async (body: string): Promise<number> => (await ask('PROPFIND', '/', { Depth: 0 }, body)).status

  t.is(await status(PROPFIND), 207)
  t.is(await status(''), 207)
  for (const body of [deep, bomb, '<a>', '<a/><b/>', '<b:a/>', '<propfind xmlns="DAV:"/>', '\ud800'])
    t.is(await status(body), 400, body.slice(0, 50))
  t.is(await status(PROPFIND + ' '.repeat(300_000)), 413)
  const chunked = { Depth: 0, 'Transfer-Encoding': 'chunked' }
  t.is((await ask('PROPFIND', '/', chunked, PROPFIND + ' '.repeat(300_000))).status, 413)
})

slowTest('PROPFIND lists one folder, of any size, and no whole tree', async (t) => {
  const names = ['a', '<&">', 'ü', 'b c']
  for (const name of names) await ask('PUT', `/listed/${encodeURIComponent(name)}`, {}, name)
  await ask('PUT', '/listed/sub/deeper', {}, 'x')

  const { status, body } = await ask('PROPFIND', '/listed', { Depth: 1 }, PROPFIND)
  const paths = [...body.matchAll(/<D:href>(.*?)<\/D:href>/g)].map(([, path]) => path)

  t.is(status, 207)
  t.deepEqual(
    paths.sort(),
    ['/listed/', '/listed/sub/', ...names.map((name) => `/listed/${encodeURIComponent(name)}`)].sort(),
  )
  t.is((await ask('PROPFIND', '/listed/', {}, PROPFIND)).status, 403)
  t.is((await ask('PROPFIND', '/listed/', { Depth: 2 }, PROPFIND)).status, 400)
  t.is((await ask('PROPFIND', '/none', { Depth: 0 }, PROPFIND)).status, 404)
})

test('PROPPATCH makes all changes of properties or none', async (t) => {
  const set = (...names: string[]): string =>
    `<p:propertyupdate xmlns:p="DAV:"><p:set><p:prop xml:lang="de" xmlns="urn:x">${names.join('')}</p:prop></p:set></p:propertyupdate>`
  await ask('PUT', '/props/a', {}, 'x')

  const refused = await ask('PROPPATCH', '/props/a', {}, set('<mine/>', '<p:getetag>x</p:getetag>'))
  t.regex(refused.body, /getetag.*403 Forbidden.*mine.*424 Failed Dependency/)
  t.notRegex((await ask('PROPFIND', '/props/a', { Depth: 0 })).body, /mine/)
  await ask('PROPPATCH', '/props/a', {}, set('<mine>é &lt;<p:b/></mine>'))
  t.regex((await ask('PROPFIND', '/props/a', { Depth: 0 })).body, /<mine [^>]*xml:lang="de"[^>]*>é &lt;<p:b\/><\/mine>/)
})

slowTest('a destination on another server, in itself or without its folder is refused', async (t) => {
  await ask('MKCOL', '/moved')
  await ask('PUT', '/moved/sub/a?parents', {}, 'a')
  const move = async (from: string, to: string): Promise<number> =>
    (await ask('MOVE', from, { Destination: to })).status

  t.is(await move('/moved/sub/a', 'http://files.example/moved/b'), 502)
  t.is(await move('/moved/sub/', '/moved/sub/deeper'), 403)
  t.is(await move('/moved/sub/a', '/moved/sub/a'), 403)
  t.is(await move('/moved/sub/a', '/moved/none/a'), 409)
  t.is((await ask('MOVE', '/moved/sub/a')).status, 400)
  t.is((await ask('PUT', '/moved/none/a', {}, 'x')).status, 409)
  t.is(await move('/moved/sub', `${shared.cluster.url}/moved/other`), 201)
  t.is((await ask('GET', '/moved/other/a')).body, 'a')
})

const LOCKINFO = '<lockinfo xmlns="DAV:"><lockscope><exclusive/></lockscope><locktype><write/></locktype></lockinfo>'

slowTest('a lock holds on every gateway, and ends by itself', async (t) => {
  const other = await startGateway(shared.cluster.files, { port: 0 })
  t.teardown(() => other.close())
  const put = (headers: Record<string, string> = {}): Promise<number> =>
    fetch(`${other.url}/locked/a`, { method: 'PUT', body: 'x', headers }).then(({ status }) => status)
  await ask('PUT', '/locked/a', {}, 'a')

  const { headers } = await ask('LOCK', '/locked/a', {}, LOCKINFO)
  const token = String(headers['lock-token'])

  t.is(await put(), 423)
  t.is(await put({ If: `(${token})` }), 200)
  t.is(await put({ If: '(<lock:another>)' }), 412)
  t.is(await put({ If: 'nonsense' }), 400)
  t.is((await ask('DELETE', '/locked/')).status, 423)
  t.is((await ask('LOCK', '/locked/a', { If: `(${token})`, Timeout: 'Second-1' })).status, 200)
  await until('the lock has ended', async () => (await put()) === 200)
  t.is((await ask('UNLOCK', '/locked/a', { 'Lock-Token': token })).status, 409)
})

test('an upload that began before a lock of somebody else does not replace the file', async (t) => {
  const { hostname, port } = new URL(shared.cluster.url)
  await ask('PUT', '/late/a', {}, 'old')
  const upload = request({ host: hostname, port, method: 'PUT', path: '/late/a', headers: { 'Content-Length': 4 } })
  upload.write('ne')
  // A whole request later the gateway has begun with the upload.
  await ask('GET', '/late/a')
  t.is((await ask('LOCK', '/late/a', {}, LOCKINFO)).status, 200)
  upload.end('w!')
  const [response] = await once(upload, 'response')
  response.resume()

  t.is(response.statusCode, 423)
  t.is((await ask('GET', '/late/a')).body, 'old')
})

slowTest('an overwriting COPY or MOVE ends the locks of deleted children (RFC 4918, section 9.6)', async (t) => {
  for (const method of ['COPY', 'MOVE']) {
    const to = `/over/${method}/`
    for (const path of ['/over/from/a', `${to}a`]) await ask('PUT', path, {}, 'x')
    const child = (await ask('LOCK', `${to}a`, {}, LOCKINFO)).headers['lock-token']
    const own = (await ask('LOCK', to, { Depth: 0 }, LOCKINFO)).headers['lock-token']

    t.is(
      (
        await ask(method, '/over/from/', {
          Destination: to,
          Overwrite: 'T',
          If: `<${to}a> (${child}) <${to}> (${own})`,
        })
      ).status,
      204,
    )
    t.is((await ask('PUT', `${to}a`, {}, 'x')).status, 200)
    for (const added of ['b', 'sub/b']) t.is((await ask('PUT', to + added, {}, 'x')).status, 423)
    t.is((await ask('LOCK', to, { Depth: 1, If: `(${own})` })).status, 200)
  }
})

slowTest('a refusal of WebDAV names its precondition (RFC 4918, section 16)', async (t) => {
  await ask('LOCK', '/named', {}, LOCKINFO)
  const move = { Destination: '/renamed' }

  t.regex((await ask('PROPFIND', '/')).body, /<D:error xmlns:D="DAV:"><D:propfind-finite-depth\/>/)
  t.regex((await ask('LOCK', '/named', {}, LOCKINFO)).body, /<D:no-conflicting-lock><D:href>\/named</)
  t.regex((await ask('MOVE', '/named', move)).body, /<D:lock-token-submitted><D:href>\/named</)
  t.regex((await ask('UNLOCK', '/named', { 'Lock-Token': '<a:b>' })).body, /lock-token-matches-request-uri/)
  t.regex((await ask('MOVE', '/named', { ...move, Accept: 'application/json' })).body, /"LOCKED"/)
  t.regex((await ask('PUT', '/named', {}, 'x')).body, /"LOCKED"/)
  t.regex((await ask('MKCOL', '/')).headers.allow, /PROPPATCH, COPY/)
  for (const method of ['GET', 'PROPFIND']) t.is((await ask(method, '/named', { If: '(["other"])' })).status, 412)
})

slowTest('a bad destination, flag, time or checksum is refused, and changes nothing', async (t) => {
  for (const name of ['a', 'b']) await ask('PUT', `/bad/sub/${name}`, {}, name)
  const before = await shared.client.list('bad/sub/')
  for (const [method, path, headers] of [
    ['COPY', '/bad/sub/', { Destination: '/bad/', Depth: 0 }],
    ['MOVE', '/bad/sub/a', { Destination: '/bad/sub/b', Overwrite: 'false' }],
    ['MOVE', '/bad/sub/a', { Destination: '/bad/../../a' }],
    ['MOVE', '/bad/sub/a', { Destination: '/%C3%BC%C3%BC'.repeat(1_500) }],
    ['PUT', '/bad/sub/a', { 'X-OC-Mtime': '1e99' }],
    ['PUT', '/bad/sub/a', { 'OC-Checksum': `SHA1:${'1'.repeat(40)}` }],
  ])
    t.is((await ask(method, path, headers, method === 'PUT' ? 'new' : undefined)).status, 400, JSON.stringify(headers))
  t.deepEqual(await shared.client.list('bad/sub/'), before)
})

slowTest('a destination may have the name under which a proxy was reached', async (t) => {
  await ask('PUT', '/proxied/a', {}, 'a')
  await ask('PUT', '/proxied/b', {}, 'b')
  for (const [headers, status] of [
    [{ Host: 'files.example' }, 204],
    [{ 'X-Forwarded-Host': 'files.example:8443, inner' }, 204],
    [{ Forwarded: 'proto=https;host="files.example:8443"' }, 204],
    [{ Host: 'files.example:9000' }, 502],
    [{ 'X-Forwarded-Host': 'other.example', 'X-Forwarded-For': '127.0.0.1' }, 502],
  ]) {
    const answer = await ask('COPY', '/proxied/a', { ...headers, Destination: 'https://files.example:8443/proxied/b' })
    t.is(answer.status, status, JSON.stringify(headers))
  }
})
