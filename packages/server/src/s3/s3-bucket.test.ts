// [slow] [release] [real time]
import { createHash, randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { createServer } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import { createSystem } from '@troupe/core'
import { keyspace, store } from '@troupe/data'
import { freePort } from '@troupe/test-tools/free-port'
import { hasS3Server, startS3Server } from '@troupe/test-tools/s3-server'
import { slowTest } from '@troupe/test-tools/slow-suite'
import test from 'ava'
import { S3mini } from 's3mini'
import { s3Bucket, startNode } from '../index.ts'
import { redirectOf } from './redirects.ts'

const credentials = { accessKeyId: 'id', secretAccessKey: 'secret' }
const NEVER = '0 0 1 1 *'

const failure = (status, code, more = '') => [status, `<Error><Code>${code}</Code>${more}</Error>`]
const listing = (keys, more = '') => [
  200,
  `<?xml version="1.0"?><ListBucketResult xmlns="http://s3.amazonaws.com/doc/2006-03-01/">${more}${keys.map((key) => `<Contents><Key>${key}</Key></Contents>`).join('')}</ListBucketResult>`,
]

/** A server whose answers are `[status, text, headers]`. @returns its address */
async function serve(t, answer) {
  const server = createServer(async (request, response) => {
    const { pathname, searchParams } = new URL(request.url, 'http://bucket')
    const [status, text, headers = { etag: '"1"' }] = answer({
      method: request.method,
      path: pathname,
      query: searchParams,
      headers: request.headers,
      body: await buffer(request),
    })
    response.writeHead(status, headers).end(text)
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => server.close().closeAllConnections())
  return `http://127.0.0.1:${server.address().port}`
}

async function startWith(t, env, options) {
  const [PORT, DATA_FOLDER] = [String(await freePort()), mkdtempSync(join(tmpdir(), 'troupe-s3-node-'))]
  t.teardown(() => rmSync(DATA_FOLDER, { recursive: true, force: true }))
  const all = { PORT, DATA_FOLDER, SEEDS: `ws://127.0.0.1:${PORT}`, BACKUP_CRON: NEVER, ...env }
  const system = await startNode({ env: all, log: false, stopOnSignals: false, ...options })
  t.teardown(() => system.stop())
  return system
}

test('a listing finds its bucket in the path, in the host or behind a gateway, and has all pages of its folder', async (t) => {
  for (const [root, folder] of [
    ['/shop/', ''],
    ['/shop/', 'a b/c+d/'],
    ['/', ''],
    ['/', 'eu/'],
    ['/v1/s3/shop/', 'eu/'],
  ]) {
    const origin = await serve(t, ({ path, query }) => {
      if (path !== root) return path === `/${folder}` ? [200, ''] : failure(404, 'NoSuchKey')
      t.is(query.get('prefix'), `${folder}troupe-`)
      if (query.get('continuation-token') === 'x+/=') return listing([`${folder}troupe-2`])
      return listing(
        [`${folder}troupe-&amp;1`],
        '<IsTruncated>true</IsTruncated><NextContinuationToken>x+/=</NextContinuationToken>',
      )
    })
    const objects = await s3Bucket({ url: origin + root + folder, credentials }).listObjects('/', 'troupe-')
    t.deepEqual(objects, [{ Key: 'troupe-&1' }, { Key: 'troupe-2' }])
  }
})

test('an answer that is not a whole listing is an error', async (t) => {
  for (const [answer, message] of [
    [[200, '<ListAllMyBucketsResult><Buckets/></ListAllMyBucketsResult>'], /not a bucket's listing; name the bucket/],
    [[200, '<!doctype html><p>Sign in'], /not a bucket's listing/],
    [[200, ''], /not a bucket's listing/],
    [[200, '<ListBucketResult><Name>shop</Name>'], /not a bucket's listing/],
    [listing([], '<IsTruncated>true</IsTruncated>'), /the listing is incomplete/],
    [failure(200, 'InternalError'), /200 InternalError/],
    [failure(404, 'NoSuchBucket'), /the bucket does not exist/],
    [failure(400, 'AuthorizationHeaderMalformed', '<Region>eu-west-1</Region>'), /set the region to eu-west-1/],
  ]) {
    const url = `${await serve(t, () => answer)}/shop`
    await t.throwsAsync(s3Bucket({ url, credentials }).listObjects('/', ''), { message })
  }
})

test('a client of s3mini whose endpoint lacks the bucket does not let a new cluster start empty', async (t) => {
  const endpoint = await serve(t, () => [200, '<ListAllMyBucketsResult><Buckets/></ListAllMyBucketsResult>'])
  const system = await createSystem({ name: 'a', log: false })
  t.teardown(() => system.stop())
  keyspace(system, 'rows', { inMemory: true, shards: 1 })
  const to = new S3mini({ ...credentials, endpoint })
  await t.throwsAsync(store(system).scheduleBackups({ to, cron: NEVER, keep: 1, restore: true }), {
    message: /not a bucket's listing/,
  })
})

test('a part has the checksum that Object Lock needs, and a completion can fail with the status 200', async (t) => {
  const origin = await serve(t, ({ query, headers, body }) => {
    if (headers['content-md5'] !== createHash('md5').update(body).digest('base64'))
      return failure(400, 'InvalidRequest')
    return query.has('partNumber') ? [200, ''] : [200, `  <?xml version="1.0"?> ${failure(200, 'InternalError')[1]}`]
  })
  const bucket = s3Bucket({ url: `${origin}/shop`, credentials })
  const part = await bucket.uploadPart('x', 'upload', Uint8Array.of(1, 2, 3), 1)
  t.deepEqual(part, { partNumber: 1, etag: '"1"' })
  await t.throwsAsync(bucket.completeMultipartUpload('x', 'upload', [part]), { code: 'InternalError' })
})

const PAGE = [200, '<html><body>Sign in</body></html>', { 'content-type': 'text/html' }]
const OPERATIONS = [
  (bucket) => bucket.listObjects('/', ''),
  (bucket) => bucket.getObjectRange('x', 0, 10),
  (bucket) => bucket.getMultipartUploadId('x'),
  (bucket) => bucket.uploadPart('x', 'upload', Uint8Array.of(1), 1),
  (bucket) => bucket.completeMultipartUpload('x', 'upload', []),
  (bucket) => bucket.abortMultipartUpload('x', 'upload'),
  (bucket) => bucket.deleteObject('x'),
]

test('no operation takes a 200 for a success unless it is the answer of S3', async (t) => {
  const staticPage = [200, '<!doctype html><p>Down', { ...PAGE[2], etag: '"1"' }]
  for (const answer of [PAGE, staticPage, [200, '{"ok":true}', {}], [...failure(200, 'InternalError'), {}]]) {
    const bucket = s3Bucket({ url: `${await serve(t, () => answer)}/shop`, credentials })
    for (const operation of OPERATIONS) await t.throwsAsync(operation(bucket), { message: /is not|InternalError/ })
  }
})

test('an address that only sends pages counts as wrong at the sixth attempt, and a broken listing never does', async (t) => {
  for (const [answer, reason] of [
    [PAGE, 'mismatch'],
    [[200, '<ListBucketResult><Cont'], undefined],
  ]) {
    const bucket = s3Bucket({ url: await serve(t, () => answer), credentials })
    for (let i = 1; i <= 6; i++)
      t.is((await t.throwsAsync(bucket.listObjects('/', ''))).reason, i === 6 ? reason : undefined)
  }
})

test('a first restore outlasts a page, a broken listing and a redirect that it cannot follow', async (t) => {
  const answers = [PAGE, [200, '<ListBucketResult><Cont'], failure(307, 'TemporaryRedirect')]
  const to = s3Bucket({ url: await serve(t, () => answers.shift() ?? listing([])), credentials })
  const system = await createSystem({ name: 'a', log: false })
  t.teardown(() => system.stop())
  keyspace(system, 'rows', { inMemory: true, shards: 1 })
  t.is(await store(system).scheduleBackups({ to, cron: NEVER, keep: 1, restore: true }), null)
  t.deepEqual(answers, [])
})

test('keys are decoded only if the listing says so, and a faulty encoding hides none', async (t) => {
  const says = '<EncodingType>url</EncodingType>'
  for (const [encoded, Key] of [
    [listing(['a%2Bb/x+%2B%20%01%C3%BC'], says), 'x + \u0001ü'],
    [listing(['a+b/x+%41😀']), 'x+%41😀'],
    [listing(['a+b/&#x1;\u0002&#31;&#10;']), '\uFFFD\uFFFD\uFFFD\n'],
    [listing(['a%2Bb/x']), 'plain'],
    [listing(['a+b/x'], says), 'plain'],
    [failure(400, 'InvalidArgument'), 'plain'],
  ]) {
    const origin = await serve(t, ({ query }) =>
      query.get('encoding-type') === 'url' ? encoded : listing(['a+b/plain']),
    )
    t.deepEqual(await s3Bucket({ url: `${origin}/shop/a+b`, credentials }).listObjects('/', ''), [{ Key }])
  }
})

test('a 307 repeats one request with its query and its body, under a new signature', async (t) => {
  const [seen, signatures] = [[], new Set()]
  const origin = await serve(t, ({ method, path, query, headers, body }) => {
    seen.push(`${method} ${path} ${query.get('partNumber')} ${body}`)
    signatures.add(headers.authorization)
    return path === '/moved/x' ? [200, ''] : [307, '', { location: '/moved/x?rk=1' }]
  })
  const bucket = s3Bucket({ url: `${origin}/shop`, credentials })
  for (const part of [1, 2]) await bucket.uploadPart('x', 'upload', Buffer.from('tea'), part)
  t.deepEqual(seen, ['PUT /shop/x 1 tea', 'PUT /moved/x 1 tea', 'PUT /shop/x 2 tea', 'PUT /moved/x 2 tea'])
  t.is(signatures.size, 4)
})

test('a redirect to another service, or in a circle, is an error that names its target', async (t) => {
  const other = await serve(t, () => [200, String(t.fail('the other service has got a request'))])
  for (const [status, location] of [
    [307, other],
    [301, other],
    [307, '/again'],
  ]) {
    const bucket = s3Bucket({ url: await serve(t, () => [status, '', { location }]), credentials })
    for (const operation of OPERATIONS)
      await t.throwsAsync(operation(bucket), { message: new RegExp(`redirects to ${location}`) })
  }
})

test('the endpoints of Amazon S3 are one service, without the other hosts of their domain', (t) => {
  const isAllowed = (location, from = 'https://shop.s3.amazonaws.com/x') =>
    redirectOf(new URL(from), { status: 307, headers: new Headers({ location }) }, null) !== null
  for (const host of ['shop.s3-eu-west-1', 'shop.s3.us-gov-west-1', 's3.dualstack.eu-west-1'])
    t.true(isAllowed(`https://${host}.amazonaws.com/x`), host)
  for (const host of ['s3-x.eu-west-1.elb.amazonaws.com', 's3.amazonaws.com.example', 's3.amazonaws.com:8443'])
    t.false(isAllowed(`https://${host}/x`), host)
  t.false(isAllowed('http://shop.s3.amazonaws.com/x'))
  t.false(isAllowed('https://shop.s3.amazonaws.com/x', 'https://bucket.example/x'))
})

test("signatures follow the server's region and clock, also after a refusal without a body", async (t) => {
  for (const refuse of [
    (now) => failure(403, 'RequestTimeTooSkewed', `<ServerTime>${now.toISOString()}</ServerTime>`),
    (now) => [403, '', { date: now.toUTCString() }],
  ]) {
    let [year, requests] = [0, 0]
    const url = await serve(t, ({ headers }) => {
      requests++
      if (!headers.authorization.includes('/eu-west-1/'))
        return failure(400, 'AuthorizationHeaderMalformed', '<Region>eu-west-1</Region>')
      return headers['x-amz-date'].startsWith(`${year}0601T12`) ? [204] : refuse(new Date(`${year}-06-01T12:30Z`))
    })
    const bucket = s3Bucket({ url, credentials })
    for (year of [2001, 2001, 2090]) await bucket.deleteObject('x')
    t.is(requests, 3 + 1 + 2)
  }
})

test('a provider is called again before its credentials expire, and when the server rejects them', async (t) => {
  const seen = []
  const origin = await serve(t, ({ headers }) => {
    t.regex(headers.authorization, /SignedHeaders=\S*x-amz-security-token/)
    seen.push(headers['x-amz-security-token'])
    return seen.join() === 'short,short,long,long' ? failure(400, 'ExpiredToken') : listing([])
  })
  const lasting = (sessionToken, ms) => ({ ...credentials, sessionToken, expiration: new Date(Date.now() + ms) })
  // The second call fails, while the first credentials are still valid.
  const results = [lasting('short', 240_000), null, lasting('long', 3_600_000), lasting('next', 3_600_000)]
  const bucket = s3Bucket({ url: `${origin}/shop`, credentials: async () => results.shift() })
  for (let i = 0; i < 5; i++) await bucket.listObjects('/', '')
  t.deepEqual(seen, ['short', 'short', 'long', 'long', 'next', 'next'])
})

slowTest('a node signs with AWS_SESSION_TOKEN, or with the credentials of its provider', async (t) => {
  const tokens = new Set()
  const origin = await serve(t, ({ headers }) => tokens.add(headers['x-amz-security-token']) && listing([]))
  const env = { BACKUP_TO: `${origin}/shop` }
  const keys = { AWS_ACCESS_KEY_ID: 'id', AWS_SECRET_ACCESS_KEY: 'secret', AWS_SESSION_TOKEN: 'setting' }
  const backupCredentials = () => ({ ...credentials, sessionToken: 'role' })
  for (const system of [await startWith(t, { ...env, ...keys }), await startWith(t, env, { backupCredentials })])
    await keyspace(system, 'rows', { shards: 1 }).put('k', 1)
  t.deepEqual([...tokens], ['setting', 'role'])
})

test('s3Bucket names a wrong option, and shows no secret', (t) => {
  t.throws(() => s3Bucket({ url: 's3://shop', credentials }), { message: /"url" must be/ })
  const { message } = t.throws(() => s3Bucket({ url: 'https://host/shop', credentials: { secretAccessKey: 'hidden' } }))
  t.regex(message, /"credentials" must be/)
  t.notRegex(message, /hidden/)
})

const TITLE = 'backups of several parts go to a real bucket with both clients, and a new cluster restores the newest'

if (!hasS3Server) test.skip(`${TITLE} [needs weed]`, () => {})
else
  slowTest(TITLE, async (t) => {
    t.timeout(240_000)
    const { url, keys, stop } = await startS3Server()
    t.teardown(stop)
    const start = async (to, cron = NEVER) => {
      const system = await createSystem({ name: 'a', log: false })
      t.teardown(() => system.stop())
      const photos = keyspace(system, 'photos')
      const restored = await store(system).scheduleBackups({ to, cron, keep: 2, restore: true })
      return { system, photos, restored }
    }
    const s3mini = (path, changes) => new S3mini({ ...keys, ...changes, endpoint: url + path })
    const own = (path, changes) =>
      s3Bucket({ url: url + path, region: keys.region, credentials: { ...keys, ...changes } })
    const photos = Array.from({ length: 18 }, () => new Uint8Array(randomBytes(1_000_000)))
    for (const bucket of ['/plain', '/shared']) await s3mini(bucket).createBucket()

    for (const [clientOf, path] of [
      [s3mini, '/plain'],
      [own, '/shared/eu west/a+b'],
    ]) {
      const to = clientOf(path)
      const names = async () => (await to.listObjects('/', 'troupe-')).map(({ Key }) => Key).sort()
      const first = await start(to, '*/2 * * * * *')
      t.is(first.restored, null)
      for (const [i, photo] of photos.entries()) await first.photos.put(`p${i}`, photo, { timeoutMs: 60_000 })
      const afterWrites = `troupe-${new Date().toISOString().replaceAll(':', '-')}`
      // Only the retention removes the backups from before.
      for (let kept = []; kept.length < 2 || kept[0] < afterWrites; kept = await names()) await sleep(200)
      await first.system.stop()

      const second = await start(clientOf(path))
      t.deepEqual(second.restored.keyspaces, [{ name: 'photos', rows: photos.length }])
      for (const [i, photo] of photos.entries())
        t.is(Buffer.compare((await second.photos.get(`p${i}`)).value, photo), 0)

      await t.throwsAsync(start(clientOf('/missing')), { message: /the bucket does not exist/ })
      await t.throwsAsync(start(clientOf('')), { message: /not a bucket's listing/ })
      await t.throwsAsync(start(clientOf(path, { secretAccessKey: 'wrong' })), { message: /403/ })
    }
    const odd = ['odd \u0001', 'odd %41+&<ü']
    const bucket = own('/plain')
    for (const key of odd) {
      const upload = await bucket.getMultipartUploadId(key)
      await bucket.completeMultipartUpload(key, upload, [await bucket.uploadPart(key, upload, Uint8Array.of(1), 1)])
    }
    await bucket.abortMultipartUpload('odd one', await bucket.getMultipartUploadId('odd one'))
    t.deepEqual(
      (await bucket.listObjects('/', 'odd ')).map(({ Key }) => Key),
      odd,
    )
    t.regex((await s3mini('/shared').listObjects())[0].Key, /^eu west\/a\+b\/troupe-/)
  })
