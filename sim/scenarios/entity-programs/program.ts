import type { EntityContext } from '@troupe/data'

/** Options that hold for a whole run. */
export type Setting =
  | ('idleMs' | 'maxActive' | 'shards' | 'keep' | 'schedules' | 'onFollow')
  | ('constant initial' | 'random initial' | 'reuse payloads' | 'complete update')
  | ('rich payloads' | 'new indexes')

/** Calls of a node or of the page. `n` is the timeout of a hasty ask, the id of an ask, the number of asks in a burst or stream, the time that a consumer takes for a row, or the value in the index for a list (2 lists all entities). */
export type Call =
  | 'ask'
  | 'hasty ask'
  | 'ask with id'
  | 'burst'
  | 'stream'
  | 'tell'
  | 'tell and stop'
  | 'follow'
  | 'follow presence'
  | 'stream rows'
  | 'unsubscribe'
  | 'query'
  | 'list'

/**
 * A fault hits a node, or else the owner of an entity. It heals after `n` ms, while the next lines run. A fault of the database with
 * an odd `n` hits all nodes.
 */
export const FAULTS = [
  'lose answers',
  'crash',
  'crash all',
  'stop node',
  'pause',
  'isolate',
  'cut page',
  'drain',
  'update',
  'split',
  'surge',
  'break set-up',
  'database outage',
  'database lost-answers',
  'database delay',
] as const
export type Fault = (typeof FAULTS)[number]

/** Steps that a turn commits. `n` is a size in bytes, a delay in ms, the key of a row, or the change of a `reshape`. */
export const DURABLE = [
  'write',
  'reshape',
  'silent event',
  'pad',
  'delete field',
  'append row',
  'put row',
  'delete row',
  'forget',
  'ctx.tell',
  'tell plain',
  'alarm',
  'new alarm',
  'alarm with id',
  'job',
  'cron',
  'delete alarms',
] as const

/** Steps that make the first `n` turns of their message fail. */
export const FAILURES = [
  'throw',
  'function in state',
  'huge state',
  'function in alarm',
  'huge alarm',
  'plain ref in alarm',
  'huge message',
  'function in answer',
  'instance in state',
  'instance in row',
  'instance in alarm',
  'getter in state',
] as const

/** Steps that send their body to the entity itself after `n` ms. */
export type Local = 'self' | 'after' | 'timer' | 'every' | 'pipe'

/** Steps that have another actor send their body to the entity after `n` ms. A `watch` sends it when its entity is forgotten. */
export const ROUNDABOUT = ['child', 'watch child', 'watch', 'give self', 'register', 'subscribe'] as const

/** Steps with other actors that send nothing. The child of a `link` fails after `n` ms. */
export type Neighbourly = 'stop children' | 'unwatch' | 'link' | 'unlink' | 'find' | 'onStop'

/**
 * Steps that end a handler. Without one, the handler answers with its state. An `outage` throws until `n` ms after its message was sent.
 * A `query write` changes the state in a query.
 */
export type Ending =
  | ('refuse' | 'forward' | 'forward to stopped' | 'reply by timer' | 'reply by task' | 'stash')
  | ('outage' | 'query write')

export type Step =
  | (typeof DURABLE)[number]
  | (typeof FAILURES)[number]
  | Local
  | (typeof ROUNDABOUT)[number]
  | Neighbourly
  | Ending
  | ('sleep' | 'hang' | 'task' | 'ctx.ask' | 'become' | 'stop' | 'settle' | 'unstash')
  | (
      | 'read events'
      | 'read rows'
      | 'read rich row'
      | 'list alarms'
      | 'job step'
      | 'pad answer'
      | 'ref in answer'
      | 'self in answer'
    )

export type Op = Setting | Call | Fault | Step | 'wait'

