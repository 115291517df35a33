import { type ActorSystem, type CreateSystemOptions, type Disk, TroupeError } from '@troupe/core'
import {
  ByHash,
  ByRange,
  type Entities,
  type EntityRef,
  entities,
  type KeyChange,
  type Keyspace,
  KeyspaceLimitError,
  type KeyspaceOptions,
  KeyspaceUnavailableError,
  keyspace,
  type Store,
  store,
} from '@troupe/data'
import { clusterClockOf } from '@troupe/strategies/internal'
import { PrimaryBackup, Synchronous } from '@troupe/strategies/replication'
import type { SimulatedNode } from '@troupe/testkit'
import { faultsOf } from '../../../packages/console/src/cluster-view.ts'
import type { Fault } from '../../../packages/console/src/health/fault.ts'
import { checkReadiness } from '../../../packages/console/src/readiness.ts'
import { Consensus } from '../../../packages/data/src/embedded/replication/consensus.ts'
import { HALF_DEFAULTS } from '../../shared/checks/members.ts'
import { placementOf } from '../../shared/faults/cpu-load.ts'
import { withFillingDisk } from '../../shared/faults/disk-space.ts'
import { withFullMemory } from '../../shared/faults/memory.ts'
import { rowFilesOf } from '../../shared/faults/row-files.ts'
import { ACCOUNTS, type Account, account, type Statement } from './bank.ts'
import { CLOCK_TOLERANCE_MS, type Ledger, type Write } from './ledger.ts'
import { Site } from './site.ts'

const ASK = { timeoutMs: 2_000 } as const
/** Mean time between two requests to the whole cluster, in ms. */
const THINK_MS = 200
const PROBE_MS = 300
const FAST_DISK_MS = 0.2
/** A small snapshot lies in the log, and has no file that could be lost. */
const BALLAST = {
  none: { writes: 0, bytes: 0, snapshotEvery: undefined },
  snapshots: { writes: 3, bytes: 20_000, snapshotEvery: 3 },
  logs: { writes: 36, bytes: 1_000_000, snapshotEvery: undefined },
} as const
const SCHEDULE = { cron: '*/2 * * * * *', keep: 2, restore: true } as const
const TTLS_MS = [3_000, 20_000] as const
const DELAYS_MS = [0, 0, 300, 3_000] as const

/** Starts the application if the machine is one of its nodes. */
export async function startNode(node: SimulatedNode): Promise<void> {
  const site = Site.of(node)
  const { deployed } = site
  if (!deployed.includes(node.name) || site.idle.includes(node.name)) return
  const system = await node.createSystem({
    ...systemOptionsOf(node, site),
    exitWhenDown: true,
    runtime: withFullMemory(node),
  })
  site.applications.set(node.name, new Application(node, system, site))
}

export function systemOptionsOf(node: SimulatedNode, site: Site): Partial<CreateSystemOptions> {
  return {
    seeds: site.deployed.filter((name) => name !== node.name).map((name) => node.address.replace(node.name, name)),
    membership: { ...HALF_DEFAULTS, minMembers: site.minMembers, foundAfterMs: 100 },
  }
}

/** One process: a keyspace and accounts on one store, a watcher, and the requests of its users. */
export class Application {
  readonly store: Store
  /** A keyspace that only some deployments have. */
  drafts: Keyspace<number> | null = null
  /** The keys that the watcher knows of. */
  readonly watched: Set<string> = new Set()
  readonly #node: SimulatedNode
  readonly #system: ActorSystem
  readonly #site: Site
  readonly #ledger: Ledger
  /** Null until the program has opened them. */
  #types: { readonly rows: Keyspace<number>; readonly accounts: Entities<Account> } | null = null
  /** The mistake for which this node has to refuse its rows; null if it may serve. */
  readonly #wrong: string | null
  /** Until it has read its folder a node cannot know, and may answer with the data of the others. Only a slow disk allows that. */
  #mayBeLoading = true
  /** The files of its first folder that this node has deleted. A keyspace that it accepts may compact its log. */
  readonly #removed: string[] = []

