import { type ActorSystem, actor, type LogSink, protocol } from '@troupe/core'
import type { ClientSystem } from '@troupe/core/client'
import { SystemStoppedError } from '@troupe/core/internal/kernel'
import {
  type EngineFault,
  type Entities,
  type EntityPage,
  entities,
  entitiesOf,
  entity,
  type ListedEntity,
  memoryEngine,
  store,
} from '@troupe/data'
import { entities as clientEntities, type FollowedRef } from '@troupe/data/client'
import type { SimulatedCluster, SimulatedNode, World } from '@troupe/testkit'
import { join } from '../../shared/checks/members.ts'
import { type Rushed, type RushState, rushOf } from '../../shared/checks/rush.ts'
import { reportWork, spreadOf, withChangingLoad } from '../../shared/faults/cpu-load.ts'
import { withIdleLinks } from '../../shared/faults/engine.ts'
import { rowFilesOf } from '../../shared/faults/row-files.ts'
import { type Interpreted, interpreter, PAGE, type Payload, PROTOCOLS, withPayload } from './interpreter.ts'
import {
  type Answer,
  type Journal,
  journalOf,
  type Listing,
  type Message,
  type Subscription,
  type Turn,
} from './journal.ts'
import { judge } from './judge.ts'
import type { Complaint } from './model.ts'
import { Plain } from './neighbours.ts'
import { Operator } from './operator.ts'
import {
  ADDED,
  FAILURES,
  FAULTS,
  has,
  keysOf,
  keysOfPart,
  type Part,
  type Program,
  SPLIT_BYTES,
  SURGE_GAP_MS,
  settingOf,
} from './program.ts'

interface Written {
  readonly writes: readonly number[]
}

/** Long enough for all faults of a program, in ms. */
const PATIENT_MS = 30_000
/** After this time without a turn, what has not happened counts as lost, in ms. */
const SILENCE_MS = PATIENT_MS + 2_000
const POLL_MS = 250
const LAST_READ: Part = { op: 'ask', body: [{ op: 'read events' }, { op: 'read rows', n: 1 }] }

/** The entities of each node, by type. */
const joinedOf = (): Map<SimulatedNode, ReadonlyMap<string, Entities<Interpreted>>> => new Map()

/** In one of this many runs, a further type is overloaded during the program's faults. */
const RUSH_ONE_IN = 4
/** Refusals have begun after this time. */
const RUSH_AHEAD_MS = 1_000
const rushedOf = (): { isDrawn: boolean; readonly joined: Map<SimulatedNode, Entities<Rushed>> } => ({
  isDrawn: false,
  joined: new Map(),
})

export const storageOf = (): { hasEngine: boolean } => ({ hasEngine: false })

/** Starts a node. At its first start the program is not drawn yet. */
export async function startNode(node: SimulatedNode): Promise<void> {
  const engine = node.outside(storageOf).hasEngine ? node.outside(memoryEngine) : null
  // Clusters with an engine and an odd size take their members from it.
  const table = engine !== null &&
    node.others.length % 2 === 0 && { seeds: [], membership: withIdleLinks(engine.membership) }
  const expose = Object.values(PROTOCOLS).map((type) =>
    entitiesOf(type, { messages: ['call', 'callNew', 'peek', 'view', 'online', 'rows'], allow: () => true }),
  )
  const runtime = withChangingLoad(node)
  const log: LogSink = (level, path, message, error) => {
    const [, id] = /a client got the error id (\S+)/.exec(message) ?? []
    if (id !== undefined) node.outside(journalOf).hiddenErrors.set(id, String(error))
    if (level === 'warn' || level === 'error') node.note('log', `${path} ${message}`)
  }
  const forPage = { admit: () => ({ id: PAGE }), clientRate: false, expose } as const
  await join(node, { foundAfterMs: 100 }, { runtime, log, ...forPage, ...table })
  if (engine !== null) store(node.system, { engine })
  joinEntities(node)
}

/** Starts a node whose store has the engine in memory. */
export function startEngineNode(node: SimulatedNode): Promise<void> {
  node.outside(storageOf).hasEngine = true
  return startNode(node)
}

