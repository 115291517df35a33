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
import { nodeOf, textsOf } from '@troupe/core/internal/kernel'
import { type GroupActions, internalsOf, type StoreActions, storeActions } from '@troupe/core/internal/operations'
import { removalRefusal } from './cluster-view.ts'
import { entityAt } from './entities.ts'
import { partsOf } from './parts.ts'
import { streamAction } from './responses.ts'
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
    actor: (path) => (path.startsWith('/user/') ? internalsOf(system).actorAt(path) : entityAt(system, path)),
    stop: () => internalsOf(system).shutdown.asSignalled(),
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
interface Action {
  readonly node?: unknown
  readonly path?: unknown
  readonly message?: unknown
  readonly payload?: unknown
  /** The idempotency key of a request to an entity. */
  readonly id?: unknown
  readonly timeoutMs?: unknown
  readonly force?: unknown
  readonly omit?: unknown
  /** The name of a stored type. */
  readonly type?: unknown
  /** The name of a replica group. */
  readonly group?: unknown
}

/** An actor of any protocol: its messages are known to the user of the console alone. */
type Anything = Ref<{ [message: string]: (payload: unknown) => unknown }>

const MAX_BYTES = 1024 * 1024
const MAX_WAITING_MS = 600_000
/** How long a node may take to find an actor, in ms. */
const LOOKUP_MS = 4_000

const STORE_PATHS: readonly string[] = [
  '/backup',
  '/restore',
  '/restore-entity',
  '/drain',
  '/undrain',
  '/remove',
  '/compact',
  '/delete-type',
  '/clear-loss',
]

const GROUP_PATHS: readonly string[] = ['/backup-group', '/restore-group', '/delete-group']

/** Sends messages, stops nodes and operates the store for users of a console, where that is allowed. */
export class Actions {
  readonly #system: ActorSystem
  readonly #areAllowed: boolean

  constructor(system: ActorSystem, areAllowed: boolean) {
    this.#system = system
    this.#areAllowed = areAllowed
    if (!areAllowed) return
    system.extension(actionAgent)
    // A large cluster sends registrations only to nodes that have looked them up.
    system.findAll(ActionAgent)
  }

  /** Whether a path stands for an action. */
  has(path: string): boolean {
    return ['/ask', '/tell', '/stop', '/part', ...STORE_PATHS, ...GROUP_PATHS].includes(path)
  }

  /** @param request from somebody who may use the console @returns null if the answer was streamed to `response` */
  async perform(path: string, request: IncomingMessage, response: ServerResponse): Promise<ActionAnswer | null> {
    if (!this.#areAllowed) return refused(403, `This console is read-only. ${WAY_OUT}`)
    if (path === '/restore')
      return request.headers['content-type'] === BACKUP_TYPE
        ? this.#onStore(path, response, (store) => receiveBackup(request, (read) => store.restore(read)))
        : refused(415, `Send the backup with "content-type: ${BACKUP_TYPE}".`)
    if (path === '/restore-entity') return this.#restoreEntity(request, response)
    if (path === '/restore-group') return this.#restoreGroup(request, response)
    // A page of another site cannot send this type without asking first.
    if (!/^application\/json\b/i.test(request.headers['content-type'] ?? ''))
      return refused(415, 'Send JSON, with "content-type: application/json".')
    const body = await contentOf(request)
    if (body === null) return refused(413, `The request body is larger than ${MAX_BYTES} bytes.`)
    const action = parsed(body)
    if (typeof action === 'string') return refused(400, action)
    if (STORE_PATHS.includes(path)) return this.#operate(path, action, response)
    if (GROUP_PATHS.includes(path)) return this.#operateGroup(path, action, response)
    if (path === '/part') return this.#actOnPart({ ...action }, response)
    const { node = this.#system.uid } = action
    const agent = this.#system.findAll(ActionAgent).find((ref) => nodeOf(ref) === node)
    if (agent === undefined) return refused(403, `No node with that uid allows actions. ${WAY_OUT}`)
    if (path !== '/stop') return this.#send(agent, path === '/ask', action)
    this.#system.log.info(`console: stopping node ${node}`)
    agent.tell('stop')
    return { status: 202, body: { node } }
  }

  #actOnPart(request: Readonly<Record<string, unknown>>, response: ServerResponse): ActionAnswer | null {
    const { kind, name, action, id, filter, type, message, key, reason } = request
    const act = partsOf(this.#system).find((part) => part.kind === kind && part.name === name)?.act
    if (act === undefined)
      return refused(404, 'This node has no workflow, queue or entity type with that "kind" and "name".')
    this.#system.log.info(
      `console: received the action ${JSON.stringify({ kind, name, action, id, filter, type, message, key, reason })}`,
    )
    streamAction(response, this.#system, (options) => act(request, options))
    return null
  }

  /** The query names the entity. The content is a backup, unless `before` selects a scheduled one. */
  async #restoreEntity(request: IncomingMessage, response: ServerResponse): Promise<ActionAnswer | null> {
    if (request.headers['content-type'] !== BACKUP_TYPE)
      return refused(415, `Send the request with "content-type: ${BACKUP_TYPE}".`)
    const { type, key, before } = queryOf(request)
    if (type === undefined || key === undefined)
      return refused(400, 'The query needs the "type" and the "key" of an entity.')
    return this.#onStore('/restore-entity', response, (store) =>
      before === undefined
        ? receiveBackup(request, (read) => store.restoreEntity({ type, key }, read))
        : store.restoreEntity({ type, key }, new Date(before)),
    )
  }

