/** The programs of the bench `overload`. Their only option is `maxInFlight`. */
import { setTimeout as sleep } from 'node:timers/promises'
import { type Actor, actor, protocol } from '@troupe/core'
import pg from 'pg'
import { type Member, openCounters, openProgram, type Request } from '../scale/work.ts'

export interface Shape {
  /** The nodes that run handlers. One more, the front, sends the requests. */
  readonly nodes: number
  /** The minimum of answers in an overload, as a share of the capacity. */
  readonly target: number
  /** Starts the program on one node. @returns sends the next request, if the node is the front */
  open(member: Member, databaseUrl: string | undefined): Request
}

export const NAMES = [
  'actor',
  'chain',
  'balancer',
  'retries',
  'entities',
  'hot-key',
  'two-asks',
  'fan-out',
  'pool',
] as const
export type Name = (typeof NAMES)[number]

export const SHAPES: Readonly<Record<Name, Shape>> = {
  actor: { nodes: 1, target: 0.85, open: (member) => openProgram('actor', member) },
  chain: { nodes: 1, target: 0.85, open: openChain },
  balancer: { nodes: 3, target: 0.85, open: (member) => openProgram('balancer', member) },
  retries: { nodes: 1, target: 0.85, open: openRetries },
  entities: { nodes: 3, target: 0.85, open: (member) => openProgram('entities', member) },
  'hot-key': { nodes: 1, target: 0.85, open: openHotKey },
  'two-asks': { nodes: 1, target: 0.9, open: openTwoAsks },
  'fan-out': { nodes: 1, target: 0.9, open: openFanOut },
  pool: { nodes: 1, target: 0.9, open: openPool },
}

/** The time for which one request occupies the bottleneck. */
export const WORK_MS = 50
const RETRY_DELAY_MS = 100
const MANY_ACTORS = 500
const MAX_IN_FLIGHT = 4

interface Job {
  run: () => void
}

const Entry = protocol<Job>('entry')

/** The first two actors interleave, so the queue forms at the last one. */
function openChain(member: Member): Request {
  return openEntries(member, 1, () => {
    const relayTo = (next: Actor<Job>, id: typeof Entry): Actor<Job> => {
      const ref = member.system.spawn(next)
      return actor(id, (ctx) => ({ run: () => ctx.ask(ref, 'run') }), { interleave: ['run'] })
    }
    return relayTo(relayTo(backendOf(WORK_MS), protocol<Job>('relay')), Entry)
  })
}

function openRetries(member: Member): Request {
  const request = openProgram('actor', member)
  const retry: Request = () => sleep(RETRY_DELAY_MS).then(request)
  return () => request().catch(retry).catch(retry)
}

function openHotKey(member: Member): Request {
  const counters = openCounters('counter', member)
  return () => counters.get('hot').ask('add')
}

function openTwoAsks(member: Member): Request {
  return openEntries(member, MANY_ACTORS, () => {
    const backend = member.system.spawn(backendOf(WORK_MS / 2))
    return actor(
      Entry,
      (ctx) => ({
        async run() {
          await ctx.ask(backend, 'run')
          await ctx.ask(backend, 'run')
        },
      }),
      { maxInFlight: MAX_IN_FLIGHT },
    )
  })
}

function openFanOut(member: Member): Request {
  return openEntries(member, MANY_ACTORS, () => {
    const backends = Array.from({ length: 4 }, () => member.system.spawn(backendOf(WORK_MS)))
    return actor(
      Entry,
      (ctx) => ({
        async run() {
          await Promise.all(backends.map((backend) => ctx.ask(backend, 'run')))
        },
      }),
      { maxInFlight: MAX_IN_FLIGHT },
    )
  })
}

function openPool(member: Member, connectionString: string | undefined): Request {
  return openEntries(member, MANY_ACTORS, () => {
    const pool = new pg.Pool({ connectionString, max: MAX_IN_FLIGHT })
    const run = async (): Promise<void> => {
      await pool.query('SELECT pg_sleep($1)', [WORK_MS / 1_000])
    }
    return actor(Entry, () => ({ run }), { maxInFlight: MAX_IN_FLIGHT })
  })
}

/** Its handler waits for 0.5 to 1.5 times the mean, so that the queues of a fan-out differ. */
function backendOf(meanMs: number): Actor<Job> {
  return actor(protocol<Job>('backend'), () => ({ run: () => sleep(meanMs * (0.5 + Math.random())) }))
}

/** Spawns `count` actors, which the front asks in turn. */
function openEntries({ system, isFront }: Member, count: number, define: () => Actor<Job>): Request {
  if (!isFront) {
    const definition = define()
    for (let i = 0; i < count; i++) system.register(Entry, system.spawn(definition))
  }
  let entries = system.findAll(Entry)
  let sent = 0
  return async () => {
    if (entries.length < count) entries = system.findAll(Entry)
    return (entries[sent++ % entries.length] ?? (await system.find(Entry))).ask('run')
  }
}
