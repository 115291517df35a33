/** The programs of the bench `scale`. They use default options, and are the same on simulated and on real nodes. */
import { type ActorSystem, actor, protocol, SeededRandom } from '@troupe/core'
import { type Entities, entities, entity } from '@troupe/data'
import { balancer, LeastConnections, node } from '@troupe/strategies/balancing'
import { queue, workflow, workflows } from '@troupe/workflows'

/** `zipf` are entities with skewed keys. */
export const KINDS = ['entities', 'zipf', 'workflow', 'queue', 'balancer', 'actor'] as const
export type Kind = (typeof KINDS)[number]

export const STORES = ['embedded', 'engine'] as const

/** One cluster and its program. */
export interface Setup {
  readonly kind: Kind
  readonly store: (typeof STORES)[number]
  /** The nodes that run handlers. One more, the front, sends the requests. */
  readonly nodes: number
  readonly handlerMs: number
}

export interface Member {
  readonly system: ActorSystem
  readonly isFront: boolean
  /** Holds the node's thread for the time of one handler. */
  compute(): void
}

export type Request = () => Promise<unknown>
export type Figures = Readonly<Record<string, number>>

interface Counter {
  add: () => number
}

const KEYS = 10_000
/** The exponent of YCSB. The hottest key gets a tenth of the requests. */
const ZIPF_EXPONENT = 0.99
const zipfShares = cumulativeShares(Array.from({ length: KEYS }, (_, rank) => (rank + 1) ** -ZIPF_EXPONENT))
const Service = protocol<{ run: () => void }>('service')
const Completions = protocol<{ completed: (job: number) => void }>('completions')

/** The answers per second if no node were idle, and Troupe took no time. One key can use only one node. */
export function idealOf({ kind, nodes, handlerMs }: Setup): number {
  const usable = kind === 'zipf' ? Math.min(nodes, 1 / zipfShares[0]!) : nodes
  return (1_000 * usable) / handlerMs
}

/** Starts the program on one node. @returns sends the next request, if the node is the front */
export function openProgram(kind: Kind, member: Member): Request {
  if (kind === 'workflow') return openWorkflow(member)
  if (kind === 'queue') return openQueue(member)
  if (kind === 'balancer' || kind === 'actor') return openService(member, kind === 'balancer')
  const counters = openCounters('counter', member)
  const random = new SeededRandom(1)
  const nextKey = (): number => {
    const drawn = random.next() / 2 ** 32
    return kind === 'zipf' ? zipfShares.findIndex((share) => share > drawn) : Math.floor(drawn * KEYS)
  }
  return () => counters.get(`key-${nextKey()}`).ask('add')
}

export function openCounters(name: string, { system, isFront, compute }: Member): Entities<Counter> {
  const counter = entity(protocol<Counter>(name), (ctx) => {
    const state = ctx.state({ count: 0 })
    return {
      add() {
        compute()
        return ++state.count
      },
    }
  })
  return entities(system, counter, { runsEntities: !isFront })
}

function openWorkflow({ system, isFront, compute }: Member): Request {
  const invoice = workflow(protocol<{ run: (id: number) => void }>('invoice'), (ctx) => ctx.step('render', compute))
  const invoices = workflows(system, invoice, { runsEntities: !isFront })
  let runs = 0
  return () => invoices.run(`run-${++runs}`, runs)
}

/** A default queue keeps no results, so the workers report to the front. A repeated job counts once. */
function openQueue({ system, isFront, compute }: Member): Request {
  const jobs = queue<number>(system, 'jobs', { runsEntities: !isFront })
  const waiting = new Map<number, () => void>()
  const completed = (job: number): void => {
    waiting.get(job)?.()
    waiting.delete(job)
  }
  if (isFront) system.register(Completions, system.spawn(actor(Completions, () => ({ completed }))))
  else {
    jobs.work(async (job) => {
      const front = await system.find(Completions)
      compute()
      front.tell('completed', job)
    })
  }
  let added = 0
  return () =>
    new Promise<void>((resolve, reject) => {
      waiting.set(++added, resolve)
      jobs.add(added).catch(reject)
    })
}

/** Without a balancer, the front asks plain actors in turn. */
function openService({ system, isFront, compute }: Member, isBalanced: boolean): Request {
  const service = actor(Service, () => ({ run: compute }))
  if (!isFront) system.register(Service, isBalanced ? system.spawn(node(service)) : system.spawn(service))
  if (isFront && isBalanced) {
    const balanced = system.spawn(balancer({ strategy: new LeastConnections(), follow: Service }))
    return () => balanced.ask('run')
  }
  let sent = 0
  return async () => {
    const all = system.findAll(Service)
    return (all[sent++ % all.length] ?? (await system.find(Service))).ask('run')
  }
}

function cumulativeShares(weights: readonly number[]): readonly number[] {
  const total = weights.reduce((sum, weight) => sum + weight, 0)
  let sum = 0
  return weights.map((weight) => {
    sum += weight
    return sum / total
  })
}
