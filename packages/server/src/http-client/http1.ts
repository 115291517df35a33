/** The part of `RequestInit` that the clients use. */
export interface Http1Init {
  readonly method: string
  readonly headers: Headers
  readonly body: string | Uint8Array<ArrayBuffer> | null
  readonly signal: AbortSignal
  readonly redirect?: 'manual'
}

const REDIRECTS: readonly number[] = [301, 302, 303, 307, 308]
const MAX_REDIRECTS = 20
const WITHOUT_BODY: readonly number[] = [204, 205, 304]

/**
 * Works like `fetch`, but Node sends an HTTPS request over HTTP/1.1. Its own `fetch` uses HTTP/2, and has no option against that. All
 * requests then share one connection: a repeat waits on the silent connection of the first attempt, and parallel downloads share one
 * window of flow control.
 */
export async function fetchOverHttp1(url: string, init: Http1Init, redirects = 0): Promise<Response> {
  if (!/^https:/i.test(url) || !globalThis.navigator?.userAgent?.startsWith('Node.js/')) return fetch(url, init)
  const response = await requestByNode(url, init)
  const location = response.headers.get('location')
  if (init.redirect === 'manual' || location === null || !REDIRECTS.includes(response.status)) return response
  await response.body?.cancel()
  const target = new URL(location, url)
  const keepsRequest = response.status >= 307 && target.origin === new URL(url).origin
  if (keepsRequest && redirects < MAX_REDIRECTS) return fetchOverHttp1(target.href, init, redirects + 1)
  // `fetch` knows which headers and bodies may follow any other redirect.
  return fetch(url, init)
}

function requestByNode(url: string, { method, headers, body, signal }: Http1Init): Promise<Response> {
  // Pages bundle this module, so it imports nothing.
  const { request } = globalThis.process.getBuiltinModule('node:https')
  const { Readable } = globalThis.process.getBuiltinModule('node:stream')
  return new Promise((resolve, reject) => {
    signal.throwIfAborted()
    const sent = request(url, { method, headers: { 'user-agent': 'node', ...Object.fromEntries(headers) } })
    let open: { destroy(reason: Error): unknown } = sent
    const abort = (): void => void open.destroy(signal.reason)
    signal.addEventListener('abort', abort)
    sent.on('close', () => signal.removeEventListener('abort', abort))
    sent.on('error', (cause) => reject(signal.aborted ? signal.reason : new TypeError('fetch failed', { cause })))
    sent.on('response', (answer) => {
      open = answer
      const status = answer.statusCode!
      const hasBody = method !== 'HEAD' && !WITHOUT_BODY.includes(status)
      if (!hasBody) answer.resume()
      const fields = Object.entries(answer.headers).map(([name, value]): [string, string] => [name, String(value)])
      try {
        const response = new Response(hasBody ? (Readable.toWeb(answer) as ReadableStream) : null, {
          status,
          headers: fields,
        })
        resolve(Object.defineProperty(response, 'url', { value: url }))
      } catch (invalidStatus) {
        sent.destroy(invalidStatus as Error)
      }
    })
    sent.end(body ?? undefined)
  })
}
