/*
 * The subscriptions of one client. A browser has six HTTP/1.1 connections to a host for all its tabs, so the clients with the same
 * address and token elect a leader, whose connection carries the subscriptions of all.
 *
 * Each client leads until it hears of an older leader, and leads again when that one leaves or stops answering. Web Locks would be
 * missing on pages without TLS, and a suspended tab would keep its lock.
 */
import { type Attempt, type Fields, randomId } from './attempt.ts'
import { ALONE, SharedConnection, type Subscription } from './shared-connection.ts'

/** The parts of a client that its subscriptions use. */
export interface Host {
  /** Clients with the same name and token may share a connection. Null for a client that shares with no other. */
  readonly name: string | null
  token(): Promise<string | undefined>
  send(body: string, attempt: Attempt, token: string | undefined): Promise<Response>
  prove(path: string, attempt: Attempt): Promise<string>
  isReachable(path: string): Promise<boolean>
}

type Message =
  | { readonly kind: 'leading' | 'leaving' }
  | { readonly kind: 'subscribe'; readonly to: string; readonly subscriptions: readonly Subscription[] }
  | { readonly kind: 'event'; readonly id: string; readonly fields: Fields }

interface Reader extends Subscription {
  readonly unread: Fields[]
  unreadLength: number
  wake?: () => void
}

/** A client repeats its subscriptions at this interval, and replaces a leader that has not answered by the next time. */
const PING_MS = 2_000
/** The leader then forgets a silent client. The timers of a hidden tab may run only once a minute. */
const FORGET_MS = 150_000
/** A subscription pauses while its loop has so many characters to read, so that it delays no other one. */
const MAX_UNREAD = 1_000_000

export class Subscriptions {
  readonly #host: Host
  readonly #connection: SharedConnection
  /** An older client has a lower id. */
  readonly #id = `${Date.now()} ${randomId()}`
  #leader = this.#id
  #hasAnswer = true
  #lastNumber = 0
  #isUpdating = false
  readonly #readers = new Map<string, Reader>()
  /** The clients that this one leads, by their ids. */
  readonly #led = new Map<string, { readonly subscriptions: readonly Subscription[]; readonly atMs: number }>()
  #group: { readonly token: string | undefined; post(message: unknown): void; close(): void } | null = null

