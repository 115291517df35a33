import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { json } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'

export interface Payment {
  readonly card: string
  readonly cents: number
}

export interface Mail {
  readonly order: string
  readonly subject: 'receipt' | 'refund'
}

/** The client of the card service. Each request can be repeated. */
export class Cards {
  readonly #url: string

  constructor(url: string) {
    this.#url = url
  }

  verify(card: string, signal: AbortSignal): Promise<void> {
    return this.#request(`cards/${encodeURIComponent(card)}`, { signal })
  }

  charge(id: string, payment: Payment, signal: AbortSignal): Promise<void> {
    return this.#request(`charges/${encodeURIComponent(id)}`, { method: 'PUT', body: JSON.stringify(payment), signal })
  }

  refund(id: string, signal: AbortSignal): Promise<void> {
    return this.#request(`charges/${encodeURIComponent(id)}`, { method: 'DELETE', signal })
  }

  mail(id: string, mail: Mail, signal: AbortSignal): Promise<void> {
    return this.#request(`mails/${encodeURIComponent(id)}`, { method: 'POST', body: JSON.stringify(mail), signal })
  }

  async #request(path: string, init: RequestInit): Promise<void> {
    const response = await fetch(`${this.#url}/${path}`, init)
    const text = await response.text()
    if (!response.ok)
      throw Object.assign(new Error(`the card service answered: ${text}`), { code: `HTTP_${response.status}` })
  }
}

/** Whether a request may succeed if it is repeated. */
export function isTransient(error: Error): boolean {
  return !('code' in error && error.code === 'HTTP_402')
}

/** Serves a mock card service, which also delivers mails. It declines the cards that start with `bad`, and fails one request in five. */
export async function serveCards() {
  const charges = new Map<string, Payment>()
  const refunds = new Set<string>()
  const mails = new Map<string, Mail>()

  function handle(method: string | undefined, id: string, body: unknown): [status: number, text: string] {
    if (method === 'DELETE') refunds.add(id)
    if (method === 'POST') mails.set(id, body as Mail)
    if (method !== 'PUT') return [200, 'ok']
    const payment = body as Payment
    if (payment.card.startsWith('bad')) return [402, 'declined']
    // A slow request may arrive after its refund.
    if (refunds.has(id)) return [409, 'refunded']
    charges.set(id, payment)
    return [200, 'ok']
  }

  const server = createServer(async (request, response) => {
    const { method, url = '' } = request
    // The body is incomplete if its sender was killed.
    const body = method === 'PUT' || method === 'POST' ? await json(request).catch(() => undefined) : null
    const chance = Math.random()
    if (body === undefined || chance < 0.09) return void response.writeHead(503).end('unavailable')
    await sleep(chance > 0.98 ? 1_500 : 20)
    const [status, text] = handle(method, decodeURIComponent(url.split('/')[2] ?? ''), body)
    if (chance < 0.18) response.destroy()
    else response.writeHead(status).end(text)
  })
  await new Promise<void>((listening) => server.listen(0, '127.0.0.1', listening))
  const close = (): void => server.close().closeAllConnections()
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, charges, refunds, mails, close }
}
