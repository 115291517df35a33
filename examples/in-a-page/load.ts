/** Sends requests at a constant rate, while the cluster loses a server and gains one. */
import { type ActorSystem, AskError, type Ref, type Runtime } from 'troupe'
import type { NodeControl } from 'troupe/strategies/balancing'
import { replicaGroup } from 'troupe/strategies/replication'
import { connect, table } from './cluster.ts'
import type { Flags } from './flags.ts'
import { newPhase, type Phase, type Report } from './report.ts'

export interface Servers {
  kill(name: string): unknown
  add(name: string): unknown
}

/** The options of each system: they join one cluster. */
export const MEMBER = { membership: true } as const

const GAP_MS = 10
const WRITE_ONE_IN = 5
/** A phase continues this long after the cluster has adapted. */
const STEADY_MS = 2_000
const POLL_MS = 100

/** @param runtime that of `system`, so that a test can run the load in virtual time */
export async function runLoad(
  system: ActorSystem,
  runtime: Runtime,
  servers: Servers,
  flags: Flags,
  print: (line: string) => void = () => {},
): Promise<Report> {
  const load = new Load(system, runtime, flags)
  const members = () => system.members.filter(({ uid, state }) => uid !== system.uid && state === 'up')
  const group = replicaGroup(system, table, { holdsCopies: false })
  const isComplete = async () =>
    (await group.ask('$status')).replicas.filter(({ state }) => state === 'current').length === 3
  print('waiting for three servers')
  while (members().length < 3 || !(await isComplete()) || !(await load.isServed())) await sleep(runtime, POLL_MS)
  const first = members()
  const survivors = () => members().filter(({ uid }) => first.some((member) => member.uid === uid))

  print(`sending ${1_000 / GAP_MS} requests a second`)
  await load.phase('three servers', async () => {})
  const { primary } = await group.ask('$status')
  const victim = { primary, oldest: first[0]!.name, youngest: first.at(-1)!.name }[flags.kill] ?? first[0]!.name
  print(`losing ${victim}`)
  await load.phase('one is lost', async () => {
    await servers.kill(victim)
    while (survivors().length === first.length) await sleep(runtime, POLL_MS)
  })
  print('adding a server')
  await load.phase('one is added', async () => {
    await servers.add('d')
    while (members().length === survivors().length || !(await isComplete())) await sleep(runtime, POLL_MS)
  })
  return load.audit()
}

class Load {
  readonly #system: ActorSystem
  readonly #runtime: Runtime
  readonly #cluster: ReturnType<typeof connect>
  readonly #phases: Phase[] = []
  /** Each write has a new key, so that no later write can hide its loss. */
  readonly #acknowledged: string[] = []
  readonly #requests: Promise<void>[] = []

  constructor(system: ActorSystem, runtime: Runtime, flags: Flags) {
    this.#system = system
    this.#runtime = runtime
    this.#cluster = connect(system, flags)
  }

  isServed(): Promise<boolean> {
    return succeeds(this.#cluster.nodes.ask('urlOf', ''))
  }

  /** Sends requests during a change of the cluster, until it has been served again for `STEADY_MS`. */
  async phase(title: string, change: () => Promise<void>): Promise<void> {
    const { links } = this.#cluster
    const phase = newPhase(title)
    const before = await links.ask('stats')
    const earlier = await this.#answers()
    const stop = this.#sendRegularly(phase)
    try {
      await change()
      while (!(await this.isServed())) await sleep(this.#runtime, POLL_MS)
      await sleep(this.#runtime, STEADY_MS)
    } finally {
      stop()
    }
    const after = await links.ask('stats')
    phase.hits = after.hits - before.hits
    phase.misses = after.misses - before.misses
    const answers = await this.#answers()
    for (const { uid, name } of this.#system.members) {
      if (answers.has(uid)) phase.answers.set(name, answers.get(uid)! - (earlier.get(uid) ?? 0))
    }
    this.#phases.push(phase)
  }

  /** Reads each acknowledged write from the replicas, bypassing the cache. */
  async audit(): Promise<Report> {
    const { links, nodes } = this.#cluster
    await Promise.all(this.#requests)
    await links.ask('flush', undefined, { timeoutMs: 60_000 })
    let lost = 0
    for (const key of this.#acknowledged) if ((await nodes.ask('urlOf', key)) !== urlOf(key)) lost++
    return { phases: this.#phases, acknowledged: this.#acknowledged.length, lost }
  }

  /** Asks each node how many requests it has answered. @returns the counts by the uid of its server */
  async #answers(): Promise<ReadonlyMap<string, number>> {
    const { targets } = await this.#cluster.nodes.ask('$report')
    const answers = new Map<string, number>()
    for (const { uid, address, state } of this.#system.members) {
      const node = targets.find(({ ref }) => ref.address === address)?.ref as Ref<NodeControl> | undefined
      if (node !== undefined && state === 'up') answers.set(uid, (await node.ask('$report')).answered)
    }
    return answers
  }

  /** Does not wait for answers, so an outage counts with all the requests that it delays. @returns a function that stops it */
  #sendRegularly(phase: Phase): () => void {
    const { clock, scheduler } = this.#runtime
    let dueMs = clock.now()
    const tick = (): void => {
      for (; dueMs <= clock.now(); dueMs += GAP_MS) this.#requests.push(this.#measure(phase))
      timer = scheduler.after(GAP_MS, tick)
    }
    let timer = scheduler.after(0, tick)
    return () => timer.cancel()
  }

  async #measure(phase: Phase): Promise<void> {
    const { clock, random } = this.#runtime
    const beganMs = clock.now()
    const isWrite = this.#acknowledged.length === 0 || random.below(WRITE_ONE_IN) === 0
    if (await succeeds(isWrite ? this.#write() : this.#read())) phase.latenciesMs.push(clock.now() - beganMs)
    else phase.failed++
  }

  async #write(): Promise<void> {
    const key = this.#runtime.ids.next()
    await this.#cluster.links.ask('set', { key, value: urlOf(key) })
    this.#acknowledged.push(key)
  }

  /** The n-th link is read about 1/n as often as the first (Zipf's law). */
  #read(): Promise<unknown> {
    const rank = Math.floor((this.#acknowledged.length + 1) ** (this.#runtime.random.below(10_000) / 10_000))
    return this.#cluster.links.ask('get', this.#acknowledged[rank - 1]!)
  }
}

function urlOf(key: string): string {
  return `https://example.com/${key}`
}

async function succeeds(request: Promise<unknown>): Promise<boolean> {
  try {
    await request
    return true
  } catch (error) {
    if (error instanceof AskError) return false
    throw error
  }
}

function sleep({ scheduler }: Runtime, ms: number): Promise<void> {
  return new Promise((resolve) => void scheduler.after(ms, resolve))
}