function joinEntities(node: SimulatedNode): void {
  const { system } = node
  const journal = node.outside(journalOf)
  const { program, messages } = journal
  const receiver = actor(PROTOCOLS.cell!, () => ({ run: ({ id }: Payload) => messages[id]!.received++ }) as never)
  const plain = system.spawn(receiver)
  const stopped = system.spawn(receiver)
  void system.stop(stopped)
  system.register(Plain, plain)
  system.events.subscribe((event) => {
    const message = event.type === 'dead-letter' ? messages[(event.payload as Payload | undefined)?.id ?? -1] : null
    if (message) message.isDeadLetter = true
  })
  const work = (): void => reportWork(node, has(program, 'surge') ? 2 * SURGE_GAP_MS : 0)
  const isLimited = node.random.stream('limit').below(3) === 0
  const surroundings = { isLimited, system, journal, version: Number(node.version), plain, stopped, work }
  const replicas = {
    ...spreadOf(node),
    ...(has(program, 'split') && { maxShardBytes: SPLIT_BYTES }),
    ...(program.some((line) => line.op !== 'split' && has([line], ...FAULTS)) && {
      disk: node.disk,
      ...rowFilesOf(node, system),
    }),
  }
  const options = {
    shards: settingOf(program, 'shards') ?? 1,
    idleMs: settingOf(program, 'idleMs') ?? 3_600_000,
    maxActive: settingOf(program, 'maxActive') ?? 1_000,
    ...(!node.outside(storageOf).hasEngine && replicas),
  }
  // A node without any type cannot confirm that a type is new.
  const named = keysOf(program).flatMap((key) => (key === ADDED ? ['cell', typeOf(key)] : typeOf(key)))
  const types = [...new Set(named)].filter((type) => hasType(node, type))
  const joined = types.map((type) => [type, entities(system, interpreter(type, surroundings), options)] as const)
  node.outside(joinedOf).set(node, new Map(joined))
  const rushed = node.outside(rushedOf)
  if (!rushed.isDrawn) return
  const hot = entity(protocol<Rushed>('hot'), (ctx) => {
    const state = ctx.state<RushState>({})
    return { rush: (ticket) => node.outside(rushOf).handle(node, state, ticket) }
  })
  rushed.joined.set(node, entities(system, hot, options))
}

const typeOf = (key: string): string => key.split('/')[0]!

const hasType = (node: SimulatedNode, type: string): boolean => type !== typeOf(ADDED) || node.version !== '1'

/** Runs the lines of a program on a cluster, and has the run judged. */
export class Director {
  readonly #cluster: SimulatedCluster
  readonly #world: World
  readonly #journal: Journal
  readonly #names: readonly string[]
  /** All systems that have sent something. */
  readonly #senders = new Set<ActorSystem>()
  /** Nodes that a fault affects now. */
  readonly #faulty = new Set<string>()
  /** Ends the subscriptions, by key, oldest first. */
  readonly #unsubscribes = new Map<string, (() => void)[]>()
  #page: ClientSystem | null = null

  constructor(cluster: SimulatedCluster, program: Program) {
    this.#cluster = cluster
    this.#world = cluster.world
    this.#names = [...cluster.nodes.keys()]
    this.#journal = this.#anyNode().outside(journalOf)
    this.#journal.program = program
  }

