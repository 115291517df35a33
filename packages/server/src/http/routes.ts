import { JOB_OPTIONS, WORK_OPTIONS } from '@troupe/core/internal/network'
import { SHARED_PATH } from '../http-client/shared-connection.ts'
import { Problem } from './problems.ts'

/** The meaning of a path: a message to one entity, and the way in which its answer is sent. */
export interface Route {
  readonly collection: 'entities' | 'workflows' | 'queues'
  /** The name of the entity type, the workflow or the queue. */
  readonly type: string
  readonly key: string
  /** The message, as the rules of `expose` list it. */
  readonly name: string
  readonly method: 'GET' | 'POST'
  /** `wait` is for the end of a run or a job. `shared` has the events of other routes, and no message of its own. */
  readonly mode: 'ask' | 'follow' | 'stream' | 'wait' | 'add' | 'batch' | 'shared'
}

type Action = Pick<Route, 'name' | 'method' | 'mode'>

const RUN_ACTIONS: ReadonlyMap<string | undefined, Action> = new Map([
  ['follow', { name: 'status', method: 'GET', mode: 'follow' }],
  ['output', { name: 'output', method: 'GET', mode: 'stream' }],
  ['result', { name: 'result', method: 'GET', mode: 'wait' }],
  ['cancel', { name: 'cancel', method: 'POST', mode: 'ask' }],
])

/** An `EventSource` can send a credential for `admit` only in its URL. @see RFC 6750, section 2.3 */
const CREDENTIALS = ['access_token', 'token']
/** The typed client passes on the `WORK_OPTIONS` of its caller. With these values, they ask for nothing. */
const UNSET = ['', '0', 'false', 'null']

const SHARED_ROUTE: Route = { collection: 'entities', type: '', key: '', name: '', method: 'POST', mode: 'shared' }

const SHAPES = 'entities/TYPE/KEY/MESSAGE, workflows/NAME/ID or queues/NAME'

/** Other paths below the prefix belong to the application. */
export function isOwnPath(prefix: string, url: string): boolean {
  return url.startsWith(prefix) && /^\/(entities|workflows|queues)\//.test(url.slice(prefix.length))
}

/** @throws {Problem} */
export function routeOf(prefix: string, method: string, url: string): Route {
  const route = isOwnPath(prefix, url) ? match(method, url.slice(prefix.length).split('?', 1)[0]!) : null
  if (route === null) throw new Problem('NOT_FOUND', `no route has this path; use ${prefix}/ and ${SHAPES}`)
  if (route.method === method || (route.method === 'GET' && method === 'HEAD')) return route
  const isRun = route.collection === 'workflows' && route.name === 'status' && route.mode === 'ask'
  const allow = route.method === 'POST' ? 'POST' : `GET, HEAD${isRun ? ', POST' : ''}`
  throw new Problem('METHOD_NOT_ALLOWED', `this route takes ${allow}`, { headers: { allow } })
}

/** @throws {Problem} for a parameter that the route would ignore */
export function checkParameters(route: Route, url: string): void {
  const known = parametersOf(route)
  const isAccepted = ([name, value]: [string, string]): boolean =>
    known.includes(name) ||
    CREDENTIALS.includes(name) ||
    (WORK_OPTIONS.some((one) => one === name) && UNSET.includes(value))
  const [unknown] = [...queryOf(url)].find((parameter) => !isAccepted(parameter)) ?? []
  if (unknown === undefined) return
  const own = `it takes ${known.join(', ') || 'none'}, and "admit" may read ${CREDENTIALS.join(' or ')}`
  const body = route.method === 'POST' ? '; send the payload as the body, and set other options on a node' : ''
  const name = JSON.stringify(unknown.slice(0, 40))
  throw new Problem('MALFORMED_REQUEST', `this route has no parameter ${name}; ${own}${body}`)
}

function parametersOf({ collection, mode }: Route): readonly string[] {
  if (mode === 'add') return JOB_OPTIONS
  if (mode === 'stream') return ['after']
  if (mode === 'follow' && collection === 'entities') return ['payload']
  return mode === 'wait' && collection === 'queues' ? ['group'] : []
}

export function queryOf(url: string): URLSearchParams {
  const start = url.indexOf('?')
  return new URLSearchParams(start === -1 ? '' : url.slice(start))
}

/** Splits before it decodes, so that a key may contain a slash. */
function segmentsOf(path: string): string[] {
  const segments = path.slice(1).split('/')
  if (segments.at(-1) === '') segments.pop()
  try {
    return path.includes('%') ? segments.map(decodeURIComponent) : segments
  } catch {
    throw new Problem('MALFORMED_REQUEST', 'the path has an invalid percent-encoding; encode keys as UTF-8')
  }
}

function match(method: string, path: string): Route | null {
  // No other spelling counts, so that a guard can block this route by its path.
  if (path === SHARED_PATH) return SHARED_ROUTE
  const segments = segmentsOf(path)
  // Clients and proxies resolve dots, so such a path would mean different things along its way.
  if (segments.some((segment) => segment === '' || segment === '.' || segment === '..')) return null
  const [collection, type, key, ...rest] = segments
  if (type === undefined) return null
  if (collection === 'queues') {
    const action = queueAction(key, rest)
    return action && { collection, type, key: key ?? '', ...action }
  }
  if (key === undefined || rest.length > 2) return null
  const action = collection === 'entities' ? entityAction(rest) : runAction(method, rest)
  if (action === null) return null
  const { name, mode } = action
  return { collection: collection as Route['collection'], type, key, name, method: action.method, mode }
}

function queueAction(key: string | undefined, rest: readonly string[]): Action | null {
  if (key === undefined) return { name: 'add', method: 'POST', mode: 'add' }
  if (rest.length === 0) return key === 'batch' ? { name: 'add', method: 'POST', mode: 'batch' } : null
  return rest.length === 1 && rest[0] === 'result' ? { name: 'result', method: 'GET', mode: 'wait' } : null
}

function entityAction([name, mode]: readonly string[]): Action | null {
  if (name === undefined) return null
  if (mode === undefined) return { name, method: 'POST', mode: 'ask' }
  return mode === 'follow' || mode === 'stream' ? { name, method: 'GET', mode } : null
}

function runAction(method: string, [action, signal]: readonly string[]): Action | null {
  if (action === undefined)
    return method === 'POST' ? { name: 'start', method, mode: 'ask' } : { name: 'status', method: 'GET', mode: 'ask' }
  if (signal === undefined) return RUN_ACTIONS.get(action) ?? null
  return action === 'signals' ? { name: `signal:${signal}`, method: 'POST', mode: 'ask' } : null
}
