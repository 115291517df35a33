// [real time]
import { once } from 'node:events'
import { createSecureServer } from 'node:http2'
import { text } from 'node:stream/consumers'
import { setDefaultCACertificates } from 'node:tls'
import { protocol } from '@troupe/core'
import { makeCertificates } from '@troupe/test-tools/certificates'
import test from 'ava'
import { s3Bucket } from '../s3/s3-bucket.ts'
import { httpClient } from './client.ts'
import { fetchOverHttp1 } from './http1.ts'

const certificates = makeCertificates()
if (certificates !== null) setDefaultCACertificates([certificates.ca])
const tlsTest = (title, run) => (certificates === null ? test.skip(`${title} [needs openssl]`, run) : test(title, run))

/** A server that offers HTTP/2. */
async function served(t, answer) {
  const versions = []
  const sockets = []
  const server = createSecureServer(
    { key: certificates.key, cert: certificates.cert, allowHTTP1: true },
    (request, response) => {
      versions.push(request.httpVersion)
      void answer(request, response)
    },
  )
  server.on('connection', (socket) => sockets.push(socket))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => {
    server.close()
    for (const socket of sockets) socket.destroy()
  })
  return { url: `https://127.0.0.1:${server.address().port}`, versions }
}

const get = (url, init) =>
  fetchOverHttp1(url, {
    method: 'GET',
    headers: new Headers(),
    body: null,
    signal: new AbortController().signal,
    ...init,
  })

tlsTest('the HTTP client uses HTTP/1.1 although the server offers HTTP/2, and follows a redirect', async (t) => {
  const { url, versions } = await served(t, async (request, response) => {
    if (request.url.startsWith('/old')) response.writeHead(308, { location: request.url.slice(4) }).end()
    else response.writeHead(200, { 'content-type': 'application/json' }).end(await text(request))
  })
  const echo = (path) =>
    httpClient(url + path)
      .entities(protocol('echo'))
      .get('a')
      .ask('echo', { word: 'thé' })

  t.deepEqual(await echo('/troupe'), { word: 'thé' })
  t.deepEqual(versions, ['1.1'])
  t.deepEqual(await echo('/old/troupe'), { word: 'thé' })
  t.deepEqual(versions, ['1.1', '1.1', '1.1'])
  t.is((await get(`${url}/old/troupe`)).url, `${url}/troupe`)
})

tlsTest('a bucket uses HTTP/1.1 although the server offers HTTP/2', async (t) => {
  const { url, versions } = await served(t, (_request, response) => response.writeHead(204).end())
  await s3Bucket({ url: `${url}/backups`, credentials: { accessKeyId: 'id', secretAccessKey: 'key' } }).deleteObject(
    'a',
  )

  t.deepEqual(new Set(versions), new Set(['1.1']))
})

tlsTest('an abort rejects with its reason, before and after the headers, and ends the connection', async (t) => {
  for (const hasHeaders of [false, true]) {
    const arrived = Promise.withResolvers()
    const { url } = await served(t, (_request, response) => {
      if (hasHeaders) response.write('first')
      arrived.resolve({ closed: once(response, 'close') })
    })
    const abort = new AbortController()
    const responding = get(url, { signal: abort.signal })
    const { closed } = await arrived.promise
    const reading = hasHeaders ? (await responding).text() : responding
    abort.abort(new Error('enough'))
    await t.throwsAsync(reading, { is: abort.signal.reason })
    await closed
  }
})

tlsTest('a broken connection fails the request or its body', async (t) => {
  const { url } = await served(t, (request, response) => {
    if (request.url === '/body') response.write('first', () => request.socket.destroy())
    else request.socket.destroy()
  })
  const error = await t.throwsAsync(get(url), { instanceOf: TypeError, message: 'fetch failed' })
  t.is(error.cause.code, 'ECONNRESET')
  await t.throwsAsync(get(`${url}/body`).then((response) => response.text()))
})
