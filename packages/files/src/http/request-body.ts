import type { IncomingMessage, ServerResponse } from 'node:http'

/** The body as it comes. The connection outlives a failure of the reader: it carries the answer. */
export function bodyOf(request: IncomingMessage, response: ServerResponse): AsyncIterable<Uint8Array> {
  // The client waits for leave to send it: RFC 9110, section 10.1.1.
  if (request.headers.expect !== undefined && request.httpVersion !== '1.0') response.writeContinue()
  return request.iterator({ destroyOnReturn: false })
}

/** How long a client may be silent that has not sent all of a refused upload, in ms. */
const SILENCE_MS = 5_000

/**
 * Sends an answer, and ends the connection only after the upload. If it ended while the client is still sending, the
 * client's system would throw the answer away: RFC 9112, section 9.6.
 */
export function answerDuringUpload(request: IncomingMessage, response: ServerResponse, answer: string): void {
  if (request.complete || !hasBody(request)) return void response.end(answer)
  response.setHeader('Connection', 'close')
  response.write(answer)
  request.once('end', () => response.end())
  request.setTimeout(SILENCE_MS, () => request.destroy())
  request.resume()
}

export function hasBody({ headers }: IncomingMessage): boolean {
  return headers['transfer-encoding'] !== undefined || Number(headers['content-length'] ?? 0) > 0
}
