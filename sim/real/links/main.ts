/** `npm run links`: three hosts in network namespaces take deposits while their links are slow, lossy, narrow or broken. */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { bundlePrograms } from '@troupe/test-tools/bundle-programs'
import { Namespaces } from '@troupe/test-tools/namespaces'
import { type ChaosNode, startNodes } from '../chaos/cluster.ts'
import type { LinkOperation, View } from './node.ts'
import { UnsupportedError, type Uplink, Wires } from './wires.ts'

type Node = ChaosNode<LinkOperation>

const HOSTS = [0, 1, 2] as const
const ACCOUNTS = 16
const FILE_BYTES = 15_000_000
const PHASE_MS = 12_000
/** The pause between two deposits of a node. It does not wait for their answers. */
const PAUSE_MS = 200
/** A link counts as broken after 4 s of silence, so a request may wait for somewhat longer than that. */
const TIMEOUT_MS = 10_000
const SETTLE_MS = 120_000

/** Deposits through all nodes, and remembers what each account must have. */
class Tellers {
  readonly sums: number[] = new Array<number>(ACCOUNTS).fill(0)
  readonly #nodes: readonly Node[]
  #count = 0

  constructor(nodes: readonly Node[]) {
    this.#nodes = nodes
  }

  /** Deposits until `work` has ended. @returns the duration of each deposit in ms, and the errors */
  async during(
    work: Promise<unknown>,
  ): Promise<{ readonly times: readonly number[]; readonly errors: readonly string[] }> {
    const errors: string[] = []
    const deposits: Promise<number>[] = []
    const ended = work.then(() => true)
    do for (const node of this.#nodes) deposits.push(this.#deposit(node, errors))
    while (!(await Promise.race([ended, sleep(PAUSE_MS, false)])))
    return { times: (await Promise.all(deposits)).sort((a, b) => a - b), errors }
  }

  /** A deposit that fails is repeated with its id, so the sums are exact in any case. */
  async #deposit(node: Node, errors: string[]): Promise<number> {
    const sinceMs = performance.now()
    const number = ++this.#count
    const deposit = { f: 'deposit', account: number % ACCOUNTS, request: `${number}`, timeoutMs: TIMEOUT_MS } as const
    this.sums[deposit.account]!++
    const { error } = await node.do(deposit)
    if (error !== undefined) {
      errors.push(`${node.name}: ${error}`)
      await node.do({ ...deposit, timeoutMs: SETTLE_MS })
    }
    return performance.now() - sinceMs
  }
}

/** The phases of a run, and what has gone wrong in them. */
class Run {
  readonly faults: string[] = []
  readonly #nodes: readonly Node[]
  readonly #wires: Wires
  readonly #tellers: Tellers

  constructor(nodes: readonly Node[], wires: Wires) {
    this.#nodes = nodes
    this.#wires = wires
    this.#tellers = new Tellers(nodes)
  }

