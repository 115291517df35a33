import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net'

/** The network between clients and a server on loopback, with its faults. */
export class TcpProxy {
  /** The time that each answer takes. */
  delayMs = 0
  /** The bytes that clients have sent and received. */
  sent = 0
  received = 0
  /** The connections that a failover has left behind, until their clients close them. */
  readonly silent: Set<Socket> = new Set()
  readonly #pairs = new Map<Socket, Socket>()
  readonly #server: Server

  private constructor(port: number) {
    this.#server = createServer((near) => this.#accept(near, connect(port, '127.0.0.1')))
  }

  static async to(port: number): Promise<TcpProxy> {
    const proxy = new TcpProxy(port)
    await once(proxy.#server.listen(0, '127.0.0.1'), 'listening')
    return proxy
  }

  get port(): number {
    return (this.#server.address() as AddressInfo).port
  }

  /** The open connections fall silent without being closed. New ones work. */
  failOver(): void {
    for (const [near, far] of this.#pairs) {
      this.silent.add(near)
      far.destroy()
    }
    this.#pairs.clear()
  }

  close(): void {
    this.#server.close()
    for (const socket of [...this.#pairs.keys(), ...this.silent]) socket.destroy()
  }

  #accept(near: Socket, far: Socket): void {
    this.#pairs.set(near, far)
    // `close` follows each error.
    for (const socket of [near, far]) socket.setNoDelay().on('error', () => {})
    near.on('data', (bytes) => {
      this.sent += bytes.length
      if (this.#pairs.has(near)) far.write(bytes)
    })
    far.on('data', (bytes) => {
      this.received += bytes.length
      setTimeout(() => this.#pairs.has(near) && near.write(bytes), this.delayMs)
    })
    far.on('close', () => setTimeout(() => this.#pairs.has(near) && near.destroy(), this.delayMs))
    near.on('close', () => {
      this.#pairs.delete(near)
      this.silent.delete(near)
      far.destroy()
    })
  }
}
