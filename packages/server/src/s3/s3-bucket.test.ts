// [slow] [real time]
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

const credentials = { accessKeyId: 'id', secretAccessKey: 'secret' }
const NEVER = '0 0 1 1 *'

const failure = (status, code, more = '') => [status, `<Error><Code>${code}</Code>${more}</Error>`]
const listing = (keys, more = '') => [
  200,
  `<?xml version="1.0"?><ListBucketResult xmlns="http://s3.amazonaws.com/doc/2006-03-01/">${more}${keys.map((key) => `<Contents><Key>${key}</Key></Contents>`).join('')}</ListBucketResult>`,
]

/** A server whose answers are `[status, text]`. @returns its address */
async function serve(t, answer) {
  const server = createServer(async (request, response) => {
    const { pathname, searchParams } = new URL(request.url, 'http://bucket')
    const [status, text] = answer({
      path: pathname,
      query: searchParams,
      headers: request.headers,
      body: await buffer(request),
    })
    response.writeHead(status, { etag: '"1"' }).end(text)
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
  keyspace(system, 'rows', { shards: 1 })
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
    t.regex((await s3mini('/shared').listObjects())[0].Key, /^eu west\/a\+b\/troupe-/)
  })
