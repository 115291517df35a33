import type { IncomingMessage, ServerResponse } from 'node:http'
import {
  type ActorSystem,
  type AnyRef,
  actor,
  alwaysResume,
  type Extension,
  extension,
  type Protocol,
  protocol,
  type Ref,
  TroupeError,
} from '@troupe/core'
import { actorAt, type StoreActions, stopAsSignalled, storeActions } from '@troupe/core/internal'
import { entityAt } from './entities.ts'
import { nodeOf } from './report.ts'
import { BACKUP_TYPE, receiveBackup, sendBackup } from './store-routes.ts'

/** The actions that a console may take on a node that allows it. */
interface ActionAgent {
  /** The actor at a path, for a console that sends it a message. */
  actor: (path: string) => AnyRef | null
  stop: () => void
}
const ActionAgent: Protocol<ActionAgent> = protocol<ActionAgent>('troupe/console-actions')

/** Lets consoles act on this node. It is started at the first use. */
const actionAgent: Extension<Ref<ActionAgent>> = extension('console-actions', (system) => {
  const behaviour = actor(ActionAgent, () => ({
    // Actors of the runtime take messages of the runtime alone.
    actor: (path) => (path.startsWith('/user/') ? actorAt(system, path) : entityAt(system, path)),
    stop: () => stopAsSignalled(system),
  }))
  const ref = system.spawn(behaviour, { name: 'troupe-console-actions', supervise: alwaysResume })
  system.register(ActionAgent, ref)
  return ref
})

/** An answer of the console. */
export interface ActionAnswer {
  readonly status: number
  readonly body: unknown
}

/** The action of a request. `node` is a uid; by default it is the node of the console. */
interface Wish {
  readonly node?: unknown
  readonly path?: unknown
  readonly message?: unknown
  readonly payload?: unknown
  readonly timeoutMs?: unknown
  readonly force?: unknown
  readonly omit?: unknown
}

/** An actor of any protocol: its messages are known to the user of the console alone. */
type Anything = Ref<{ [message: string]: (payload: unknown) => unknown }>

const MOST_BYTES = 1024 * 1024
const MOST_WAITING_MS = 600_000

const STORE_PATHS: readonly string[] = ['/backup', '/restore', '/drain', '/undrain', '/remove']

/** Sends messages, stops nodes and operates the store for users of a console, where that is allowed. */
export class Actions {
  readonly #system: ActorSystem
  readonly #areAllowed: boolean

  constructor(system: ActorSystem, areAllowed: boolean) {
    this.#system = system
    this.#areAllowed = areAllowed
    if (areAllowed) system.extension(actionAgent)
  }

  /** Whether a path stands for an action. */
  has(path: string): boolean {
    return path === '/ask' || path === '/tell' || path === '/stop' || STORE_PATHS.includes(path)
  }

  /** @param request from somebody who may use the console @returns null if the answer was streamed to `response` */
  async perform(path: string, request: IncomingMessage, response: ServerResponse): Promise<ActionAnswer | null> {
    if (!this.#areAllowed) return refused(403, `This console only shows. ${WAY_OUT}`)
    if (path === '/restore')
      return request.headers['content-type'] === BACKUP_TYPE
        ? this.#onStore(path, response, (store) => receiveBackup(store, request))
        : refused(415, `Send the backup with "content-type: ${BACKUP_TYPE}".`)
    // A page of another site cannot send this type without asking first.
    if (!/^application\/json\b/i.test(request.headers['content-type'] ?? ''))
      return refused(415, 'Send JSON, with "content-type: application/json".')
    const text = await contentOf(request)
    if (text === null) return refused(413, `A request has at most ${MOST_BYTES} bytes.`)
    const wish = parsed(text)
    if (wish === null) return refused(400, 'The content is no JSON object.')
    if (STORE_PATHS.includes(path)) return this.#operate(path, wish, response)
    const { node = this.#system.uid } = wish
    const agent = this.#system.findAll(ActionAgent).find((ref) => nodeOf(ref) === node)
    if (agent === undefined) return refused(403, `There is no such node that allows actions. ${WAY_OUT}`)
    if (path !== '/stop') return this.#send(agent, path === '/ask', wish)
    this.#system.log.info(`console: stops node ${node}`)
    agent.tell('stop')
    return { status: 202, body: { node } }
  }

  async #operate(path: string, wish: Wish, response: ServerResponse): Promise<ActionAnswer | null> {
    const { node = path === '/remove' ? null : this.#system.name, force, omit = [] } = wish
    const { timeoutMs = path === '/remove' ? MOST_WAITING_MS : 30_000 } = wish
    if (typeof node !== 'string') return refused(400, '"node" is the name or the id of a node.')
    if (!isTimeout(timeoutMs)) return refused(400, WRONG_TIMEOUT)
    if (!Array.isArray(omit) || omit.some((name) => typeof name !== 'string'))
      return refused(400, '"omit" must be an array with names of keyspaces and entity types.')
    return this.#onStore(path, response, async (store) => {
      if (path === '/backup') return sendBackup(store, { timeoutMs, omit }, response)
      if (path === '/remove') await store.remove(node, { force: force === true, timeoutMs })
      else await (path === '/drain' ? store.drain(node) : store.undrain(node))
      return { node }
    })
  }

