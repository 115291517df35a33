/** Durable messages and alarms that wait for a handler, and an operator who moves them to the dead letters at any time. */
import { type ActorSystem, actor, type Protocol, protocol } from '@troupe/core'
import { statusParts } from '@troupe/core/internal/operations'
import { type Entities, entities, entity, query } from '@troupe/data'
import type { SimulatedClient, SimulatedCluster, SimulatedNode } from '@troupe/testkit'

/** All nodes handle `book`, some handle `points`, and none handles `gone`. Each payload is the number of its message. */
const NAMES = ['book', 'points', 'book', 'gone'] as const
const KEYS = ['p', 'q'] as const
const ASK = { timeoutMs: 2_000 } as const

type Ledger = Record<(typeof NAMES)[number] | 'reminder', (n: number) => void> & {
  read: () => { readonly handled: readonly number[]; readonly alarms: number }
}
interface Till {
  send: () => number
  sent: () => number
}
interface Operator {
  send: (key: string) => void
  discard: () => void
}

const Ledger: Protocol<Ledger> = protocol<Ledger>('ledger')
const Operator: Protocol<Operator> = protocol<Operator>('waiting-operator')

/** The observations of all processes of a run. */
class Journal {
  /** The highest acknowledged number of each till. */
  readonly acknowledged = new Map<string, number>()
  /** The key and the number of each message that became a dead letter. */
  readonly letters = new Set<string>()
  readonly apps = new Map<string, { readonly tills: Entities<Till>; readonly ledgers: Entities<Ledger> }>()
}
const journalOf = (): Journal => new Journal()

const till = entity(protocol<Till>('till'), (ctx) => {
  const state = ctx.state({ sent: 0 })
  return {
    send: () => {
      const n = ++state.sent
      ctx.tell(ctx.entity(Ledger, ctx.key), NAMES[n % NAMES.length]!, n)
      return n
    },
    sent: query(() => state.sent),
  }
})

/** Adds the types to a started node. Each start draws whether its program has the handler `points`. */
export function startWaitingWork(node: SimulatedNode): void {
  const { system, disk } = node
  const journal = node.outside(journalOf)
  const hasPoints = node.random.below(4) === 0
  const ledger = entity(Ledger, (ctx) => {
    const state = ctx.state({ handled: [] as number[] })
    const book = (n: number): void => {
      state.handled.push(n)
      if (n % 8 === 2) ctx.alarm('reminder', { afterMs: 100 }, n)
    }
    const read = query(() => ({ handled: state.handled, alarms: ctx.alarms().length }))
    // The type has the handlers of all releases.
    return { book, read, ...(hasPoints && { points: book }) } as never
  })
  const options = { disk, shards: 2, idleMs: 50 + node.random.below(2_000) }
  const tills = entities(system, till, options)
  journal.apps.set(node.name, { tills, ledgers: entities(system, ledger, options) })
  system.events.subscribe((event) => {
    if (event.type !== 'dead-letter' || event.reason !== 'unhandled' || event.message === 'reminder') return
    if (event.target.includes('/ledger/')) journal.letters.add(`${event.target.at(-1)} ${event.payload}`)
  })
  const send = async (key: string): Promise<void> => {
    const n = await tills.get(key).ask('send', undefined, ASK)
    journal.acknowledged.set(key, Math.max(n, journal.acknowledged.get(key) ?? 0))
  }
  // Faults make requests fail. The journal has those that were acknowledged.
  const operator = actor(Operator, () => ({
    send: (key) => void Promise.allSettled([send(key)]),
    discard: () => void Promise.allSettled([discardOn(system)]),
  }))
  system.register(Operator, system.spawn(operator))
}

function discardOn(system: ActorSystem): Promise<unknown> {
  const part = [...system.extension(statusParts)].find(({ kind, name }) => kind === 'entities' && name === Ledger.id)!
  return part.act!({ action: 'discard' }, { signal: new AbortController().signal, onProgress() {} })
}

export function useWaitingWork({ system, random }: SimulatedClient): void {
  const operators = system.findAll(Operator)
  if (operators.length === 0) return
  const operator = operators[random.below(operators.length)]!
  if (random.below(5) === 0) operator.tell('discard')
  else operator.tell('send', KEYS[random.below(KEYS.length)]!)
}

/** Moves the remaining work. Each message must then have been handled once and in order, or be a dead letter that lacked its handler. */
export async function settleWaitingWork(cluster: SimulatedCluster): Promise<void> {
  const node = cluster.nodes.values().next().value!
  const journal = node.outside(journalOf)
  const { tills, ledgers } = journal.apps.get(node.name)!
  const violate = (message: string): void =>
    void cluster.world.violations.push({ kind: 'safety', name: 'waiting work', message, atMs: cluster.nowMs })
  const patient = { timeoutMs: 60_000 }
  for (const key of KEYS) {
    // The last message has a handler, so its arrival shows that none is left.
    let sent = 0
    do sent = await tills.get(key).ask('send', undefined, patient)
    while (sent % NAMES.length !== 0)
    if (sent <= (journal.acknowledged.get(key) ?? 0)) violate(`the till ${key} has lost acknowledged messages`)
    let seen = await ledgers.get(key).ask('read', undefined, patient)
    while (!seen.handled.includes(sent) || seen.alarms > 0) {
      await discardOn(node.system)
      await cluster.sleep(2_000)
      seen = await ledgers.get(key).ask('read', undefined, patient)
    }
    const { handled } = seen
    if (handled.some((n, i) => n <= (handled[i - 1] ?? 0))) violate(`${key} has handled ${handled.join(', ')}`)
    for (let n = 1; n <= sent; n++) {
      const name = NAMES[n % NAMES.length]!
      const isDead = journal.letters.has(`${key} ${n}`)
      if (isDead && (name === 'book' || handled.includes(n)))
        violate(`"${name}" ${n} of ${key} has a handler, but was moved`)
      if (!isDead && !handled.includes(n)) violate(`"${name}" ${n} of ${key} was neither handled nor moved`)
    }
  }
}
