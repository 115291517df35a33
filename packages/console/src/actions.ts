import type { IncomingMessage } from 'node:http'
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
} from '@troupe/core'
import { actorAt, stopAsSignalled } from '@troupe/core/internal'
import { entityAt } from './entities.ts'
import { nodeOf } from './report.ts'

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
}

/** An actor of any protocol: its messages are known to the user of the console alone. */
type Anything = Ref<{ [message: string]: (payload: unknown) => unknown }>

const MOST_BYTES = 1024 * 1024
const MOST_WAITING_MS = 600_000

/** Sends messages and stops nodes for users of a console, where that is allowed. */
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
    return path === '/ask' || path === '/tell' || path === '/stop'
  }

  /** @param request with JSON as its content, from somebody who may use the console */
  async perform(path: string, request: IncomingMessage): Promise<ActionAnswer> {
    if (!this.#areAllowed) return refused(403, `This console only shows. ${WAY_OUT}`)
    // A page of another site cannot send this type without asking first.
    if (!/^application\/json\b/i.test(request.headers['content-type'] ?? ''))
      return refused(415, 'Send JSON, with "content-type: application/json".')
    const text = await contentOf(request)
    if (text === null) return refused(413, `A request has at most ${MOST_BYTES} bytes.`)
    const wish = parsed(text)
    if (wish === null) return refused(400, 'The content is no JSON object.')
    const { node = this.#system.uid } = wish
    const agent = this.#system.findAll(ActionAgent).find((ref) => nodeOf(ref) === node)
    if (agent === undefined) return refused(403, `There is no such node that allows actions. ${WAY_OUT}`)
    if (path !== '/stop') return this.#send(agent, path === '/ask', wish)
    this.#system.log.info(`console: stops node ${node}`)
    agent.tell('stop')
    return { status: 202, body: { node } }
  }

  async #send(agent: Ref<ActionAgent>, isAsk: boolean, wish: Wish): Promise<ActionAnswer> {
    const { path, message, payload, timeoutMs = 5_000 } = wish
    if (typeof path !== 'string' || typeof message !== 'string')
      return refused(400, 'Name the actor as "path", and the message as "message".')
    if (typeof timeoutMs !== 'number' || !(timeoutMs >= 1 && timeoutMs <= MOST_WAITING_MS))
      return refused(400, `"timeoutMs" is a number from 1 to ${MOST_WAITING_MS}.`)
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
