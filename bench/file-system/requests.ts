import { Agent, type IncomingMessage, request } from 'node:http'
import { buffer } from 'node:stream/consumers'

/** Only with a `timeout` does Node close an idle connection before the server does, which would reset a request. */
export const agent: Agent = new Agent({ keepAlive: true, timeout: 5_000 })

export async function send(method: string, url: string, body?: Uint8Array): Promise<Buffer> {
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    request(url, { method, agent }, resolve).on('error', reject).end(body)
  })
  const bytes = await buffer(response)
  if (response.statusCode! >= 300) throw new Error(`${method} ${url}: ${response.statusCode} ${bytes}`)
  return bytes
}