  async #restoreGroup(request: IncomingMessage, response: ServerResponse): Promise<ActionAnswer | null> {
    if (request.headers['content-type'] !== BACKUP_TYPE)
      return refused(415, `Send the backup with "content-type: ${BACKUP_TYPE}".`)
    const { group, force } = queryOf(request)
    if (group === undefined) return refused(400, 'The query needs the name of a replica group as "group".')
    return this.#onGroups('/restore-group', response, (groups) =>
      receiveBackup(request, (read) => groups.restore(group, read, { force: force === 'true' })),
    )
  }

  async #operateGroup(path: string, action: Action, response: ServerResponse): Promise<ActionAnswer | null> {
    const { group, timeoutMs = 30_000 } = action
    if (typeof group !== 'string') return refused(400, '"group" must be the name of a replica group.')
    if (!isTimeout(timeoutMs)) return refused(400, WRONG_TIMEOUT)
    return this.#onGroups(path, response, (groups) =>
      path === '/backup-group'
        ? sendBackup(groups.backup(group, { timeoutMs }), response)
        : groups.delete(group, { timeoutMs }),
    )
  }

  async #operate(path: string, action: Action, response: ServerResponse): Promise<ActionAnswer | null> {
    const { node = path === '/remove' || path === '/clear-loss' ? null : this.#system.name, force, omit = [] } = action
    const { timeoutMs = path === '/remove' || path === '/compact' ? MAX_WAITING_MS : 30_000 } = action
    if (typeof node !== 'string') return refused(400, '"node" must be the name or the id of a node.')
    if (!isTimeout(timeoutMs)) return refused(400, WRONG_TIMEOUT)
    if (!Array.isArray(omit) || omit.some((name) => typeof name !== 'string'))
      return refused(400, '"omit" must be an array of names of keyspaces and entity types.')
    if (path === '/delete-type') {
      const { type } = action
      if (typeof type !== 'string') return refused(400, '"type" must be the name of a stored type.')
      return this.#onStore(path, response, (store) => store.deleteType(type, { timeoutMs }))
    }
    const refusal = path === '/remove' ? await removalRefusal(this.#system, node) : null
    if (refusal !== null) return refused(409, refusal)
    if (['/remove', '/drain', '/undrain'].includes(path)) {
      const move = async (holder: StoreActions | GroupActions): Promise<unknown> => {
        if (path === '/remove') await holder.remove(node, { force: force === true, timeoutMs })
        else await (path === '/drain' ? holder.drain(node) : holder.undrain(node))
        return { node }
      }
      // The store also moves the replicas of groups.
      const { store, groups } = this.#system.extension(storeActions)
      return store === null && groups !== null
        ? this.#onGroups(path, response, move)
        : this.#onStore(path, response, move)
    }
    return this.#onStore(path, response, async (store) => {
      if (path === '/backup') return sendBackup(store.backup({ timeoutMs, omit }), response)
      if (path === '/compact') return store.compact({ timeoutMs })
      await store.clearLoss(node)
      return { node }
    })
  }

  async #onGroups(
    path: string,
    response: ServerResponse,
    work: (groups: GroupActions) => Promise<unknown>,
  ): Promise<ActionAnswer | null> {
    const { groups } = this.#system.extension(storeActions)
    if (groups === null)
      return refused(404, 'This node has no replica group. Use the console of a node that has joined it.')
    return this.#answer(path, response, () => work(groups))
  }

  async #onStore(
    path: string,
    response: ServerResponse,
    work: (store: StoreActions) => Promise<unknown>,
  ): Promise<ActionAnswer | null> {
    const { store } = this.#system.extension(storeActions)
    if (store === null)
      return refused(404, 'This node has no keyspace and no entities. Use the console of a node that stores data.')
    return this.#answer(path, response, () => work(store))
  }

  async #answer(path: string, response: ServerResponse, work: () => Promise<unknown>): Promise<ActionAnswer | null> {
    this.#system.log.info(`console: received the store request ${path}`)
    try {
      const body = await work()
      return response.headersSent ? null : { status: 200, body }
    } catch (error) {
      if (response.headersSent || !(error instanceof TroupeError)) throw error
      return { status: 409, body: { error: error.message, code: error.code, reason: Reflect.get(error, 'reason') } }
    }
  }

  async #send(agent: Ref<ActionAgent>, isAsk: boolean, action: Action): Promise<ActionAnswer> {
    const { path, message, payload, id, timeoutMs = 5_000 } = action
    if (typeof path !== 'string' || typeof message !== 'string')
      return refused(400, 'The request needs two strings: the "path" of the actor and the name of the "message".')
    if (!isTimeout(timeoutMs)) return refused(400, WRONG_TIMEOUT)
    if (id !== undefined && !(isAsk && typeof id === 'string' && path.startsWith('/entities/')))
      return refused(400, '"id" must be a string, and applies only to an ask to an entity.')
    try {
      const found = (await agent.ask('actor', path, { timeoutMs: LOOKUP_MS })) as Anything | null
      if (found === null)
        return refused(404, `There is no actor ${path} on this node. "/actors" and "npx troupe tree" list the actors.`)
      this.#system.log.info(`console: ${isAsk ? 'asks' : 'tells'} ${found} ${JSON.stringify(message)}`)
      if (!isAsk) return { status: 202, body: { isQueued: found.tell(message, payload) } }
      const answer = await found.ask(message, payload, { timeoutMs, ...(id !== undefined && { id }) })
      return { status: 200, body: { answer: plain(answer) } }
    } catch (error) {
      if (!(error instanceof Error)) throw error
      const { code, reason, outcome } = error as Error & Readonly<Record<'code' | 'reason' | 'outcome', unknown>>
      return { status: 502, body: { error: error.message, code, reason, outcome } }
    }
  }
}