  async #onStore(
    path: string,
    response: ServerResponse,
    work: (store: StoreActions) => Promise<unknown>,
  ): Promise<ActionAnswer | null> {
    const { store } = this.#system.extension(storeActions)
    if (store === null) return refused(404, 'This node has no keyspace and no entities. Ask one that has.')
    this.#system.log.info(`console: ${path.slice(1)} of the store`)
    try {
      const body = await work(store)
      return response.headersSent ? null : { status: 200, body }
    } catch (error) {
      if (response.headersSent || !(error instanceof TroupeError)) throw error
      return { status: 409, body: { error: error.message, code: error.code, reason: Reflect.get(error, 'reason') } }
    }
  }

  async #send(agent: Ref<ActionAgent>, isAsk: boolean, wish: Wish): Promise<ActionAnswer> {
    const { path, message, payload, timeoutMs = 5_000 } = wish
    if (typeof path !== 'string' || typeof message !== 'string')
      return refused(400, 'Name the actor as "path", and the message as "message".')
    if (!isTimeout(timeoutMs)) return refused(400, WRONG_TIMEOUT)
    try {
      const found = (await agent.ask('actor', path)) as Anything | null
      if (found === null)
        return refused(404, `There is no actor ${path} on this node. "/actors" and "npx troupe tree" list them.`)
      this.#system.log.info(`console: ${isAsk ? 'asks' : 'tells'} ${found} ${JSON.stringify(message)}`)
      if (!isAsk) return { status: 202, body: { isQueued: found.tell(message, payload) } }
      const answer = await found.ask(message, payload, { timeoutMs })
      return { status: 200, body: { answer: plain(answer) } }
    } catch (error) {
      if (!(error instanceof Error)) throw error
      const { code, reason, outcome } = error as Error & Readonly<Record<'code' | 'reason' | 'outcome', unknown>>
      return { status: 502, body: { error: error.message, code, reason, outcome } }
    }
  }
}

const WAY_OUT = 'Start the console of the node with "allowActions: true".'

const WRONG_TIMEOUT = `"timeoutMs" is a number from 1 to ${MOST_WAITING_MS}.`

function isTimeout(ms: unknown): ms is number {
  return typeof ms === 'number' && ms >= 1 && ms <= MOST_WAITING_MS
}

function refused(status: number, error: string): ActionAnswer {
  return { status, body: { error } }
}

/** @returns null if there is too much */
async function contentOf(request: IncomingMessage): Promise<string | null> {
  if (Number(request.headers['content-length'] ?? 0) > MOST_BYTES) return null
  const chunks: Buffer[] = []
  let bytes = 0
  for await (const chunk of request as AsyncIterable<Buffer>) {
    bytes += chunk.length
    if (bytes > MOST_BYTES) return null
    chunks.push(chunk)
  }
  return Buffer.concat(chunks).toString()
}

function parsed(text: string): Wish | null {
  try {
    const value: unknown = JSON.parse(text)
    return typeof value === 'object' && value !== null && !Array.isArray(value) ? value : null
  } catch {
    return null
  }
}

/** Converts values that JSON lacks to the closest form. */
function plain(answer: unknown): unknown {
  const text = JSON.stringify(answer, (_, value: unknown) => {
    if (typeof value === 'bigint') return String(value)
    if (value instanceof Map || value instanceof Set) return [...value]
    return value
  })
  return text === undefined ? null : JSON.parse(text)
}