  constructor(node: SimulatedNode, system: ActorSystem, site: Site) {
    this.#node = node
    this.#system = system
    this.#site = site
    this.#ledger = site.ledger
    const { isByRange, shards, replaceAfterMs, ballast } = site.configuration
    // No option is wrong for a lone node that has yet to create the keyspace.
    const mayCreate = site.deployed.length === 1 && site.ledger.acknowledged(null).length === 0
    const hasWrongOption = node.mistake === 'wrong-options' && !mayCreate
    const option = hasWrongOption ? this.#pick(['partition', 'replicate', 'copies']) : null
    // Another number of replicas is also a step of a rolling update.
    this.#wrong = node.mistake === 'foreign-folder' ? node.mistake : option === 'copies' ? null : option
    const filling = withFillingDisk(node, site.ledger.clock, site.configuration.fullDisks)
    const disk = this.#wrong !== null || node.mistake === 'lost-files' ? this.#guarded(filling) : filling
    const copies = option === 'copies' ? this.#pick([1, 2, 5]) : 3
    this.store = store(system, {
      disk,
      replaceAfterMs,
      copies,
      zone: site.zoneOf(node.name),
      ...rowFilesOf(node, system),
    })
    site.notes.start(node.name, system)
    if (site.bucket !== null) void this.store.scheduleBackups({ to: site.bucket, ...SCHEDULE })
    const options: KeyspaceOptions = {
      shards,
      partition: isByRange === (option === 'partition') ? new ByHash() : new ByRange(),
      replicate:
        option === 'replicate'
          ? this.#pick([new PrimaryBackup(), new Synchronous()])
          : new Consensus(copies, 'index', BALLAST[ballast].snapshotEvery),
    }
    if (site.opensAfterMs === 0) this.#open(options)
    else system.after(site.opensAfterMs, () => this.#open(options))
  }

  #open(options: KeyspaceOptions): void {
    const [node, system, site] = [this.#node, this.#system, this.#site]
    const rows = keyspace<number>(system, 'rows', options)
    this.drafts = site.hasDrafts ? keyspace<number>(system, 'drafts', { shards: 1 }) : null
    const accounts = entities(
      system,
      account(site.ledger, node.name, () => this.#hasClockTie),
      placementOf(node, site.configuration.shards),
    )
    this.#types = { rows, accounts }
    this.#rows.watch({ prefix: 'row/', initial: true, onLost: () => this.watched.clear() }, (change) =>
      this.#onChange(change),
    )
    this.#repeat(
      () => node.random.below(2 * THINK_MS * (node.others.length + 1)),
      () => this.#request(),
    )
    if (node.name === 'n1' && node.incarnation === 1) this.#attempt(() => this.#writeBallast())
    if (node.mistake !== null)
      this.#repeat(
        () => PROBE_MS,
        () => this.#probe(),
      )
  }

  get #rows(): Keyspace<number> {
    return (this.#types ?? notOpen()).rows
  }

  get #accounts(): Entities<Account> {
    return (this.#types ?? notOpen()).accounts
  }

  /** A restarted process may meet only one peer, with another time. A first process has seen the clocks agree, and must keep that time. */
  get #hasClockTie(): boolean {
    const clock = clusterClockOf(this.#system)
    return this.#node.incarnation > 1 && clock.latestWall() - clock.wall() > CLOCK_TOLERANCE_MS
  }

  /** The answer of `/readyz`. @returns the reasons why it is not ready */
  async unreadiness(): Promise<string[]> {
    const checks = await checkReadiness(this.#system, {})
    return checks.flatMap(({ name, isReady, reason }) => (isReady ? [] : `${name}: ${reason}`))
  }

  faults(): Promise<readonly Fault[]> {
    return faultsOf(this.#system)
  }

  async #writeBallast(): Promise<void> {
    const { writes, bytes } = BALLAST[this.#site.configuration.ballast]
    for (let i = 0; i < writes; i++) await this.#rows.put('ballast', new Uint8Array(bytes) as never, ASK)
  }

  async put(ttlMs?: number): Promise<void> {
    const write = this.#ledger.begin(null, ttlMs)
    try {
      const options = { ...ASK, ...(ttlMs !== undefined && { ttlMs }) }
      await this.#served(null, this.#rows.put(write.id, this.#site.configuration.token, options))
    } catch (error) {
      if (error instanceof KeyspaceLimitError) this.#ledger.refused.add(write.id)
      throw error
    }
    this.#acknowledge(write)
  }

  async list(): Promise<void> {
    const expected = this.#ledger.acknowledged(null)
    this.#ledger.checkFound(this.#node.name, expected, await this.#served(null, this.#keys()))
  }

  async #keys(): Promise<string[]> {
    const found: string[] = []
    for await (const { key, value } of this.#rows.list({ prefix: 'row/', ...ASK }))
      found.push(this.#checked(key, value))
    return found
  }

  async transfer(): Promise<void> {
    const from = this.#pick(ACCOUNTS)
    const write = this.#ledger.begin(from)
    const cents = 1 + this.#node.random.below(100)
    const transfer = { id: write.id, to: this.#pick(ACCOUNTS), cents, delayMs: this.#pick(DELAYS_MS) }
    await this.#statement(from, this.#accounts.get(from).ask('transfer', transfer, ASK))
    this.#acknowledge(write)
  }

  diary(key: string): EntityRef<Account> {
    return this.#accounts.get(key)
  }

  async statements(): Promise<Statement[]> {
    return Promise.all(
      ACCOUNTS.map((key) => this.#statement(key, this.#accounts.get(key).ask('statement', undefined, ASK))),
    )
  }

  async #statement(key: string, asked: Promise<Statement>): Promise<Statement> {
    const expected = this.#ledger.acknowledged(key)
    const statement = await this.#served(key, asked)
    this.#ledger.checkFound(this.#node.name, expected, statement.sent)
    return statement
  }

  /** Reads the latest row, which a stale replica lacks, or any one. */
  async #get(): Promise<void> {
    const all = this.#ledger.acknowledged(null)
    const write = this.#pick([all.at(-1), this.#pick(all)])
    if (write === undefined) return
    const row = await this.#served(null, this.#rows.get(write.id, ASK))
    this.#ledger.checkFound(this.#node.name, [write], row === undefined ? [] : [this.#checked(write.id, row.value)])
  }

  async #request(): Promise<void> {
    if (!this.#site.isOpen) return
    const puts = [() => this.put(), () => this.put(this.#pick(TTLS_MS))]
    await this.#pick([...puts, () => this.#get(), () => this.list(), () => this.transfer(), () => this.transfer()])()
  }

  async #probe(): Promise<void> {
    const reasons = await this.unreadiness()
    const refusals = reasons.filter((reason) => reason.includes('is excluded from replication'))
    if (refusals.length >= (this.#wrong === 'foreign-folder' ? 2 : 1)) this.#mayBeLoading = false
    const { name, mistake } = this.#node
    for (const file of this.#removed)
      if (refusals.some((reason) => file.startsWith(`${reason.split(':')[0]!.replace(' ', '-')}.`)))
        this.#ledger.violate('a file that is not understood is deleted', name, `${file}, after ${mistake}`)
    if (this.#wrong !== null && reasons.length === 0)
      this.#ledger.violate('a wrong node is ready', name, `it has a wrong ${this.#wrong}`)
  }

  #onChange({ key, value }: KeyChange<number>): void {
    const ledger = this.#ledger
    const { name } = this.#node
    if (this.#wrong !== null)
      ledger.violate('a wrong node feeds a watcher', name, `${key}, with a wrong ${this.#wrong}`)
    if (value !== undefined) return void this.watched.add(this.#checked(key, value))
    this.watched.delete(key)
    const { expiresMs = Number.POSITIVE_INFINITY } = ledger.writes.get(key) ?? {}
    if (ledger.isEarly(expiresMs)) ledger.violate('something expires early', name, `a watcher sees ${key} deleted`)
  }

  #acknowledge(write: Write): void {
    write.acknowledgedMs = this.#ledger.clock.now()
  }

  /** Awaits a request that has just begun. One that a loading node has sent to the others may be answered after the refusal. */
  async #served<T>(account: string | null, request: Promise<T>): Promise<T> {
    // The options of the rows do not concern the accounts.
    const isConcerned = account === null || this.#node.mistake !== 'wrong-options'
    const mustFail = this.#wrong !== null && isConcerned && !this.#mayBeLoading
    const answer = await request
    if (mustFail)
      this.#ledger.violate('a wrong node serves', this.#node.name, `${account ?? 'rows'}, with a wrong ${this.#wrong}`)
    return answer
  }

  #checked(key: string, value: number): string {
    if (value !== this.#site.configuration.token || !this.#ledger.writes.has(key))
      this.#ledger.violate('a value that nobody wrote', this.#node.name, `${key} is ${value}`)
    if (this.#ledger.refused.has(key)) this.#ledger.violate('a refused write is stored', this.#node.name, key)
    return key
  }

  /** Notes the removal of a file that the folder had at the start. */
  #guarded(disk: Disk): Disk {
    const { clock } = this.#ledger
    const startMs = clock.now()
    const inherited = disk.list()
    void inherited.then(() => (this.#mayBeLoading &&= clock.now() - startMs > FAST_DISK_MS))
    const remove = async (file: string): Promise<void> => {
      // The other files are unfinished writes.
      if ((await inherited).includes(file) && /\.(node|\d+)$/.test(file)) this.#removed.push(file)
      await disk.remove(file)
    }
    return new Proxy(disk, { get: (_, call: keyof Disk) => (call === 'remove' ? remove : disk[call]?.bind(disk)) })
  }

  #repeat(delayMs: () => number, work: () => Promise<void>): void {
    this.#node.runtime.scheduler.after(delayMs(), () => {
      this.#repeat(delayMs, work)
      this.#attempt(work)
    })
  }

  /** Faults make requests fail. Any error but those of Troupe is a crash. */
  #attempt(work: () => Promise<void>): void {
    void work().catch((error) => {
      if (!(error instanceof TroupeError)) throw error
    })
  }

  #pick<T>(items: readonly T[]): T {
    return items[this.#node.random.below(Math.max(1, items.length))]!
  }
}

function notOpen(): never {
  throw new KeyspaceUnavailableError('not-sent', 'the program has not opened its types yet')
}