const WAY_OUT = 'Start the console of the node with "allowActions: true", which startNode takes from ALLOW_ACTIONS=yes.'

const WRONG_TIMEOUT = `"timeoutMs" must be a number from 1 to ${MAX_WAITING_MS}.`

function queryOf({ url = '' }: IncomingMessage): Readonly<Record<string, string>> {
  return Object.fromEntries(new URLSearchParams(url.replace(/^[^?]*/, '')))
}

function isTimeout(ms: unknown): ms is number {
  return typeof ms === 'number' && ms >= 1 && ms <= MAX_WAITING_MS
}

function refused(status: number, error: string): ActionAnswer {
  return { status, body: { error } }
}

/** @returns null if there is too much */
async function contentOf(request: IncomingMessage): Promise<Uint8Array | null> {
  if (Number(request.headers['content-length'] ?? 0) > MAX_BYTES) return null
  const chunks: Buffer[] = []
  let bytes = 0
  for await (const chunk of request as AsyncIterable<Buffer>) {
    bytes += chunk.length
    if (bytes > MAX_BYTES) return null
    chunks.push(chunk)
  }
  return Buffer.concat(chunks)
}

/** @returns the reason if the body cannot be read exactly */
function parsed(body: Uint8Array): Action | string {
  let text: string
  let value: unknown
  try {
    text = new TextDecoder('utf-8', { fatal: true }).decode(body)
    value = JSON.parse(text)
  } catch (error) {
    return `The request body is not JSON in UTF-8: ${textsOf(error).message}`
  }
  if (typeof value !== 'object' || value === null || Array.isArray(value))
    return 'The request body must be a JSON object.'
  // With the escapes gone, every quote starts or ends a string.
  for (const [token] of text.replace(/\\./g, '').matchAll(/"[^"]*"|\d[\d.eE+-]*/g))
    if (/^\d{16,}$/.test(token) && String(Number(token)) !== token)
      return `The integer ${token.slice(0, 40)} would be rounded as a JavaScript number. Send it as a string.`
  return value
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