  constructor(host: Host) {
    this.#host = host
    this.#connection = new SharedConnection({
      send: async (body, attempt) => host.send(body, attempt, await this.#join()),
      prove: host.prove,
      isReachable: host.isReachable,
      deliver: (id, fields) =>
        this.#readers.has(id) ? this.#receive(id, fields) : this.#post({ kind: 'event', id, fields }),
    })
  }

  /** Yields the events of a route, through all outages. It returns when its signal aborts, or if it needs a request of its own. */
  async *events(path: string, last: string | undefined, signal: AbortSignal): AsyncGenerator<Fields> {
    const reader: Reader = { id: '', path, last, unread: [], unreadLength: 0 }
    signal.addEventListener('abort', () => {
      this.#remove(reader)
      reader.wake?.()
    })
    while (!signal.aborted) {
      if (reader.unread.length === 0) {
        if (!this.#readers.has(reader.id)) {
          this.#register(reader)
          void this.#update()
        }
        const { promise, resolve } = Promise.withResolvers<void>()
        reader.wake = resolve
        await promise
      }
      reader.unreadLength = 0
      for (const fields of reader.unread.splice(0)) {
        if (fields.event === ALONE) return
        yield fields
      }
    }
  }

  /** Gives a reader a new id, so that it ignores the events that are still on their way to its old one. */
  #register(reader: Reader): void {
    reader.id = `${this.#id} ${++this.#lastNumber}`
    this.#readers.set(reader.id, reader)
  }

  #remove(reader: Reader): void {
    if (this.#readers.delete(reader.id)) void this.#update()
  }

  #receive(id: string, fields: Fields): void {
    const reader = this.#readers.get(id)
    if (reader === undefined) return
    reader.last = fields.id ?? reader.last
    reader.unread.push(fields)
    reader.unreadLength += fields.data?.length ?? 0
    if (fields.event !== undefined || reader.unreadLength > MAX_UNREAD) this.#remove(reader)
    reader.wake?.()
  }

  /** The changes of one synchronous run of code share a request. */
  async #update(): Promise<void> {
    if (this.#isUpdating) return
    this.#isUpdating = true
    // The request calls `token` again, and reports its error.
    await (this.#host.name === null ? undefined : this.#join().catch(() => this.#leave()))
    this.#isUpdating = false
    if (this.#readers.size === 0) this.#leave()
    this.#subscribe()
  }

  #subscribe(): void {
    const own = Array.from(this.#readers.values(), ({ id, path, last }) => ({ id, path, last }))
    const others = [...this.#led.values()].flatMap(({ subscriptions }) => subscriptions)
    const isLeader = this.#leader === this.#id
    this.#connection.carry(isLeader ? [...own, ...others] : [], !isLeader)
    if (!isLeader) this.#post({ kind: 'subscribe', to: this.#leader, subscriptions: own })
  }

  /** Joins the clients that have the current token. @returns that token */
  async #join(): Promise<string | undefined> {
    const token = await this.#host.token()
    const { name } = this.#host
    if (name === null || this.#readers.size === 0 || (this.#group !== null && this.#group.token === token)) return token
    this.#leave()
    const channel = new BroadcastChannel(JSON.stringify(['troupe/1', name, token]))
    channel.onmessage = (event) => this.#handle(...((event as { readonly data: unknown }).data as [string, Message]))
    const timer = setInterval(() => this.#ping(), PING_MS)
    const page = globalThis as unknown as Partial<EventTarget>
    const hide = (): void => {
      this.#leave()
      this.#connection.carry([])
      page.addEventListener?.('pageshow', () => void this.#update(), { once: true })
    }
    page.addEventListener?.('pagehide', hide)
    const close = (): void => {
      page.removeEventListener?.('pagehide', hide)
      clearInterval(timer)
      channel.close()
    }
    this.#group = { token, post: (message) => channel.postMessage(message), close }
    this.#post({ kind: 'leading' })
    return token
  }

  #leave(): void {
    this.#post({ kind: 'leaving' })
    this.#group?.close()
    this.#group = null
    this.#led.clear()
    if (this.#leader !== this.#id) this.#follow(this.#id)
  }

  #handle(from: string, message: Message): void {
    if (message.kind === 'event') this.#receive(message.id, message.fields)
    else if (message.kind === 'subscribe') {
      if (message.to !== this.#id || this.#leader !== this.#id) return
      this.#led.set(from, { subscriptions: message.subscriptions, atMs: performance.now() })
      this.#post({ kind: 'leading' })
      this.#subscribe()
    } else if (message.kind === 'leaving') {
      if (from === this.#leader) this.#lead()
      else if (this.#led.delete(from)) this.#subscribe()
    } else if (from < this.#leader) {
      this.#follow(from)
      this.#subscribe()
    } else if (from === this.#leader) this.#hasAnswer = true
    else if (this.#leader === this.#id) this.#post({ kind: 'leading' })
  }

  #ping(): void {
    for (const [id, { atMs }] of this.#led) if (performance.now() - atMs > FORGET_MS) this.#led.delete(id)
    if (!this.#hasAnswer) return void this.#lead()
    this.#hasAnswer = this.#leader === this.#id
    this.#subscribe()
  }

  #lead(): void {
    this.#follow(this.#id)
    this.#post({ kind: 'leading' })
    this.#subscribe()
  }

  /** Changes the leader. Each subscription continues there under a new id. */
  #follow(leader: string): void {
    this.#leader = leader
    this.#hasAnswer = true
    this.#led.clear()
    const readers = [...this.#readers.values()]
    this.#readers.clear()
    for (const reader of readers) this.#register(reader)
  }

  #post(message: Message): void {
    this.#group?.post([this.#id, message])
  }
}