  /** @returns the broken rules */
  async run(): Promise<readonly Complaint[]> {
    const { program } = this.#journal
    this.#anyNode().outside(rushedOf).isDrawn = this.#world.random.stream('rush').below(RUSH_ONE_IN) === 0
    for (const node of this.#cluster.nodes.values()) joinEntities(node)
    for (const type of new Set(keysOf(program).map(typeOf))) {
      if (!hasType(this.#anyNode(), type)) continue
      const ref = this.#refOf(this.#anyNode(), `${type}/first`)
      await this.#cluster.operation('start', { key: type }, () => ref.ask('view', undefined, { timeoutMs: PATIENT_MS }))
    }
    if (program.some(({ node }) => node === 'page')) await this.#openPage()
    const running: Promise<void>[] = []
    if (this.#anyNode().outside(rushedOf).isDrawn) await this.#startRush(running)
    for (const line of program) {
      if (line.op === 'wait') await this.#world.sleep(line.n!)
      else if (line.op === 'stream' || line.op === 'split') running.push(this.#series(line))
      else if (line.op === 'surge') running.push(this.#surge(line))
      else if (has([line], ...FAULTS)) running.push(this.#fault(line))
      else if (line.to !== undefined) this.#call(line, line.to)
    }
    await Promise.all(running)
    if (has(program, 'complete update')) await this.#completeUpdate()
    this.#journal.healedMs = this.#world.nowMs
    return this.#finish()
  }

  /** Updates each node. The queries by new indexes can end only after the last one. */
  async #completeUpdate(): Promise<void> {
    const listings: Promise<void>[] = []
    await this.#world.sleep(1_000)
    for (const [node, name] of this.#names.entries()) {
      // A node that is down at that moment misses its update.
      do {
        await this.#fault({ op: 'update', node, n: 50 })
        await this.#world.sleep(1_000)
      } while (this.#cluster.nodes.get(name)?.version !== '2')
      const updated = this.#cluster.nodes.get(name)!
      if (!has(this.#journal.program, 'new indexes')) continue
      for (const type of updated.outside(joinedOf).get(updated)?.keys() ?? [])
        for (const index of ['added', 'changed'])
          for (const parity of [0, 1]) listings.push(this.#list(updated, type, parity, index))
    }
    await Promise.all(listings)
  }

  async #startRush(running: Promise<void>[]): Promise<void> {
    const node = [...this.#cluster.nodes.values()].at(-1)!
    const hot = node.outside(rushedOf).joined.get(node)!.get('key')
    const first = { sender: 'start', number: Number.MAX_SAFE_INTEGER, computes: false }
    await this.#cluster.operation('start', { key: 'hot' }, () => hot.ask('rush', first, { timeoutMs: PATIENT_MS }))
    const rush = node.outside(rushOf)
    running.push(rush.run(this.#world, node, false, (ticket, options) => hot.ask('rush', ticket, options)))
    await this.#world.sleep(RUSH_AHEAD_MS)
  }

  async #openPage(): Promise<void> {
    this.#world.add('page', async (node) => (this.#page = await node.createClient({ seeds: node.others })), true)
    await this.#world.boot('page')
    this.#journal.page = this.#page!.uid
    this.#journal.servers = this.#names.length
  }

  /** Waits for outstanding work, then reads all entities. An earlier read would wake them, and so hide lost work. */
  async #finish(): Promise<readonly Complaint[]> {
    const { program, messages, turns, healedMs, ended } = this.#journal
    const keys = keysOf(program)
    const operator = new Operator(this.#journal)
    for (; ; await this.#world.sleep(POLL_MS)) {
      operator.check([...this.#cluster.nodes.values()])
      const running = [...this.#cluster.nodes.values()].map(({ system }) => system)
      for (const system of this.#senders)
        if (!running.includes(system) && !ended.has(system.uid)) ended.set(system.uid, 'crashed')
      const complaints = judge(this.#journal)
      const certain = complaints.filter(({ isPending }) => !isPending)
      if (certain.length > 0) return certain
      const last = turns.findLast(isWork)
      if (complaints.length > 0) {
        const firstRead = messages.find(({ part }) => part === LAST_READ)
        if (this.#world.nowMs > Math.max(healedMs, last?.atMs ?? 0, firstRead?.atMs ?? 0) + SILENCE_MS)
          return complaints
      } else if (running.length === this.#names.length) {
        const reads = messages.filter(({ part, outcome }) => part === LAST_READ && outcome?.kind === 'answer')
        const read = reads.filter(({ outcome }) => outcome!.turn!.id > (last?.id ?? -1)).map(({ to }) => to)
        const unread = keys.filter((key) => !read.includes(key) && this.#callerOf(LAST_READ, key) !== undefined)
        if (unread.length === 0) return []
        for (const key of unread) this.#call(LAST_READ, key)
      }
    }
  }

  #anyNode(): SimulatedNode {
    return this.#cluster.nodes.values().next().value!
  }

  #nameOf({ node, to = '' }: Part): string {
    if (typeof node === 'number') return this.#names[node % this.#names.length]!
    return this.#journal.owners.get(to) ?? this.#names[0]!
  }

  /** The node of a line, or else one that has the type. */
  #callerOf(line: Part, key: string): SimulatedNode | undefined {
    const { nodes } = this.#cluster
    const candidates = [nodes.get(this.#nameOf(line)), ...(key === ADDED ? nodes.values() : [])]
    return candidates.find((node) => node && hasType(node, typeOf(key)) && !this.#journal.ended.has(node.system.uid))
  }

  #refOf(caller: SimulatedNode | 'page', key: string): FollowedRef<Interpreted> {
    const [type = '', name = ''] = key.split('/')
    if (caller === 'page') return clientEntities(this.#page!, PROTOCOLS[type]!).get(name)
    return caller.outside(joinedOf).get(caller)!.get(type)!.get(name)
  }

  #call(line: Part, key: string): void {
    const node = this.#callerOf(line, key)
    if (node === undefined) return
    if (line.op === 'list') return void this.#list(node, typeOf(key), line.n === 2 ? null : line.n!)
    const journal = this.#journal
    const isPage = line.node === 'page'
    const system = isPage ? this.#page! : node.system
    const { op, n = 1 } = line
    const ref = this.#refOf(isPage ? 'page' : node, key)
    // An id belongs to one name of a message.
    const base = isPage ? 'call' : 'run'
    const name = op === 'query' ? 'peek' : node.version === '1' || op === 'ask with id' ? base : (`${base}New` as const)
    const tell = (): boolean =>
      withPayload(journal, journal.send(line, key, system.uid), (sent) => ref.tell(name, sent))
    if (!isPage) this.#senders.add(node.system)
    if (op === 'tell') tell()
    else if (op === 'tell and stop') {
      const once = actor(PROTOCOLS.cell!, (ctx) => ({ view: () => tell() && ctx.stop() }) as never)
      system.spawn(once).tell('view')
    } else if (op === 'follow' || op === 'follow presence' || op === 'stream rows')
      this.#subscribe(op, ref, key, system, n)
    else if (op === 'unsubscribe') this.#unsubscribes.get(key)?.shift()?.()
    else {
      const options = { timeoutMs: op === 'hasty ask' ? n : PATIENT_MS, ...(op === 'ask with id' && { id: `id ${n}` }) }
      for (let i = 0; i < (op === 'burst' ? n : 1); i++) {
        const message = journal.send(line, key, system.uid, options.timeoutMs)
        if (op === 'ask with id') message.retryOf = this.#originalOf(message)
        const asked = withPayload(journal, message.retryOf ?? message, (sent) => ref.ask(name, sent, options))
        void journal.await(
          message,
          asked.then((answer) => this.#tellSelf(system, answer)),
        )
      }
    }
  }

  /** An earlier ask with the same id that has its answer, or that the same sender still awaits and that does not fail. */
  #originalOf({ id, part, from, to, isOfPage }: Message): Message | undefined {
    const earlier = this.#journal.messages.filter(
      (other) =>
        other.id < id &&
        other.to === to &&
        other.part.op === part.op &&
        other.part.n === part.n &&
        other.isOfPage === isOfPage,
    )
    const isAhead = (other: Message): boolean =>
      other.outcome === null && other.from === from && !has(other.part.body ?? [], ...FAILURES, 'hang')
    return earlier.find((other) => other.retryOf === undefined && (other.outcome?.kind === 'answer' || isAhead(other)))
  }

  /** @param rowMs the time that the consumer of a stream takes for a row */
  #subscribe(
    op: Subscription['op'],
    ref: FollowedRef<Interpreted>,
    key: string,
    system: ClientSystem,
    rowMs: number,
  ): void {
    const { clock, subscriptions } = this.#journal
    const fate = { values: [], error: null, isUnsubscribed: false, isOverrun: false }
    const subscription: Subscription = { op, key, from: system.uid, atMs: clock.now(), ...fate }
    subscriptions.push(subscription)
    let isBusy = false
    const next = async (value: unknown): Promise<void> => {
      subscription.values.push({ value: structuredClone(value), atMs: clock.now() })
      if (op !== 'stream rows' || rowMs === 0) return
      subscription.isOverrun ||= isBusy
      isBusy = true
      await new Promise<void>((resolve) => system.after(rowMs, resolve))
      isBusy = false
    }
    const live = op === 'stream rows' ? ref.stream('rows') : ref.follow(op === 'follow' ? 'view' : 'online')
    const { unsubscribe } = live.subscribe({ next, error: (error) => Object.assign(subscription, { error }) })
    const end = (): void => {
      subscription.isUnsubscribed = true
      unsubscribe()
    }
    this.#unsubscribes.getOrInsert(key, []).push(end)
  }

  /** Without another index, the odd entities are read from a range of the sorted one, a page at a time. */
  async #list(node: SimulatedNode, type: string, parity: number | null, index = 'parity'): Promise<void> {
    const { clock, listings } = this.#journal
    const atMs = clock.now()
    const all = node.outside(joinedOf).get(node)!.get(type)!
    const found: Listing['found'][number][] = []
    const add = ({ key, state }: ListedEntity<Written>): void =>
      void found.push({ key: `${type}/${key}`, writes: state.writes.map(Math.abs) })
    try {
      if (parity === 1 && index === 'parity') {
        let cursor: string | null = null
        do {
          const page: EntityPage<Written> = await all.page({ where: { sorted: { gt: 0 } }, limit: 1, cursor })
          for (const one of page.items) add(one)
          cursor = page.cursor
        } while (cursor !== null)
      } else for await (const one of all.list<Written>(parity === null ? {} : { where: { [index]: parity } })) add(one)
      listings.push({ type, parity, atMs, found })
    } catch (error) {
      if (!(error instanceof SystemStoppedError)) throw error
    }
  }

  /** Uses the `ctx.self` that an answer has, after a delay. */
  #tellSelf(system: ClientSystem, answer: Answer): Answer {
    if (answer.self === undefined) return answer
    const [ref, step] = answer.self
    const turn = this.#journal.turns[answer.turn]!
    const { part } = turn.steps[step]!
    const message = this.#journal.send(part, turn.key, turn)
    message.isOfPage = system === this.#page
    system.after(part.n!, () => ref.tell('call', { id: message.id }))
    return answer
  }

  /** Asks again and again, whether or not answers arrive. The gaps grow, so that few asks span a whole outage. */
  async #series(line: Part): Promise<void> {
    const keys = line.op === 'split' ? keysOfPart(line) : Array.from({ length: line.n! }, () => line.to!)
    for (const [i, key] of keys.entries()) {
      this.#call({ ...line, op: 'stream' }, key)
      await this.#world.sleep(line.op === 'split' ? 1 : 1 + i * i)
    }
  }

  async #surge(line: Part): Promise<void> {
    const keys = keysOfPart(line)
    for (let i = 0; i < line.n!; i++) {
      this.#call({ ...line, op: 'stream' }, keys[i % keys.length]!)
      await this.#world.sleep(SURGE_GAP_MS)
    }
  }

  async #fault(line: Part): Promise<void> {
    const { op, n = 0, to = '' } = line
    const world = this.#world
    const name = this.#nameOf(line)
    const node = this.#cluster.nodes.get(name)
    const others = this.#names.filter((other) => other !== name)
    if (node === undefined || this.#faulty.has(name)) return
    const during = async (begin: () => unknown, end: () => unknown): Promise<void> => {
      this.#faulty.add(name)
      await begin()
      await world.sleep(n)
      end()
      this.#faulty.delete(name)
    }
    const each = (names: readonly string[], act: (name: string) => unknown) => (): void => names.forEach(act)
    const stop = async (): Promise<void> => {
      const { ended } = this.#journal
      ended.set(node.system.uid, 'stopped')
      // The stop of a node that crashes meanwhile never ends.
      let isStopped = false
      void node.system.stop().then(() => (isStopped = true))
      while (!isStopped && world.nodes.get(name) === node) await world.sleep(20)
      if (!isStopped) ended.set(node.system.uid, 'crashed')
      world.crash(name)
    }
    const { network } = world
    switch (op) {
      case 'lose answers':
        return during(
          each(others, (other) => network.hold(other, name)),
          each(others, (other) => [network.reset(other, name), network.release(other, name)]),
        )
      case 'cut page':
        if (this.#page === null) return
        return during(
          each(this.#names, (one) => network.hold(one, 'page')),
          each(this.#names, (one) => [network.reset(one, 'page'), network.release(one, 'page')]),
        )
      case 'isolate':
        return during(
          () => network.partition([[name], others]),
          () => network.heal(),
        )
      case 'pause':
        return during(
          () => world.pause(name),
          () => world.resume(name),
        )
      case 'crash':
      case 'crash all': {
        const names = op === 'crash' ? [name] : this.#names
        return during(
          each(names, (one) => world.crash(one)),
          each(names, (one) => world.boot(one)),
        )
      }
      case 'stop node':
        return during(stop, () => world.boot(name))
      case 'update':
        return during(stop, () => [world.crash(name), world.boot(name, '2')])
      case 'database outage':
      case 'database lost-answers':
      case 'database delay': {
        const end = node.outside(memoryEngine).inject(op.split(' ')[1] as EngineFault, n % 2 === 0 ? name : undefined)
        return world.sleep(n).then(end)
      }
      case 'break set-up':
        this.#journal.brokenUntilMs.set(to, world.nowMs + n)
        return world.sleep(n)
      case 'drain':
        for (const all of node.outside(joinedOf).get(node)!.values()) void drain(all, name).catch(() => {})
        return world.sleep(1_000)
    }
  }
}

/** Whether a turn belongs to work that ends, unlike cron alarms. */
function isWork({ message }: Turn): boolean {
  return message === null || (message.part !== LAST_READ && !has([message.part], 'cron', 'schedules'))
}

async function drain(all: Entities<Interpreted>, name: string): Promise<void> {
  const { nodes } = await all.status()
  await all.drain(nodes.find((node) => node.name === name)!.id)
}