/** An operation that uses each member of `ctx`. The type checker asks for a line when `ctx` gains one. */
export const MEMBERS: Readonly<Record<keyof EntityContext<never>, Op>> = {
  ...({ key: 'write', fence: 'write', state: 'write', events: 'read events', random: 'random initial' } as const),
  ...({ alarm: 'alarm', clock: 'new alarm', forget: 'forget', stop: 'stop', become: 'become' } as const),
  ...({ entity: 'ctx.tell', tell: 'ctx.tell', ask: 'ctx.ask', forward: 'forward', remainingMs: 'hasty ask' } as const),
  ...({ reply: 'reply by task', replyError: 'refuse', stash: 'stash', unstash: 'unstash', self: 'give self' } as const),
  ...({ after: 'after', every: 'every', timer: 'timer', sleep: 'sleep', task: 'task', pipe: 'pipe' } as const),
  ...({ spawn: 'child', child: 'child', children: 'child', watch: 'watch', unwatch: 'unwatch' } as const),
  ...({ link: 'link', unlink: 'unlink', register: 'register', find: 'find', subscribe: 'subscribe' } as const),
  ...({ job: 'job', cancel: 'delete alarms', alarms: 'list alarms' } as const),
  ...({ onStop: 'onStop', signal: 'onStop', log: 'onStop', rows: 'put row', caller: 'ask' } as const),
  ...({ followers: 'follow presence', onFollow: 'onFollow', notifyFollowers: 'sleep' } as const),
}

/** A line of a program, or a step of a handler. A program stays valid without any of its parts. */
export interface Part {
  readonly op: Op
  /** Index of the node that acts or fails, modulo the number of nodes. The page is a real client. */
  readonly node?: number | 'page'
  /** `TYPE/KEY` of an entity. The type `log` uses `ctx.events`, and the others `ctx.state`. Only updated nodes have `added`. */
  readonly to?: string
  readonly n?: number
  /** The steps that the receiver of the message runs. */
  readonly body?: Program
}

export type Program = readonly Part[]

/** Whether one of the parts, without their bodies, has one of the operations. */
export function has(parts: Program, ...ops: readonly Op[]): boolean {
  return parts.some(({ op }) => ops.includes(op))
}

export function settingOf(program: Program, setting: Setting): number | undefined {
  return program.find(({ op }) => op === setting)?.n
}

/** All parts, each before those of its body. */
export function partsOf(program: Program): Part[] {
  return program.flatMap((part) => [part, ...partsOf(part.body ?? [])])
}

/** The entities that a program names. */
export function keysOf(program: Program): string[] {
  return [...new Set(partsOf(program).flatMap(keysOfPart))].sort()
}

/** The options of each `alarm with id` and each `job`. A job commits a `job step`, waits `n` ms, and has its body as its last turn. */
export const RETRY = { attempts: 3, backoff: { minMs: 50 }, onGiveUp: 'gaveUp' } as const

/** The entity of the type that an update adds. */
export const ADDED = 'added/a'

/** The size of a shard in a program with a split. */
export const SPLIT_BYTES = 40_000

/** A surge sends `n` asks at this interval. Each handler of such a program reports twice that time, so shards split by load. */
export const SURGE_GAP_MS = 200

/** A split asks enough keys for their states to exceed the size of a shard. Shards merge again when those are forgotten. */
export function keysOfPart({ op, to }: Part): string[] {
  if (to === undefined) return []
  return op === 'split' || op === 'surge' ? Array.from({ length: 12 }, (_, i) => `${to}${i}`) : [to]
}

/** Whether the set-up of an entity declares cron alarms. With the many keys of a split, they would make a run slow. */
export function hasSchedules(program: Program, key: string): boolean {
  return has(program, 'schedules') && !/\d$/.test(key)
}

/** The program with only the kept parts. */
export function pruned(program: Program, kept: ReadonlySet<Part>): Program {
  return program
    .filter((part) => kept.has(part))
    .map((part) => (part.body === undefined ? part : { ...part, body: pruned(part.body, kept) }))
}

/** For example `n2: ask cell/a { write; alarm(300) { throw(1) } }`. */
export function printed({ op, node, to, n, body }: Part, nodes: number): string {
  const words = [
    node === undefined ? '' : node === 'page' ? 'page:' : `n${(node % nodes) + 1}:`,
    n === undefined ? op : `${op}(${n})`,
    to ?? '',
    body === undefined ? '' : `{ ${body.map((step) => printed(step, nodes)).join('; ')} }`,
  ]
  return words.filter((word) => word !== '').join(' ')
}