  async all(): Promise<void> {
    await this.#settle()
    await this.#slow('fast links', () => ({}))
    await this.#slow('100 ms, 1 % loss', () => ({ delayMs: 50, lossPercent: 1 }))
    await this.#slow('n3 at 600 ms', (host) => ({ delayMs: host === 2 ? 600 : 0 }))
    await this.#slow(
      '15 MB at 10 Mbit/s',
      () => ({ delayMs: 5, megabits: 10 }),
      () => this.#upload(),
    )
    await this.#broken('n1-n2 broken', [
      [0, 1],
      [1, 0],
    ])
    await this.#broken('n3 to n1 broken', [[2, 0]])
    await this.#audit()
  }

  async #slow(name: string, uplinkOf: (host: number) => Uplink, work = () => sleep(PHASE_MS)): Promise<void> {
    for (const host of HOSTS) this.#wires.set(host, uplinkOf(host))
    await this.#phase(name, work)
    for (const host of HOSTS) this.#wires.set(host, {})
  }

  async #broken(name: string, cuts: readonly (readonly [from: number, to: number])[]): Promise<void> {
    await this.#settle()
    for (const [from, to] of cuts) this.#wires.cut(from, to)
    await this.#phase(name, () => sleep(PHASE_MS))
    const bridged = (await this.#views()).flatMap((view) => view?.bridged ?? [])
    if (bridged.length !== 2) this.faults.push(`${name}: ${bridged.length} nodes use a third one, instead of 2`)
    for (const [from, to] of cuts) this.#wires.restore(from, to)
  }

  async #upload(): Promise<undefined> {
    const { error } = await this.#nodes[1]!.do({ f: 'upload', bytes: FILE_BYTES })
    if (error !== undefined) this.faults.push(`the large write failed: ${error}`)
  }

  async #phase(name: string, work: () => Promise<unknown>): Promise<void> {
    const before = await this.#views()
    const sinceMs = performance.now()
    const { times, errors } = await this.#tellers.during(work())
    const seconds = Math.round((performance.now() - sinceMs) / 1_000)
    const after = await this.#views()
    const added = (what: 'elections' | 'losses'): number =>
      HOSTS.reduce<number>((sum, host) => sum + (after[host]?.[what] ?? 0) - (before[host]?.[what] ?? 0), 0)
    const latency = `median ${Math.round(times[times.length >> 1]!)} ms, longest ${Math.round(times.at(-1)!)} ms`
    const harm = `${errors.length} failed, ${added('elections')} elections, ${added('losses')} members missed`
    console.log(`${name}: ${times.length} deposits in ${seconds} s, ${latency}; ${harm}`)
    if (errors.length > 0) this.faults.push(`${name}: ${errors[0]}`)
  }

  #views(): Promise<readonly (View | undefined)[]> {
    return Promise.all(
      this.#nodes.map(async (node) => (node.isReady ? ((await node.do({ f: 'view' })).value as View) : undefined)),
    )
  }

  /** Waits until all replicas are in place, and all links are direct. */
  async #settle(): Promise<void> {
    const untilMs = performance.now() + SETTLE_MS
    while (!(await this.#views()).every((view) => view?.isWhole === true && view.bridged.length === 0)) {
      if (performance.now() > untilMs) throw new Error(`the cluster has not settled within ${SETTLE_MS / 1_000} s`)
      await sleep(500)
    }
  }

  async #audit(): Promise<void> {
    await this.#settle()
    const { sums } = this.#tellers
    const faults = this.faults.length
    for (const node of this.#nodes) {
      for (const [account, sum] of sums.entries()) {
        const { value } = await node.do({ f: 'balance', account })
        if (value !== sum) this.faults.push(`${node.name}: account ${account} has ${value} instead of ${sum}`)
      }
      if ((await node.do({ f: 'download', bytes: FILE_BYTES })).value !== true)
        this.faults.push(`${node.name}: the large value is missing or differs`)
    }
    const total = sums.reduce((a, b) => a + b)
    if (this.faults.length === faults)
      console.log(`each node reads the exact sums of ${total} deposits in ${ACCOUNTS} accounts, and the large value`)
  }
}

/** @returns the exit status: 0 if all holds or the run is skipped, otherwise 1 */
async function main(): Promise<number> {
  // The handlers come first, so that a signal never leaves a namespace behind.
  const interrupted = new Promise<never>((_, reject) => {
    for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'])
      process.on(signal, () => reject(new Error(`ended by ${signal}`)))
  })
  interrupted.catch(() => {})
  const spaces = Namespaces.create(HOSTS.length)
  if (typeof spaces === 'string') return skip(`this run needs root on Linux: ${spaces}`)
  const wires = new Wires(spaces)
  const folder = mkdtempSync(join(tmpdir(), 'troupe-links-'))
  let programs: Awaited<ReturnType<typeof bundlePrograms>> | undefined
  let nodes: readonly Node[] = []
  try {
    const lack = await wires.connect(HOSTS.length).then(
      () => null,
      (error) => (error instanceof UnsupportedError ? error.message : Promise.reject(error)),
    )
    if (lack !== null) return skip(`this run needs python3, tc and the qdisc tbf: ${lack}`)
    programs = await bundlePrograms([fileURLToPath(new URL('node.ts', import.meta.url))])
    nodes = startNodes<LinkOperation>(HOSTS.length, spaces, folder, programs.path('node.ts'))
    const run = new Run(nodes, wires)
    await Promise.race([run.all(), interrupted])
    for (const fault of run.faults) console.error(fault)
    return run.faults.length === 0 ? 0 : 1
  } finally {
    wires.close()
    spaces.remove()
    await Promise.all(nodes.map((node) => node.stop()))
    programs?.remove()
    rmSync(folder, { recursive: true })
  }
}

function skip(why: string): 0 {
  console.log(`SKIPPED: ${why}`)
  return 0
}

// An interrupted run still has timers.
process.exit(await main())
