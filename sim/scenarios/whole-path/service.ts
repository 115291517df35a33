/** The program of a node: a service behind a `node`, which uses the caches and the replicas. */
import { type Actor, AskError, actor, type Deferred, type LogSink, type Protocol, protocol } from '@troupe/core'
import { DIALECT } from '@troupe/core/testing/internal'
import { node as hosted } from '@troupe/strategies/balancing'
import type { SimulatedNode } from '@troupe/testkit'
import { startCaches } from './caches.ts'
import { KEYS, tagOf, wayOf } from './database.ts'
import { type Site, siteOf } from './site.ts'
import { MESSAGE_BYTES, NODES, pick } from './terms.ts'

interface Change {
  readonly key: string
  readonly id: number
}

export interface Service {
  read: (keys: readonly string[]) => readonly (number | undefined)[]
  /** Returns false if this node does not write the key. */
  change: (change: Change) => boolean
  /** Appends to the replica group, or queries it. */
  useList: (id: number | null) => void
  ping: (id: number) => void
  /** The application refuses each of these. */
  overdraw: (id: number) => void
}
export const Service: Protocol<Service> = protocol<Service>('sim.service')

/** A failing service throws, never answers, or rejects its reply with one of these codes. */
export const FAILURES = ['throw', 'silence', 'ECONNREFUSED', 'EAI_AGAIN', 'UND_ERR_SOCKET', '57P03'] as const
export type Failure = (typeof FAILURES)[number]

export async function startNode(node: SimulatedNode): Promise<void> {
  const site = siteOf(node)
  await startService(node, site, () => site.fronts.set(node.name, startCaches(node, site)))
  if (site.terms.hasHotKeys) useHotKeys(node, site)
}

/** @param startMore starts the other parts that the service uses beside the list */
export async function startService(node: SimulatedNode, site: Site, startMore?: () => void): Promise<void> {
  const log: LogSink = (level, path, message) => {
    if (level !== 'warn' && level !== 'error') return
    site.list.logged(node.name, message)
    site.warnings.push({ node: node.name, path })
    node.note('log', `${path} ${message}`)
  }
  const cluster = node.mistake === 'wrong-options' ? 'another' : 'default'
  const system = await node.createSystem(
    { cluster, seeds: node.others, disconnectGraceMs: 600_000, log, messages: site.terms.messages },
    { ...DIALECT, messageBytes: MESSAGE_BYTES },
  )
  void site.list.join(node)
  startMore?.()
  system.register(Service, system.spawn(hosted(serviceOf(node, site)), { name: 'service' }))
  observeStop(node, site)
}

function useHotKeys(node: SimulatedNode, site: Site): void {
  const { random, system } = node
  system.after(random.below(100), () => {
    if (site.isHealing) return
    const key = pick(random, KEYS.slice(0, 3))
    const using = random.below(4) === 0 ? change(node, site, { key, id: --site.lastHotId }) : read(node, site, [key])
    using.catch(() => {})
    useHotKeys(node, site)
  })
}

export function read(node: SimulatedNode, site: Site, keys: readonly string[]): Promise<ReturnType<Service['read']>> {
  const front = site.fronts.get(node.name)!
  return site.ledger.read(node, keys, async () =>
    keys.length === 1 ? [await front.ask('get', keys[0]!)] : front.ask('getMany', keys),
  )
}

export async function change(node: SimulatedNode, site: Site, { key, id }: Change): Promise<boolean> {
  const { ledger, database, terms } = site
  const front = site.fronts.get(node.name)!
  const way = wayOf(key)
  const isQueuedHere = way === 'set' && terms.layout !== 'distributed' && terms.writes === 'behind'
  // Plain caches have a write-behind queue each, and nothing orders two queues. So each key has one writer.
  if (isQueuedHere && NODES[KEYS.indexOf(key) % NODES.length] !== node.name) return false
  const write = ledger.begin(node, key, id)
  node.note('begun', { key, id })
  if (isQueuedHere) ledger.held(node, key, id)
  if (way !== 'set') database.commit(node, key, id)
  try {
    if (way === 'set') await front.ask('set', { key, value: id, tags: [tagOf(key)] })
    else if (way === 'delete') await front.ask('delete', key)
    else if (id % 16 === 0) await front.ask('clear')
    else await front.ask('invalidate', [tagOf(key)])
  } catch (error) {
    if (error instanceof AskError && error.outcome === 'not-sent') ledger.end(write, 'not-sent')
    throw error
  }
  ledger.end(write, 'acknowledged')
  node.note('acknowledged', { key, id })
  return true
}

function serviceOf(node: SimulatedNode, site: Site): Actor<Service> {
  return actor(Service, (ctx) => {
    const serve = <T>(work: () => Promise<T>): Deferred<T> => {
      const failure = site.failing.get(node.name)
      if (failure === 'throw') throw new TypeError('the service has a bug')
      const reply = ctx.reply<T>()
      if (failure === 'silence') return reply
      const working = failure === undefined ? work() : Promise.reject(coded('a dependency is down', failure))
      working.then(
        (result) => reply.resolve(result),
        (error) => reply.reject(error),
      )
      return reply
    }
    return {
      read: (keys) => serve(() => read(node, site, keys)),
      change: (request) => serve(() => change(node, site, request)),
      useList: (id) => serve(() => site.list.use(node.name, id)),
      ping: () => serve(async () => {}),
      overdraw: () => ctx.replyError(coded('the balance is too low', 'INSUFFICIENT_FUNDS')),
    }
  })
}

function coded(message: string, code: string): Error {
  return Object.assign(new Error(message), { code })
}

/** The simulator stops a node with `system.stop()`, and nothing else calls it. The ledger needs the duration of that call. */
function observeStop(node: SimulatedNode, { ledger, stopping }: Site): void {
  const { system, runtime } = node
  const stop = system.stop.bind(system)
  system.stop = async () => {
    const beganMs = runtime.clock.now()
    stopping.add(node)
    await stop()
    ledger.stopped(node, runtime.clock.now() - beganMs)
  }
}
